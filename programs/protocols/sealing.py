"""Sealing: answer a question about all rows of a stream only when all of them have arrived.

A plan embeds this module for each channel that needs a seal. Rows travel as before, each
once. A producer keeps what it has sent. When it has no more rows for a partition, it sends a
*manifest*: how many rows it has sent to that consumer. A partition is complete when the manifests
of all producers are there, and as many rows as they say. The producers are a fixed roster.

A manifest is repeated until it is acknowledged. If rows are missing, the consumer asks for all of
them again. So a lost row delays the seal, but does not stop it. A producer that never ends, or
never comes back, keeps only its own partitions open. There is no leader, no vote and no clock.
Manifests and acknowledgements are durable.

Sometimes rows are sent because of rows of the same stream. Then no producer knows when it has sent
its last one. `Terminating` detects when no node has any left to send, and none is on its way. When
a node's client has ended, the node reports how many rows it has sent to each other node, and how
many it has received from each. This report is a snapshot of one moment. If the numbers of all nodes
match, everything is over.

Why is that correct? Call a row *late* if it was sent after its sender's snapshot. Suppose that late
rows exist, and take the earliest one. Its sender sent it because of a row that it received after
its own snapshot. That row was sent earlier, so it is not late. It is therefore counted as sent, but
not as received. The numbers then match only if another row was counted as received, but not as
sent. That row would be late, and earlier than the earliest late row. That is a contradiction.

The module never looks into the columns `partition` and `row`. Insertion replaces them by the
columns of the channel.

Sources: Alvaro, Conway, Hellerstein, Maier, "Blazes: Coordination Analysis for Distributed
Programs" (ICDE 2014), for unanimous seals; Tucker, Maier, Sheard, Fegaras, "Exploiting Punctuation
Semantics in Continuous Data Streams" (TKDE 2003), for punctuations; Mattern, "Algorithms for
Distributed Termination Detection" (Distributed Computing 1987), for the counters.
"""

from bloomish import (
    Address, Any, Key, MapUnion, Max, Program, _, channel, count, here, notin, output, protocol,
    scratch, table, variables,
)

consumer, count_, had_, node, number, other = variables("consumer count_ had_ node number other")
part, producer, row, sent_, theirs = variables("part producer row sent_ theirs")


class Sealing(Program):
    """The messages between producers and consumers."""

    item = channel(to=Address, producer=Address, part=Any, row=Any)
    manifest = channel(to=Address, producer=Address, part=Any, count=int)
    received = channel(to=Address, consumer=Address, part=Any)
    missing = channel(to=Address, consumer=Address, part=Any)


class Sender(Sealing):
    """Sends rows, and reports how many there were. It rejects rows that come after the end."""

    consumers = scratch(consumer=Address)
    send = scratch(consumer=Address, part=Any, row=Any)
    ends = scratch(part=Any)

    sent = table(consumer=Address, part=Any, row=Any, durable=True)
    ended = table(part=Any, durable=True)
    counted = scratch(consumer=Key(Address), part=Key(Any), count=int)
    known = table(consumer=Address, part=Any)
    refused = output(consumer=Address, part=Any, row=Any)

    protocol(by="a count manifest of every producer", sealed={sent: ended})

    sent(consumer, part, row) <= send(consumer, part, row) & notin(ended(part))
    refused(consumer, part, row) <= (
        send(consumer, part, row) & ended(part) & notin(sent(consumer, part, row))
    )
    ended(part) <+ ends(part)

    Sealing.item(consumer, here, part, row) <~ send(consumer, part, row) & notin(ended(part))
    Sealing.item(consumer, here, part, row) <~ (
        Sealing.missing(_, consumer, part) & sent(consumer, part, row)
    )
    counted(consumer, part, count()) <= sent(consumer, part, _)
    Sealing.manifest(consumer, here, part, count_) <~ (
        ended(part) & counted(consumer, part, count_) & consumers(consumer)
        & notin(known(consumer, part))
    )
    Sealing.manifest(consumer, here, part, 0) <~ (
        ended(part) & consumers(consumer) & notin(counted(consumer, part, _))
        & notin(known(consumer, part))
    )
    known(consumer, part) <= Sealing.received(_, consumer, part)


class Receiver(Sealing):
    """Keeps the rows that arrive, and knows which partitions are complete."""

    producers = scratch(producer=Address)

    kept = table(producer=Address, part=Any, row=Any, durable=True)
    expected = table(producer=Key(Address), part=Key(Any), count=int, durable=True)
    had = scratch(producer=Key(Address), part=Key(Any), count=int)
    whole = scratch(producer=Address, part=Any)
    awaited = scratch(part=Any)
    arrived = scratch(part=Any, row=Any)
    complete = scratch(part=Any)

    protocol(
        by=("count manifests", "unanimous seals of a fixed roster"), sealed={arrived: complete}
    )

    kept(producer, part, row) <= Sealing.item(_, producer, part, row)
    expected(producer, part, count_) <= Sealing.manifest(_, producer, part, count_)

    had(producer, part, count()) <= kept(producer, part, _)
    whole(producer, part) <= expected(producer, part, count_) & had(producer, part, count_)
    whole(producer, part) <= expected(producer, part, 0)
    awaited(part) <= expected(_, part, _) & producers(producer) & notin(whole(producer, part))
    arrived(part, row) <= kept(_, part, row)
    complete(part) <= expected(_, part, _) & notin(awaited(part))

    # Acknowledge every repetition, because the last acknowledgement may have been lost.
    Sealing.received(producer, here, part) <~ (
        Sealing.manifest(_, producer, part, _) & whole(producer, part)
    )
    Sealing.missing(producer, here, part) <~ (
        Sealing.manifest(_, producer, part, _) & notin(whole(producer, part))
    )


class Both(Sender, Receiver):
    """For a role whose nodes send to each other."""


class Keeper(Program):
    """Seals the rows that a node's own client inserts. It rejects rows that come after the end."""

    give = scratch(part=Any, row=Any)
    ends = scratch(part=Any)

    kept = table(part=Any, row=Any, durable=True)
    closed = table(part=Any, durable=True)
    refused = output(part=Any, row=Any)

    protocol(by="the client's promise that no more rows come", sealed={kept: closed})

    kept(part, row) <= give(part, row) & notin(closed(part))
    refused(part, row) <= give(part, row) & closed(part) & notin(kept(part, row))
    closed(part) <+ ends(part)


class Counting(Program):
    """The messages between nodes that forward each other's rows."""

    item = channel(to=Address, producer=Address, part=Any, row=Any)
    status = channel(
        to=Key(Address), node=Key(Address), moment=Key(int),
        sent=MapUnion(Address, Max(int)), had=MapUnion(Address, Max(int)),
    )
    heard = channel(to=Address, by=Address, moment=int)


class Terminating(Counting):
    """Sends and keeps rows, and detects when no node has a row left to send or in transit."""

    peers = scratch(node=Address)
    send = scratch(consumer=Address, part=Any, row=Any)
    ends = scratch(part=Any)

    sent = table(consumer=Address, part=Any, row=Any, durable=True)
    kept = table(producer=Address, part=Any, row=Any, durable=True)
    ended = table(part=Any, durable=True)
    arrived = scratch(part=Any, row=Any)
    complete = scratch(part=Any)

    counted = scratch(consumer=Key(Address), count=int)
    had = scratch(producer=Key(Address), count=int)
    total = scratch(of=Key(str), count=int)
    now_sent = scratch(sent=MapUnion(Address, Max(int)))
    now_had = scratch(had=MapUnion(Address, Max(int)))
    moments = scratch(moment=int)
    told = table(node=Key(Address), moment=Max(int))
    tells = scratch(node=Address, moment=int)

    reports = table(
        node=Key(Address), moment=Max(int),
        sent=MapUnion(Address, Max(int)), had=MapUnion(Address, Max(int)), durable=True,
    )
    settled = scratch(consumer=Address)
    unheard = scratch(node=Address)
    under_way = scratch(producer=Address, consumer=Address)

    protocol(by="counts of the rows sent and received between nodes", sealed={arrived: complete})

    sent(consumer, part, row) <= send(consumer, part, row)
    kept(producer, part, row) <= Counting.item(_, producer, part, row)
    arrived(part, row) <= kept(_, part, row)
    ended(part) <+ ends(part)
    Counting.item(consumer, here, part, row) <~ sent(consumer, part, row) & notin(settled(consumer))

    # The counts of a node at one moment, taken in one tick. Their sum identifies the moment.
    counted(consumer, count()) <= sent(consumer, _, _)
    had(producer, count()) <= kept(producer, _, _)
    total("sent", 0) <= ended(_) & notin(sent(_, _, _))
    total("sent", count()) <= sent(_, _, _)
    total("had", 0) <= ended(_) & notin(kept(_, _, _))
    total("had", count()) <= kept(_, _, _)
    now_sent({}) <= ended(_)
    now_sent({consumer: count_}) <= counted(consumer, count_)
    now_had({}) <= ended(_)
    now_had({producer: count_}) <= had(producer, count_)
    moments(number + count_) <= ended(_) & total("sent", number) & total("had", count_)
    Counting.status(node, here, number, sent_, had_) <~ (
        moments(number) & now_sent(sent_) & now_had(had_) & peers(node) & (node != here)
        & notin(tells(node, number))
    )
    Counting.heard(node, here, number) <~ Counting.status(_, node, number, _, _)
    told(node, number) <= Counting.heard(_, node, number)
    tells(node, number) <= told(node, number)

    # The latest known counts of each node. Counts only grow, so merging them gives the counts of
    # one moment.
    reports(node, number, sent_, had_) <= Counting.status(_, node, number, sent_, had_)
    reports(here, number, sent_, had_) <= moments(number) & now_sent(sent_) & now_had(had_)
    settled(consumer) <= (
        reports(consumer, _, _, theirs) & counted(consumer, count_) & (theirs.at(here) == count_)
    )
    unheard(node) <= peers(node) & notin(reports(node, _, _, _))
    under_way(node, other) <= (
        reports(node, _, sent_, _) & reports(other, _, _, theirs)
        & (sent_.at(other) != theirs.at(node))
    )
    complete(part) <= ended(part) & notin(unheard(_)) & notin(under_way(_, _))
