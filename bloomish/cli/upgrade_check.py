"""`bloomish check --against`: prints what an upgrade would do."""

import json
from collections.abc import Iterator, Sequence
from textwrap import indent

import click

from bloomish.ir.errors import pluralize
from bloomish.runtime.operate.upgrade_preview import UpgradePreview, preview_upgrade
from bloomish.targets.target_spec import TargetSpec


def print_upgrade_check(
    target: TargetSpec, old: str, form: str, accepted: Sequence[str] = ()
) -> int:
    """Print the report, and return the exit status."""
    if form not in ("text", "json"):
        raise click.UsageError("--against prints only text or json.")
    found = preview_upgrade(target, old)
    for finding in accepted:
        found.accept_finding(finding)
    if form == "json":
        verdicts = {"is_safe": found.is_safe, "way_back_is_open": not found.closed_way_back}
        click.echo(json.dumps(vars(found) | verdicts, indent=2))
    else:
        click.echo("\n".join(_report_lines(found)))
    return 0 if found.is_safe else 1


def _report_lines(found: UpgradePreview) -> Iterator[str]:
    fix = "help: put back the old code, and give the new code another name"
    finish = "help: leave its `due` rows as they are, or make sure that none is due at the switch"
    retire = (
        "help: keep each in the source. If these rules are right for the migrated rows, write "
        f"`retire_migrations({', '.join(map(json.dumps, found.missing_migrations))})`"
    )
    sections = {
        "tables": found.tables,
        "calls": found.calls,
        "classes": found.classes,
        "mechanisms": found.mechanisms,
        "new channels, whose rows a receiver with the old rules drops": found.new_channels,
        "functions with other code": found.edited_functions,
        "migrations that run": found.migrations,
        "migrations that have run, and that this version lacks": [*found.missing_migrations, retire]
        * bool(found.missing_migrations),
        "rows afterwards": [f"{name}: {count:,}" for name, count in found.rows.items()],
        "hidden afterwards": found.hidden,
        "notes": found.notes,
        "refused": found.refused,
        "edited lattices, and functions whose old code the replicas do not keep": [
            *found.functions,
            fix,
        ]
        * bool(found.functions),
        "old clients break": found.clients,
        "work that a provider may do twice": [*found.tasks, finish] * bool(found.tasks),
        "new gaps in the plan": found.gaps,
        "accepted": found.accepted,
        "invariants that the rows violate": [
            f"{name}: {pluralize(count, 'row')}" for name, count in found.violations.items()
        ],
    }
    for title, lines in sections.items():
        if lines:
            yield from (f"{title}:", *(indent(line, "  ") for line in lines))
    if found.mechanisms:
        yield f"this change of the plan {'can' if found.can_roll else 'cannot'} roll"
    if found.new_channels and not found.restart_order:
        yield "stop all nodes, because no order of restarts has each receiver before its senders"
    elif found.new_channels and found.can_roll:
        yield f"restart the roles in this order: {', then '.join(found.restart_order)}"
    if found.is_rollback:
        yield "this is a rollback"
    elif found.closed_way_back and not found.refused:
        yield from ("the way back closes:", *(f"  {line}" for line in found.closed_way_back))
    elif not found.refused:
        yield "the way back stays open"
    if findings := found.finding_names():
        yield f"if you mean that, add {' '.join(f'--accept {finding}' for finding in findings)}"
    if not found.is_safe:
        yield "the upgrade is not safe"
    elif found.has_tried:
        yield "the upgrade is safe for these rows"
    else:
        yield "the upgrade is safe, as far as the source tells; a backup also tries the rows"
