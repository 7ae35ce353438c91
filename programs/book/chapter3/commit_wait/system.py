"""Servers that delay each answer until the error of their clocks cannot reorder commits.

Source: Corbett et al., "Spanner: Google's Globally-Distributed Database" (OSDI 2012), section 4.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, ghost, here, input, invariant, notin, now, periodic,
    protocol, roster, scratch, table, variables,
)

client, later, number, server, stamp = variables("client later number server stamp")

ERROR = 0.1
"""How many seconds a clock may be ahead or behind."""


class Messages(Program):
    commit = channel(to=Address, client=Address, number=int)
    committed = channel(to=Address, number=int, stamp=float)


class Server(Messages):
    protocol(by="no clock is off by more than ERROR")
    beat = periodic(0.01)
    commits = table(client=Key(Address), number=Key(int), stamp=float, durable=True)

    # Choose a stamp later than the true time.  Answer once the true time has passed the stamp.
    commits(client, number, now() + ERROR) <+ (
        Messages.commit(_, client, number) & notin(commits(client, number, _))
    )
    Messages.committed(client, number, stamp) <~ (
        beat(_) & commits(client, number, stamp) & (now() - ERROR > stamp)
    )


class Client(Messages):
    """Commits one transaction after the other, at different servers."""

    protocol(by="one stamp for each transaction")

    transaction = input(number=Key(int), server=Address)
    wanted = table(number=int, server=Address)
    done = table(number=Key(int), stamp=float)
    out_of_order = invariant(number=int, stamp=float, later=float)

    wanted <= transaction
    done <= [(0, 0.0)]
    Messages.commit(server, here, number) <~ (
        wanted(number, server) & done(number - 1, _) & notin(done(number, _))
    )
    done(number, stamp) <= Messages.committed(_, number, stamp)
    out_of_order(number, stamp, later) <= (
        done(number, stamp) & done(number + 1, later) & (later <= stamp)
    )

    # Each transaction that has its turn is done in the end.
    servers = roster("server")
    pre = scratch(number=int)
    post = scratch(number=int)
    ghost(pre, post)

    pre(number) <= wanted(number, server) & servers(server) & done(number - 1, _)
    post(number) <= done(number, _)


cluster = Cluster(server=Server * 2, client=Client).as_written()
