"""A sum for each key: over windows, and as a running total in the order of time."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    input,
    notin,
    output,
    roster,
    sum_,
    table,
    variables,
)

i, k, n, t, to, v = variables("i k n t to v")


class Wire(Program):
    sent = channel(to=Address, id=int, key=int, value=int, time=int)


class Source(Wire):
    workers = roster("worker")
    event = input(id=int, key=int, value=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")

    Wire.sent(to, i, k, v, t) <~ event(i, k, v, t) & workers(to)


class Windowed(Wire):
    events = table(id=int, key=int, value=int, time=int)
    sums = output(minute=int, key=int, total=int, final=True)

    events(i, k, v, t) <= Wire.sent(_, i, k, v, t)
    sums(t // 60, k, sum_(v)) <= events(_, k, v, t)


class Running(Wire):
    sums = table(key=Key(int), total=int)

    sums(k, v) <+ Wire.sent(_, _, k, v, _) & notin(sums(k, _))
    sums(k, n + v) <+- Wire.sent(_, _, k, v, _) & sums(k, n)


windowed = Cluster(source=Source, worker=Windowed)
running = Cluster(source=Source, worker=Running)
