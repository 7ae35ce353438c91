"""Depots gossip recalled food lots and what each lot was made from, and derive the tainted lots.

Expected (model-labelled): nothing. All tables only grow, the closure is monotone, and a timer
repeats the gossip until all depots and shops have heard it.
"""

from bloomish import Address, Cluster, Program, _, channel, here, input, output, periodic, roster
from bloomish import table, variables

to, lot, part = variables("to lot part")


class Wire(Program):
    tell_recall = channel(to=Address, lot=str)
    tell_mix = channel(to=Address, lot=str, part=str)
    pull = channel(to=Address, lot=str)


class Depot(Wire):
    depots = roster("depot")
    shops = roster("shop")
    beat = periodic(1.0)
    recall = input(lot=str)
    mix = input(lot=str, part=str)
    recalled = table(lot=str, durable=True)
    made_from = table(lot=str, part=str, durable=True)
    tainted = table(lot=str, durable=True)

    recalled(lot) <= recall(lot)
    recalled(lot) <= Wire.tell_recall(_, lot)
    made_from(lot, part) <= mix(lot, part)
    made_from(lot, part) <= Wire.tell_mix(_, lot, part)
    tainted(lot) <= recalled(lot)
    tainted(lot) <= made_from(lot, part) & tainted(part)
    Wire.tell_recall(to, lot) <~ beat(_) & recalled(lot) & depots(to) & (to != here)
    Wire.tell_mix(to, lot, part) <~ beat(_) & made_from(lot, part) & depots(to) & (to != here)
    Wire.pull(to, lot) <~ beat(_) & tainted(lot) & shops(to)


class Shop(Wire):
    banned = table(lot=str, durable=True)
    off_shelf = output(lot=str)

    banned(lot) <= Wire.pull(_, lot)
    off_shelf <= banned


cluster = Cluster(depot=Depot * 3, shop=Shop * 2)
ORDERS = {}


def play(run):
    run.insert("depot-0", "mix", ("dough", "flour"), ("jam", "plums"))
    run.insert("depot-1", "mix", ("bread", "dough"))
    run.insert("depot-2", "recall", ("flour",))
    run.go(3)
    run.quiet()
    for i in range(2):
        assert sorted(run.rows(f"shop-{i}", "banned")) == [("bread",), ("dough",), ("flour",)]
