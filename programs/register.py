"""A replicated register: every write replaces the value, in order of arrival.

A client sends every write and every read to all replicas. The network keeps no order between
clients. So each replica keeps the write that reached it last, forever, and replicas may differ. All
replicas answer a read, and the client notices the difference.

Sources: Lamport, "On Interprocess Communication" (Distributed Computing 1986), for registers;
Herlihy, Wing, "Linearizability" (TOPLAS 1990), for what a client may expect of one; Helland,
"Building on Quicksand" (CIDR 2009), for why writes cannot be reordered, unlike additions.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, argmax, assume, channel, here, input, invariant, output,
    roster, table, variables,
)

client, name, number, one, other, replica, value = variables(
    "client name number one other replica value"
)


class Register(Program):
    """The messages between clients and replicas."""

    write = channel(to=Address, client=Address, number=int, name=str, value=str)
    written = channel(to=Address, number=int)
    read = channel(to=Address, client=Address, number=int, name=str)
    value = channel(to=Address, number=int, value=str)


class Replica(Register):
    """Keeps the last value that arrived. Within one tick, the latest request wins."""

    register = table(name=Key(str), value=str, durable=True)
    assume("copies", register)

    register(name, argmax(value, by=number)) <+- Register.write(_, _, number, name, value)
    Register.written(client, number) <~ Register.write(_, client, number, _, _)
    Register.value(client, number, value) <~ (
        Register.read(_, client, number, name) & register(name, value)
    )


class Client(Register):
    """Sends its user's requests to every replica, and hands out the answers."""

    replicas = roster("replica")
    put = input(number=int, name=str, value=str)
    get = input(number=Key(int), name=str)
    answers = table(number=int, value=str)
    done = output(number=int)
    got = output(number=int, value=str)
    torn = invariant(number=int, one=str, other=str)

    Register.write(replica, here, number, name, value) <~ (
        put(number, name, value) & replicas(replica)
    )
    Register.read(replica, here, number, name) <~ get(number, name) & replicas(replica)
    done(number) <= Register.written(_, number)
    got(number, value) <= Register.value(_, number, value)

    # Two replicas answered one read differently.
    answers(number, value) <= Register.value(_, number, value)
    torn(number, one, other) <= answers(number, one) & answers(number, other) & (one < other)


# No rule here coordinates. `bloomish check` flags the write, and the plan puts a log before
# it.
cluster = Cluster(replica=Replica * 3, client=Client * 2)
