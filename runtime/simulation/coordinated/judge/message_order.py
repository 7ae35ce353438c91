"""Guarantee 3: an order is kept.

Two messages *compete* at a node if they overwrite, delete or claim rows, and the node would end
differently in the other order.  Such a node needs a queue or a log, and so it makes an order.
Two messages whose order makes a difference must keep the order of the last such node on their way.
If there is no such node, competing messages must take effect in the order of their sender.

A timer that empties an outbox does not compete with the rows that fill it.  In one tick, they act
as if one came after the other, so the node needs no queue for them.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice, pairwise

from bloomish import ir
from bloomish.ir.walk import mentions
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step, TickEffect

REACH = 50
"""With how many earlier steps of its node a step is compared."""


def find_overtaking(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the messages that have taken effect after a message that should have followed them."""
    for node in run.nodes.values():
        steps = (step for step in node.steps if step in run.tags and not step.seen.is_undone)
        ways = {step: way for step in steps if (way := _way_to(run, step))}
        yield from _find_fifo_violations(node, ways)
        if run.intent.may_vote(node.role):
            continue
        never_taken = (
            step
            for step in node.rejections
            if step.messages[0] in run.traffic and not run.traffic[step.messages[0]].takes
        )
        ways |= {step: way for step in never_taken if (way := _way_to(run, step))}
        traced = sorted(ways, key=lambda step: step.seen.number)
        for place, second in enumerate(traced):
            for first in traced[max(0, place - REACH) : place]:
                if first.seen is second.seen or _has_restarted(node, first, second):
                    continue
                if objection := _judge_pair(run, first, second, ways[first], ways[second]):
                    yield objection


def _way_to(run: TaggedRun, step: Step) -> list[Step]:
    """Return the steps whose order may bind a step.  A reply ends an order."""
    way = []
    for earlier in run.steps_before(step):
        way.append(earlier)
        if run.is_reply(earlier):
            break
    return way


def _has_restarted(node: SerialNode, first: Step, second: Step) -> bool:
    return any(first.seen.number < number < second.seen.number for number in node.restarts)


def _find_fifo_violations(node: SerialNode, ways: dict[Step, list[Step]]) -> Iterator[Deviation]:
    """Yield the rows of channels with `fifo=True` that were taken after a later row."""
    on_fifo = [
        step for step in ways if all(node.rules.declared[name].fifo for name, _ in step.rows)
    ]
    for sender in dict.fromkeys(ways[step][0].node for step in on_fifo):
        for first, second in pairwise(step for step in on_fifo if ways[step][0].node is sender):
            is_swapped = ways[first][0].seen.number > ways[second][0].seen.number
            if is_swapped and first.seen is not second.seen:
                message = first.messages[0]
                text = f"it has overtaken {second.messages[0]} on a FIFO channel"
                yield Deviation("out of order:", node.name, message.wire, message.values, text)


def _judge_pair(
    run: TaggedRun, first: Step, second: Step, first_way: list[Step], second_way: list[Step]
) -> Deviation | None:
    """Return an objection if a node should have taken `second` before `first`."""
    meetings = [
        (ahead, behind)
        for ahead in first_way
        for behind in second_way
        if is_one_node(run, ahead, behind)
    ]
    swapped = [ahead for ahead, behind in meetings if behind.seen.number < ahead.seen.number]
    if not swapped:
        return None
    orders = _both_orders(first, second)
    hops = zip(first_way[: first_way.index(swapped[-1]) + 1], second_way, strict=False)
    is_one_route = all(is_one_node(run, *pair) for pair in hops)
    if not (name := _harm_of_swap(run, first, second, orders, is_one_route)):
        return None
    deciding = next((pair for pair in meetings if _has_ordered(run, *pair)), None)
    is_queue = _may_have_queue(run, first.node) and orders and _competes(first.node, orders)
    if (
        deciding is None
        and is_queue
        and name in first.node.rules.tables
        and first_way[0].node is second_way[0].node
    ):
        deciding = first_way[0], second_way[0]
    if deciding is None or deciding[0].seen.number <= deciding[1].seen.number:
        return None
    had = deciding[1].node.name
    text = f"{second.messages[0]} was taken after {first.messages[0]}, but {had} had it first"
    return Deviation("overtaken:", first.node.name, name, None, text)


def _harm_of_swap(
    run: TaggedRun,
    first: Step,
    second: Step,
    orders: tuple[TickEffect, TickEffect] | None,
    is_one_route: bool,
) -> str:
    """Return a table, a channel or an output that would differ if two steps changed places."""
    node = first.node
    if orders is None:  # the first row may have taken the key of the second
        is_displaced = second in node.rejections and node.try_units(
            first.before, first.seen.time, second.rows
        )
        return min(first.changed, default="") if is_displaced else ""
    forward, backward = orders
    if tables := forward.differing_tables(backward):
        return tables[0]
    if run.is_reply(first) or run.is_reply(second):
        return ""
    names = {message.wire for message in forward.sent ^ backward.sent} - node.rules.standing_wires
    names.update(name for name, _ in forward.shown ^ backward.shown)
    is_one_sequence = is_one_route and first.rows[0][0] == second.rows[0][0]
    if is_one_sequence and first.effect.shown != second.effect.shown:
        names |= dict(first.effect.shown).keys() & dict(second.effect.shown).keys()
    return min(names, default="")


def is_one_node(run: TaggedRun, step: Step, other: Step) -> bool:
    if step.node is other.node:
        return True
    is_one_role = step.node.role == other.node.role
    return is_one_role and run.speaks_for_copies(step) and run.speaks_for_copies(other)


def _has_ordered(run: TaggedRun, step: Step, other: Step) -> bool:
    """Return whether a node has ordered two steps.  One step, or one tick, leaves no order open."""
    if step.seen is other.seen:
        return True
    if run.intent.may_vote(step.node.role):
        return False
    if are_rivals(step, other):
        return True
    return _may_have_queue(run, step.node) and _is_queued(step) and _is_queued(other)


def _may_have_queue(run: TaggedRun, node: SerialNode) -> bool:
    return not (run.intent.forced or run.intent.may_have_log(node.role))


def _is_queued(step: Step) -> bool:
    """Return whether a write has a rival of its own kind, so that it needs its node's one queue."""
    if not step.is_competing or len(step.rows) != 1 or step.is_firing:
        return False
    steps = step.node.steps
    alike = (other for other in steps if [name for name, _ in other.rows] == [step.rows[0][0]])
    return any(are_rivals(step, other) for other in islice(alike, REACH) if other is not step)


def are_rivals(step: Step, other: Step) -> bool:
    """Return whether two steps of a node compete."""
    if _only_feeds(step, other) or _only_feeds(other, step):
        return False
    first, second = sorted((step, other), key=lambda step: step.seen.number)
    orders = _both_orders(first, second)
    if orders is None or not _competes(first.node, orders):
        return False
    if orders[0] != orders[1]:
        return True
    # Two rows that each draw a number have the same results in both orders, but exchange them.
    trial = first.node.try_message(
        first.before, first.seen.time, first.rows, [[*map(first.node.arrival_of, second.messages)]]
    )
    sent = {row for row in first.effect.sent if row.wire not in first.node.rules.standing_wires}
    return bool(trial and trial[1].sent and not sent <= trial[1].sent)


def _only_feeds(step: Step, firing: Step) -> bool:
    """Return whether a step only adds rows for another one, which is a firing of a timer."""
    rules = step.node.rules
    return any(
        rules.sources[timer.wire].kind == "periodic"
        and all(rules.only_adds_for(message.wire, timer.wire) for message in step.messages)
        for timer in firing.messages
    )


def _both_orders(first: Step, second: Step) -> tuple[TickEffect, TickEffect] | None:
    """Return the effects of two steps in both orders, or None if a tick fails."""
    node = first.node
    rows = second.rows if second.node is node else [*map(node.arrival_of, second.messages)]
    forward = node.try_units(first.before, first.seen.time, first.rows, rows)
    backward = node.try_units(first.before, first.seen.time, rows, first.rows)
    return (forward, backward) if forward and backward else None


def _competes(node: SerialNode, orders: tuple[TickEffect, TickEffect]) -> bool:
    """Return whether a rule overwrites, deletes or claims a row in one of two orders."""
    names = orders[0].fired | orders[1].fired
    fired = (rule for rule in node.rules.program.rules if rule.name in names)
    return any(map(node.rules.is_competing, fired))


def find_wrong_times(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the messages for which `now()` was before their sending, or after their arrival.

    Call this only if all clocks are right.
    """
    for message, traffic, node in run.received:
        timed = (
            rule.name for rule in node.rules.rules_fired_by(message.wire) if mentions(rule, ir.Now)
        )
        if message.wire in run.untraced or node.replayed_rules.isdisjoint(timed):
            continue
        sending = traffic.only_sending
        if sending and sending.is_due:
            for step in traffic.takes:
                seen = step.seen
                if not sending.seen.time <= seen.time <= seen.clock:
                    text = f"its agreed time is {seen.time - seen.clock:+.6f} s off the clock"
                    yield Deviation("false plan:", node.name, message.wire, message.values, text)
