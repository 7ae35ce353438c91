"""Running pumps send heartbeats. A monitor lists those it hears, and counts all switchings.

Expected (model-labelled): a queue at the monitor, for its counters and for the race of a heartbeat
with the sweep. Lost heartbeats need no retry. Pumps: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, argmax, assume, channel, here, input, now, periodic,
    roster, scratch, table, variables,
)

at, n, pump, serial, speed, to = variables("at n pump serial speed to")
PUMPS = ["pump-0", "pump-1", "pump-2"]


class Wire(Program):
    beat = channel(to=Address, pump=Address, speed=int)
    switched = channel(to=Address, pump=Address, serial=int)


class Pump(Wire):
    monitors = roster("monitor")
    pulse = periodic(0.5)
    switch = input(serial=int, speed=int)
    settings = table(serial=int, speed=int, durable=True)
    current = scratch(speed=int)
    assume("apart", switch, Wire.switched)

    settings <= switch
    current(argmax(speed, by=serial)) <= settings(serial, speed)
    Wire.switched(to, here, serial) <~ switch(serial, _) & monitors(to)
    Wire.beat(to, here, speed) <~ pulse(_) & current(speed) & (speed > 0) & monitors(to)
    assume("lossy", Wire.beat)


class Monitor(Wire):
    sweep = periodic(1.0)
    running = table(pump=Key(Address), speed=int, heard=float, durable=True)
    wear = table(pump=Key(Address), switchings=int, durable=True)

    wear <= [(name, 0) for name in PUMPS]
    wear(pump, n + 1) <+- Wire.switched(_, pump, _) & wear(pump, n)
    running(pump, speed, now()) <+- Wire.beat(_, pump, speed)
    running(pump) <- sweep(_) & running(pump, _, at) & (now() - at > 3.0)


cluster = Cluster(pump=Pump * 3, monitor=Monitor)
ORDERS = {"monitor": "queue"}


def play(run):
    last = {}
    for i in range(21):
        node = PUMPS[i % 3]
        last[node] = 0 if i % 5 == 4 else 100 + i
        run.insert(node, "switch", (i, last[node]))
        run.go(0.6 if i % 6 == 5 else 0.003)
    run.quiet()
    run.go(8.0)  # long enough for fresh heartbeats, and for a silent pump to be swept
    assert dict(run.rows("monitor-0", "wear")) == dict.fromkeys(PUMPS, 7)
    heard = {row[0]: row[1] for row in run.rows("monitor-0", "running")}
    assert heard == {node: value for node, value in last.items() if value > 0}
