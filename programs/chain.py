"""Chain replication: a write enters at the head, and each link passes it on. The tail answers.

Reads go to the tail, so they see only what every link has. Writes keep their order between two
links, but two for one key may meet in a tick, and are then rejected. No link takes the place of
another one: writes wait while a link is down.

Source: van Renesse, Schneider, "Chain Replication for Supporting High Throughput and Availability"
(OSDI 2004).
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, here, input, max_, min_, output, roster,
    scratch, table, variables,
)

client, key, link, number, value = variables("client key link number value")


class Chain(Program):
    """The messages of the chain, and its two ends."""

    links = roster("link")
    head = scratch(link=Address)
    tail = scratch(link=Address)

    write = channel(to=Address, client=Address, number=int, key=str, value=str, durable=True)
    passed = channel(to=Address, client=Address, number=int, key=str, value=str, fifo=True)
    written = channel(to=Address, number=int, durable=True)
    read = channel(to=Address, client=Address, number=int, key=str)
    found = channel(to=Address, number=int, value=str)

    head(min_(link)) <= links(link)
    tail(max_(link)) <= links(link)


class Link(Chain):
    """Stores each write, and passes it to the next link."""

    store = table(key=Key(str), value=str, durable=True)
    successor = scratch(link=Address)
    taken = scratch(client=Address, number=int, key=str, value=str)
    assume("unordered", Chain.passed, Chain.read)   # a read may pass a write that has no answer yet

    successor(min_(link)) <= Chain.links(link) & (link > here)
    taken(client, number, key, value) <= Chain.write(_, client, number, key, value)
    taken(client, number, key, value) <= Chain.passed(_, client, number, key, value)
    store(key, value) <+- taken(_, _, key, value)

    Chain.passed(link, client, number, key, value) <~ (
        taken(client, number, key, value) & successor(link)
    )
    Chain.written(client, number) <~ taken(client, number, _, _) & Chain.tail(here)
    Chain.found(client, number, value) <~ Chain.read(_, client, number, key) & store(key, value)


class Client(Chain):
    """Numbers its requests, so that it can tell the answers apart."""

    put = input(number=int, key=str, value=str)
    get = input(number=int, key=str)
    done = table(number=int, durable=True)
    got = output(number=int, value=str)

    Chain.write(link, here, number, key, value) <~ put(number, key, value) & Chain.head(link)
    Chain.read(link, here, number, key) <~ get(number, key) & Chain.tail(link)
    done(number) <= Chain.written(_, number)
    got(number, value) <= Chain.found(_, number, value)


# The plan gives each link a queue.
cluster = Cluster(link=Link * 3, client=Client * 2)
