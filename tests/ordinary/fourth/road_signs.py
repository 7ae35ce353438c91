"""A control centre sets motorway speed limits, which pass regional relays to the signs.

Expected (model-labelled): a queue at the centre, which orders all writes, and FIFO channels with
a queue at each relay and each sign. Signs report each limit that they have shown to a set at the
centre, which needs nothing. No log.
"""

from bloomish import Address, Cluster, Key, Program, _, channel, function, here, index, input
from bloomish import roster, scratch, table, variables
from bloomish import assume

to, road, limit, sign, n = variables("to road limit sign n")


@function
def region(road: str) -> int:
    return sum(road.encode()) % 2


class Wire(Program):
    order = channel(to=Address, road=str, limit=int)
    down = channel(to=Address, road=str, limit=int)
    show = channel(to=Address, road=str, limit=int)
    shown = channel(to=Address, sign=Address, road=str, limit=int)


class Operator(Wire):
    centres = roster("centre")
    set_limit = input(road=str, limit=int)

    Wire.order(to, road, limit) <~ set_limit(road, limit) & centres(to)


class Centre(Wire):
    relays = roster("relay")
    numbered = scratch(n=Key(int), node=Address)
    limits = table(road=Key(str), limit=int, durable=True)
    proof = table(sign=Address, road=str, limit=int, durable=True)

    numbered(index(to), to) <= relays(to)
    limits(road, limit) <+- Wire.order(_, road, limit)
    Wire.down(to, road, limit) <~ Wire.order(_, road, limit) & numbered(region(road), to)
    proof(sign, road, limit) <= Wire.shown(_, sign, road, limit)


class Relay(Wire):
    signs = roster("sign")

    Wire.show(to, road, limit) <~ Wire.down(_, road, limit) & signs(to)


class Sign(Wire):
    centres = roster("centre")
    face = table(road=Key(str), limit=int, durable=True)
    assume("varies", face)

    face(road, limit) <+- Wire.show(_, road, limit)
    Wire.shown(to, here, road, limit) <~ Wire.show(_, road, limit) & centres(to)


cluster = Cluster(operator=Operator * 2, centre=Centre, relay=Relay * 2, sign=Sign * 2)
ORDERS = {"centre": "queue", "sign": "queue"}


def play(run):
    for i in range(3):
        run.insert("operator-0", "set_limit", ("A1", 60 + i), ("A2", 80 + i))
        run.insert("operator-1", "set_limit", ("A1", 100 + i))
        run.go(0.05)
    run.quiet()
    limits = dict(run.rows("centre-0", "limits"))
    assert limits["A2"] == 82 and limits["A1"] in (62, 102), limits
    for i in range(2):
        assert dict(run.rows(f"sign-{i}", "face")) == limits
