"""The replicas of the guide to CRDTs: a durable map in which the last writer wins."""

from bloomish import (
    Address,
    Cluster,
    Key,
    LWWRegister,
    Program,
    _,
    channel,
    converged,
    count,
    here,
    input,
    now,
    output,
    roster,
    table,
    variables,
)

entry, key, node, value = variables("entry key node value")


class Replica(Program):
    """Takes writes from its clients, and from the other replicas."""

    replicas = roster("replica")
    put = input(key=str, value=str)
    store = table(key=Key(str), entry=LWWRegister(str), durable=True)
    share = channel(to=Address, key=str, entry=LWWRegister(str))
    rows = output(count=int)

    store(key, ((now(), here), value)) <= put(key, value)
    share(node, key, entry) <~ store(key, entry) & replicas(node) & (node != here)
    store(key, entry) <= share(_, key, entry)
    rows(count()) <= store(_, _)
    converged(store)


cluster = Cluster(replica=Replica * 3)
