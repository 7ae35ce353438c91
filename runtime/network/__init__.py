"""Connections between nodes, and between nodes and clients.

- `transport.py`: all connections of one node.
- `connection_context.py`: the limits, counters and callbacks that these connections share.
- `inbound_connections.py`: accepts connections, and checks everything that arrives.
- `outbound_connection.py`: the queue of frames to one peer, with retransmission.
- `backoff.py`: the pauses between the attempts of a retry.
- `framing.py`: splits a stream of bytes into messages, and packs messages.
- `reachability.py`: tells a machine that is cut off from one that is busy.
- `fork_safety.py`: keeps forked children from holding the sockets of a node, and from freeing it.
- `cluster_file.py`: reads and writes the cluster file.
- `node_directory.py`: the host and port of each node.
- `cluster_identity.py`: tells the nodes of different clusters apart.
- `tls.py`: the TLS settings of a node or a client.
- `certificates.py`: creates a certificate authority and the certificates of a cluster.
- `native_tls.py`: lets the engine encrypt connections.
- `certificate_chains.py`: the checks of a certificate chain that the engine's TLS library omits.
- `tls_records.py`: encrypts for a connection of asyncio while the native loop has its socket.
- `network_counters.py`: the counters and the throttled warnings of a node.
- `node_status.py`: the types of the status that a node reports.

Nodes open a connection with HELLO and WELCOME, as clients do (docs/reference/wire.md).  Two
replicas refuse each other if their `identity` differs, or if they have adopted different names.
Rows flow in one direction, from the node that has opened the connection:

    ROWS       [1, from, {channel: [row, ...]}]
    START      [4, number]                      after WELCOME
    PING       [5]                              every ten seconds
    ACK        [6, number]                      to the node that sends rows
               [6, 0, true]                     the same, from a node that is in a long step
    KEPT       [10, stream, first, number, {channel: [row, ...]} in MessagePack]
    COMMITTED  [11, stream, below, [number, ...]]       the answer to KEPT
    COMPARE    [13, name, verb, content]        see `node/catch_up/exchange.py`; numbered like ROWS

The first column of a row is the address of the receiver.  A node refuses and counts the rows that
fit none of its channels, and the connection stays open.

Frames of rows are numbered, so that none gets lost or arrives twice when a connection breaks.  The
numbers are not part of the frames: START says which number the next frame has.  `position` in
WELCOME is the number of the last frame that has arrived from this incarnation of the sender, which
continues after it.  So a frame with a wrong checksum is not lost: its receiver closes the
connection, and the frame comes again.

The receiver sends ACK after every 64 frames or 256 KiB of rows, and as the answer to PING.  Either
side closes a connection that was silent for some 30 seconds.  On Linux, a sender also reconnects
when TCP has not delivered its data for two seconds, unless the receiver has said that it is busy.

KEPT and COMMITTED carry the rows of durable channels, and are numbered like ROWS.  A sender numbers
its KEPT messages to each receiver from 1, and stores them until they are committed there.  `stream`
is a random name that the sender has chosen for this sequence of numbers.  After a start, the
numbers jump to the time in microseconds.  All messages below `first` are committed already.
COMMITTED says that all messages up to `below` are committed, and those in the list.
"""
