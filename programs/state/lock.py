"""Locks for jobs that must not run twice, and for services that need one leader.

Each client that wants a lock gets the next place in its line. The first in line holds the lock. The
number of the place is the fencing token: each holder has a greater one than all before it. Storage
that remembers the greatest token can refuse a holder that does not know yet that it has lost the
lock.

A client asks for its place again and again, while it waits and while it holds the lock. This renews
its lease. Each time, the answer comes as soon as the client is first. An `attempt` gets a place
only if that is the first one.

Replicas that hear of two clients in different orders would give the lock to both. So `bloomish
check` flags the holder, and `--coordinate` gives all replicas one order.

Sources: Burrows, "The Chubby Lock Service" (OSDI 2006), for sequencers, which are the tokens, and
for leaders; Gray, Cheriton, "Leases" (SOSP 1989).
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, here, input, min_, notin, output, roster,
    scratch, table, use, variables,
)
from bloomish.programs.state.leases import Leases

claim, lock, node, old, owner, renewal, request, token, ttl = variables(
    "claim lock node old owner renewal request token ttl"
)


class Lock(Program):
    replicas = roster("replica")
    leases = use(Leases)
    hold = input(request=str, lock=str, claim=str, owner=str, ttl=float)    # also renews
    attempt = input(request=str, lock=str, claim=str, owner=str, ttl=float)
    leave = input(request=str, lock=str, claim=str)
    held = output(request=str, token=int)
    busy = output(request=str)
    left = output(request=str)
    holder = output(lock=str, token=int, owner=str)

    enter = channel(to=Address, request=str, lock=str, claim=str, owner=str, ttl=float)
    knock = channel(
        to=Address, node=Address, request=str, lock=str, claim=str, owner=str, ttl=float
    )
    exit = channel(to=Address, node=Address, request=str, lock=str, claim=str)
    expire = channel(to=Address, renewal=str)
    line = table(
        lock=Key(str), claim=Key(str), token=int, owner=str, ttl=float, renewal=str
    )
    last = table(token=Max(int))
    taken = scratch(request=str)
    entering = scratch(request=str, lock=str, claim=str, owner=str, ttl=float)
    place = scratch(lock=str, claim=str, token=int)
    first = scratch(lock=Key(str), token=int)

    last <= [(0,)]
    enter(node, request, lock, claim, owner, ttl) <~ (
        hold(request, lock, claim, owner, ttl) & replicas(node)
    )
    knock(node, here, request, lock, claim, owner, ttl) <~ (
        attempt(request, lock, claim, owner, ttl) & replicas(node)
    )
    taken(request) <= (
        knock(_, _, request, lock, claim, _, _) & first(lock, token)
        & notin(line(lock, claim, token, _, _, _))
    )
    busy(request) <= knock(_, here, request, _, _, _, _) & taken(request)
    entering(request, lock, claim, owner, ttl) <= enter(_, request, lock, claim, owner, ttl)
    entering(request, lock, claim, owner, ttl) <= (
        knock(_, _, request, lock, claim, owner, ttl) & notin(taken(request))
    )
    place(lock, claim, token) <= entering(_, lock, claim, _, _) & line(lock, claim, token, _, _, _)
    place(lock, claim, token + 1) <= (
        entering(_, lock, claim, _, _) & notin(line(lock, claim, _, _, _, _)) & last(token)
    )
    line(lock, claim, token, owner, ttl, request) <+- (
        entering(request, lock, claim, owner, ttl) & place(lock, claim, token)
    )
    last(token) <+ place(_, _, token)

    first(lock, min_(token)) <= line(lock, _, token, _, _, _)
    held(renewal, token) <= first(lock, token) & line(lock, _, token, _, _, renewal)
    holder(lock, token, owner) <= first(lock, token) & line(lock, _, token, owner, _, _)

    # --- the end of a claim

    exit(node, here, request, lock, claim) <~ leave(request, lock, claim) & replicas(node)
    left(request) <= exit(_, here, request, _, _)
    line(lock, claim, token, owner, ttl, renewal) <- (
        exit(_, _, _, lock, claim) & line(lock, claim, token, owner, ttl, renewal)
    )
    leases.live(renewal, ttl) <= line(_, _, _, _, ttl, renewal)
    expire(node, renewal) <~ leases.lapsed(renewal) & replicas(node)
    line(lock, claim, token, owner, ttl, renewal) <- (
        expire(_, renewal) & line(lock, claim, token, owner, ttl, renewal)
    )


cluster = Cluster(replica=Lock * 3)
