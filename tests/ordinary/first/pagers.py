"""Dispatchers page all fire stations, and file each alarm. A station numbers its own printouts.

Expected (model-labelled): a queue at each station, and no log: stations need not agree on the
numbers. The archive only collects a set: nothing. Dispatchers: nothing, and no atomic commit.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, roster, table, variables,
)

alarm, n, street, to = variables("alarm n street to")


class Wire(Program):
    page = channel(to=Address, alarm=int, street=str)
    file = channel(to=Address, alarm=int, street=str)


class Dispatcher(Wire):
    stations = roster("station")
    archives = roster("archive")
    call = input(alarm=int, street=str)
    assume("apart", Wire.page, Wire.file)

    Wire.page(to, alarm, street) <~ call(alarm, street) & stations(to)
    Wire.file(to, alarm, street) <~ call(alarm, street) & archives(to)


class Station(Wire):
    printed = table(one=Key(int), sheets=int, durable=True)
    printout = table(sheet=Key(int), alarm=int, street=str, durable=True)
    assume("varies", printed)
    assume("varies", printout)

    printed <= [(1, 0)]
    printout(n, alarm, street) <+ Wire.page(_, alarm, street) & printed(1, n)
    printed(1, n + 1) <+- Wire.page(_, _, _) & printed(1, n)


class Archive(Wire):
    alarms = table(alarm=int, street=str, durable=True)

    alarms(alarm, street) <= Wire.file(_, alarm, street)


cluster = Cluster(dispatcher=Dispatcher * 2, station=Station * 3, archive=Archive)
ORDERS = {"station": "queue"}


def play(run):
    calls = [(i, f"street {i % 3}") for i in range(20)]
    for row in calls:
        run.insert(f"dispatcher-{row[0] % 2}", "call", row)
        run.go(0.002)
    run.quiet()
    assert sorted(run.rows("archive-0", "alarms")) == calls
    for s in range(3):
        sheets = sorted(run.rows(f"station-{s}", "printout"))
        assert [row[0] for row in sheets] == list(range(20)), "no gap, and nothing twice"
        for d in range(2):
            assert [(a, t) for k, a, t in sheets if a % 2 == d] == calls[d::2], "sender's order"
