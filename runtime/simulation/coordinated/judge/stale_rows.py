"""Guarantee 3 for repeated rows: a late one must not undo what its sender has sent since."""

from __future__ import annotations

from collections.abc import Iterator

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import Sending, TaggedRun
from bloomish.runtime.simulation.coordinated.judge.message_order import are_rivals, is_one_node
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.repeated_rows import MUCH_LATER
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step, TickEffect

SWEEPS = 100
"""How often the timers of a node fire in a trial, so that old rows expire."""


def find_stale_overwrites(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the rows of standing rules that have replaced a newer row, without any test."""
    standing = {wire for node in run.nodes.values() for wire in node.rules.standing_wires}
    for node in run.nodes.values():
        rules = node.rules
        for wire in sorted(standing & rules.sources.keys() - run.untraced):
            blind = (
                rule for rule in rules.writers(wire) if rules.reads(rule).isdisjoint(rules.tables)
            )
            for table in sorted({rule.head for rule in blind if rule.op == "<+-"}):
                for first, second in _overwrites(node, wire, table):
                    if _is_outdated(run, second, first):
                        text = f"a late {second} has replaced the newer {first}"
                        yield Deviation("overtaken:", node.name, table, None, text)


def _overwrites(
    node: SerialNode, wire: str, table: str
) -> Iterator[tuple[ObservedMessage, ObservedMessage]]:
    """Yield each two messages of a channel of which the second has replaced the first one's row."""
    written: dict[Row, ObservedMessage] = {}
    for step in node.steps:
        if [message.wire for message in step.messages] == [wire] and not step.seen.is_undone:
            for row in step.changed.get(table, ()):
                if row in step.effect.tables[table]:
                    written[row] = step.messages[0]
                elif row in written:
                    yield written.pop(row), step.messages[0]


def _is_outdated(run: TaggedRun, old: ObservedMessage, new: ObservedMessage) -> bool:
    """Return whether a node has ordered two writes, and has sent `old` only before the second."""
    steps = [[sending.step for sending in run.traffic[row].sendings.values()] for row in (old, new)]
    match steps:
        case [[Step() as first], [Step() as second]] if is_one_node(run, first, second):
            is_later = first.seen.number < second.seen.number
            if is_later and second.rows and not second.is_firing and are_rivals(first, second):
                return second.node.ends_repetition(
                    second.before, second.seen.time, second.rows, first, old
                )
    return False


def find_undone_deletes(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the rows that a late repeated row has brought back for good."""
    for node in run.nodes.values():
        for table in sorted({*node.rules.tables} - node.rules.growing_tables):
            deletes = [step for step in node.steps if _is_single_delete(run, step, table)]
            if not deletes:
                continue
            writes = {row: step for step in node.steps for row in step.changed.get(table, ())}
            for row in node.observed.contents(table):
                fill = writes.get(row)
                if not (fill and (source := _source_of(run, fill))):
                    continue
                for delete in deletes:
                    if not _has_overtaken(run, delete, fill, source):
                        continue
                    ordered = node.try_units(fill.before, fill.seen.time, fill.rows, delete.rows)
                    if not ordered or row in ordered.tables[table]:
                        continue
                    if (expired := _after_expiry(node)) and row in expired.tables[table]:
                        text = f"a late {fill.messages[0]} has undone {delete.messages[0]}"
                        yield Deviation("overtaken:", node.name, table, row, text)
                    break


def _is_single_delete(run: TaggedRun, step: Step, table: str) -> bool:
    """Return whether a step takes a message that was sent once, and that deletes from a table."""
    writers = (rule for row in step.messages for rule in step.node.rules.writers(row.wire))
    deletes = any(rule.head == table and rule.op == "<-" for rule in writers)
    return deletes and step in run.tags and run.sending_of(step) is not None


def _source_of(run: TaggedRun, step: Step) -> Sending | None:
    """Return the latest sending of a timer or a standing rule from which a step's row can stem."""
    if len(step.rows) != 1 or step.messages[0].wire in run.untraced:
        return None
    sendings = run.traffic[step.messages[0]].sendings.values()
    sources = [sending.way[-1] for sending in sendings]
    if len({source.step and source.step.node for source in sources}) != 1:
        return None
    latest = max(sources, key=lambda source: source.seen.number)
    return latest if latest.is_repeated else None


def _has_overtaken(run: TaggedRun, delete: Step, fill: Step, source: Sending) -> bool:
    """Return whether a delete came first, although its sending had ended the fill's repetition."""
    assert source.step
    if delete.seen.number >= fill.seen.number:
        return False
    return any(
        step.node is source.step.node
        and step.seen.number > source.seen.number
        and step.node.ends_repetition(
            step.before, step.seen.time, step.rows, source.step, source.message
        )
        for step in run.steps_before(delete)
    )


def _after_expiry(node: SerialNode) -> TickEffect | None:
    """Return the tables of a node after its timers have fired often, a long time from now."""
    timers = [source.name for source in node.rules.sources.values() if source.period]
    firings = ([(timer, (MUCH_LATER + number,))] for number in range(SWEEPS) for timer in timers)
    return node.try_units(node.state, node.time + MUCH_LATER, (), *firings)
