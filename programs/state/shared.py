"""A table that all replicas share, and in which the greatest value of each key wins.

No replica waits for another one. A row that is new to a replica goes to all others, and none of
these messages gets lost. If a replica starts without its disk, the others send it all that they
have.

A program that embeds `Shared` says what its keys are, and which lattices its values are. It inserts
into `rows`. Nobody deletes rows. Without a lattice, replicas could keep different values for a key,
so `bloomish check` flags this class alone.

Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011); Demers et al., "Epidemic
Algorithms for Replicated Database Maintenance" (PODC 1987), for telling what is new.
"""

from bloomish import (
    Address, Any, Key, Program, _, channel, converged, here, notin, now, roster, scratch,
    table, variables,
)

key, node, since, value = variables("key node since value")

Owner = (Address, float)
"""A disk: the node, and the time at which its disk was new."""


class Shared(Program):
    replicas = roster("replica")
    rows = table(key=Key(Any), value=Any, durable=True)
    tell = channel(to=Key(Address), key=Key(Any), value=Any, durable=True)
    hello = channel(to=Address, node=Address, durable=True)
    converged(rows)

    tell(node, key, value) <~ rows(key, value) & replicas(node) & (node != here)
    rows(key, value) <= tell(_, key, value)
    hello(node, here) <~ replicas(node) & (node != here)
    tell(node, key, value) <~ hello(_, node) & rows(key, value)


class Disk(Program):
    """Names this replica with its disk."""

    disk = table(since=float, durable=True)
    me = scratch(owner=Owner)

    me((here, since)) <= disk(since)
    me((here, now())) <= notin(disk(_))
    disk(since) <+ me((node, since))


class Owned(Shared, Disk):
    """Has rows that only this replica changes. With a new disk, it begins new ones."""
