"""A primary that acknowledges a write once all its backups have it.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 4.
"""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, ghost, here, input, invariant, notin,
    roster, scratch, size, table, variables,
)

backup, backups, client, number, other, server, value = variables(
    "backup backups client number other server value"
)


class Store(Program):
    """The messages between a client, the primary and its backups."""

    write = channel(to=Address, client=Address, number=int, value=str)
    copy = channel(to=Address, primary=Address, number=int, value=str)
    copied = channel(to=Address, backup=Address, number=int, value=str)
    written = channel(to=Address, number=int, value=str)
    inspect = channel(to=Address, number=int, value=str)
    ghost(inspect)


class Primary(Store):
    members = roster("backup")
    writes = table(client=Address, number=int, value=str, durable=True)
    copies = table(number=Key(int), value=Key(str), backups=SetUnion(Address))

    writes(client, number, value) <= Store.write(_, client, number, value)
    Store.copy(backup, here, number, value) <~ writes(_, number, value) & members(backup)
    copies(number, value, {backup}) <= Store.copied(_, backup, number, value)
    Store.written(client, number, value) <~ (
        writes(client, number, value)
        & copies(number, value, backups) & (size(backups) == size(members))
    )


class Backup(Store):
    store = table(number=int, value=str, durable=True)

    store(number, value) <= Store.copy(_, _, number, value)
    Store.copied(server, here, number, value) <~ Store.copy(_, server, number, value)

    # The claim: whoever was told that a write is done finds it at every backup.
    write_lost = invariant(number=int)
    ghost(write_lost)

    write_lost(number) <= Store.inspect(_, number, value) & notin(store(number, value))


class Client(Store):
    primaries = roster("primary")
    members = roster("backup")
    put = input(number=Key(int), value=str)
    done = table(number=int)

    Store.write(server, here, number, value) <~ put(number, value) & primaries(server)
    done(number) <= Store.written(_, number, _)

    # For the claim: once a put is confirmed, the client asks each backup to check for the value.
    wanted = table(number=int, value=str, durable=True)
    reused = scratch(number=int)
    ghost(wanted, reused)

    wanted <= put
    reused(number) <= wanted(number, value) & wanted(number, other) & (value < other)
    Store.inspect(backup, number, value) <~ (
        done(number) & wanted(number, value) & notin(reused(number)) & members(backup)
    )


cluster = Cluster(primary=Primary, backup=Backup * 2, client=Client).as_written()
