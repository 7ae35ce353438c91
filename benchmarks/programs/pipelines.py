"""Nexmark's four queries, and a running total for each bidder: from one input to sinks."""

from benchmarks.nexmark import CATEGORY, HOP, HOPS, LOCAL, WINDOW
from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    assume,
    channel,
    count,
    each,
    input,
    max_,
    notin,
    one_of,
    output,
    roster,
    scratch,
    sum_,
    table,
    variables,
)

a, back, c, h, i, k, n, name, p, s, t, to, w = variables("a back c h i k n name p s t to w")
PERSON, AUCTION, BID = range(3)


class Events(Program):
    # In `a`, `b` and `c`, an auction has seller and category, and a bid auction, bidder and price.
    event = input(kind=int, id=int, a=int, b=int, c=int, time=int, name=str, city=str, state=str)
    watermark = input(time=int)
    assume("ends", watermark, below="time")


class Queries(Events):
    local = table(id=int, name=str, city=str, state=str)
    offered = table(id=int, seller=int)
    q3 = output(name=str, city=str, state=str, auction=int, sink=True)

    local(i, name, c, s) <= Events.event(PERSON, i, _, _, _, _, name, c, s) & one_of(s, LOCAL)
    offered(i, s) <= Events.event(AUCTION, i, s, CATEGORY, _, _, _, _, _)
    q3(name, c, s, i) <= offered(i, p) & local(p, name, c, s)

    placed = table(id=int, auction=int, hop=int)
    hops = table(hop=int, auction=int, bids=int)
    counts = scratch(window=Key(int), auction=Key(int), bids=int)
    most = scratch(window=Key(int), bids=int)
    q5 = output(window=int, auction=int, bids=int, sink=True)

    placed(i, a, t // HOP) <= Events.event(BID, i, a, _, _, t, _, _, _)
    hops(h, a, count()) <= placed(_, a, h)
    counts(h - back, a, sum_(n)) <= hops(h, a, n) & each(back, tuple(range(HOPS)))
    most(w, max_(n)) <= counts(w, _, n)
    q5(w, a, n) <= counts(w, a, n) & most(w, n)

    best = table(window=Key(int), price=Max(int))
    q7 = output(window=int, price=int, sink=True)

    best(t // WINDOW, p) <= Events.event(BID, _, _, _, p, t, _, _, _)
    q7(w, p + 0) <= best(w, p)

    joined = table(id=int, name=str, window=int)
    sellers = table(id=int, window=int)
    q8 = output(id=int, name=str, window=int, sink=True)

    joined(i, name, t // WINDOW) <= Events.event(PERSON, i, _, _, _, t, name, _, _)
    sellers(s, t // WINDOW) <= Events.event(AUCTION, _, s, _, _, t, _, _, _)
    q8(i, name, w) <= joined(i, name, w) & sellers(i, w)


class Wire(Program):
    bid = channel(to=Address, id=int, bidder=int, price=int, time=int)


class Entry(Events, Wire):
    workers = roster("worker")

    Wire.bid(to, i, k, p, t) <~ Events.event(BID, i, _, k, p, t, _, _, _) & workers(to)


class Totals(Wire):
    total = table(bidder=Key(int), total=int)
    new = scratch(id=int, bidder=int, total=int, time=int)
    so_far = table(id=int, total=int, window=int)
    totals = output(window=int, bids=int, greatest_total=int, sink=True)
    assume("fd", Wire.bid, key="id", value="bidder price time")
    assume("unread", so_far)

    new(i, k, p, t) <= Wire.bid(_, i, k, p, t) & notin(total(k, _))
    new(i, k, n + p, t) <= Wire.bid(_, i, k, p, t) & total(k, n)
    total(k, n) <+- new(_, k, n, _)
    so_far(i, n, t // WINDOW) <= new(i, _, n, t)
    totals(w, count(), max_(n)) <= so_far(_, n, w)


queries = Cluster(entry=Queries)
totals = Cluster(entry=Entry, worker=Totals)
