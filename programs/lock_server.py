"""A lock server: at most one client holds a lock at any time.

- The server lends each lock to one client, and gives each loan a higher number than the last one.
- A client takes a loan only if its number is higher than that of every loan that it has returned.
  So a grant that arrives late, or twice, gives it nothing.
- A client that releases a lock tells the server the number of the loan. So a release that arrives
  late, or twice, does not end a later loan.

Mutual exclusion is proved for any number of clients: `bloomish prove programs/lock_server.py`. The
proof assumes that there is one server, and that disks survive. A client that dies keeps its locks.

Source: Wilcox et al., "Verdi" (PLDI 2015), section 2, for the example. Its network neither loses
nor repeats messages, so it needs no numbers.
"""

from bloomish import (
    Address, Claims, Cluster, Key, Max, Program, _, across, assumption, channel, here, input,
    invariant, min_, notin, output, protocol, roster, scratch, table, variables,
)

client, last, lock, number, other, server = variables("client last lock number other server")


class Locks(Program):
    """The messages between the server and its clients."""

    request = channel(to=Address, lock=str, client=Address)
    grant = channel(to=Address, lock=str, number=int)
    give_back = channel(to=Address, lock=str, number=int, client=Address)


class Server(Locks):
    """Lends a free lock to the first client that asks."""

    protocol(by="one loan at a time, each with a higher number")

    loans = table(lock=Key(str), count=Max(int), durable=True)
    lent = table(lock=Key(str), client=Address, number=int, durable=True)
    winner = scratch(lock=str, client=Address)

    loans(lock, 0) <= Locks.request(_, lock, _)
    winner(lock, min_(client)) <= Locks.request(_, lock, client) & notin(lent(lock, _, _))
    lent(lock, client, last + 1) <+ winner(lock, client) & loans(lock, last)
    loans(lock, last + 1) <+ winner(lock, _) & loans(lock, last)
    Locks.grant(client, lock, number) <~ lent(lock, client, number)
    lent(lock, client, number) <- Locks.give_back(_, lock, number, client)


class Client(Locks):
    """Asks for the locks that its user wants, and returns all others."""

    protocol(by="the numbers of loans")

    servers = roster("server")
    acquire = input(lock=str)
    release = input(lock=str)
    holding = output(lock=str, number=int)

    wanted = table(lock=str, durable=True)
    holds = table(lock=str, number=int, durable=True)
    returned = table(lock=Key(str), number=Max(int), durable=True)
    stale = scratch(lock=str, number=int)

    wanted(lock) <= acquire(lock)
    wanted(lock) <- release(lock)
    Locks.request(server, lock, here) <~ wanted(lock) & notin(holds(lock, _)) & servers(server)
    stale(lock, number) <= Locks.grant(_, lock, number) & returned(lock, last) & (number <= last)
    holds(lock, number) <= Locks.grant(_, lock, number) & notin(stale(lock, number))
    holding(lock, number) <= holds(lock, number) & wanted(lock)

    holds(lock, number) <- holds(lock, number) & notin(wanted(lock))
    returned(lock, number) <+ holds(lock, number) & notin(wanted(lock))
    Locks.give_back(server, lock, number, here) <~ stale(lock, number) & servers(server)


class MutualExclusion(Claims):
    """No two clients hold one lock."""

    servers = roster("server")
    lent = across(Server.lent)
    holds = across(Client.holds)
    returned = across(Client.returned)
    grant = across(Locks.grant)
    give_back = across(Locks.give_back)

    two_servers = assumption(one=Address, other=Address)
    two_holders = invariant(lock=str, one=Address, other=Address)

    two_servers(server, other) <= servers(server) & servers(other) & (server < other)
    two_holders(lock, client, other) <= (
        holds(client, lock, _) & holds(other, lock, _) & (client < other)
    )

    # Why it holds: a loan that its client has not returned is still in the server's table.
    over = scratch(client=Address, lock=str, number=int)
    held_without_loan = invariant(client=Address, lock=str, number=int)
    granted_without_loan = invariant(client=Address, lock=str, number=int)
    returned_too_early = invariant(client=Address, lock=str, number=int)

    over(client, lock, number) <= (
        grant(client, lock, number) & returned(client, lock, last) & (number <= last)
    )
    held_without_loan(client, lock, number) <= (
        holds(client, lock, number) & notin(lent(_, lock, client, number))
    )
    held_without_loan(client, lock, number) <= (
        holds(client, lock, number) & returned(client, lock, last) & (number <= last)
    )
    granted_without_loan(client, lock, number) <= (
        grant(client, lock, number) & notin(over(client, lock, number))
        & notin(lent(_, lock, client, number))
    )
    returned_too_early(client, lock, number) <= (
        give_back(_, lock, number, client) & notin(over(client, lock, number))
    )


cluster = Cluster(server=Server, client=Client * 2).claiming(MutualExclusion).as_written()
