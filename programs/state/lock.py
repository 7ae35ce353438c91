"""Locks for jobs that must not run twice, and for services that need one leader.

Each client that wants a lock gets the next place in its line. The first in line holds the lock. The
number of the place is the fencing token: each holder has a greater one than all before it.

A client calls `hold` again and again, while it waits and while it holds the lock. This renews its
lease. `held` has the token as soon as the client is first. An `attempt` does not wait in line.

Source: Burrows, "The Chubby Lock Service" (OSDI 2006), for sequencers, which are the tokens.
"""

from bloomish import (
    Cluster, Default, Key, Max, Program, Service, _, min_, notin, now, operation, query, scratch,
    table, timer, variables,
)
from bloomish.programs.state.replication import replicate

call, claim, lock, owner, since, token, ttl = variables("call claim lock owner since token ttl")


class Locks(Service):
    line = table(
        lock=Key(str), claim=Key(str), token=int, owner=str, ttl=float, renewal=str,
        since=Default(float, 0.0),
    )
    last = table(token=Max(int))
    hold = operation(lock=str, claim=str, owner=str, ttl=float)
    attempt = operation(lock=str, claim=str, owner=str, ttl=float)
    leave = operation(lock=str, claim=str)
    lapse = timer(renewal=str)
    held = query(call=str).returns(token=int)                   # by the id of the last call
    holder = query(lock=str).returns(token=int, owner=str)

    first = scratch(lock=Key(str), token=int)
    entering = scratch(lock=str, claim=str, owner=str, ttl=float, renewal=str, since=float)
    place = scratch(token=int)

    last <= [(0,)]
    first(lock, min_(token)) <= line(lock=lock, token=token)
    attempt.refuse("busy") <= (
        attempt(lock, claim, _, _) & first(lock, token) & notin(line(lock, claim, token=token))
    )
    entering(lock, claim, owner, ttl, call, now()) <= hold(lock, claim, owner, ttl) & hold.id(call)
    entering(lock, claim, owner, ttl, call, now()) <= (
        attempt(lock, claim, owner, ttl) & attempt.id(call)
    )
    place(token) <= entering(lock=lock, claim=claim) & line(lock, claim, token=token)
    place(token + 1) <= (
        entering(lock=lock, claim=claim) & notin(line(lock=lock, claim=claim)) & last(token)
    )
    last(token) <+ place(token)

    row = line(lock, claim, token, owner, ttl, call, since)
    row <+- entering(lock, claim, owner, ttl, call, since) & place(token)
    row <- leave(lock, claim) & row
    lapse.due(call) <= row & (since + ttl <= now())
    row <- lapse(call) & row
    held.answer(token) <= held(call) & first(lock, token) & row
    holder.answer(token, owner) <= holder(lock) & first(lock, token) & row


class Lock(Program):
    locks = replicate(Locks)
    held = locks.watch(Locks.held)
    busy = locks.refused(Locks.attempt)
    left = locks.ok(Locks.leave)
    holder = locks.watch(Locks.holder)


cluster = Cluster(replica=Lock * 3)
