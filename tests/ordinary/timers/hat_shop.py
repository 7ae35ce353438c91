"""Tills ask the stock room for hats, and keep each order until it is answered.

Expected (model-labelled): a queue at the stock room, and one queue at each till for both the order
and its answer. The last hat is sold once.
"""
from bloomish import (
    Address, Cluster, Key, Program, _, channel, here, input, output, roster, table, variables,
)

buyer, hat, left, order, room, till = variables("buyer hat left order room till")


class Wire(Program):
    take = channel(to=Address, till=Address, order=int, hat=str)
    taken = channel(to=Address, order=int, is_there=bool)


class StockRoom(Wire):
    stock = table(hat=Key(str), left=int, durable=True)

    stock <= [("bowler", 1), ("fez", 2)]
    stock(hat, left - 1) <+- Wire.take(_, _, _, hat) & stock(hat, left) & (left > 0)
    Wire.taken(till, order, left > 0) <~ Wire.take(_, till, order, hat) & stock(hat, left)


class Till(Wire):
    rooms = roster("room")
    buy = input(order=int, buyer=str, hat=str)
    waiting = table(order=Key(int), buyer=str, hat=str)
    sold = output(buyer=str, hat=str)
    sold_out = output(buyer=str)

    waiting <= buy
    Wire.take(room, here, order, hat) <~ buy(order, _, hat) & rooms(room)
    sold(buyer, hat) <= Wire.taken(_, order, True) & waiting(order, buyer, hat)
    sold_out(buyer) <= Wire.taken(_, order, False) & waiting(order, buyer, _)
    waiting(order) <- Wire.taken(_, order, _)


cluster = Cluster(till=Till * 2, room=StockRoom)
ORDERS = {"room": "queue", "till": "queue"}


def play(run):
    tills = ("till-0", "till-1")
    run.insert("till-0", "buy", (1, "ada", "bowler"), (2, "bo", "bowler"), (3, "cy", "fez"))
    run.insert("till-1", "buy", (1, "di", "bowler"), (2, "ed", "fez"), (3, "flo", "fez"))
    run.quiet()
    sold = [row for till in tills for row in run.outputs(till, "sold")]
    unlucky = [row for till in tills for row in run.outputs(till, "sold_out")]
    assert sorted(hat for _, hat in sold) == ["bowler", "fez", "fez"]
    assert sorted(row[0] for row in sold + unlucky) == ["ada", "bo", "cy", "di", "ed", "flo"]
    assert not any(run.rows(till, "waiting") for till in tills)
