"""Seals: know for certain that nothing more will come.

Silence does not prove that a total is complete. The proof must be a promise from the only node that
may add items. When a producer closes a group, it sends a *manifest*: the number of items in the
group. A consumer with that many items has all of them, whatever their order.

If there are several producers, all of them must close the group, and the consumer must know who
they are. So a registrar first closes the *crew* of the group, and sends it in one row.

Nodes wait only for those whose items the total needs. There is no leader, no vote and no clock.
Producers repeat what is not acknowledged, and everything that a promise depends on is durable.

Sources: Alvaro, Conway, Hellerstein, Maier, "Blazes: Coordination Analysis for Distributed
Programs" (ICDE 2014), for seals; Tucker, Maier, Sheard, Fegaras, "Exploiting Punctuation Semantics
in Continuous Data Streams" (TKDE 2003), for punctuations.
"""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, count, each, here, input,
    notin, output, protocol, roster, scratch, sum_, table, variables,
)

consumer, count_, crew_, group, member, number, producer, value = variables(
    "consumer count_ crew_ group member number producer value"
)


class Seal(Program):
    """The messages between producers, the registrar and consumers."""

    consumers = roster("consumer")
    item = channel(to=Address, producer=Address, group=str, number=int, value=int)
    manifest = channel(to=Address, producer=Address, group=str, count=int)
    received = channel(to=Address, consumer=Address, group=str)
    crew = channel(to=Address, registrar=Address, group=str, members=SetUnion(Address))
    crew_received = channel(to=Address, consumer=Address, group=str)


class Producer(Seal):
    """Adds items to a group until its client closes the group. It rejects later items."""

    protocol(by="a count manifest of the only producer")

    add = input(group=str, number=int, value=int)
    close = input(group=str)
    refused = output(group=str, number=int)

    items = table(group=Key(str), number=Key(int), value=int, durable=True)
    closed = table(group=str, durable=True)
    counted = scratch(group=Key(str), count=int)
    known = table(consumer=Address, group=str)

    items(group, number, value) <= add(group, number, value) & notin(closed(group))
    refused(group, number) <= add(group, number, _) & closed(group)
    closed(group) <+ close(group)

    Seal.item(consumer, here, group, number, value) <~ (
        items(group, number, value) & Seal.consumers(consumer) & notin(known(consumer, group))
    )
    counted(group, count()) <= items(group, _, _)
    Seal.manifest(consumer, here, group, count_) <~ (
        closed(group) & counted(group, count_) & Seal.consumers(consumer)
        & notin(known(consumer, group))
    )
    Seal.manifest(consumer, here, group, 0) <~ (
        closed(group) & notin(counted(group, _)) & Seal.consumers(consumer)
        & notin(known(consumer, group))
    )
    known(consumer, group) <= Seal.received(_, consumer, group)


class Registrar(Seal):
    """Says who produces for a group, once its client says that the list is complete."""

    protocol(by="a crew that is closed before it is sent")

    enrol = input(group=str, producer=Address)
    start = input(group=str)

    members = table(group=Key(str), members=SetUnion(Address), durable=True)
    started = table(group=str, durable=True)
    known = table(consumer=Address, group=str)

    members(group, {producer}) <= enrol(group, producer) & notin(started(group))
    started(group) <+ start(group)
    Seal.crew(consumer, here, group, crew_) <~ (
        started(group) & members(group, crew_) & Seal.consumers(consumer)
        & notin(known(consumer, group))
    )
    known(consumer, group) <= Seal.crew_received(_, consumer, group)


class Consumer(Seal):
    """Computes totals that are complete: for each producer, and for the whole crew of a group."""

    protocol(by=("count manifests", "unanimous seals over a closed crew"))

    items = table(
        producer=Key(Address), group=Key(str), number=Key(int), value=int, durable=True
    )
    expected = table(producer=Key(Address), group=Key(str), count=int, durable=True)
    crews = table(group=Key(str), members=SetUnion(Address), durable=True)
    had = scratch(producer=Key(Address), group=Key(str), count=int)
    sealed = scratch(producer=Address, group=str)
    awaited = scratch(group=str, producer=Address)
    complete = scratch(group=str)
    part = output(producer=Address, group=str, total=int)
    total = output(group=str, total=int)

    items(producer, group, number, value) <= Seal.item(_, producer, group, number, value)
    expected(producer, group, count_) <= Seal.manifest(_, producer, group, count_)
    crews(group, crew_) <= Seal.crew(_, _, group, crew_)

    had(producer, group, count()) <= items(producer, group, _, _)
    sealed(producer, group) <= expected(producer, group, count_) & had(producer, group, count_)
    sealed(producer, group) <= expected(producer, group, 0)
    awaited(group, member) <= (
        crews(group, crew_) & each(member, crew_) & notin(sealed(member, group))
    )
    complete(group) <= crews(group, _) & notin(awaited(group, _))

    part(producer, group, sum_(value)) <= (
        sealed(producer, group) & items(producer, group, _, value)
    )
    total(group, sum_(value)) <= (
        complete(group) & crews(group, crew_) & each(producer, crew_)
        & items(producer, group, _, value)
    )

    # Acknowledge every repetition, because the last acknowledgement may have been lost.
    Seal.received(producer, here, group) <~ (
        Seal.manifest(_, producer, group, _) & sealed(producer, group)
    )
    Seal.crew_received(member, here, group) <~ Seal.crew(_, member, group, _)


cluster = Cluster(producer=Producer * 3, registrar=Registrar, consumer=Consumer * 2).as_written()
