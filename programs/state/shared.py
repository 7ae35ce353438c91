"""A table that all replicas share, and in which the greatest value of each key wins.

No replica waits for another one. A row that is new to a replica goes to all others, and none of
these messages gets lost. If a replica starts without its disk, the others send it all their rows.

A program that embeds `Shared` says what its keys are, and which lattices its values are. It inserts
into `rows`. Nobody deletes rows. Without a lattice, replicas could keep different values for a key,
so `bloomish check` flags this class alone.

Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011); Demers et al., "Epidemic
Algorithms for Replicated Database Maintenance" (PODC 1987), for telling what is new.
"""

from bloomish import (
    Address, Any, Key, Program, _, assume, channel, converged, here, notin, now, roster,
    scratch, table, variables,
)

key, node, since, value = variables("key node since value")

Owner = (Address, float)
"""The name of a disk: its node, and the time at which the disk was new."""


class Shared(Program):
    replicas = roster("replica")
    rows = table(key=Key(Any), value=Any, durable=True)
    tell = channel(to=Key(Address), key=Key(Any), value=Any, durable=True)
    hello = channel(to=Address, node=Address, durable=True)
    converged(rows)
    assume("unordered", tell, hello)

    tell(node, key, value) <~ rows(key, value) & replicas(node) & (node != here)
    rows(key, value) <= tell(_, key, value)
    hello(node, here) <~ replicas(node) & (node != here)
    tell(node, key, value) <~ hello(_, node) & rows(key, value)


class Doubt(Program):
    """A node with a log derives `doubted_disk` while its disk may be an older copy.

    `programs/log/witnesses.py` finds that out.
    """

    doubted_disk = scratch(may_be_an_older_copy=bool)


class Disk(Doubt):
    """Gives this replica a name that also identifies its disk.

    An older copy of the disk lacks some of the writes that were made under that name. So while the
    disk is in doubt, the replica uses a new name, which lasts until its next start.
    """

    disk = table(since=float, durable=True)
    doubted_start = table(since=float)
    assume("forgets", doubted_start)
    me = scratch(owner=Owner)

    me((here, since)) <= disk(since) & notin(Doubt.doubted_disk(_))
    me((here, now())) <= notin(disk(_)) & notin(Doubt.doubted_disk(_))
    disk(since) <+ me((node, since)) & notin(Doubt.doubted_disk(_))
    me((here, since)) <= doubted_start(since) & Doubt.doubted_disk(_)
    me((here, now())) <= notin(doubted_start(_)) & Doubt.doubted_disk(_)
    doubted_start(since) <+ me((node, since)) & Doubt.doubted_disk(_)


class Owned(Shared, Disk):
    """A shared table in which each row belongs to one replica, which alone changes it.

    A replica with a new disk begins new rows.
    """
