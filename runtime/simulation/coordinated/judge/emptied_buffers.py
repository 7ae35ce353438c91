"""Has a restart emptied a buffer?

A *buffer* is a table in which a row waits for a timer to send it on.  The firing removes the row,
or else the receiver's answer does.
"""

from collections.abc import Iterator, Set
from itertools import pairwise, product

from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step, Unit


def forgotten_rows(run: TaggedRun, node: SerialNode) -> Iterator[tuple[Step, str, ObservedMessage]]:
    """Yield what a timer would have sent but for a restart, with its buffer and its cause."""
    rules = node.rules
    in_memory = {*rules.tables} - rules.durable_tables - run.intent.tables(node.role, "forgets")
    timers = [source.name for source in rules.sources.values() if source.period]
    lives = zip(pairwise([-1, *node.restarts]), node.crashed_states, strict=True)
    for ((start, end), state), timer in product(lives, timers if in_memory else ()):
        steps = [step for step in node.steps if start < step.seen.number < end]
        fills = [step for step in steps if in_memory & step.changed.keys() and _is_kept(run, step)]
        firing = [(timer, (1,))]
        if not fills or not (trial := node.try_message(state, steps[-1].seen.time, firing)):
            continue
        held, fired = trial
        answers = _answers(run, node, fired.sent)
        after = node.try_units(state, steps[-1].seen.time, (), firing, *answers) or fired
        for table in sorted(in_memory):
            released = held.tables[table] - after.tables[table]
            for fill in (step for step in fills if released & step.changed.get(table, set())):
                without = node.try_units(fill.before, fill.seen.time, firing) or fired
                yield from (
                    (fill, table, row) for row in sorted(fired.sent - without.sent, key=str)
                )


def _is_kept(run: TaggedRun, step: Step) -> bool:
    """Return whether a step has for good taken a row that its sender does not send again."""
    traffic = [run.traffic[message] for message in step.messages]
    is_once = all(row.senders and not (row.may_repeat or row.is_lossy) for row in traffic)
    return bool(traffic) and is_once and not step.seen.is_undone


def _answers(run: TaggedRun, node: SerialNode, sent: Set[ObservedMessage]) -> Iterator[Unit]:
    """Yield the rows that would come back to a node if some of its rows arrived now."""
    for row in sorted(sent, key=str):
        if (receiver := run.nodes.get(row.receiver)) and row.wire in receiver.rules.sources:
            effect = receiver.try_units(receiver.state, receiver.time, [receiver.arrival_of(row)])
            for answer in sorted(effect.sent if effect else (), key=str):
                if answer.receiver == node.name and answer.wire in node.rules.sources:
                    yield [node.arrival_of(answer)]
