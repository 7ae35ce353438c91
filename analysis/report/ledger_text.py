"""The ledger of a plan as text: its votes, inferences and exceptions, or all of it."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish.analysis.coordination.plan.coordination_plan import CoordinationPlan
from bloomish.analysis.coordination.plan.ledger import LedgerEntry
from bloomish.analysis.coordination.plan.rule_locations import RuleLocations
from bloomish.analysis.report.text_formatting import wrap_after_label

MOST_SUBJECTS = 8
HEADINGS = {"channel": "channels", "arrival": "arrivals", "vote": "votes", "table": "tables"}


def with_source_lines(entry: LedgerEntry, locations: RuleLocations) -> LedgerEntry:
    return replace(entry, reason=locations.rewrite(entry.reason, [entry.role]))


def ledger_summary_lines(plan: CoordinationPlan) -> Iterator[str]:
    """Yield each vote, each inference and each exception once, with all its subjects."""
    for label in ("vote", "inferred", "exception"):
        entries = (entry for entry in plan.ledger if _label(entry) == label)
        alike: dict[tuple[str, str], list[LedgerEntry]] = {}
        for entry in (with_source_lines(entry, plan.rule_locations) for entry in entries):
            alike.setdefault((entry.reason, entry.otherwise), []).append(entry)
        for group in alike.values():
            names = [*dict.fromkeys(entry.subject for entry in group)]
            subjects = ", ".join(names[:MOST_SUBJECTS])
            subjects += f" and {len(names) - MOST_SUBJECTS} more" * (len(names) > MOST_SUBJECTS)
            text = f"{subjects}: {group[0].reason}{_advice(group)}"
            yield from wrap_after_label(text, f"{label:<9} ")


def _label(entry: LedgerEntry) -> str:
    return entry.topic if entry.basis == "full" else entry.basis


def whole_ledger_lines(plan: CoordinationPlan) -> Iterator[str]:
    """Yield a line for each entry."""
    width = max((len(entry.subject) for entry in plan.ledger), default=0)
    for topic, heading in HEADINGS.items():
        entries = [entry for entry in plan.ledger if entry.topic == topic]
        yield from [f"ledger of {heading}"] * bool(entries)
        for entry in sorted(entries, key=lambda entry: entry.subject):
            located = with_source_lines(entry, plan.rule_locations)
            yield from wrap_after_label(_entry_text(located), f"   {entry.subject:<{width}}  ")


def _entry_text(entry: LedgerEntry) -> str:
    where = f" at {entry.role}" if entry.topic in ("arrival", "vote") else ""
    basis = f'proved by "{entry.rule}"' if entry.rule else entry.basis
    why = f": {entry.reason}" if entry.reason else ""
    if entry.basis == "full":
        return f"{entry.mechanism}{where}{why}"
    return f"{entry.mechanism}{where}{why} ({basis}){_advice([entry])}"


def _advice(entries: Iterable[LedgerEntry]) -> str:
    """Return what overrides an inference, or removes an exception."""
    entry = next((entry for entry in entries if entry.otherwise), None)
    if entry is None:
        return ""
    purpose = "If the nodes may differ" if entry.basis == "inferred" else "To prevent that"
    return f". {purpose}, write `{entry.otherwise}`"
