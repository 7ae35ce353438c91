"""Finds the lookups on which a final output depends, and warns of those that do not wait.

    charged(number, cents) <= order(number, item, _) & prices(item, cents)

If an order arrives before its price, the order is never charged.  No row of `charged` is wrong, so
`check` flags no rule.  But a final output must be complete.  So the rows of a stream get the order
of time, in which each order waits for all earlier prices.  Other rows have nothing to wait for.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.watermark_insertion import watermarked_columns, with_watermarks
from bloomish.ir.walk import atoms_of


class OutputLookup(NamedTuple):
    """A rule that reads a changing `table` when a row of `event` arrives, for a final `output`."""

    unit: RuleNode
    event: CollectionName
    table: CollectionName
    output: CollectionName


def final_lookups(flow: StreamGraph) -> Iterator[OutputLookup]:
    """Yield each lookup that leads to a final output, in any role."""
    outputs = [name for name, collection in flow.declared.items() if collection.final]
    for output in outputs:
        feeding = flow.upstream_collections([output])
        for rule_node in flow.rules:
            if flow.head_collection(rule_node) not in feeding:
                continue
            reads = zip(atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True)
            changing = {name: atom for atom, name in reads if name in flow.changing_collections}
            events = [
                name for name, atom in changing.items() if flow.is_event(rule_node.role, atom)
            ]
            tables = [name for name in changing if name not in events]
            if events and tables:
                yield OutputLookup(rule_node, events[0], tables[0], output)


def impatient_lookups(attempt: PlanAttempt, in_time: Collection[str]) -> Iterator[str]:
    """Yield a warning for each final output whose rows depend on when a lookup is made.

    Outside a stream, a queue or a log makes the order that counts, so its lookups miss nothing.
    The roles `in_time` take their rows in event-time order.
    """
    flow = StreamGraph(attempt.start.deployed.deployment)
    stream = flow.downstream_collections(column.of for column in watermarked_columns(flow))
    words = {verdict.collection: verdict.word for verdict in attempt.result.report.verdicts}
    for lookup in final_lookups(flow):
        word = words.get(flow.ids[lookup.output])
        is_timed = lookup.event in stream
        if is_timed and lookup.unit.role in in_time:
            continue
        if word == "snapshot" or (word == "ordered" and is_timed):
            fix = _time_order_fix(attempt, lookup, is_timed)
            if word == "snapshot":
                fix += f". Or store the rows of {lookup.event.name} in a table, and join the two"
            yield (
                f"{flow.ids[lookup.output]} is final, but {lookup.unit.rule.name} looks up "
                f"{lookup.table.name} without waiting for it, so the result depends on which row "
                f"arrives first: {fix}"
            )


def _time_order_fix(attempt: PlanAttempt, lookup: OutputLookup, is_timed: bool) -> str:
    """Return how the rows of a lookup can get the order of time."""
    if not is_timed:
        return f"give the rows of {lookup.event.name} and of that table a time with a watermark"
    if attempt.request.option:
        return "leave out `--with`"
    role = lookup.unit.role
    waiting = with_watermarks(attempt.start.deployed, ordered=[role])
    why = waiting.unordered.get(role) if waiting else None
    why = why or "a rule would then lack a proof"
    return f"remove what keeps the rows from the order of time ({why})"
