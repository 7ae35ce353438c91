"""A primary that answers at once, and sends its log to a backup when it can.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 4, on MySQL and MongoDB.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, ghost, here, index, input, invariant, notin,
    output, protocol, roster, scratch, table, variables,
)

client, n, node, rank, text = variables("client n node rank text")


class Messages(Program):
    write = channel(to=Address, client=Address, text=str)
    written = channel(to=Address, text=str)
    ship = channel(to=Address, n=int, text=str)


class Primary(Messages):
    protocol(by="one node orders all writes")

    backups = roster("backup")
    next = table(n=Max(int), durable=True)
    new = scratch(rank=int, text=str)
    log = table(n=Key(int), text=str, durable=True)

    next <= [(1,)]
    new(index(text), text) <= Messages.write(_, _, text)
    log(n + rank, text) <+ new(rank, text) & next(n)
    next(n + rank + 1) <+ new(rank, _) & next(n)
    Messages.written(client, text) <~ Messages.write(_, client, text)
    Messages.ship(node, n, text) <~ log(n, text) & backups(node)

    # The claim: each write that arrives is logged.
    pre = table(text=str)
    post = scratch(text=str)
    ghost(pre, post)

    pre(text) <= Messages.write(_, _, text)
    post(text) <= log(_, text)


class Backup(Messages):
    """Writes down what arrives in the order of the primary, so that it could take over."""

    protocol(by="the numbers of the primary")

    waiting = table(n=Key(int), text=str)
    next = table(one=Key(int), n=int, durable=True)
    log = table(n=Key(int), text=str, durable=True)
    hole = invariant(n=int)

    next <= [(1, 1)]
    waiting(n, text) <= Messages.ship(_, n, text)
    log(n, text) <+ next(1, n) & waiting(n, text)
    next(1, n + 1) <+- next(1, n) & waiting(n, _)
    hole(n) <= log(n, _) & (n > 1) & notin(log(n - 1, _))

    # In the end, the backup's log has each entry that arrived, up to the first missing entry.
    shipped = table(n=int, text=str)
    pre = scratch(n=int, text=str)
    post = scratch(n=int, text=str)
    ghost(shipped, pre, post)

    shipped(n, text) <= Messages.ship(_, n, text)
    pre(1, text) <= shipped(1, text)
    pre(n, text) <= shipped(n, text) & pre(n - 1, _)
    post <= log


class Client(Messages):
    primaries = roster("primary")
    save = input(text=str)
    saved = output(text=str)

    Messages.write(node, here, text) <~ save(text) & primaries(node)
    saved(text) <= Messages.written(_, text)


cluster = Cluster(primary=Primary, backup=Backup, client=Client).as_written()
