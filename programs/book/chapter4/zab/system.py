"""Zab: one leader orders all changes, and the next one begins with everything that was decided.

Source: Junqueira, Reed, Serafini, "Zab: High-Performance Broadcast for Primary-Backup Systems" (DSN
2011).
"""

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, SetUnion, _, channel, converged, count, each, either,
    field, function, ghost, greatest, here, index, input, max_, not_, notin, protocol, roster,
    scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

best, change, changes, copied, e, item, leader, many = variables(
    "best change changes copied e item leader many"
)
mine, n, node, nodes, of, old, rank = variables("mine n node nodes of old rank")


@function
def last(changes: Any) -> int:
    """Return the number of the last change."""
    return len(changes)


@function
def contains(changes: Any, change: Any) -> bool:
    return any(change == one for _, one in changes)


class Zab(Program):
    """Delivers all `wishes` of all nodes, in one order."""

    protocol(by="one leader per epoch, majorities meet, and nobody leaves out a change")

    members = roster("node")
    detector = use(FailureDetector)
    promise = table(one=Key(int), epoch=int, leader=Address, durable=True)  # the leader it follows
    history = table(one=Key(int), epoch=int, changes=Any, durable=True)  # changes, with their epoch
    delivered = table(n=Key(int), change=Any)                               # what is decided
    converged(delivered)

    promise <= [(1, 0, "")]
    history <= [(1, 0, ())]
    detector.told(node) <= members(node)
    detector.watched(node) <= members(node)

    # 1. Discovery.  The leader invites everybody to a later epoch, and learns what they have.
    follow = channel(to=Address, node=Address, epoch=int, leader=Address)
    invite = channel(to=Address, epoch=int, leader=Address)
    join = channel(to=Address, epoch=int, node=Address, history=(int, Any))
    epoch = table(number=Max(int))
    used = table(number=Max(int), durable=True)     # so that no epoch is reused after a restart
    joined = table(epoch=Key(int), nodes=SetUnion(Address), best=Max((int, Any)))
    follow(leader, here, e, old) <~ (
        detector.beat(_) & detector.leader(leader) & promise(1, e, old)
    )
    epoch <= [(0,)]
    used <= epoch
    epoch(greatest(e, old) + 1) <+ (
        follow(_, _, e, leader) & epoch(mine) & used(old)
        & (e >= mine) & either(e > mine, leader != here)
    )
    invite(node, mine, here) <~ follow(_, node, e, _) & epoch(mine) & (e < mine)
    promise(1, max_(e), leader) <+- (
        invite(_, e, leader) & detector.leader(leader) & promise(1, old, _) & (e > old)
    )
    join(leader, e, here, (of, changes)) <~ (
        promise(1, e, leader) & history(1, of, changes) & (of < e)
    )
    joined(e, {node}, best) <= join(_, e, node, best)

    # 2. Synchronisation.  Everybody takes the latest history that a majority knows.
    begin = table(epoch=Key(int), changes=Any)
    sync = channel(to=Address, epoch=int, changes=Any)
    begin(e, field(best, 1, Any)) <+ (
        epoch(e) & joined(e, nodes, best) & (size(nodes) > size(members) / 2) & notin(begin(e, _))
    )
    sync(node, e, changes) <~ epoch(e) & begin(e, changes) & joined(e, nodes, _) & each(node, nodes)
    history(1, e, changes) <+- (
        sync(_, e, changes) & promise(1, e, _) & history(1, of, _) & (of < e)
    )

    # What a majority has is decided, with everything before it.
    stored = channel(to=Address, epoch=int, node=Address, n=int)
    copies = table(epoch=Key(int), node=Key(Address), n=Max(int))
    backed = scratch(epoch=int, n=int, nodes=int)
    decided = table(epoch=Key(int), n=Max(int))
    commit = channel(to=Address, epoch=int, n=int)
    stored(leader, e, here, last(changes)) <~ promise(1, e, leader) & history(1, e, changes)
    copies(e, node, n) <= stored(_, e, node, n)
    backed(e, n, count(node)) <= copies(e, _, n) & copies(e, node, copied) & (copied >= n)
    decided(e, n) <= backed(e, n, many) & (many > size(members) / 2)
    commit(node, e, n) <~ epoch(e) & decided(e, n) & members(node)
    decided(e, n) <= commit(_, e, n)
    delivered(field(item, 0, int), field(item, 1, Any)) <= (
        decided(e, n) & history(1, e, changes) & each(item, changes) & (field(item, 0, int) <= n)
    )

    # 3. Broadcast.  The leader numbers the changes, and everybody takes them one after the other.
    wishes = table(change=Any, durable=True)
    wish = channel(to=Address, change=Any)
    new = scratch(rank=int, change=Any)
    next = table(epoch=Key(int), n=Max(int))
    proposals = table(epoch=Key(int), n=Key(int), change=Any)
    propose = channel(to=Address, epoch=int, n=int, change=Any)
    received = table(epoch=Key(int), n=Key(int), change=Any)
    wish(leader, change) <~ (
        detector.beat(_) & detector.leader(leader) & wishes(change) & notin(delivered(_, change))
    )
    new(index(change), change) <= (
        wish(_, change) & epoch(e) & begin(e, changes) & not_(contains(changes, change))
        & notin(proposals(e, _, change))
    )
    next(e, last(changes) + 1) <= begin(e, changes)
    next(e, n + rank + 1) <+ epoch(e) & next(e, n) & new(rank, _)
    proposals(e, n + rank, change) <+ epoch(e) & next(e, n) & new(rank, change)
    propose(node, e, n, change) <~ (
        epoch(e) & proposals(e, n, change) & copies(e, node, copied) & (copied < n)
    )
    received(e, n, change) <= propose(_, e, n, change)
    history(1, e, changes + ((n, change),)) <+- (
        received(e, n, change) & promise(1, e, _) & history(1, e, changes)
        & (n == last(changes) + 1)
    )


class Node(Zab):
    submit = input(change=Any)

    Zab.wishes <= submit

    # The claim: all nodes deliver the same changes, including every change that they submitted.
    pre = table(change=Any)
    post = scratch(change=Any)
    ghost(pre, post)

    pre <= submit
    post(change) <= Zab.delivered(_, change)


cluster = Cluster(node=Node * 3).as_written()
