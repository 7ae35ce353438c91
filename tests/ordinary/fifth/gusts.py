"""Weather stations gossip the strongest gust of each day, and tell a siren of storms.

Expected (model-labelled): nothing. Maxima merge, the timer repeats what is lost, and a
threshold on a maximum is monotone. The siren only collects a set.
"""

from bloomish import assume
from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, here, input, output, periodic, roster, table,
    variables,
)

d, p, v = variables("d p v")


class Wire(Program):
    gossip = channel(to=Address, day=int, speed=Max(int))
    storm = channel(to=Address, day=int)


class Station(Wire):
    peers = roster("station")
    sirens = roster("siren")
    beat = periodic(1.0)
    gust = input(day=int, speed=int)
    peak = table(day=Key(int), speed=Max(int), durable=True)

    peak(d, v) <= gust(d, v)
    peak(d, v) <= Wire.gossip(_, d, v)
    Wire.gossip(p, d, v) <~ beat(_) & peak(d, v) & peers(p) & (p != here)
    Wire.storm(p, d) <~ beat(_) & peak(d, v) & (v >= 90) & sirens(p)
    assume("lossy", Wire.storm)


class Siren(Wire):
    stormy = table(day=int, durable=True)
    warning = output(day=int)

    stormy(d) <= Wire.storm(_, d)
    warning <= stormy


cluster = Cluster(station=Station * 3, siren=Siren * 2)
ORDERS = {}


def play(run):
    run.insert("station-0", "gust", (1, 40), (2, 95))
    run.insert("station-1", "gust", (1, 70))
    run.insert("station-2", "gust", (2, 20))
    run.go(3)
    run.quiet()
    for i in range(3):
        assert dict(run.rows(f"station-{i}", "peak")) == {1: 70, 2: 95}
    for i in range(2):
        assert run.rows(f"siren-{i}", "stormy") == [(2,)]
