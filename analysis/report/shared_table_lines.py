"""Which shared tables a new node of their role can fetch from its peers."""

import textwrap
from collections.abc import Iterator
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.report.text_formatting import WIDTH
from bloomish.analysis.shipped_programs import is_in_shared_state
from bloomish.checks.absorbed_channels import log_prefixes_with_timers
from bloomish.checks.own_entries import OwnEntry, own_entries
from bloomish.checks.shared_tables import LOGGED, RoleRules, SharedTable

UNSTATED = "if all nodes should hold the same rows, state `converged`"


class ClusterSharing(NamedTuple):
    """What holds for the tables of the roles with several nodes, by their names in a report."""

    shared: dict[str, SharedTable]
    own_entries: dict[str, OwnEntry]
    unstated: list[str]
    """See `RoleRules.looks_shared`."""


def sharing_in(report: Report) -> ClusterSharing:
    """Return what holds in the program as it runs."""
    source = report.planned or report.source
    return _sharing(source.roles if isinstance(source, ir.Deployment) else ())


def _sharing(roles: tuple[ir.Role, ...]) -> ClusterSharing:
    found = ClusterSharing({}, {}, [])
    for role in (role for role in roles if role.size > 1):
        others = [other.program for other in roles if other is not role]
        prefix = f"{role.name}." if others else ""
        rules = RoleRules(role.program, {role.name}, others)
        shared = rules.shared(role.members > 0)
        found.shared.update((prefix + table.name, table) for table in shared)
        # No peer tells a replica of a log that it has lost its disk.
        if not (role.members or log_prefixes_with_timers(role.program)):
            found.own_entries.update(
                (prefix + one.table, one) for one in own_entries(rules, shared)
            )
        if not role.members:
            found.unstated.extend(prefix + one for one in rules.written if rules.looks_shared(one))
    return found


def is_worth_planning(lasting: ir.Deployment, has_races: bool) -> bool:
    """Return whether a report needs the plan of a cluster, given with all its tables durable.

    The plan for a race may take long, and lets no node merge a table that has an obstacle now.  The
    plan for the shared state takes longest.
    """
    if any(is_in_shared_state(role.program.span.file) for role in lasting.roles):
        return False
    found = _sharing(lasting.roles)
    if any(not table.obstacle for table in found.shared.values()) or found.unstated:
        return True
    return not has_races and bool(found.shared or found.own_entries)


def summary_lines(report: Report) -> Iterator[str]:
    """Yield one line with the tables that a new node fetches or lacks, and one for each doubt."""
    found = sharing_in(report)
    merged = ", ".join(name for name, table in found.shared.items() if not table.obstacle)
    stranded = ", ".join(name for name, table in found.shared.items() if table.is_stranded)
    parts = [f"fetches {merged}"] * bool(merged) + [f"lacks {stranded} for good"] * bool(stranded)
    mode = "as written, " * (report.planned is None and report.needs_coordination)
    lines = [f"{mode}a new or empty node {', and '.join(parts)}"] * bool(parts)
    if names := ", ".join(found.unstated):
        lines.append(f"no node fetches {names}: {UNSTATED}")
    if names := ", ".join(found.own_entries):
        lines.append(f"a node that loses its disk holds its inputs: it counts on from {names}")
    return (textwrap.shorten(line, WIDTH, placeholder=" ...") for line in lines)


def why_lines(report: Report, wanted: str | None = None) -> Iterator[str]:
    """Yield for one table, or for all, whether it can be merged."""
    for name, text in _explanations(sharing_in(report)):
        if wanted in (None, name, name.rpartition(".")[2], name.partition(".")[2]):
            yield from textwrap.wrap(f"{name} {text}", WIDTH, subsequent_indent="    ")


def _explanations(found: ClusterSharing) -> Iterator[tuple[str, str]]:
    for name, table in found.shared.items():
        text = "can be merged: a node fetches the rows that it lacks from its peers"
        if table.obstacle:
            text = f"{'is not' if table.obstacle == LOGGED else 'cannot be'} merged: "
            text += table.obstacle + ". A new or empty node lacks its rows" * table.is_stranded
        yield name, text
    for name in found.unstated:
        yield name, f"is not shared, so no node fetches its rows: {UNSTATED}"
    for name, entry in found.own_entries.items():
        end = "the rules have sent that back" if entry.may_return else "you accept the loss"
        held = f"After a lost disk, the node holds its inputs until {end}"
        yield name, f"has a value from which a node counts on. {held}"
