"""Nodes that stamp each event with a number, so that no effect comes before its cause.

Source: Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System" (CACM 1978).
"""

from bloomish import (
    Address, Cluster, Max, Program, _, channel, ghost, input, invariant, output, scratch, table,
    variables,
)

event, sent, stamp, time, to = variables("event sent stamp time to")


class Node(Program):
    """All that happens at a node in one tick is one step, and gets one stamp."""

    work = input(event=str)                 # something happens here
    tell = input(event=str, to=Address)     # something happens here, and another node hears of it
    letter = channel(to=Address, event=str, stamp=int)

    clock = table(time=Max(int), durable=True)
    latest = scratch(time=Max(int))
    happens = scratch(event=str)
    stamped = output(event=str, stamp=int)

    clock <= [(0,)]
    happens(event) <= work(event)
    happens(event) <= tell(event, _)
    happens("hear of " + event) <= letter(_, event, _)

    # Each step adds one to the latest time that the node knows, from its clock or from a letter.
    latest(time) <= clock(time)
    latest(stamp) <= letter(_, _, stamp)
    stamped(event, time + 1) <= happens(event) & latest(time)
    clock(stamp) <+ stamped(_, stamp)
    letter(to, event, stamp) <~ tell(event, to) & stamped(event, stamp)

    effect_before_cause = invariant(event=str, sent=int, stamp=int)
    effect_before_cause(event, sent, stamp) <= (
        letter(_, event, sent) & stamped("hear of " + event, stamp) & (stamp <= sent)
    )

    # The other cause of an event is the step before it, at the same node.
    last = table(stamp=Max(int), durable=True)
    ghost(last, effect_before_cause)

    last(stamp) <+ stamped(_, stamp)
    effect_before_cause(event, sent, stamp) <= stamped(event, stamp) & last(sent) & (stamp <= sent)


cluster = Cluster(node=Node * 3).as_written()
