"""A node that sends heartbeats and a standing row over lossy channels, as a printed plan would."""
# fmt: off

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    input,
    notin,
    periodic,
    roster,
    table,
    variables,
)
from bloomish.notation.collections import with_loss

item, n, node, old = variables("item n node old")


class Wire(Program):
    beat = with_loss("lossy", channel(to=Address, n=int))
    offer = with_loss("lossy", channel(to=Address, item=int))


class Source(Wire):
    sinks = roster("sink")
    timer = periodic(0.02)
    level = input(n=int)
    add = input(item=int)
    current = table(one=Key(int), n=int)
    items = table(item=int)

    current(0, n) <+- level(n)
    items(item) <= add(item)
    Wire.beat(node, n) <~ timer(_) & current(_, n) & sinks(node)
    Wire.offer(node, item) <~ items(item) & sinks(node)


class StoringSource(Source):
    notes = table(item=int, durable=True)


class Sink(Wire):
    begin = input(yes=bool)
    begun = table(yes=bool)
    latest = table(one=Key(int), n=int)
    fell = table(old=int, n=int)
    waiting = table(item=int)
    got = table(item=int, durable=True)

    begun(True) <= begin(_)
    latest(0, n) <+- Wire.beat(_, n)
    fell(old, n) <= Wire.beat(_, n) & latest(_, old) & (n < old)
    waiting(item) <= Wire.offer(_, item) & notin(begun(_))
    got(item) <= Wire.offer(_, item) & begun(_)


cluster = Cluster(source=Source, sink=Sink)
storing = Cluster(source=StoringSource, sink=Sink)
