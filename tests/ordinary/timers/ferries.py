"""Three harbour offices put waiting cars on a ferry, which leaves each second under its number.

Expected (model-labelled): one log at the offices. It takes the timer with its number, so all
offices agree on the ferry of each car.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, periodic, roster, table, variables,
)

car, ferry, office = variables("car ferry office")


class Wire(Program):
    queue_up = channel(to=Address, car=str)


class Gate(Wire):
    offices = roster("office")
    arrive = input(car=str)

    Wire.queue_up(office, car) <~ arrive(car) & offices(office)


class Office(Wire):
    departure = periodic(1.0)
    waiting = table(car=str, durable=True)
    aboard = table(car=Key(str), ferry=int, durable=True)
    assume("copies", waiting, aboard)

    waiting(car) <+ Wire.queue_up(_, car)
    aboard(car, ferry) <+- departure(ferry) & waiting(car)
    waiting(car) <- departure(_) & waiting(car)


cluster = Cluster(gate=Gate, office=Office * 3)
ORDERS = {"office": "log"}


def play(run):
    run.insert("gate-0", "arrive", ("red",), ("green",))
    run.go(2.5)
    run.insert("gate-0", "arrive", ("blue",))
    run.quiet()
    aboard = dict(run.rows("office-0", "aboard"))
    assert sorted(aboard) == ["blue", "green", "red"] and aboard["blue"] >= 2
    for office in ("office-1", "office-2"):
        assert dict(run.rows(office, "aboard")) == aboard
