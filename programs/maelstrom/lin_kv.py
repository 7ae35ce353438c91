"""A key-value store with compare-and-swap, which behaves like a single machine.

Every node keeps a copy, and executes every request on it. Two nodes that do this in different
orders end with different values, and answer clients differently. So `bloomish check` flags all
answers, and the plan gives all nodes one order. The store is then linearizable. While the
network is cut, only the side with a majority answers.

Sources: Herlihy, Wing, "Linearizability" (TOPLAS 1990); Schneider, "Implementing Fault-Tolerant
Services Using the State Machine Approach" (Computing Surveys 1990).
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, _, assume, channel, here, input, notin, output, roster,
    table, variables,
)

client, key, msg_id, new, node, old, value = variables("client key msg_id new node old value")


class KeyValue(Program):
    nodes = roster("node")
    read = input(client=str, msg_id=int, key=Any)
    read_ok = output(client=str, msg_id=int, value=Any)
    write = input(client=str, msg_id=int, key=Any, value=Any)
    write_ok = output(client=str, msg_id=int)
    cas = input(client=str, msg_id=int, key=Any, from_=Any, to=Any)     # `from` is a Python keyword
    cas_ok = output(client=str, msg_id=int)
    error = output(client=str, msg_id=int, code=int, text=str)

    get = channel(to=Address, node=Address, client=str, msg_id=int, key=Any)
    put = channel(to=Address, node=Address, client=str, msg_id=int, key=Any, value=Any)
    swap = channel(to=Address, node=Address, client=str, msg_id=int, key=Any, old=Any, new=Any)
    store = table(key=Key(Any), value=Any)
    assume("copies", store)

    get(node, here, client, msg_id, key) <~ read(client, msg_id, key) & nodes(node)
    put(node, here, client, msg_id, key, value) <~ write(client, msg_id, key, value) & nodes(node)
    swap(node, here, client, msg_id, key, old, new) <~ (
        cas(client, msg_id, key, old, new) & nodes(node)
    )

    store(key, value) <+- put(_, _, _, _, key, value)
    store(key, new) <+- swap(_, _, _, _, key, old, new) & store(key, old)

    read_ok(client, msg_id, value) <= get(_, here, client, msg_id, key) & store(key, value)
    error(client, msg_id, 20, "no such key") <= (
        get(_, here, client, msg_id, key) & notin(store(key, _))
    )
    write_ok(client, msg_id) <= put(_, here, client, msg_id, _, _)
    cas_ok(client, msg_id) <= swap(_, here, client, msg_id, key, old, _) & store(key, old)
    error(client, msg_id, 22, "another value") <= (
        swap(_, here, client, msg_id, key, old, _) & store(key, value) & (value != old)
    )
    error(client, msg_id, 20, "no such key") <= (
        swap(_, here, client, msg_id, key, _, _) & notin(store(key, _))
    )


cluster = Cluster(node=KeyValue * 3)
