"""Nexmark's queries 3, 5, 7 and 8: with a declared watermark, and with marks written out."""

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
    one_of,
    output,
    roster,
    scratch,
    sum_,
    table,
    variables,
)

a, back, c, h, i, m, n, name, p, s, t, to, w = variables("a back c h i m n name p s t to w")
BACK = tuple(range(HOPS))


class Wire(Program):
    persons = channel(to=Address, id=int, name=str, city=str, state=str, time=int, fifo=True)
    auctions = channel(to=Address, id=int, seller=int, category=int, time=int, fifo=True)
    bids = channel(to=Address, id=int, auction=int, price=int, hop=int, fifo=True)


class Inputs(Wire):
    workers = roster("worker")
    person = input(id=int, name=str, city=str, state=str, time=int)
    auction = input(id=int, seller=int, category=int, time=int)
    bid = input(id=int, auction=int, bidder=int, price=int, time=int)


class Source(Inputs):
    watermark = input(time=int)
    assume("ends", watermark, below="time")

    Wire.persons(to, i, name, c, s, t) <~ Inputs.person(i, name, c, s, t) & Inputs.workers(to)
    Wire.auctions(to, i, s, c, t) <~ Inputs.auction(i, s, c, t) & Inputs.workers(to)
    Wire.bids(to, i, a, p, t // HOP) <~ Inputs.bid(i, a, _, p, t) & Inputs.workers(to)


class Queries(Wire):
    local = table(id=int, name=str, city=str, state=str, durable=True)
    offered = table(id=int, seller=int, durable=True)
    q3 = output(name=str, city=str, state=str, auction=int)

    local(i, name, c, s) <= Wire.persons(_, i, name, c, s, _) & one_of(s, LOCAL)
    offered(i, s) <= Wire.auctions(_, i, s, CATEGORY, _)
    q3(name, c, s, i) <= offered(i, p) & local(p, name, c, s)

    placed = table(id=int, auction=int, hop=int, durable=True)
    per_hop = scratch(hop=Key(int), auction=Key(int), bids=int)
    hops = table(hop=int, auction=int, bids=int, durable=True)
    counts = scratch(window=Key(int), auction=Key(int), bids=int)
    most = scratch(window=Key(int), bids=int)

    placed(i, a, h) <= Wire.bids(_, i, a, _, h)
    per_hop(h, a, count()) <= placed(_, a, h)
    counts(h - back, a, sum_(n)) <= hops(h, a, n) & each(back, BACK)
    most(w, max_(n)) <= counts(w, _, n)

    best = table(window=Key(int), price=Max(int), durable=True)
    joined = table(id=int, name=str, window=int, durable=True)
    sellers = table(id=int, window=int, durable=True)

    best(h // HOPS, p) <= Wire.bids(_, _, _, p, h)
    joined(i, name, t // WINDOW) <= Wire.persons(_, i, name, _, _, t)
    sellers(s, t // WINDOW) <= Wire.auctions(_, _, s, _, t)


class Worker(Queries):
    q5 = output(window=int, auction=int, bids=int, final=True)
    q7 = output(window=int, price=int, final=True)
    q8 = output(id=int, name=str, window=int, final=True)

    Queries.hops(h, a, n) <= Queries.per_hop(h, a, n)
    q5(w, a, n) <= Queries.counts(w, a, n) & Queries.most(w, n)
    q7(w, p + 0) <= Queries.best(w, p)
    q8(i, name, w) <= Queries.joined(i, name, w) & Queries.sellers(i, w)


class Marks(Wire):
    mark = channel(to=Address, time=int, fifo=True)


class MarkingSource(Inputs, Marks):
    watermark = input(time=int)
    passed = table(time=Max(int), durable=True)
    gate = scratch(to=Address, time=int)

    passed <= [(0,)]
    passed(t) <+ watermark(t)
    gate(to, m + 0) <= passed(m) & Inputs.workers(to)
    Marks.mark(to, t) <~ watermark(t) & Inputs.workers(to)
    Wire.persons(to, i, name, c, s, t) <~ Inputs.person(i, name, c, s, t) & gate(to, m) & (t >= m)
    Wire.auctions(to, i, s, c, t) <~ Inputs.auction(i, s, c, t) & gate(to, m) & (t >= m)
    Wire.bids(to, i, a, p, t // HOP) <~ Inputs.bid(i, a, _, p, t) & gate(to, m) & (t >= m)


class WaitingWorker(Queries, Marks):
    """Does what `coordinate` inserts into `Worker`, but for one source only."""

    frontier = table(time=Max(int), durable=True)
    reached = table(one=Key(int), hop=int, durable=True)
    closing = scratch(first=int, end=int)
    open_hops = scratch(hop=int)
    open_windows = scratch(window=int)
    closed_hop = scratch(hop=int)
    closed_window = scratch(window=int)
    kept5 = table(window=int, auction=int, bids=int, durable=True)
    kept7 = table(window=int, price=int, durable=True)
    kept8 = table(id=int, name=str, window=int, durable=True)
    q5 = output(window=int, auction=int, bids=int)
    q7 = output(window=int, price=int)
    q8 = output(id=int, name=str, window=int)

    reached <= [(0, 0)]
    frontier(t) <= Marks.mark(_, t)
    closing(h, (m + 0) // HOP) <= reached(_, h) & frontier(m) & ((m + 0) // HOP > h)
    reached(0, h) <+- closing(_, h)
    open_hops(h) <= Queries.per_hop(h, _, _)
    open_windows(w) <= Queries.best(w, _)
    open_windows(w) <= Queries.joined(_, _, w)
    closed_hop(h) <= open_hops(h) & closing(_, m) & (h < m)
    closed_window(w) <= open_windows(w) & closing(_, m) & (w < m // HOPS)

    Queries.hops(h, a, n) <= closed_hop(h) & Queries.per_hop(h, a, n)
    Queries.placed(i, a, h) <- closed_hop(h) & Queries.placed(i, a, h)
    kept5(w, a, n) <= (
        closing(h, m) & Queries.most(w, n) & (w + HOPS > h) & (w + HOPS <= m)
        & Queries.counts(w, a, n)
    )
    Queries.hops(h, a, n) <- closing(_, m) & Queries.hops(h, a, n) & (h + HOPS <= m)
    kept7(w, p + 0) <= closed_window(w) & Queries.best(w, p)
    kept8(i, name, w) <= closed_window(w) & Queries.joined(i, name, w) & Queries.sellers(i, w)
    Queries.best(w) <- closed_window(w)
    Queries.joined(i, name, w) <- closed_window(w) & Queries.joined(i, name, w)
    Queries.sellers(i, w) <- closed_window(w) & Queries.sellers(i, w)
    q5 <= kept5
    q7 <= kept7
    q8 <= kept8


declared = Cluster(source=Source, worker=Worker)
written_out = Cluster(source=MarkingSource, worker=WaitingWorker)
