"""Rows keep their order.

Two messages whose order makes a difference must take effect in the order of their causes: that of
the last node which both have passed.  On one route, the channels keep this order.  On two routes
nothing does, so only an `unordered` line allows a swap.

Two messages *compete* at a node if they overwrite, delete or claim rows, and the node would end
differently in the other order.  Copies have a common order only for such messages.

A swap on one route counts if it has changed a table, a message, a view or the order of an output.
On two routes, it must have changed a table, here or downstream.  A reply ends an order, and replies
that race back to their origin have none.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import cast

from bloomish import ir
from bloomish.ir.walk import mentions
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import MOST_RELAYS, TaggedRun
from bloomish.runtime.simulation.coordinated.judge.later_firings import lasting_change, later_rows
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, has_lattice
from bloomish.runtime.simulation.coordinated.judge.serial_run import (
    REACH,
    SerialNode,
    Step,
    TickEffect,
    Unit,
)

Way = Sequence[Step]
"""A step, and the steps that have led to it, the last one first."""


def find_overtaking(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the messages that have taken effect after a message that should have followed them."""
    for node in run.nodes.values():
        steps = [step for step in node.steps if step in run.tags and not step.seen.is_undone]
        yield from _find_fifo_violations(run, node, steps)
        steps += (
            step
            for step in node.rejections
            if step.messages[0] in run.traffic and not run.traffic[step.messages[0]].takes
        )
        earliest = {step: way for step in steps if len(way := _way_to(run, step, False)) > 1}
        traced = sorted(earliest, key=lambda step: step.seen.number)
        for place, second in enumerate(traced):
            latest = _way_to(run, second, True)
            for first in traced[max(0, place - REACH) : place]:
                # Without a later cause on the one way than on the other, nothing is swapped.
                if earliest[first][1].seen.number < latest[-1].seen.number:
                    continue
                if first.seen is second.seen or node.has_restarted(
                    first.seen.number, second.seen.number
                ):
                    continue
                if objection := _judge_pair(run, earliest[first], latest):
                    yield objection
                    break


def _way_to(run: TaggedRun, step: Step, is_latest: bool) -> Way:
    """Return a step with those whose order may bind it.  A reply ends an order."""
    way = [step]
    for earlier in run.steps_before(step, is_latest):
        way.append(earlier)
        if run.is_reply(earlier) or len(way) > MOST_RELAYS:
            break
    return way


def _find_fifo_violations(
    run: TaggedRun, node: SerialNode, steps: list[Step]
) -> Iterator[Deviation]:
    """Yield the rows of channels with `fifo=True` that were taken after a later row.

    A row that comes again has had its place in the order, so it counts only if it has an effect.
    """
    senders = {
        step: sender
        for step in steps
        if all(node.rules.declared[name].fifo for name, _ in step.rows)
        if all(run.traffic[message].only_sending for message in step.messages)
        if step.has_effect or any(run.traffic[one].takes[0] is step for one in step.messages)
        if (sender := next(run.steps_before(step), None))
    }
    for origin in dict.fromkeys(step.node for step in senders.values()):
        for first, second in pairwise(step for step in senders if senders[step].node is origin):
            is_swapped = senders[first].seen.number > senders[second].seen.number
            if is_swapped and first.seen is not second.seen:
                message = first.messages[0]
                text = f"it has overtaken {second.messages[0]} on a FIFO channel"
                yield Deviation("out of order:", node.name, message.wire, message.values, text)


def _judge_pair(run: TaggedRun, first_way: Way, second_way: Way) -> Deviation | None:
    """Return an objection if a node should have taken the steps of two ways in the other order."""
    first, second = first_way[0], second_way[0]
    node = first.node
    if first_way[1] is second_way[1]:
        return _judge_bundle(run, first, second, first_way[1])
    if not (found := _swapped_ways(run, first_way, second_way)):
        return None
    (*ahead_way, ahead), (*behind_way, behind) = found
    if _is_unordered(run, ahead_way, behind_way):
        return None
    is_one_route = len(ahead_way) == len(behind_way) and all(map(run.is_one_node, *found))
    if not is_one_route and (ahead.node is node or run.is_reply(first) or run.is_reply(second)):
        return None
    if not (name := _harm_of_swap(run, first, second, is_one_route, (ahead, behind))):
        return None
    timed = run.traffic[second.messages[0]].timed
    if timed and not any(step.is_firing for step in behind_way):
        later = later_rows(timed, ahead.seen.number)
        if later and not lasting_change(run, timed.message, later, second.seen.number - 1):
            return None
    is_lossy = run.traffic[second.messages[0]].is_lossy or name not in node.rules.durable_tables
    if is_lossy and any(
        step.node.has_restarted(step.seen.number, first.seen.number) for step in second_way[1:]
    ):
        return None
    return _overtaken(first, second, name, f"{behind.node.name} had it first")


def _overtaken(first: Step, second: Step, name: str, reason: str) -> Deviation:
    text = f"{second.messages[0]} was taken after {first.messages[0]}, but {reason}"
    return Deviation("overtaken:", first.node.name, name, None, text)


def _swapped_ways(run: TaggedRun, first_way: Way, second_way: Way) -> tuple[Way, Way] | None:
    """Return two ways up to a node that has had the second one's cause first, if there is one."""
    places = 0, 0
    while True:
        meetings = (
            (one, other)
            for one in range(places[0] + 1, len(first_way))
            for other in range(places[1] + 1, len(second_way))
            if run.is_one_node(first_way[one], second_way[other])
        )
        last = places
        if (places := next(meetings, last)) == last:
            return None
        ahead, behind = first_way[places[0]], second_way[places[1]]
        if ahead is behind:  # a row that a step sends comes before the effects of its other rows
            is_swapped = places[1] - last[1] == 1 < places[0] - last[0]
        else:
            is_swapped = behind.seen.number < ahead.seen.number
        role = ahead.node.role
        if run.intent.may_vote(role):
            return None
        if is_swapped:
            return first_way[: places[0] + 1], second_way[: places[1] + 1]
        if ahead.seen is behind.seen or ahead.is_firing or behind.is_firing:
            return None
        if run.intent.may_have_log(role):
            return None


def _is_unordered(run: TaggedRun, first_way: Way, second_way: Way) -> bool:
    """Return whether a line names an arrival of each way."""
    wires = [{row.wire for step in way for row in step.messages} for way in (first_way, second_way)]
    return any(line & wires[0] and line & wires[1] for line in run.intent.unordered)


def _judge_bundle(run: TaggedRun, first: Step, second: Step, sender: Step) -> Deviation | None:
    """Return an objection if two rows that one row has caused should have acted in one tick."""
    node = first.node
    wires = {message.wire for step in (first, second) for message in step.messages}
    if len(wires) != 2 or node.rules.take_turns(*wires) or _is_unordered(run, [first], [second]):
        return None
    is_once = all(run.traffic[step.messages[0]].only_sending for step in (first, second))
    if not is_once or run.intent.may_have_log(node.role):
        return None
    apart = _instead_of(first, first.rows, second.rows)
    together = _instead_of(first, [*first.rows, *second.rows])
    if not (apart and together and (tables := apart.differing_tables(together))):
        return None
    return _overtaken(first, second, tables[0], f"{sender.node.name} sent them together")


def _harm_of_swap(
    run: TaggedRun, first: Step, second: Step, is_one_route: bool, causes: tuple[Step, Step]
) -> str:
    """Return a table, a channel or an output that would differ if two steps changed places."""
    node = first.node
    name = _difference_of_orders(run, first, second, is_one_route)
    name = name or _seen_in_between(run, first, second)
    if not name and is_one_route:
        name = _output_out_of_order(run, first, second)
    if not name:
        return ""
    of_copies = [run.speaks_for_copies(step) for step in (first, second)]
    is_kept = not any(of_copies) or (all(of_copies) and name in node.rules.tables)
    if is_kept and not (run.intent.forced or any(map(run.speaks_for_copies, causes))):
        return name
    return name if causes[0] is causes[1] or are_rivals(*causes) else ""


def _output_out_of_order(run: TaggedRun, first: Step, second: Step) -> str:
    """Return an output that has shown two swapped rows, unless a timer repeats the late one."""
    if first.effect.shown == second.effect.shown or run.is_reply(first) or _is_timed(run, second):
        return ""
    return min(dict(first.effect.shown).keys() & dict(second.effect.shown).keys(), default="")


def _is_timed(run: TaggedRun, *steps: Step) -> bool:
    return any(run.traffic[message].timed for step in steps for message in step.messages)


def _difference_of_orders(run: TaggedRun, first: Step, second: Step, is_one_route: bool) -> str:
    """Return what the order of two steps changes.  On two routes, only tables count."""
    node = first.node
    if not (orders := _both_orders(first, second)):  # the first may have taken the second's key
        is_displaced = second in node.rejections and node.try_units(
            first.before, first.seen.time, second.rows
        )
        return min(first.changed, default="") if is_displaced else ""
    forward, backward = orders
    if tables := forward.differing_tables(backward):
        return tables[0]
    sent = [
        row for row in forward.sent ^ backward.sent if row.wire not in node.rules.standing_wires
    ]
    if not is_one_route:
        sent = [row for row in sent if lasting_change(run, row, set(), first.seen.number - 1)]
    names = {message.wire for message in sent}
    if is_one_route and not _is_timed(run, first, second):
        names.update(name for name, _ in forward.shown ^ backward.shown)
    if is_one_route and not (_is_timed(run, first) and _is_timed(run, second)):
        shown = (forward.shown - backward.shown) | (forward.appeared - backward.appeared)
        names.update(name for name, _ in shown if not has_lattice(node.rules.declared[name]))
    return min(names, default="")


def _seen_in_between(run: TaggedRun, first: Step, second: Step) -> str:
    """Return a table in which a third step has recorded that it came between two swapped ones.

    In the right order, it would have come before both, between them, or after both.  As in
    `_instead_of`, a tick without rows comes first, and deletes the rows that have expired.
    """
    node = first.node
    if _is_timed(run, first) and _is_timed(run, second):
        return ""
    between = {
        step.rows[0][0]: step
        for step in reversed(node.steps_after(first.seen.number))
        if step.rows and step.changed and step.seen.number < second.seen.number
        if not node.rules.touched_tables(step.messages[0].wire).isdisjoint(first.changed)
        if step.is_firing or _is_from_elsewhere(run, step, first)
    }
    for third in between.values():
        # A later firing may make up for what this one has missed.
        again = (
            [[(name, (cast(int, row[0]) + 1,)) for name, row in third.rows]]
            if third.is_firing
            else []
        )
        late, early = first.rows, second.rows
        real, *allowed = (
            node.try_units(first.before, third.seen.time, (), *order, *again)
            for order in (
                (late, third.rows, early),
                (third.rows, early, late),
                (early, third.rows, late),
                (early, late, third.rows),
            )
        )
        differences = [real.differing_tables(one) if real and one else [] for one in allowed]
        if all(differences):
            return differences[0][0]
    return ""


def _is_from_elsewhere(run: TaggedRun, step: Step, other: Step) -> bool:
    """Return whether a step takes an input, or a row that another sender has sent only once."""
    if _is_timed(run, step):
        return False
    senders = [{one.node for one in run.traffic[s.messages[0]].senders} for s in (step, other)]
    return senders[0].isdisjoint(senders[1])


def are_rivals(step: Step, other: Step) -> bool:
    """Return whether two steps of a node compete."""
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


def _both_orders(first: Step, second: Step) -> tuple[TickEffect, TickEffect] | None:
    """Return the effects of two steps in both orders, or None if a tick fails."""
    node = first.node
    rows = second.rows if second.node is node else [*map(node.arrival_of, second.messages)]
    forward = _instead_of(first, first.rows, rows)
    backward = _instead_of(first, rows, first.rows)
    return (forward, backward) if forward and backward else None


def _instead_of(step: Step, *units: Unit) -> TickEffect | None:
    """Return the effect of some units in the place of a step, or None if a tick fails.

    A rule that reads the clock may delete rows in whichever tick comes next.  That is no effect of
    the units' order, so a tick without rows comes first.
    """
    return step.node.try_units(step.before, step.seen.time, (), *units)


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
