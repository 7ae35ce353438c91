"""Nodes that stamp each event with how many steps of every node led to it.

Sources: Fidge, "Timestamps in Message-Passing Systems That Preserve the Partial Ordering" (1988);
Mattern, "Virtual Time and Global States of Distributed Systems" (1989).
"""

from bloomish import (
    Address, Cluster, Key, Program, VectorClock, _, channel, ghost, here, input, invariant, not_,
    output, roster, scratch, table, variables,
)

event, first, one, other, second, stamp, time, to = variables(
    "event first one other second stamp time to"
)


class Messages(Program):
    letter = channel(to=Address, event=str, stamp=VectorClock)
    report = channel(to=Address, event=str, stamp=VectorClock, durable=True)


class Node(Messages):
    """All that happens at a node in one tick is one step, and gets one stamp."""

    observers = roster("observer")
    work = input(event=str)                 # something happens here
    tell = input(event=str, to=Address)     # something happens here, and another node hears of it

    clock = table(time=VectorClock, durable=True)
    latest = scratch(time=VectorClock)
    happens = scratch(event=str)
    stamped = output(event=str, stamp=VectorClock)

    clock <= [({},)]
    happens(event) <= work(event)
    happens(event) <= tell(event, _)
    happens("hear of " + event) <= Messages.letter(_, event, _)

    # Merge this node's clock with the stamps of arriving letters, and add one to its own entry.
    latest(time) <= clock(time)
    latest(stamp) <= Messages.letter(_, _, stamp)
    stamped(event, time.tick(here)) <= happens(event) & latest(time)
    clock(stamp) <+ stamped(_, stamp)
    Messages.letter(to, event, stamp) <~ tell(event, to) & stamped(event, stamp)
    Messages.report(to, event, stamp) <~ stamped(event, stamp) & observers(to)

    # The claim: the arrival of a letter comes after the letter.
    cause_unknown = invariant(event=str)
    ghost(cause_unknown)

    cause_unknown(event) <= (
        Messages.letter(_, event, time) & stamped("hear of " + event, stamp)
        & not_(time.before(stamp))
    )

    # And each step comes after the one before it, at the same node.
    last = table(stamp=VectorClock, durable=True)
    ghost(last)

    last(stamp) <+ stamped(_, stamp)
    cause_unknown(event) <= stamped(event, stamp) & last(time) & not_(time.before(stamp))


class Observer(Messages):
    """Compares the stamps of all events."""

    events = table(event=Key(str), stamp=VectorClock, durable=True)
    before = output(first=str, second=str)
    unrelated = output(one=str, other=str)

    events(event, stamp) <= Messages.report(_, event, stamp)
    before(first, second) <= events(first, time) & events(second, stamp) & time.before(stamp)
    unrelated(one, other) <= (
        events(one, time) & events(other, stamp) & time.concurrent(stamp) & (one < other)
    )


cluster = Cluster(node=Node * 3, observer=Observer).as_written()
