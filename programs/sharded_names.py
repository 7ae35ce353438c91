"""Unique user names on shards: each name has one registry, which a checksum of the name chooses.

No two registries ever decide about the same name, so they need not agree on anything. But two
claims for one name may reach their registry in the same tick. Then both see that the name is free.

Source: Bailis, Fekete, Franklin, Ghodsi, Hellerstein, Stoica, "Coordination Avoidance in Database
Systems" (VLDB 2015), section 5.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, here, index, input, invariant, notin, output,
    roster, scratch, size, table, variables,
)
from bloomish.programs.protocols.sharding import shard_of

client, name, one, other, owner, registry, user = variables(
    "client name one other owner registry user"
)


class Names(Program):
    """The messages between clients and registries."""

    claim = channel(to=Address, client=Address, name=str, user=str, durable=True)
    belongs = channel(to=Address, name=str, owner=str, durable=True)


class Registry(Names):
    """Knows the owners of its share of the names."""

    owners = table(name=Key(str), owner=str, durable=True)
    granted = scratch(client=Address, name=str, user=str)

    granted(client, name, user) <= Names.claim(_, client, name, user) & notin(owners(name, _))
    owners(name, user) <+ granted(_, name, user)

    Names.belongs(client, name, user) <~ granted(client, name, user)
    Names.belongs(client, name, owner) <~ Names.claim(_, client, name, _) & owners(name, owner)


class Client(Names):
    """Claims names for its users, and tells them who owns each name."""

    registries = roster("registry")
    numbered = scratch(number=Key(int), registry=Address)
    want = input(name=str, user=str)
    told = table(name=str, owner=str, durable=True)
    owned = output(name=str, owner=str)
    two_owners = invariant(name=str, one=str, other=str)

    numbered(index(registry), registry) <= registries(registry)
    Names.claim(registry, here, name, user) <~ (
        want(name, user) & numbered(shard_of(name, size(registries)), registry)
    )
    owned(name, owner) <= Names.belongs(_, name, owner)

    told(name, owner) <= Names.belongs(_, name, owner)
    two_owners(name, one, other) <= told(name, one) & told(name, other) & (one < other)


# The plan gives each registry a queue. That costs no message.
cluster = Cluster(registry=Registry * 3, client=Client * 2)
