"""A lock service on a replicated log.  A lock is free again when its owner falls silent.

Sources: Hunt et al., "ZooKeeper: Wait-Free Coordination for Internet-Scale Systems" (ATC 2010),
section 2.4; Burrows, "The Chubby Lock Service for Loosely-Coupled Distributed Systems" (OSDI 2006).
"""

from typing import NamedTuple

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, ghost, here, input, invariant, min_, notin,
    roster, scratch, table, use, variables,
)
from bloomish.programs.book.chapter4.zab.system import Zab
from bloomish.programs.protocols.failure_detector import FailureDetector

client, lock, n, node, other, session = variables("client lock n node other session")


class Request(NamedTuple):
    client: Address
    session: int
    lock: str       # "" ends the session


class Messages(Program):
    sessions = use(FailureDetector)         # between clients and replicas
    acquire = channel(to=Address, client=Address, session=int, lock=str, durable=True)
    holds = channel(to=Address, lock=str, n=int, client=Address)


class Replica(Zab, Messages):
    """Orders all requests in a log.  A lock goes to the earliest request whose session is open."""

    clients = roster("client")
    requests = scratch(n=int, client=Address, session=int, lock=str)
    ended = scratch(client=Address, session=int)
    queue = scratch(lock=str, n=int, client=Address, session=int)
    first = scratch(lock=str, n=int)

    Zab.wishes(Request(client, session, lock)) <= Messages.acquire(_, client, session, lock)
    requests(n, client, session, lock) <= Zab.delivered(n, Request(client, session, lock))
    ended(client, session) <= requests(_, client, session, "")
    queue(lock, n, client, session) <= (
        requests(n, client, session, lock) & (lock != "") & notin(ended(client, session))
    )
    first(lock, min_(n)) <= queue(lock, n, _, _)
    Messages.holds(node, lock, n, client) <~ (
        first(lock, n) & queue(lock, n, client, _) & clients(node)
    )

    # The leader ends the session of a client that falls silent.
    Messages.sessions.told(client) <= clients(client)
    Messages.sessions.watched(client) <= clients(client)
    Zab.wish(here, Request(client, session, "")) <~ (
        Zab.detector.beat(_) & Zab.detector.leader(here) & Messages.sessions.suspect(client)
        & queue(_, _, client, session)
    )


class Client(Messages):
    nodes = roster("node")
    take = input(session=int, lock=str)
    owner = table(lock=Key(str), latest=Max((int, Address)))    # the latest grant: (number, client)

    Messages.sessions.told(node) <= nodes(node)
    Messages.acquire(node, here, session, lock) <~ take(session, lock) & nodes(node)
    owner(lock, (n, client)) <= Messages.holds(_, lock, n, client)

    # The claim: no two clients get a lock under the same number.
    grants = table(n=int, client=Address)
    two_owners = invariant(n=int, one=Address, other=Address)
    ghost(grants, two_owners)

    grants(n, client) <= Messages.holds(_, _, n, client)
    two_owners(n, client, other) <= grants(n, client) & grants(n, other) & (client < other)


cluster = Cluster(node=Replica * 3, client=Client * 2).as_written()
