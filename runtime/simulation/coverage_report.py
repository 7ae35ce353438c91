"""What a test has tried, as text and as JSON."""

from collections.abc import Iterator, Sequence
from typing import Any

from bloomish.ir.errors import location_text, pluralize
from bloomish.runtime.simulation.coverage import Coverage, IdleRule

SHOWN = 5
"""Maximum number of rules in a report."""


def coverage_data(tried: Coverage) -> dict[str, Any]:
    """Return the entries of a report for `--format json`."""
    return {
        "properties": list(tried.properties),
        "untested": [
            {"property": untested.collection, "why": untested.why} for untested in tried.untested
        ],
        "idle_rules": idle_rules_data(tried.idle),
    }


def idle_rules_data(idle: Sequence[IdleRule]) -> list[dict[str, Any]]:
    """Return the rules that never fired, for `--format json`."""
    return [
        {
            "program": idle_rule.program,
            "rule": idle_rule.rule.name,
            "place": location_text(idle_rule.rule.span),
            "missing": list(idle_rule.missing),
            "follows": idle_rule.follows,
            "inserted": idle_rule.is_inserted,
        }
        for idle_rule in idle
    ]


def coverage_lines(tried: Coverage) -> Iterator[str]:
    """Yield what a report says about coverage, as text."""
    for untested in tried.untested:
        yield f"  NOT TESTED: {untested}"
    if underived := [untested.collection for untested in tried.untested if not untested.derived]:
        yield f"  help: write the rule that says when {' and '.join(underived)} is violated"
    if any(untested.called for untested in tried.untested):
        yield "  help: try more --rows, or make the calls that it needs in a test with `@simulate`"
    elif any(untested.derived for untested in tried.untested):
        yield "  help: insert other rows with --feed, or try more --rows"
    yield from idle_rule_lines(tried.idle)


def busy_rule_lines(busy: Sequence[str]) -> Iterator[str]:
    """Yield a line for each rule in `busy`, which keeps the program from becoming quiescent."""
    yield from (f"    kept busy by {text}" for text in busy[:SHOWN])
    if len(busy) > SHOWN:
        yield f"    and {len(busy) - SHOWN} more: see --format json"


def idle_rule_lines(idle: Sequence[IdleRule]) -> Iterator[str]:
    """Yield the rules that never fired, as text.

    Rules of embedded protocols are left out.  So are rules that are idle only because other rules
    are idle.
    """
    own = [idle_rule for idle_rule in idle if not idle_rule.is_inserted]
    shown = ([idle_rule for idle_rule in own if not idle_rule.follows] or own)[:SHOWN]
    if own:
        yield f"  {pluralize(len(own), 'rule')} never fired:"
        yield from (f"    {_idle_text(idle_rule)}" for idle_rule in shown)
    if len(own) > len(shown):
        yield f"    and {len(own) - len(shown)} more: see --format json"


def _idle_text(idle: IdleRule) -> str:
    text = f"{location_text(idle.rule.span) or idle.program}: {idle.rule.head}"
    if idle.missing:
        text += f", because {' and '.join(f'`{name}`' for name in idle.missing)} never had a row"
    return text
