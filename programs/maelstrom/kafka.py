"""Kafka: a log for each key, which clients append to and read from an offset on.

Each message gets the next offset of its key. Two nodes that do this at the same time may give one
offset to two messages. So `bloomish check` flags `send_ok` and `poll_ok`, and the plan lets
all nodes append in one order.

Clients also commit how far they have read. Of these offsets the greatest counts, so they need no
coordination, and work while the network is cut.

Challenge 5 of the Gossip Glomers, https://fly.io/dist-sys/5a/. Source: Kreps, Narkhede, Rao,
"Kafka: a Distributed Messaging System for Log Processing" (NetDB 2011).
"""

from bloomish import (
    Address, Any, Cluster, Key, MapUnion, Max, Min, Program, SetUnion, _, assume, channel, each,
    here, index, input, output, roster, scratch, table, variables,
)

client, first, key, keys, message, msg_id, node, offset, offsets, rank = variables(
    "client first key keys message msg_id node offset offsets rank"
)


class Kafka(Program):
    nodes = roster("node")
    send = input(client=str, msg_id=int, key=str, msg=Any)
    send_ok = output(client=str, msg_id=int, offset=int)
    poll = input(client=str, msg_id=int, offsets=MapUnion(str, Min(int)))
    poll_ok = output(client=str, msg_id=int, msgs=MapUnion(str, SetUnion((int, Any))))
    commit_offsets = input(client=str, msg_id=int, offsets=MapUnion(str, Max(int)))
    commit_offsets_ok = output(client=str, msg_id=int)
    list_committed_offsets = input(client=str, msg_id=int, keys=SetUnion(str))
    list_committed_offsets_ok = output(client=str, msg_id=int, offsets=MapUnion(str, Max(int)))

    # --- send: each node appends each message to its copy of the log

    append = channel(to=Address, node=Address, client=str, msg_id=int, key=str, msg=Any)
    log = table(key=Key(str), offset=Key(int), msg=Any)
    free = table(key=Key(str), offset=Max(int))
    assume("copies", log, free)
    arrived = scratch(rank=int, node=Address, client=str, msg_id=int, key=str, msg=Any)
    placed = scratch(node=Address, client=str, msg_id=int, key=str, offset=int, msg=Any)

    append(node, here, client, msg_id, key, message) <~ (
        send(client, msg_id, key, message) & nodes(node)
    )
    arrived(index((client, msg_id), per=key), node, client, msg_id, key, message) <= (
        append(_, node, client, msg_id, key, message)
    )
    free(key, 0) <= append(_, _, _, _, key, _)
    placed(node, client, msg_id, key, offset + rank, message) <= (
        arrived(rank, node, client, msg_id, key, message) & free(key, offset)
    )
    free(key, offset + 1) <+ placed(_, _, _, key, offset, _)
    log(key, offset, message) <+ placed(_, _, _, key, offset, message)
    send_ok(client, msg_id, offset) <= placed(here, client, msg_id, _, offset, _)

    # --- poll: answer from this node's copy of the log

    poll_ok(client, msg_id, {}) <= poll(client, msg_id, _)
    poll_ok(client, msg_id, {key: {(offset, message)}}) <= (
        poll(client, msg_id, offsets) & each(key, first, offsets) & log(key, offset, message)
        & (offset >= first)
    )

    # --- committed offsets: every node hears of all, and keeps the greatest

    tell = channel(to=Address, offsets=MapUnion(str, Max(int)), durable=True)
    committed = table(key=Key(str), offset=Max(int))

    tell(node, offsets) <~ commit_offsets(_, _, offsets) & nodes(node)
    committed(key, offset) <= commit_offsets(_, _, offsets) & each(key, offset, offsets)
    committed(key, offset) <= tell(_, offsets) & each(key, offset, offsets)
    commit_offsets_ok(client, msg_id) <= commit_offsets(client, msg_id, _)
    list_committed_offsets_ok(client, msg_id, {}) <= list_committed_offsets(client, msg_id, _)
    list_committed_offsets_ok(client, msg_id, {key: offset}) <= (
        list_committed_offsets(client, msg_id, keys) & each(key, keys) & committed(key, offset)
    )


cluster = Cluster(node=Kafka * 3)
