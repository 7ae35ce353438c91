"""A value on three nodes that looks like a single copy, because reads go through the log too.

Source: Herlihy, Wing, "Linearizability: A Correctness Condition for Concurrent Objects" (TOPLAS
1990).
"""

from typing import NamedTuple

from bloomish import (
    Address, Cluster, _, ghost, here, input, invariant, max_, output, scratch, table, use,
    variables,
)
from bloomish.programs.book.chapter4.zab.system import Zab
from bloomish.programs.book.lib.fresh import Fresh

last, n, node, number, other, value = variables("last n node number other value")


class Call(NamedTuple):
    node: Address
    number: int
    what: str
    value: str


class Replica(Zab):
    """Puts writes and reads into the log that all nodes share."""

    write = input(number=int, value=str)
    read = input(number=int)
    reads = scratch(n=int, number=int)                  # this node's reads; `n` is the log position
    writes = scratch(n=int, node=Address, number=int, value=str)
    latest = scratch(number=int, n=int)
    done = output(number=int)
    got = output(number=int, value=str)

    Zab.wishes(Call(here, number, "write", value)) <= write(number, value)
    Zab.wishes(Call(here, number, "read", "")) <= read(number)
    writes(0, "", 0, "") <= Zab.members(here)           # the value before the first write
    writes(n, node, number, value) <= Zab.delivered(n, Call(node, number, "write", value))
    reads(n, number) <= Zab.delivered(n, Call(here, number, "read", _))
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
    fresh.returned(number, max_(last)) <= got(number, value) & writes(last, _, _, value)
    stale_read(number) <= fresh.stale(number, _, _)

    # Each operation is answered in the end.
    pre = table(what=str, number=int)
    post = scratch(what=str, number=int)
    ghost(pre, post)

    pre("write", number) <= write(number, _)
    pre("read", number) <= read(number)
    post("write", number) <= done(number)
    post("read", number) <= got(number, _)

    # A read has one answer.
    answers = table(number=int, value=str, durable=True)
    two_answers = invariant(number=int)
    ghost(answers, two_answers)

    answers <= got
    two_answers(number) <= got(number, value) & answers(number, other) & (value != other)


cluster = Cluster(node=Replica * 3).as_written()
