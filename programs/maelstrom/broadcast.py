"""Broadcast: whatever one node hears, all nodes know in the end.

Every node keeps a set that only grows, so the order of messages makes no difference. A node answers
at once, also while it is cut off from the others: the channel is durable, so each message arrives
some time later.

A node tells the others at once, so news is as fast as the network. `broadcast_batched` takes fewer
messages.

Challenge 3 of the Gossip Glomers, https://fly.io/dist-sys/3a/. Source: Demers et al., "Epidemic
Algorithms for Replicated Database Maintenance" (PODC 1987), for direct mail.
"""

from bloomish import (
    Address, Cluster, Program, SetUnion, _, channel, input, output, roster, table, variables,
)

client, message, messages, msg_id, node = variables("client message messages msg_id node")


class Broadcast(Program):
    """Keeps what it hears from clients and from other nodes."""

    nodes = roster("node")
    # Maelstrom proposes neighbours. They are ignored, because every node can reach every other.
    topology = input(client=str, msg_id=int)
    topology_ok = output(client=str, msg_id=int)
    broadcast = input(client=str, msg_id=int, message=int)
    broadcast_ok = output(client=str, msg_id=int)
    read = input(client=str, msg_id=int)
    read_ok = output(client=str, msg_id=int, messages=SetUnion(int))

    tell = channel(to=Address, message=int, durable=True)
    known = table(messages=SetUnion(int))

    known <= [((),)]
    known({message}) <= broadcast(_, _, message)
    known({message}) <= tell(_, message)
    topology_ok(client, msg_id) <= topology(client, msg_id)
    broadcast_ok(client, msg_id) <= broadcast(client, msg_id, _)
    read_ok(client, msg_id, messages) <= read(client, msg_id) & known(messages)


class Direct(Broadcast):
    """Tells all nodes at once."""

    Broadcast.tell(node, message) <~ (
        Broadcast.broadcast(_, _, message) & Broadcast.nodes(node)
    )


cluster = Cluster(node=Direct * 3)
