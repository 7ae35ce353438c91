"""Gates let cars into lots of two spaces. Three garages each manage one lot: they are shards.

Expected (model-labelled): a queue at each garage, which keeps each gate's order. Gates: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, index, input, notin, roster, scratch, table,
    variables,
)

car, lot, n, to = variables("car lot n to")


class Wire(Program):
    enter = channel(to=Address, car=int, lot=int)
    leave = channel(to=Address, car=int)


class Gate(Wire):
    garages = roster("garage")
    numbered = scratch(place=Key(int), node=Address)
    arrive = input(car=int, lot=int)
    depart = input(car=int, lot=int)

    numbered(index(to), to) <= garages(to)
    Wire.enter(to, car, lot) <~ arrive(car, lot) & numbered(lot, to)
    Wire.leave(to, car) <~ depart(car, lot) & numbered(lot, to)


class Garage(Wire):
    free = table(one=Key(int), spaces=int, durable=True)
    parked = table(car=int, durable=True)
    admitted = table(car=int, durable=True)
    turned_away = table(car=int, durable=True)
    let_in = scratch(car=int, spaces=int)

    free <= [(1, 2)]
    let_in(car, n) <= Wire.enter(_, car, _) & free(1, n) & (n > 0) & notin(parked(car))
    free(1, n - 1) <+- let_in(_, n)
    parked(car) <+ let_in(car, _)
    admitted(car) <+ let_in(car, _)
    turned_away(car) <+ Wire.enter(_, car, _) & free(1, 0)
    free(1, n + 1) <+- Wire.leave(_, car) & parked(car) & free(1, n)
    parked(car) <- Wire.leave(_, car)


cluster = Cluster(gate=Gate * 2, garage=Garage * 3)
ORDERS = {"garage": "queue"}


def play(run):
    leavers = {0, 1, 3, 5, 8, 9, 10, 13}
    for c in range(18):
        run.insert(f"gate-{c % 2}", "arrive", (c, c % 3))
        run.go(0.004)
        if c - 2 in leavers:
            run.insert(f"gate-{c % 2}", "depart", (c - 2, (c - 2) % 3))
            run.go(0.004)
    run.quiet()
    for g in range(3):
        inside, admitted, refused = (
            {row[0] for row in run.rows(f"garage-{g}", name)}
            for name in ("parked", "admitted", "turned_away"))
        assert sorted([*admitted, *refused]) == list(range(g, 18, 3)), "one decision for each car"
        assert inside == admitted - leavers, "a car that left is not parked"
        assert 2 <= len(admitted) and len(inside) <= 2
        assert run.rows(f"garage-{g}", "free") == [(1, 2 - len(inside))]
