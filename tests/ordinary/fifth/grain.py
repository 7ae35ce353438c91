"""Grain moves between silos on different depots, and an auditor records every request.

Expected (model-labelled): two-phase commit over the take and the put, since either depot may
refuse (too little grain, too little room). The audit row stays outside. No log.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, const, input, roster, table, variables,
)

a, b, i, n, s, t, x, w = variables("a b i n s t x w")


class Wire(Program):
    take = channel(to=Address, id=int, silo=str, tons=int)
    put = channel(to=Address, id=int, silo=str, tons=int)
    note = channel(to=Address, id=int, tons=int)


class Office(Wire):
    auditors = roster("auditor")
    site = const(silo=Key(str), depot=Address)
    move = input(id=int, source=str, target=str, tons=int)
    assume("together", Wire.take, Wire.put)

    site <= [("north", "depot-0"), ("south", "depot-1")]
    Wire.take(a, i, s, n) <~ move(i, s, t, n) & site(s, a) & site(t, _) & (s != t)
    Wire.put(b, i, t, n) <~ move(i, s, t, n) & site(t, b) & site(s, _) & (s != t)
    Wire.note(w, i, n) <~ move(i, _, _, n) & auditors(w)


class Depot(Wire):
    level = table(silo=Key(str), tons=int, durable=True)

    level <= [("north", 60), ("south", 60)]
    level(s, x - n) <+- Wire.take(_, _, s, n) & level(s, x) & (x >= n)
    level(s, x + n) <+- Wire.put(_, _, s, n) & level(s, x) & (x + n <= 100)
    assume("decides", level)


class Auditor(Wire):
    asked = table(id=int, tons=int, durable=True)

    asked(i, n) <= Wire.note(_, i, n)


cluster = Cluster(office=Office * 2, depot=Depot * 2, auditor=Auditor)
ORDERS = {"depot": "commit"}


def play(run):
    run.insert("office-0", "move", (1, "north", "south", 30))
    run.insert("office-1", "move", (2, "north", "south", 30))
    run.insert("office-1", "move", (3, "south", "north", 500))
    run.quiet()
    assert dict(run.rows("depot-0", "level"))["north"] == 30
    assert dict(run.rows("depot-1", "level"))["south"] == 90
    assert sorted(r[0] for r in run.rows("auditor-0", "asked")) == [1, 2, 3]
