"""A store that keeps both values if two people write without knowing of each other.

Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007).
"""

from bloomish import (
    Address, Cluster, Key, MVRegister, Program, _, channel, converged, each, ghost, here, input,
    invariant, notin, output, roster, scratch, table, variables,
)

key, node, seen, value = variables("key node seen value")


class Node(Program):
    nodes = roster("node")
    put = input(key=str, value=str)
    tell = channel(to=Address, key=str, values=MVRegister(str))
    store = table(key=Key(str), values=MVRegister(str), durable=True)
    current = output(key=str, value=str)

    # A vector clock says which versions the writer had seen.  The new version replaces only these.
    store(key, ({here: 1}, value)) <+ put(key, value) & notin(store(key, _))
    store(key, (seen.clock().tick(here), value)) <+ put(key, value) & store(key, seen)
    tell(node, key, seen) <~ store(key, seen) & nodes(node)
    store(key, seen) <= tell(_, key, seen)
    current(key, value) <= store(key, seen) & each(value, seen.values())

    # The claim: a value is gone only if a later writer had seen it.
    tell_replaced = channel(to=Address, key=str, value=str)
    replaced = table(key=str, value=str, durable=True)
    pre = table(key=str, value=str)
    post = scratch(key=str, value=str)
    ghost(tell_replaced, replaced, pre, post)
    converged(current)

    replaced(key, value) <+ put(key, _) & current(key, value)
    tell_replaced(node, key, value) <~ replaced(key, value) & nodes(node)
    replaced(key, value) <= tell_replaced(_, key, value)
    pre <= put
    post <= current
    post <= replaced

    # And a value that a writer had seen is gone at once.
    wrote = scratch(key=str, value=str)
    kept = invariant(key=str, value=str)
    ghost(wrote, kept)

    wrote <+ put
    kept(key, value) <= (
        wrote(key, _) & current(key, value) & notin(wrote(key, value)) & notin(tell(_, key, _))
    )


cluster = Cluster(node=Node * 2).as_written()
