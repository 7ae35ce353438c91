"""A cache that answers by itself under a lease, and a server whose writes wait until it ends.

Source: Gray, Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache
Consistency" (SOSP 1989).
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, argmax, argmin, channel, ghost, here, input, invariant,
    max_, notin, now, output, periodic, protocol, roster, scratch, table, use, variables,
)
from bloomish.programs.book.lib.fresh import Fresh

asked, cache, n, node, number, until, value = variables("asked cache n node number until value")

LEASE = 1.0
"""The length of a lease in seconds.  During a lease, a cache answers without asking."""


class Messages(Program):
    protocol(by="clocks that are equally fast")

    ask = channel(to=Address, cache=Address, asked=float)
    lend = channel(to=Address, version=int, value=str, until=float)
    fresh = use(Fresh, reader="cache")


class Server(Messages):
    beat = periodic(0.05)
    write = input(value=str)
    current = table(one=Key(int), version=int, value=str, durable=True)
    waiting = table(value=Key(str), asked=Max(float))
    leases = table(cache=Key(Address), until=float, durable=True)
    lent = scratch(cache=Address)
    written = output(value=str)

    current <= [(1, 0, "old")]
    waiting(value, now()) <= write(value)

    # While a write waits, there are no new leases.  It waits until the others have run out.
    Messages.lend(cache, n, value, asked + LEASE) <~ (
        Messages.ask(_, cache, asked) & current(1, n, value) & notin(waiting(_, _))
    )
    leases(cache, now() + LEASE) <+- Messages.ask(_, cache, _) & notin(waiting(_, _))
    lent(cache) <= leases(cache, until) & (now() <= until)
    written(argmin(value, by=asked)) <= beat(_) & waiting(value, asked) & notin(lent(_))
    current(1, n + 1, value) <+- written(value) & current(1, n, _)
    waiting(value, asked) <- written(value) & waiting(value, asked)

    Messages.fresh.finished(n) <= current(1, n, _)

    # The claim: no write waits for ever.
    pre = table(value=str)
    post = table(value=str)
    ghost(pre, post)

    pre <= write
    post <= written


class Cache(Messages):
    """Asks again before its lease runs out.  Counts the lease from the moment of asking."""

    servers = roster("server")
    renew = periodic(0.4)
    read = input(number=int)
    copy = table(one=Key(int), version=int, value=str, until=float)
    got = output(number=int, value=str)

    copy <= [(1, 0, "", 0.0)]
    Messages.ask(node, here, now()) <~ renew(_) & servers(node)
    copy(1, max_(n), argmax(value, by=n), argmax(until, by=n)) <+- Messages.lend(_, n, value, until)
    got(number, value) <= read(number) & copy(1, _, value, until) & (now() < until)

    # The claim: the cache never answers with a value that the server has replaced.
    stale_read = invariant(number=int)
    ghost(stale_read)

    Messages.fresh.began(number) <= got(number, _)
    Messages.fresh.returned(number, n) <= got(number, _) & copy(1, n, _, _)
    stale_read(number) <= Messages.fresh.stale(number, _, _)


cluster = Cluster(server=Server, cache=Cache).as_written()
