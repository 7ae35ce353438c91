"""Profiles of users on three replicas.  Each profile has a home, which orders its changes.

Source: Cooper et al., "PNUTS: Yahoo!'s Hosted Data Serving Platform" (VLDB 2008).
"""

from bloomish import (
    Address, Cluster, Program, _, argmax, channel, const, converged, ghost, index, input, invariant,
    max_, now, output, protocol, roster, scratch, table, variables,
)

home, last, node, number, other, rank, text, time, user = variables(
    "home last node number other rank text time user"
)


class Replica(Program):
    protocol(by="one node orders the changes of a profile")
    homes = const(user=str, home=Address)
    replicas = roster("replica")
    save = input(user=str, text=str)
    forward = channel(to=Address, user=str, time=float, text=str, durable=True)
    tell = channel(to=Address, user=str, number=int, text=str)
    history = table(user=str, number=int, text=str, durable=True)
    latest = scratch(user=str, last=int)
    arrived = scratch(user=str, rank=int, text=str)
    profile = output(user=str, text=str)
    fork = invariant(user=str, number=int)
    converged(profile)

    homes <= [("ann", "replica-0"), ("ben", "replica-2")]
    history(user, 0, "") <= homes(user, _)
    latest(user, max_(number)) <= history(user, number, _)

    # The home gives each change the next number, and tells everybody.
    forward(home, user, now(), text) <~ save(user, text) & homes(user, home)
    arrived(user, index((time, text), per=user), text) <= forward(_, user, time, text)
    history(user, last + 1 + rank, text) <+ arrived(user, rank, text) & latest(user, last)
    tell(node, user, number, text) <~ history(user, number, text) & replicas(node)
    history(user, number, text) <= tell(_, user, number, text)

    profile(user, argmax(text, by=number)) <= history(user, number, text) & (number > 0)
    fork(user, number) <= (
        history(user, number, text) & history(user, number, other) & (text < other)
    )

    # No change is lost, and a profile shows the last one.
    pre = table(user=str, text=str)
    post = scratch(user=str, text=str)
    ghost(pre, post)

    pre(user, text) <= save(user, text) & homes(user, _)
    post(user, text) <= (
        history(user, _, text) & latest(user, last) & history(user, last, other)
        & profile(user, other)
    )


cluster = Cluster(replica=Replica * 3).as_written()
