"""A counter that only grows.

A sum cannot be merged: a node that hears "3" twice must not add it twice. So each node counts only
what its own clients add, and the nodes tell each other all of these counts. The greater count of a
node is always the newer one. The value is their sum.

Challenge 4 of the Gossip Glomers, https://fly.io/dist-sys/4/. Source: Shapiro et al., "A
comprehensive study of Convergent and Commutative Replicated Data Types" (2011), section 3.1.1.
"""

from bloomish import (
    Address, Cluster, GCounter, Max, Program, _, channel, here, input, output, roster, scratch,
    sum_, table, variables,
)

client, counts, delta, msg_id, node = variables("client counts delta msg_id node")


class GrowOnlyCounter(Program):
    nodes = roster("node")
    add = input(client=str, msg_id=int, delta=int)
    add_ok = output(client=str, msg_id=int)
    read = input(client=str, msg_id=int)
    read_ok = output(client=str, msg_id=int, value=Max(int))

    tell = channel(to=Address, counts=GCounter)
    counter = table(counts=GCounter)
    added = scratch(delta=int)

    counter <= [((),)]
    added(sum_(delta)) <= add(_, _, delta)
    counter(counts.increment(here, delta)) <+ added(delta) & counter(counts)
    counter(counts) <= tell(_, counts)
    tell(node, counts) <~ counter(counts) & nodes(node) & (node != here)
    add_ok(client, msg_id) <= add(client, msg_id, _)
    read_ok(client, msg_id, counts.value()) <= read(client, msg_id) & counter(counts)


cluster = Cluster(node=GrowOnlyCounter * 3)
