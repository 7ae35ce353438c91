"""Stream programs that release 0.7.0 has stored and printed: see `tests/analysis/streams`."""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, count, each, input, output, roster, scratch,
    sum_, table, variables,
)

a, b, back, i, n, t, to, w = variables("a b back i n t to w")


class Wire(Program):
    sent = channel(to=Address, id=int, a=int, b=int, time=int)


class Source(Wire):
    workers = roster("worker")
    given = input(id=int, a=int, b=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")

    Wire.sent(to, i, a, b, t) <~ given(i, a, b, t) & workers(to)


class Stored(Wire):
    rows = table(id=int, a=int, b=int, time=int)

    rows(i, a, b, t) <= Wire.sent(_, i, a, b, t)


class Rate(Stored):
    sums = scratch(window=int, a=int, b=int)
    result = output(window=int, percent=int, final=True)

    sums(t // 10 - back, sum_(a), sum_(b)) <= Stored.rows(_, a, b, t) & each(back, (0, 1))
    result(w, 100 * a // b) <= sums(w, a, b)


class Hourly(Stored):
    result = output(day=int, hour=int, rows=int, final=True)

    result(t // 30, t // 10, count()) <= Stored.rows(_, _, _, t)


class Latest(Wire):
    result = table(a=Key(int), b=int)

    result(a, b) <+- Wire.sent(_, _, a, b, _)


rate = Cluster(source=Source, worker=Rate)
hourly = Cluster(source=Source, worker=Hourly)
latest = Cluster(source=Source, worker=Latest)
