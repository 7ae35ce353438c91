"""A value on three nodes that looks like a single copy, because reads take their turn, too.

Source: Herlihy, Wing, "Linearizability: A Correctness Condition for Concurrent Objects" (TOPLAS
1990).
"""

from bloomish import (
    Address, Cluster, _, field, ghost, here, input, invariant, max_, output, scratch, use,
    variables,
)
from bloomish.programs.book.chapter4.zab.system import Zab
from bloomish.programs.book.lib.fresh import Fresh

change, last, n, number, value = variables("change last n number value")


class Replica(Zab):
    """Puts writes and reads into the log that all nodes share."""

    write = input(number=int, value=str)
    read = input(number=int)
    reads = scratch(n=int, number=int)                  # those of this node, by place in the log
    writes = scratch(n=int, node=Address, number=int, value=str)
    latest = scratch(number=int, n=int)
    done = output(number=int)
    got = output(number=int, value=str)

    Zab.wishes((here, number, "write", value)) <= write(number, value)
    Zab.wishes((here, number, "read", "")) <= read(number)
    writes(0, "", 0, "") <= Zab.members(here)           # the value before the first write
    writes(n, field(change, 0, Address), field(change, 1, int), field(change, 3, str)) <= (
        Zab.delivered(n, change) & (field(change, 2, str) == "write")
    )
    reads(n, field(change, 1, int)) <= (
        Zab.delivered(n, change) & (field(change, 2, str) == "read")
        & (field(change, 0, Address) == here)
    )
    done(number) <= writes(_, here, number, _)
    done(number) <= reads(_, number)

    # A read shows the last write that stands before it in the log.
    latest(number, max_(last)) <= reads(n, number) & writes(last, _, _, _) & (last < n)
    got(number, value) <= latest(number, last) & writes(last, _, _, value)

    # The claim: no read misses a write that was done before the read began.
    fresh = use(Fresh, reader="node")
    stale_read = invariant(number=int)
    ghost(stale_read)

    fresh.finished(n) <= writes(n, here, _, _)
    fresh.began <= read
    fresh.returned <= latest
    stale_read(number) <= fresh.stale(number, _, _)


cluster = Cluster(node=Replica * 3)
