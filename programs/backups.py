"""A primary with backups: the primary takes all writes, and sends each one to every backup.

Two writes to one key may reach two backups in different orders. Then the backups differ for good.
No backup takes over: writes wait while the primary is down.

Source: Budhiraja, Marzullo, Schneider, Toueg, "The Primary-Backup Approach" (1993).
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, roster, table, variables,
)

client, key, node, number, value = variables("client key node number value")


class Writes(Program):
    """The messages between clients, the primary and its backups."""

    write = channel(to=Address, client=Address, number=int, key=str, value=str, durable=True)
    copy = channel(to=Address, key=str, value=str, durable=True)
    written = channel(to=Address, number=int, durable=True)


class Primary(Writes):
    """Answers a write when its own disk has it. The backups follow."""

    backups = roster("backup")
    store = table(key=Key(str), value=str, durable=True)

    store(key, value) <+- Writes.write(_, _, _, key, value)
    Writes.copy(node, key, value) <~ Writes.write(_, _, _, key, value) & backups(node)
    Writes.written(client, number) <~ Writes.write(_, client, number, _, _)


class Backup(Writes):
    """Keeps a copy of the primary's table."""

    store = table(key=Key(str), value=str, durable=True)
    assume("copies", store)

    store(key, value) <+- Writes.copy(_, key, value)


class Client(Writes):
    """Numbers its writes, so that it can tell the answers apart."""

    primary = roster("primary")
    put = input(number=int, key=str, value=str)
    done = table(number=int, durable=True)

    Writes.write(node, here, number, key, value) <~ put(number, key, value) & primary(node)
    done(number) <= Writes.written(_, number)


# The plan gives the backups a log, which keeps the primary's order. `--with fifo` needs none.
cluster = Cluster(primary=Primary, backup=Backup * 3, client=Client * 2)
