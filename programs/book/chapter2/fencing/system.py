"""A lock that expires, and a file that refuses a write with an older token than it has seen.

Sources: Gray, Cheriton, "Leases" (SOSP 1989); Burrows, "The Chubby Lock Service" (OSDI 2006),
section 2.4, whose sequencers are the tokens here.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, argmax, channel, ghost, here, input, invariant, max_,
    min_, notin, periodic, protocol, roster, scratch, table, variables,
)

client, last, now_, server, text, token, until = variables(
    "client last now_ server text token until"
)

LEASE = 10
"""The length of a lease on the lock, in beats."""


class Messages(Program):
    acquire = channel(to=Address, client=Address)
    granted = channel(to=Address, token=int)
    write = channel(to=Address, token=int, text=str)


class Lock(Messages):
    protocol(by="one lock server, and a new token for each holder")

    beat = periodic(0.1)
    lease = table(one=Key(int), client=Address, token=int, until=int, durable=True)
    clock = scratch(beats=int)
    held = scratch(until=int)
    waiting = table(client=Address)
    first = scratch(client=Address)

    lease <= [(1, "", 0, 0)]
    waiting(client) <= Messages.acquire(_, client)
    first(min_(client)) <= waiting(client)
    clock(max_(now_)) <= beat(now_)     # after a pause, several beats share a tick
    held(until) <= clock(now_) & lease(1, _, _, until) & (now_ < until)
    lease(1, client, token + 1, now_ + LEASE) <+- (
        clock(now_) & notin(held(_)) & first(client) & lease(1, _, token, _)
    )
    Messages.granted(client, token + 1) <~ (
        beat(_) & notin(held(_)) & first(client) & lease(1, _, token, _)
    )
    waiting(client) <- beat(_) & notin(held(_)) & first(client)

    # After a restart, the beats count from 1 again.  So the lease of the holder begins again, too.
    lease(1, client, token, now_ + LEASE) <+- (
        clock(now_) & lease(1, client, token, until) & (until > now_ + LEASE)
    )


class File(Messages):
    protocol(by="tokens only grow")

    content = table(one=Key(int), token=int, text=str, durable=True)

    content <= [(1, 0, "")]

    # Of the writes that share a tick, the one with the greatest token wins.
    content(1, max_(token), argmax(text, by=token)) <+- (
        Messages.write(_, token, text) & content(1, last, _) & (token >= last)
    )

    # The claim: once a lock holder has written, the file never has the text of an earlier holder.
    latest = table(token=Max(int), durable=True)
    written = table(token=int, text=str, durable=True)
    stale_text = invariant(token=int, latest=int)
    ghost(latest, written, stale_text)

    latest(token) <+ Messages.write(_, token, _)
    stale_text(token, last) <= content(1, token, _) & latest(last) & (token < last)
    written(token, text) <= Messages.write(_, token, text)
    stale_text(token, last) <= content(1, token, text) & latest(last) & notin(written(token, text))


class Client(Messages):
    locks = roster("lock")
    files = roster("file")
    open = input(number=int)
    save = input(text=str)
    my_token = table(number=Max(int))

    Messages.acquire(server, here) <~ open(_) & locks(server)
    my_token(token) <= Messages.granted(_, token)
    Messages.write(server, token, text) <~ save(text) & my_token(token) & files(server)

    # The claim needs tokens that tell the holders apart: no two clients ever get the same one.
    clients = roster("client")
    got = table(client=Address, token=int, durable=True)
    compare = channel(to=Address, client=Address, token=int)
    same_token = invariant(token=int)
    ghost(got, compare, same_token)

    got(here, token) <= Messages.granted(_, token)
    got(client, token) <= compare(_, client, token)
    compare(client, here, token) <~ got(here, token) & clients(client)
    same_token(token) <= got(here, token) & got(client, token) & (client != here)


cluster = Cluster(lock=Lock, file=File, client=Client * 2).as_written()
