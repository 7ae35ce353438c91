"""The programs of the benchmark of overload: a sender with a backlog, and two slow servers."""

import time

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    Service,
    _,
    channel,
    function,
    input,
    operation,
    roster,
    table,
    variables,
)

key, node, text = variables("key node text")


class Wire(Program):
    parcel = channel(to=Address, key=int, text=str, durable=True)


class Sender(Wire):
    """Stores nothing but its outbox."""

    receivers = roster("receiver")
    put = input(key=int, text=str)

    Wire.parcel(node, key, text) <~ put(key, text) & receivers(node)


class Receiver(Wire):
    """Keeps only the keys."""

    got = table(key=int, durable=True)

    got(key) <= Wire.parcel(_, key, _)


@function
def price(key: int) -> int:
    """Stand for 5 ms of work, on a machine of any speed."""
    time.sleep(0.005)
    return key


class Shop(Service):
    """Runs each call twice: as a trial, and in the log."""

    rows = table(key=Key(int), price=int)
    put = operation(key=int, ordered=True)

    rows(key, price(key)) <+ put(key)


class Mill(Program):
    """Takes as long for a row as the shop for one run of a call."""

    rows = table(key=int, price=int)
    put = input(key=int)

    rows(key, price(key)) <= put(key)


mill = Cluster(mill=Mill)
backlog = Cluster(sender=Sender, receiver=Receiver)
shop = Cluster(shop=Shop)
