"""Water meters report use through their gateway. A utility sums it up, and bills on request.

Expected (model-labelled): a queue at the utility. Meters and gateways: nothing, but both hops
must deliver once and in the sender's order, across the two kinds of message.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, const, here, input, roster, table,
    variables,
)

litres, meter, n, serial, to = variables("litres meter n serial to")
METERS = ["meter-0", "meter-1", "meter-2"]


class Wire(Program):
    used = channel(to=Address, meter=Address, serial=int, litres=int)
    closed = channel(to=Address, meter=Address, serial=int)
    add = channel(to=Address, meter=Address, serial=int, litres=int)
    bill = channel(to=Address, meter=Address, serial=int)


class Meter(Wire):
    uplink = const(meter=Key(Address), gateway=Address)
    flow = input(serial=int, litres=int)
    close = input(serial=int)

    uplink <= [("meter-0", "gateway-0"), ("meter-1", "gateway-0"), ("meter-2", "gateway-1")]
    Wire.used(to, here, serial, litres) <~ flow(serial, litres) & uplink(here, to)
    Wire.closed(to, here, serial) <~ close(serial) & uplink(here, to)


class Gateway(Wire):
    utilities = roster("utility")

    Wire.add(to, meter, serial, litres) <~ Wire.used(_, meter, serial, litres) & utilities(to)
    Wire.bill(to, meter, serial) <~ Wire.closed(_, meter, serial) & utilities(to)


class Utility(Wire):
    unbilled = table(meter=Key(Address), litres=int, durable=True)
    bills = table(meter=Key(Address), serial=Key(int), litres=int, durable=True)

    unbilled <= [(name, 0) for name in METERS]
    unbilled(meter, n + litres) <+- Wire.add(_, meter, _, litres) & unbilled(meter, n)
    bills(meter, serial, n) <+ Wire.bill(_, meter, serial) & unbilled(meter, n)
    unbilled(meter, 0) <+- Wire.bill(_, meter, _)


cluster = Cluster(meter=Meter * 3, gateway=Gateway * 2, utility=Utility)
ORDERS = {"utility": "queue"}


def play(run):
    unbilled, bills = dict.fromkeys(METERS, 0), []
    for i in range(27):
        node = METERS[i % 3]
        if i % 4 == 3:
            run.insert(node, "close", (i,))
            bills.append((node, i, unbilled[node]))
            unbilled[node] = 0
        else:
            run.insert(node, "flow", (i, 10 + i))
            unbilled[node] += 10 + i
        run.go(0.003)
    run.quiet()
    assert sorted(run.rows("utility-0", "bills")) == sorted(bills)
    assert dict(run.rows("utility-0", "unbilled")) == unbilled
