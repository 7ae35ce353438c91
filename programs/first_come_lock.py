"""A lock that belongs to the first who asks, until it is released.

A client asks all replicas. Each replica gives the free lock to the first request that it sees,
together with the number of a new turn. It tells the others that they came too late. Replicas see
requests in different orders, so two clients may hold the lock in the same turn. The storage behind
the lock hears from every holder, and reports this.

Sources: Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System" (CACM 1978),
for mutual exclusion between nodes; Burrows, "The Chubby Lock Service" (OSDI 2006), for the numbers
that tell successive holders apart.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, invariant, min_, notin, output,
    roster, scratch, table, variables,
)

client, held, holder, name, one, other, replica, storage, turn = variables(
    "client held holder name one other replica storage turn"
)


class Lock(Program):
    """The messages between clients, the replicas of the lock, and the storage behind it."""

    acquire = channel(to=Address, client=Address, name=str)
    release = channel(to=Address, client=Address, name=str)
    granted = channel(to=Address, name=str, turn=int)
    late = channel(to=Address, name=str)
    enter = channel(to=Address, client=Address, name=str, turn=int)


class Replica(Lock):
    """Gives a free lock to the first who asks. Within one tick, the smallest address wins."""

    lock = table(name=Key(str), client=Address, turn=int, held=bool, durable=True)
    assume("copies", lock)
    grant = scratch(name=Key(str), client=Address, turn=int)

    grant(name, min_(client), 1) <= Lock.acquire(_, client, name) & notin(lock(name, _, _, _))
    grant(name, min_(client), turn + 1) <= (
        Lock.acquire(_, client, name) & lock(name, _, turn, False)
    )
    lock(name, client, turn, True) <+- grant(name, client, turn)
    lock(name, client, turn, False) <+- (
        Lock.release(_, client, name) & lock(name, client, turn, True)
    )

    Lock.granted(client, name, turn) <~ grant(name, client, turn)
    Lock.late(client, name) <~ (
        Lock.acquire(_, client, name) & grant(name, holder, _) & (client != holder)
    )
    Lock.late(client, name) <~ (
        Lock.acquire(_, client, name) & lock(name, holder, _, True) & (client != holder)
    )


class Client(Lock):
    """Asks for the lock, uses the storage, and releases the lock, as its user says."""

    replicas = roster("replica")
    storages = roster("storage")
    want = input(name=str)
    leave = input(name=str)
    holds = output(name=str, turn=int)
    missed = output(name=str)

    Lock.acquire(replica, here, name) <~ want(name) & replicas(replica)
    Lock.release(replica, here, name) <~ leave(name) & replicas(replica)
    Lock.enter(storage, here, name, turn) <~ Lock.granted(_, name, turn) & storages(storage)
    holds(name, turn) <= Lock.granted(_, name, turn)
    missed(name) <= Lock.late(_, name)


class Storage(Lock):
    """What the lock protects: only one client may use it in each turn."""

    users = table(name=str, turn=int, client=Address, durable=True)
    shared = invariant(name=str, turn=int, one=Address, other=Address)

    users(name, turn, client) <= Lock.enter(_, client, name, turn)
    shared(name, turn, one, other) <= (
        users(name, turn, one) & users(name, turn, other) & (one < other)
    )


# No rule here coordinates. `bloomish check` flags the rule that grants the lock, and
# the plan puts a log before it.
cluster = Cluster(replica=Replica * 3, client=Client * 2, storage=Storage)
