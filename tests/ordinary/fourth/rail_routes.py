"""A train's route needs one track section in the east box and one in the west box, or neither.

Expected (model-labelled): atomic commit across the two signal boxes. The journal only collects
the requests, whatever their outcome, and needs nothing. No log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, input, notin, roster, table
from bloomish import variables

to, train, section, other = variables("to train section other")


class Wire(Program):
    lock_east = channel(to=Address, section=str, train=str)
    lock_west = channel(to=Address, section=str, train=str)
    asked = channel(to=Address, train=str)


class Signaller(Wire):
    easts = roster("east")
    wests = roster("west")
    journals = roster("journal")
    route = input(train=str, east=str, west=str)
    assume("together", Wire.lock_east, Wire.lock_west)

    Wire.lock_east(to, section, train) <~ route(train, section, _) & easts(to)
    Wire.lock_west(to, section, train) <~ route(train, _, section) & wests(to)
    Wire.asked(to, train) <~ route(train, _, _) & journals(to)


class East(Wire):
    held = table(section=Key(str), train=str, durable=True)

    held(section, train) <+ Wire.lock_east(_, section, train) & notin(held(section, _))
    assume("decides", held)


class West(Wire):
    held = table(section=Key(str), train=str, durable=True)

    held(section, train) <+ Wire.lock_west(_, section, train) & notin(held(section, _))
    assume("decides", held)


class Journal(Wire):
    requests = table(train=str, durable=True)

    requests(train) <= Wire.asked(_, train)


cluster = Cluster(signaller=Signaller * 2, east=East, west=West, journal=Journal)
ORDERS = {"east": "commit", "west": "commit"}


def play(run):
    run.insert("signaller-0", "route", ("t1", "e1", "w1"), ("t3", "e2", "w2"))
    run.insert("signaller-1", "route", ("t2", "e1", "w2"), ("t4", "e4", "w4"))
    run.quiet()
    east = {t for _s, t in run.rows("east-0", "held")}
    west = {t for _s, t in run.rows("west-0", "held")}
    assert east == west and east in ({"t2", "t4"}, {"t1", "t3", "t4"}), (east, west)
    assert len(run.rows("journal-0", "requests")) == 4
