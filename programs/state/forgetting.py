"""A shared table that forgets a deleted row when all members have seen the deletion.

A deleted row is a *tombstone*: a value that is greater than the values that it replaces. Each value
has a
*stamp*, which grows with it. As in `shared.py`, no read and no write waits for another replica.

- The first member asks all members to store a tombstone. When all have answered, and all of them
  know the same members, it tells them to forget it.
- An old value may still be on its way then. So a replica remembers its *horizon*: the greatest
  stamp of all tombstones that it was asked to store. It *doubts* a value of an unknown key that is
  not above the horizon, and takes it only if a member still has the key.
- A new replica learns the horizon from all others. Until then, it doubts every unknown key.
- A replica that was removed has missed deletions. If it comes back with its disk, it is not trusted
  about rows that are as old as those deletions. Such rows get a new tombstone, unless they are the
  replica's own writes that never reached another replica.
- A replica whose disk may be an older copy may have missed deletions, too. So it never confirms to
  others that a doubted key exists.
- A replica may write while it is not a member. Nobody tells it of deletions then. So the members
  keep the tombstones of the keys that it has written, until it is added.

A program that embeds this one derives `replicas`, `dead`, and `told` from `tell`. It inserts its
writes into `rows` with stamps above `horizon`, and names them in `written`. It inserts a tombstone
for each row of `bury`. A `grave` is whatever data the program needs to make a tombstone.

Source: Wuu, Bernstein, "Efficient Solutions to the Replicated Log and Dictionary Problems" (PODC
1984), for forgetting what everybody is known to know.
"""

from bloomish import (
    Address, Any, Key, Max, _, channel, collect, converged, either, field, here, notin,
    now, protocol, scratch, table, variables,
)
from bloomish.programs.state.shared import Doubt

echo, grave, key, limit, node, other, since, stamp, value, view, why, writer = variables(
    "echo grave key limit node other since stamp value view why writer"
)


class Shared(Doubt):
    """The shared table.

    It has the same name as the class in `shared.py`, because the names of its messages contain it.
    """

    protocol(by="an answer of every member before a deletion is forgotten")

    replicas = scratch(node=Address)
    dead = scratch(key=Any, stamp=float, grave=Any)
    # A value from another replica. `grave` is the data for a tombstone that would delete it.
    told = scratch(key=Any, stamp=float, writer=Address, grave=Any)
    written = scratch(key=Any, stamp=float)
    bury = scratch(key=Any, grave=Any)

    rows = table(key=Key(Any), value=Any, durable=True)
    horizon = table(stamp=Max(float), durable=True)
    tell = channel(to=Key(Address), key=Key(Any), value=Any, durable=True)
    hello = channel(to=Address, node=Address, durable=True)
    others = scratch(node=Address)
    converged(rows)

    horizon <= [(0.0,)]
    others(node) <= replicas(node) & (node != here)
    tell(node, key, value) <~ rows(key, value) & others(node)
    hello(node, here) <~ others(node)
    tell(node, key, value) <~ hello(_, node) & others(node) & rows(key, value)

    # --- with a new disk or new members, a replica greets all others

    greet = channel(to=Address, node=Address, view=Any)
    greeted = channel(to=Address, node=Address, view=Any, stamp=float)
    warn = channel(to=Address, node=Address, stamp=float)
    agreed = table(node=Address, view=Any, durable=True)
    known = table(node=Address, durable=True)  # the nodes that have ever been members
    # The greatest stamp of the deletions that a node has missed while it was not a member.
    missed = table(node=Key(Address), stamp=Max(float), durable=True)
    members = scratch(view=Any)
    unsure = scratch(node=Address)
    newcomer = scratch(node=Address, view=Any)

    members(collect(node)) <= replicas(node)
    known(node) <= replicas(node)
    unsure(node) <= others(node) & members(view) & notin(agreed(node, view))
    greet(node, here, view) <~ unsure(node) & members(view)
    newcomer(node, view) <= greet(_, node, view) & members(view)
    greeted(node, here, view, stamp) <~ newcomer(node, view) & horizon(stamp)
    warn(node, other, stamp) <~ newcomer(node, _) & missed(other, stamp) & notin(replicas(other))
    agreed(node, view) <= greeted(_, node, view, _)
    agreed(node, view) <- agreed(node, view) & notin(members(view))
    horizon(stamp) <= greeted(_, _, _, stamp)
    missed(node, stamp) <= warn(_, node, stamp)

    # --- the keys that replicas have written while they were not members

    wrote = channel(to=Address, node=Address, key=Any, durable=True)
    outside = table(key=Any, node=Address, durable=True)

    wrote(node, here, key) <~ written(key, _) & others(node)
    outside(key, node) <+ wrote(_, node, key) & notin(replicas(node))
    outside(key, node) <- outside(key, node) & replicas(node)

    # --- all members store a tombstone, and then forget it

    store = channel(to=Address, view=Any, key=Any, stamp=float, grave=Any, durable=True)
    stored = channel(to=Address, node=Address, view=Any, key=Any, grave=Any, durable=True)
    forget = channel(to=Address, key=Any, grave=Any, durable=True)
    answers = table(key=Any, grave=Any, node=Address, view=Any)
    leads = scratch(view=Any)
    awaited = scratch(key=Any, grave=Any)
    forgotten = scratch(key=Any)

    leads(view) <= members(view) & (field(view, 0, Address) == here) & notin(unsure(_))
    store(node, view, key, stamp, grave) <~ leads(view) & dead(key, stamp, grave) & replicas(node)
    store(node, view, key, stamp, grave) <~ (
        newcomer(node, view) & leads(view) & dead(key, stamp, grave)
    )
    bury(key, grave) <= store(_, _, key, _, grave) & notin(forgotten(key))
    horizon(stamp) <= store(_, _, _, stamp, _)
    missed(node, stamp) <= store(_, _, _, stamp, _) & known(node) & notin(replicas(node))
    stored(field(view, 0, Address), here, view, key, grave) <~ (
        store(_, view, key, _, grave) & members(view) & notin(outside(key, _))
    )
    answers(key, grave, node, view) <= stored(_, node, view, key, grave)
    answers(key, grave, node, view) <- answers(key, grave, node, view) & notin(leads(view))
    answers(key, grave, node, view) <- answers(key, grave, node, view) & notin(dead(key, _, grave))
    answers(key, grave, node, view) <- newcomer(node, view) & answers(key, grave, node, view)
    awaited(key, grave) <= (
        answers(key, grave, here, view) & others(node) & notin(answers(key, grave, node, view))
    )
    forget(node, key, grave) <~ (
        answers(key, grave, here, view) & leads(view) & notin(awaited(key, grave)) & replicas(node)
    )
    forgotten(key) <= forget(_, key, grave) & dead(key, _, grave)
    rows(key, value) <- forgotten(key) & rows(key, value)

    # --- a value that may have been deleted waits until a member says that it has the key

    doubts = table(
        key=Key(Any), since=Key(float), stamp=Key(float), writer=Key(Address), grave=Key(Any),
        value=Any, durable=True,
    )
    old = scratch(key=Any)
    doubted = scratch(key=Any)
    cleared = scratch(key=Any, since=float)

    old(key) <= told(key, stamp, _, _) & horizon(limit) & (stamp <= limit)
    old(key) <= told(key, _, _, _) & unsure(_)
    # Doubt a writer's values until that writer is a member.
    old(key) <= told(key, _, writer, _) & notin(known(writer))
    doubted(key) <= old(key) & notin(rows(key, _))
    doubted(key) <= old(key) & forgotten(key)
    rows(key, value) <+ tell(_, key, value) & notin(doubted(key))
    doubts(key, now(), stamp, writer, grave, value) <+ (
        doubted(key) & tell(_, key, value) & told(key, stamp, writer, grave)
    )
    cleared(key, since) <= doubts(key, since, _, _, _, _) & rows(key, _)
    rows(key, value) <+ cleared(key, since) & doubts(key, since, _, _, _, value)

    check = channel(to=Address, node=Address, key=Any, since=float)
    has = channel(
        to=Key(Address), node=Key(Address), key=Key(Any), since=Key(float), echo=Key(float),
        value=Any,
    )
    lacks = channel(to=Address, node=Address, key=Any, since=float)
    # The greatest stamp of this replica's own writes that another replica has sent back.
    echoed = table(stamp=Max(float), durable=True)
    # This replica's own writes that no other replica has sent back yet.
    unshared = table(key=Key(Any), stamp=Max(float), durable=True)
    denials = table(key=Any, since=float, node=Address, outdated=bool)
    asking = scratch(node=Address, key=Any, since=float)
    outdated = scratch(key=Any, since=float, node=Address)
    ended = scratch(key=Any, since=float)

    echoed <= [(0.0,)]
    echoed(stamp) <= told(_, stamp, here, _)
    unshared(key, stamp) <+ written(key, stamp) & others(_)
    unshared(key, stamp) <- told(key, limit, _, _) & unshared(key, stamp) & (stamp <= limit)
    asking(node, key, since) <= (
        doubts(key, since, _, _, _, _) & others(node) & notin(denials(key, since, node, _))
    )
    check(node, here, key, since) <~ asking(node, key, since)
    has(node, here, key, since, echo, value) <~ (
        check(_, node, key, since) & rows(key, value) & echoed(echo) & notin(unshared(key, _))
        & notin(Doubt.doubted_disk(_))
    )
    has(node, here, key, since, 0.0, value) <~ (
        check(_, node, key, since) & rows(key, value) & unshared(key, _)
        & notin(Doubt.doubted_disk(_))
    )
    lacks(node, here, key, since) <~ check(_, node, key, since) & notin(rows(key, _))
    outdated(key, since, node) <= (
        has(_, node, key, since, echo, _) & doubts(key, since, stamp, writer, _, _)
        & missed(node, limit) & (stamp <= limit) & either(writer != node, stamp <= echo)
    )
    rows(key, value) <+ (
        has(_, node, key, since, _, value) & asking(node, key, since)
        & notin(outdated(key, since, node))
    )
    denials(key, since, node, False) <+ lacks(_, node, key, since)
    denials(key, since, node, True) <+ outdated(key, since, node)
    ended(key, since) <= (
        doubts(key, since, _, _, _, _) & notin(asking(_, key, since)) & notin(unsure(_))
    )
    # No member has the key, but the value is above the horizon, so nobody can have deleted it. Its
    # writer has lost its disk, or has left. So take the value.
    rows(key, value) <+ (
        ended(key, since) & doubts(key, since, stamp, writer, _, value) & known(writer)
        & horizon(limit) & (stamp > limit)
    )
    bury(key, grave) <= (
        ended(key, since) & denials(key, since, _, True) & doubts(key, since, _, _, grave, _)
    )
    doubts(key, since, stamp, writer, grave, value) <- (
        ended(key, since) & doubts(key, since, stamp, writer, grave, value)
    )
    doubts(key, since, stamp, writer, grave, value) <- (
        cleared(key, since) & doubts(key, since, stamp, writer, grave, value)
    )
    denials(key, since, node, why) <- (
        denials(key, since, node, why) & notin(doubts(key, since, _, _, _, _))
    )
