"""Buoys resend samples through a satellite until two of three archives have acknowledged them.

Expected (model-labelled): nothing. The archives hold growing sets, the acks form a growing set,
and the retry is idempotent. Stopping the retries early or late changes no quorum.
"""

from bloomish import assume
from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, here, input, notin, output, periodic,
    roster, scratch, size, table, variables,
)

a, b, i, s, t, w = variables("a b i s t w")


class Wire(Program):
    up = channel(to=Address, buoy=Address, id=int, height=int)
    down = channel(to=Address, buoy=Address, id=int, height=int)
    ack = channel(to=Address, archive=Address, id=int)


class Buoy(Wire):
    satellites = roster("satellite")
    retry = periodic(1.0)
    measure = input(id=int, height=int)
    sample = table(id=int, height=int, durable=True)
    acks = table(id=Key(int), archives=SetUnion(Address), durable=True)
    safe = scratch(id=int)
    stored = output(id=int)

    sample <= measure
    acks(i, {a}) <= Wire.ack(_, a, i)
    safe(i) <= acks(i, w) & (size(w) >= 2)
    stored <= safe
    Wire.up(s, here, i, t) <~ retry(_) & sample(i, t) & notin(safe(i)) & satellites(s)
    assume("lossy", Wire.up)


class Satellite(Wire):
    archives = roster("archive")

    Wire.down(a, b, i, t) <~ Wire.up(_, b, i, t) & archives(a)
    assume("idempotent", Wire.down, Wire.ack)


class Archive(Wire):
    kept = table(buoy=Address, id=int, height=int, durable=True)

    kept(b, i, t) <= Wire.down(_, b, i, t)
    Wire.ack(b, here, i) <~ Wire.down(_, b, i, _)


cluster = Cluster(buoy=Buoy * 2, satellite=Satellite, archive=Archive * 3)
ORDERS = {}


def play(run):
    run.insert("buoy-0", "measure", (1, 3), (2, 4))
    run.insert("buoy-1", "measure", (1, 7))
    run.go(3)
    run.quiet()
    for row in (("buoy-0", 1, 3), ("buoy-0", 2, 4), ("buoy-1", 1, 7)):
        assert sum(row in run.rows(f"archive-{i}", "kept") for i in range(3)) >= 2
    assert sorted(i for i, who in run.rows("buoy-0", "acks") if len(who) >= 2) == [1, 2]
