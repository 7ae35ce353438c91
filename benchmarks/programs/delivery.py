"""One node tells another about each row: by a plain, durable or FIFO channel, or by an outbox."""

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    count,
    here,
    input,
    output,
    roster,
    table,
    variables,
)

node, text = variables("node text")


class Wire(Program):
    """The messages of all three, so that one receiver serves them."""

    plain = channel(to=Address, text=str)
    durable = channel(to=Address, text=str, durable=True)
    repeated = channel(to=Address, sender=Address, text=str)
    done = channel(to=Address, receiver=Address, text=str)


class Receiver(Wire):
    kept = table(text=str, durable=True)
    rows = output(rows=int)

    kept(text) <= Wire.plain(_, text)
    kept(text) <= Wire.durable(_, text)
    kept(text) <= Wire.repeated(_, _, text)
    Wire.done(node, here, text) <~ Wire.repeated(_, node, text)
    rows(count()) <= kept(_)


class Plain(Wire):
    receivers = roster("receiver")
    write = input(text=str)

    Wire.plain(node, text) <~ write(text) & receivers(node)


class Durable(Wire):
    receivers = roster("receiver")
    write = input(text=str)

    Wire.durable(node, text) <~ write(text) & receivers(node)


class Outbox(Wire):
    """Repeats each row until the receiver acknowledges it."""

    receivers = roster("receiver")
    write = input(text=str)
    outbox = table(to=Address, text=str, durable=True)

    outbox(node, text) <= write(text) & receivers(node)
    Wire.repeated(node, here, text) <~ outbox(node, text)
    outbox(node, text) <- outbox(node, text) & Wire.done(_, node, text)


class InOrder(Program):
    """Has its own receiver, so that the others have no FIFO channel."""

    fifo = channel(to=Address, text=str, fifo=True)


class FifoReceiver(Receiver, InOrder):
    Receiver.kept(text) <= InOrder.fifo(_, text)


class Fifo(Wire, InOrder):
    receivers = roster("receiver")
    write = input(text=str)

    InOrder.fifo(node, text) <~ write(text) & receivers(node)


plain = Cluster(receiver=Receiver, sender=Plain)
durable = Cluster(receiver=Receiver, sender=Durable)
fifo = Cluster(receiver=FifoReceiver, sender=Fifo)
outbox = Cluster(receiver=Receiver, sender=Outbox)
