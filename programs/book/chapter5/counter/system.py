"""A counter that every node can change at any time, because each has a row of its own.

Source: Shapiro et al., "A Comprehensive Study of Convergent and Commutative Replicated Data Types"
(2011), section 3.1.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, ghost, here, input, now, output, roster,
    scratch, sum_, table, use, variables,
)
from bloomish.programs.book.lib.ledger import Ledger

down, less, more, n, node, owner, up = variables("down less more n node owner up")


class Node(Program):
    nodes = roster("node")
    like = input(times=int)
    unlike = input(times=int)
    me = scratch(owner=Address)
    clicks = scratch(up=int, down=int)
    added = scratch(up=int, down=int)
    tell = channel(to=Address, owner=Address, up=int, down=int)
    counts = table(owner=Key(Address), up=Max(int), down=Max(int), durable=True)
    total = output(likes=int)

    # Both numbers of a row only grow.  So of two versions of a row, the greater is the later.
    me(here) <= nodes(here)
    counts(owner, 0, 0) <= me(owner)
    clicks(n, 0) <= like(n) & (n > 0)
    clicks(0, n) <= unlike(n) & (n > 0)
    added(sum_(up), sum_(down)) <= clicks(up, down)     # the sum of this tick's clicks
    counts(owner, up + more, down + less) <+ added(more, less) & me(owner) & counts(owner, up, down)

    tell(node, owner, up, down) <~ counts(owner, up, down) & nodes(node)
    counts(owner, up, down) <= tell(_, owner, up, down)
    total(sum_(up - down)) <= counts(_, up, down)

    # The claim: in the end, each node shows the sum of all likes and unlikes.
    ledger = use(Ledger)
    pre = scratch(likes=int)
    post = scratch(likes=int)
    ghost(pre, post)

    ledger.change(now(), n) <= like(n) & (n > 0)
    ledger.change(now(), 0 - n) <= unlike(n) & (n > 0)
    pre <= ledger.total
    post <= total


cluster = Cluster(node=Node * 3).as_written()
