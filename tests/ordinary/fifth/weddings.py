"""A planner books a hall and a band for one date or neither, and the hall posts it to calendars.

Expected (model-labelled): two-phase commit over hall and band, as either may be taken. The
calendars collect a set of committed bookings, and need no order.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, const, input, notin, roster, table,
    variables,
)

b, c, d, h, w = variables("b c d h w")


class Wire(Program):
    hire_hall = channel(to=Address, date=int, couple=str)
    hire_band = channel(to=Address, date=int, couple=str)
    post = channel(to=Address, date=int, couple=str)


class Planner(Wire):
    halls = roster("hall")
    book = input(date=int, couple=str, band=Address)
    assume("together", Wire.hire_hall, Wire.hire_band)

    Wire.hire_hall(h, d, c) <~ book(d, c, _) & halls(h)
    Wire.hire_band(b, d, c) <~ book(d, c, b)


class Hall(Wire):
    calendars = roster("calendar")
    taken = table(date=Key(int), couple=str, durable=True)

    taken(d, c) <+ Wire.hire_hall(_, d, c) & notin(taken(d, _))
    Wire.post(w, d, c) <~ Wire.hire_hall(_, d, c) & notin(taken(d, _)) & calendars(w)
    assume("decides", taken)


class Band(Wire):
    holiday = const(date=int)
    gig = table(date=Key(int), couple=str, durable=True)

    holiday <= [(25,)]
    gig(d, c) <+ Wire.hire_band(_, d, c) & notin(gig(d, _)) & notin(holiday(d))
    assume("decides", gig)


class Calendar(Wire):
    entry = table(date=int, couple=str, durable=True)

    entry(d, c) <= Wire.post(_, d, c)


cluster = Cluster(planner=Planner * 2, hall=Hall, band=Band * 2, calendar=Calendar * 2)
ORDERS = {"hall": "commit", "band": "commit"}


def play(run):
    run.insert("planner-0", "book", (1, "ab", "band-0"), (25, "cd", "band-0"))
    run.insert("planner-1", "book", (1, "ef", "band-1"), (2, "gh", "band-1"))
    run.quiet()
    taken = sorted(run.rows("hall-0", "taken"))
    assert [date for date, _couple in taken] == [1, 2]
    assert sorted(run.rows("band-0", "gig") + run.rows("band-1", "gig")) == taken
    for i in range(2):
        assert sorted(run.rows(f"calendar-{i}", "entry")) == taken
