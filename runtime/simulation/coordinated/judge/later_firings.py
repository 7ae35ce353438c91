"""A timer may skip firings, and fires again.  What do its later firings make up for?

A row that stems from a timer or a standing rule is judged by its effect.  The judge lets the source
send again, hands these rows to their receivers, and then tries the row in question.

That row must change no table but for a time stamp.  The node also takes its next 50 steps without a
surplus copy, which must leave no trace, such as a history of time stamps.
"""

from collections.abc import Set
from itertools import pairwise

from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import Sending, TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import REACH, SerialNode, Step, Unit


def later_rows(sending: Sending, number: float) -> set[ObservedMessage]:
    """Return what would follow a row on its way, if its source sent again after an observation."""
    way = sending.way
    assert way[-1].step
    rows = way[-1].step.node.sent_again(way[-1].step, number)
    for cause, relayed in pairwise(reversed(way)):
        assert relayed.step
        node = relayed.step.node
        units = _units_like(cause.message, rows, node)
        effect = node.try_units(*node.state_at(number), *units) if units else None
        rows = effect.sent if effect else set()
    return {row for row in rows if row[:2] == sending.message[:2]}


def lasting_change(
    run: TaggedRun,
    message: ObservedMessage,
    later: Set[ObservedMessage],
    number: float,
    passed: Set[str] = frozenset(),
) -> str:
    """Return a table that a row changes even behind the rows `later`, here or behind relays.

    All rows arrive at one time, just after an observation.  So a time stamp does not count.
    """
    node = run.nodes.get(message.receiver)
    if node is None or message.wire not in node.rules.sources or node.role in passed:
        return ""
    after = [(), *_units_like(message, later, node)]
    if not (trial := node.try_message(*node.state_at(number), [node.arrival_of(message)], after)):
        return ""
    without, taken = trial
    if tables := taken.differing_tables(without):
        return tables[0]
    passed = {*passed, node.role, *(step.node.role for step in run.traffic[message].senders)}
    onward = (
        row for row in sorted(taken.sent, key=str) if row.wire not in node.rules.standing_wires
    )
    changes = (lasting_change(run, row, without.sent, number, passed) for row in onward)
    return next(filter(None, changes), "")


def trace_of_copy(step: Step, sending: Sending) -> str:
    """Return a table that still differs after a later firing, because a step took a surplus copy.

    The node takes its next steps again, at their times, but without that copy.  So this finds a
    history of time stamps, or a buffer that a timer has emptied twice.
    """
    node = step.node
    message = step.messages[0]
    trial = node.try_units(step.before, step.seen.time, ())
    following = node.steps_after(step.seen.number)
    real = step
    for later in following:
        if not trial or not trial.differing_tables(real.effect):
            return ""
        if node.has_restarted(step.seen.number, later.seen.number):
            return ""
        trial = node.try_units(node.snapshot(), later.seen.time, (), later.rows)
        real = later
    if not trial or not trial.differing_tables(real.effect):
        return ""
    without = node.snapshot()
    number = real.seen.number
    if node.has_restarted(number) and len(following) < REACH:
        return ""
    state, time = node.state_at(number)
    units = _units_like(message, later_rows(sending, number), node)
    ends = [node.try_units(start, time, (), *units) for start in (without, state)]
    return min(ends[0].differing_tables(ends[1]), default="") if ends[0] and ends[1] else ""


def _units_like(
    message: ObservedMessage, rows: Set[ObservedMessage], receiver: SerialNode
) -> list[Unit]:
    """Return a row if it is among some rows, or else all those for its channel and receiver."""
    alike = {message} & rows or {row for row in rows if row[:2] == message[:2]}
    return [[receiver.arrival_of(row)] for row in sorted(alike, key=str)]
