"""One node with a register for each key, and two versions of it.

One version confirms a write when it is on disk, and the other one too early.
"""

from bloomish import replicated
from bloomish import (
    Cluster, Key, Program, _, argmax, input, notin, output, table, variables,
)

id, key, value = variables("id key value")


class Asked(Program):
    """The requests of clients, and the answers."""

    write = input(id=int, key=str, value=str)
    read = input(id=int, key=str)
    written = output(id=int)
    found = output(id=int, value=str)

    written(id) <= write(id, _, _)


class Durable(Asked):
    """If several writes share a tick, the one with the highest id wins."""

    store = table(key=Key(str), value=str, durable=True)

    store(key, argmax(value, by=id)) <+- Asked.write(id, key, value)
    Asked.found(id, value) <= Asked.read(id, key) & store(key, value)
    Asked.found(id, "") <= Asked.read(id, key) & notin(store(key, _))


class Volatile(Asked):
    """Keeps nothing on disk, so a killed node starts empty."""

    store = table(key=Key(str), value=str)

    store(key, argmax(value, by=id)) <+- Asked.write(id, key, value)
    Asked.found(id, value) <= Asked.read(id, key) & store(key, value)
    Asked.found(id, "") <= Asked.read(id, key) & notin(store(key, _))


durable = Cluster(server=Durable)
volatile = Cluster(server=Volatile)
group = Cluster(server=replicated(Durable, 3))
