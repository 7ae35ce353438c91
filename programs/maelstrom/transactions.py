"""Transactions that read, overwrite and append to several keys at once.

Every node executes every transaction on its copy of the store. Two nodes that do this in different
orders end with different stores. So `bloomish check` flags the answers, and the plan gives
all nodes one order. Then each transaction happens at one moment between its request and its answer.
This is called strict serializability.

Challenge 6 of the Gossip Glomers, https://fly.io/dist-sys/6a/, asks for less. Source: Schneider,
"Implementing Fault-Tolerant Services Using the State Machine Approach" (Computing Surveys 1990).
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, SetUnion, _, assume, channel, collect, each, field,
    function, here, input, output, roster, scratch, table, variables,
)

client, contents, effect, key, msg_id, node, steps, value = variables(
    "client contents effect key msg_id node steps value"
)


@function
def keys(steps: Any) -> SetUnion(Any):
    """Return the keys that the steps of a transaction name."""
    return {key for _, key, _ in steps}


@function
def executed(steps: Any, contents: Any) -> Any:
    """Return the steps with what they have read, and the pairs that they write.

    A step is `("r", key, None)`, `("w", key, value)` or `("append", key, value)`.
    """
    store = dict(contents)
    done, written = [], {}
    for action, key, value in steps:
        if action == "r":
            value = store.get(key)
        else:
            after = value if action == "w" else (*(store.get(key) or ()), value)
            store[key] = written[key] = after
        done.append((action, key, value))
    return (tuple(done), tuple(written.items()))


class Transactions(Program):
    nodes = roster("node")
    txn = input(client=str, msg_id=int, txn=Any)
    txn_ok = output(client=str, msg_id=int, txn=Any)

    execute = channel(to=Address, node=Address, client=str, msg_id=int, txn=Any)
    store = table(key=Key(Any), value=Any)
    assume("copies", store)
    used = scratch(client=str, msg_id=int, key=Any, value=Any)
    read = scratch(client=str, msg_id=int, contents=Any)
    effects = scratch(node=Address, client=str, msg_id=int, effect=Any)

    execute(node, here, client, msg_id, steps) <~ txn(client, msg_id, steps) & nodes(node)

    used(client, msg_id, None, None) <= execute(_, _, client, msg_id, _)
    used(client, msg_id, key, value) <= (
        execute(_, _, client, msg_id, steps) & each(key, keys(steps)) & store(key, value)
    )
    read(client, msg_id, collect((key, value))) <= used(client, msg_id, key, value)
    effects(node, client, msg_id, executed(steps, contents)) <= (
        execute(_, node, client, msg_id, steps) & read(client, msg_id, contents)
    )
    store(field(value, 0, Any), field(value, 1, Any)) <+- (
        effects(_, _, _, effect) & each(value, field(effect, 1, SetUnion(Any)))
    )
    txn_ok(client, msg_id, field(effect, 0, Any)) <= effects(here, client, msg_id, effect)


cluster = Cluster(node=Transactions * 3)
