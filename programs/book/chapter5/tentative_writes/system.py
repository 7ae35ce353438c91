"""People book meeting rooms at any node.  One node decides who gets a room.

Source: Terry et al., "Managing Update Conflicts in Bayou, a Weakly Connected Replicated Storage
System" (SOSP 1995).
"""

from bloomish import (
    Address, Cluster, Key, Program, _, argmin, channel, converged, ghost, input, invariant, notin,
    now, output, protocol, roster, scratch, table, variables,
)

node, other, room, time, who = variables("node other room time who")


class Messages(Program):
    request = channel(to=Address, time=float, room=str, who=str)
    decision = channel(to=Address, room=Key(str), who=str)


class Primary(Messages):
    """Gives each room to the first request that arrives.  This is final."""

    protocol(by="one node decides", ordered=Messages.decision)
    replicas = roster("replica")
    taken = table(room=Key(str), who=str, durable=True)

    taken(room, argmin(who, by=time)) <+ (
        Messages.request(_, time, room, who) & notin(taken(room, _))
    )
    Messages.decision(node, room, who) <~ taken(room, who) & replicas(node)


class Replica(Messages):
    """Shows who probably gets a room, until it knows better."""

    primaries = roster("primary")
    replicas = roster("replica")
    book = input(room=str, who=str)
    requests = table(time=float, room=str, who=str, durable=True)
    taken = table(room=Key(str), who=str)
    probably = output(room=str, who=str)
    certainly = output(room=str, who=str)

    requests(now(), room, who) <= book(room, who)
    requests(time, room, who) <= Messages.request(_, time, room, who)
    Messages.request(node, time, room, who) <~ requests(time, room, who) & replicas(node)
    Messages.request(node, time, room, who) <~ requests(time, room, who) & primaries(node)

    taken(room, who) <= Messages.decision(_, room, who)
    certainly(room, who) <= taken(room, who)
    probably(room, argmin(who, by=time)) <= requests(time, room, who) & notin(taken(room, _))

    # The claim: no room is certain for two people, and all replicas end with the same bookings.
    double_booked = invariant(room=str)
    ghost(double_booked)
    converged(certainly)

    double_booked(room) <= certainly(room, who) & certainly(room, other) & (who < other)
    double_booked(room) <= certainly(room, _) & probably(room, _)

    # Each room that somebody wants is given to somebody in the end.
    pre = table(room=str)
    post = scratch(room=str)
    ghost(pre, post)

    pre(room) <= book(room, _)
    post(room) <= certainly(room, _)


cluster = Cluster(primary=Primary, replica=Replica * 2).as_written()
