"""A status line on three replicas. The write with the latest time wins.

Source: Johnson, Thomas, "The Maintenance of Duplicate Databases" (RFC 677, 1975).
"""

from bloomish import (
    Address, Cluster, Key, LWWRegister, Max, Program, _, channel, converged, field, ghost, here,
    input, invariant, max_, notin, now, output, roster, scratch, table, variables,
)

latest, node, text, time, user = variables("latest node text time user")


class Replica(Program):
    replicas = roster("replica")
    write = input(user=str, text=str)
    tell = channel(to=Address, user=str, latest=LWWRegister(str))
    known = table(user=Key(str), latest=LWWRegister(str))
    status = output(user=str, text=str)
    converged(status)

    known(user, ((now(), here), text)) <= write(user, text)
    known(user, latest) <= tell(_, user, latest)
    tell(node, user, latest) <~ known(user, latest) & replicas(node)
    status(user, latest.value()) <= known(user, latest)

    # The claim: no write is replaced by an earlier one, by the clocks of the writers.
    written = table(user=Key(str), time=Max(float))
    earlier_wins = invariant(user=str)
    ghost(written, earlier_wins)

    written(user, now()) <= write(user, _)
    earlier_wins(user) <= (
        written(user, time) & known(user, latest) & (field(latest.stamp(), 0, float) < time)
    )

    # So a writer reads its own text at once, unless another replica has told of a later one.
    wrote = scratch(user=str, text=str)
    told = table(user=Key(str), time=Max(float))
    replaced = scratch(user=str)
    ghost(wrote, told, replaced)

    wrote(user, max_(text)) <= write(user, text)
    told(user, field(latest.stamp(), 0, float)) <= tell(_, user, latest)
    replaced(user) <= wrote(user, _) & told(user, time) & (time >= now())
    earlier_wins(user) <= wrote(user, text) & notin(status(user, text)) & notin(replaced(user))


cluster = Cluster(replica=Replica * 3).as_written()
