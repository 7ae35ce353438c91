"""Grants a lock twice if two clients ask in one tick, and never if a message is lost."""

from bloomish import (
    Address, Cluster, Program, _, channel, count, eventually, here, input, invariant, notin, output,
    roster, scratch, table, variables,
)

n, server, who = variables("n server who")


class Lock(Program):
    ask = channel(server=Address, who=Address)


class Server(Lock):
    owner = table(who=Address)
    holder = output(who=Address)
    owners = scratch(owners=int)
    two_owners = invariant(owners=int)
    taken = eventually(who=Address)

    owner(who) <+ Lock.ask(_, who) & notin(owner(_))
    holder(who) <= owner(who)
    taken(who) <= owner(who)
    owners(count()) <= owner(_)
    two_owners(n) <= owners(n) & (n > 1)


class Client(Lock):
    servers = roster("server")
    want = input(number=int)

    Lock.ask(server, here) <~ want(_) & servers(server)


cluster = Cluster(server=Server, client=Client * 2)
