"""A car park gives each bay to its first driver, and tells that driver when the permit ends.

Expected (model-labelled): a queue at the car park. The drivers only show the time, so they need
nothing.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, channel, here, input, notin, now, output, roster, table,
    variables,
)

bay, driver, park, until = variables("bay driver park until")


class Wire(Program):
    ask = channel(to=Address, driver=Address, bay=int)
    permit = channel(to=Address, bay=int, until=float)


class CarPark(Wire):
    permits = table(bay=Key(int), driver=Address, until=float, durable=True)

    permits(bay, driver, now() + 60.0) <+ Wire.ask(_, driver, bay) & notin(permits(bay, _, _))
    Wire.permit(driver, bay, now() + 60.0) <~ Wire.ask(_, driver, bay) & notin(permits(bay, _, _))


class Driver(Wire):
    parks = roster("park")
    want = input(bay=int)
    shown = output(bay=int, until=float)

    Wire.ask(park, here, bay) <~ want(bay) & parks(park)
    shown(bay, until) <= Wire.permit(_, bay, until)


cluster = Cluster(park=CarPark, driver=Driver * 2)
ORDERS = {"park": "queue"}


def play(run):
    drivers = ("driver-0", "driver-1")
    for driver in drivers:
        run.insert(driver, "want", (1,), (2,))
    run.quiet()
    permits = run.rows("park-0", "permits")
    assert sorted(bay for bay, _, _ in permits) == [1, 2]
    for driver in drivers:
        assert {(bay, driver, until) for bay, until in run.outputs(driver, "shown")} <= {*permits}
