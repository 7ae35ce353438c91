"""News that reaches a reader in three ways: at once, over a relay, and collected every second.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 1.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, input, output, periodic, roster, table, variables,
)

node, number = variables("node number")


class News(Program):
    readers = roster("reader")
    direct = channel(to=Address, number=int)
    relayed = channel(to=Address, number=int)
    collected = channel(to=Address, number=int)


class Source(News):
    relays = roster("relay")
    happens = input(number=int)
    second = periodic(1.0)
    waiting = table(number=int)

    News.direct(node, number) <~ happens(number) & News.readers(node)
    News.relayed(node, number) <~ happens(number) & relays(node)
    waiting <= happens
    News.collected(node, number) <~ second(_) & waiting(number) & News.readers(node)
    waiting(number) <- second(_) & waiting(number)


class Relay(News):
    News.relayed(node, number) <~ News.relayed(_, number) & News.readers(node)


class Reader(News):
    seen_direct = output(number=int)
    seen_relayed = output(number=int)
    seen_collected = output(number=int)

    seen_direct(number) <= News.direct(_, number)
    seen_relayed(number) <= News.relayed(_, number)
    seen_collected(number) <= News.collected(_, number)


cluster = Cluster(source=Source, relay=Relay, reader=Reader).as_written()
