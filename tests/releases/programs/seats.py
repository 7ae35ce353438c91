"""Gives the next seat to each buyer.  A command that is applied twice takes two seats.

Stored data depends on this file.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, function, here, index, input, output, roster, scratch,
    count, table, variables,
)

buyer, client, desk, free, rank, seat, taken = variables("buyer client desk free rank seat taken")

AISLES = frozenset({"a", "d", "e", "h"})


@function
def label(seat: int) -> str:
    letter = "abcdefgh"[seat % 8]
    return f"{seat // 8:02}{letter}{' (aisle)' if letter in AISLES else ''}"


class Sales(Program):
    buy = channel(to=Address, client=Address, buyer=int)
    ticket = channel(to=Address, buyer=int, seat=int)


class Desk(Sales):
    first_free = table(one=Key(int), seat=int, durable=True)
    sold = table(seat=Key(int), buyer=int, label=str, durable=True)
    ranked = scratch(rank=int, client=Address, buyer=int)
    counted = scratch(taken=int)

    first_free <= [(0, 0)]
    ranked(index((client, buyer)), client, buyer) <= Sales.buy(_, client, buyer)
    counted(count()) <= ranked(_, _, _)
    first_free(0, free + taken) <+- first_free(_, free) & counted(taken)
    sold(free + rank, buyer, label(free + rank)) <+ ranked(rank, _, buyer) & first_free(_, free)
    Sales.ticket(client, buyer, free + rank) <~ ranked(rank, client, buyer) & first_free(_, free)


class Client(Sales):
    desks = roster("desk")
    want = input(buyer=int)
    got = output(buyer=int, seat=int)

    Sales.buy(desk, here, buyer) <~ want(buyer) & desks(desk)
    got(buyer, seat) <= Sales.ticket(_, buyer, seat)


three_desks = Cluster(desk=Desk * 3, client=Client)
one_desk = Cluster(desk=Desk, client=Client)
