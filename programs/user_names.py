"""Unique user names: a name belongs to the first who claims it.

Every registry keeps all names, and a client claims a name at all of them. Each registry gives the
name to the first claim that it receives. Registries receive claims in different orders. So a name
may have two owners, and both believe that it is theirs.

Source: Bailis, Fekete, Franklin, Ghodsi, Hellerstein, Stoica, "Coordination Avoidance in Database
Systems" (VLDB 2015), section 5: values that users choose cannot be unique without coordination.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, invariant, min_, notin, output,
    roster, scratch, table, variables,
)

client, name, one, other, owner, registry, user = variables(
    "client name one other owner registry user"
)


class Names(Program):
    """The messages between clients and registries."""

    claim = channel(to=Address, client=Address, name=str, user=str)
    belongs = channel(to=Address, name=str, owner=str)


class Registry(Names):
    """Knows the owner of each name. Of several claims in one tick, the smallest user wins."""

    owners = table(name=Key(str), owner=str, durable=True)
    assume("copies", owners)
    first = scratch(name=Key(str), owner=str)

    first(name, min_(user)) <= Names.claim(_, _, name, user) & notin(owners(name, _))
    owners(name, owner) <+ first(name, owner)

    Names.belongs(client, name, owner) <~ Names.claim(_, client, name, _) & first(name, owner)
    Names.belongs(client, name, owner) <~ Names.claim(_, client, name, _) & owners(name, owner)


class Client(Names):
    """Claims names for its users, and tells them who owns each name."""

    registries = roster("registry")
    want = input(name=str, user=str)
    told = table(name=str, owner=str)
    owned = output(name=str, owner=str)
    two_owners = invariant(name=str, one=str, other=str)

    Names.claim(registry, here, name, user) <~ want(name, user) & registries(registry)
    owned(name, owner) <= Names.belongs(_, name, owner)

    told(name, owner) <= Names.belongs(_, name, owner)
    two_owners(name, one, other) <= told(name, one) & told(name, other) & (one < other)


# No rule here coordinates. `bloomish check` flags the claim, and the plan puts a log before
# it.
cluster = Cluster(registry=Registry * 3, client=Client * 2)
