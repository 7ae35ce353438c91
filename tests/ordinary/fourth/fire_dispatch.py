"""Replicated dispatchers give each fire the first free engine, and stations count their turnouts.

Expected (model-labelled): one log at the dispatchers, which choose engines. They speak with one
voice to the station of the engine, which counts with a queue. No commit.
"""

from bloomish import Address, Cluster, Key, Program, _, channel, const, index, input, min_, notin
from bloomish import roster, scratch, table, variables
from bloomish import assume

to, fire, engine, n = variables("to fire engine n")


class Wire(Program):
    alarm = channel(to=Address, fire=str)
    back = channel(to=Address, engine=int)
    turn_out = channel(to=Address, engine=int, fire=str)


class Caller(Wire):
    dispatchers = roster("dispatcher")
    report = input(fire=str)

    Wire.alarm(to, fire) <~ report(fire) & dispatchers(to)


class Dispatcher(Wire):
    stations = roster("station")
    numbered = scratch(n=Key(int), node=Address)
    engines = const(engine=int)
    busy = table(engine=Key(int), fire=str, durable=True)
    pick = scratch(fire=Key(str), engine=int)
    assume("copies", busy)

    engines <= [(0,), (1,), (2,)]
    numbered(index(to), to) <= stations(to)
    pick(fire, min_(engine)) <= (
        Wire.alarm(_, fire) & notin(busy(_, fire)) & engines(engine) & notin(busy(engine, _))
    )
    busy(engine, fire) <+ pick(fire, engine)
    busy(engine) <- Wire.back(_, engine)
    Wire.turn_out(to, engine, fire) <~ pick(fire, engine) & numbered(engine % 2, to)


class Station(Wire):
    dispatchers = roster("dispatcher")
    returned = input(engine=int)
    turnouts = table(engine=Key(int), n=int, durable=True)

    turnouts(engine, 1) <+ Wire.turn_out(_, engine, _) & notin(turnouts(engine, _))
    turnouts(engine, n + 1) <+- Wire.turn_out(_, engine, _) & turnouts(engine, n)
    Wire.back(to, engine) <~ returned(engine) & dispatchers(to)


cluster = Cluster(caller=Caller * 2, dispatcher=Dispatcher * 3, station=Station * 2)
ORDERS = {"dispatcher": "log", "station": "queue"}


def play(run):
    run.insert("caller-0", "report", ("barn",), ("mill",))
    run.insert("caller-1", "report", ("mill",), ("shed",), ("wood",))
    run.quiet()
    run.insert("station-0", "returned", (0,))
    run.quiet()
    run.insert("caller-0", "report", ("car",))
    run.quiet()
    busy = dict(run.rows("dispatcher-0", "busy"))
    assert len(set(busy.values())) == 3 and busy[0] == "car", busy
    assert all(dict(run.rows(f"dispatcher-{i}", "busy")) == busy for i in range(3))
    assert dict(run.rows("station-0", "turnouts")) == {0: 2, 2: 1}
    assert dict(run.rows("station-1", "turnouts")) == {1: 1}
