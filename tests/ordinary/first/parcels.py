"""Scanners add stops to the trail of a parcel. Each trail is kept on two of three stores.

Expected (model-labelled): one log at the stores, since the two holders of a trail must append in
one order. Scanners: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, index, input, notin, roster, scratch, table,
    variables,
)

n, parcel, place, stop, to = variables("n parcel place stop to")


class Wire(Program):
    seen = channel(to=Address, parcel=int, stop=int, fifo=True)


class Scanner(Wire):
    stores = roster("store")
    ring = scratch(place=Key(int), node=Address)
    scan = input(parcel=int, stop=int)

    ring(index(to), to) <= stores(to)
    Wire.seen(to, parcel, stop) <~ scan(parcel, stop) & ring(place, to) & (place == parcel % 3)
    Wire.seen(to, parcel, stop) <~ (
        scan(parcel, stop) & ring(place, to) & (place == (parcel + 1) % 3))


class Store(Wire):
    length = table(parcel=Key(int), stops=int, durable=True)
    trail = table(parcel=Key(int), place=Key(int), stop=int, durable=True)
    append = scratch(parcel=int, place=int, stop=int)
    assume("copies", length)
    assume("copies", trail)

    append(parcel, 0, stop) <= Wire.seen(_, parcel, stop) & notin(length(parcel, _))
    append(parcel, n, stop) <= Wire.seen(_, parcel, stop) & length(parcel, n)
    trail <+ append
    length(parcel, n + 1) <+- append(parcel, n, _)


cluster = Cluster(scanner=Scanner * 2, store=Store * 3)
ORDERS = {"store": "log"}


def play(run):
    for i in range(24):
        run.insert(f"scanner-{i % 2}", "scan", (i // 2 % 4, i))
        run.go(0.002)
    run.quiet()
    for p in range(4):
        first, second, other = (
            sorted(row for row in run.rows(f"store-{(p + k) % 3}", "trail") if row[0] == p)
            for k in range(3))
        assert first == second and other == [], "two equal copies, and no third"
        assert [row[1] for row in first] == list(range(6))
        for s in range(2):
            sent = [i for i in range(s, 24, 2) if i // 2 % 4 == p]
            assert [row[2] for row in first if row[2] % 2 == s] == sent, "once, and in order"
