"""Replicated registrars number invoices without gaps, and bill each to its customer's shard.

Expected (model-labelled): one log at the registrars, which speak with one voice; a queue at each
ledger shard, so that each invoice is added to the customer's debt once.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, index, input, notin, roster
from bloomish import assume, scratch, table, variables

cents, customer, debt, n, node, order = variables("cents customer debt n node order")


class Wire(Program):
    issue = channel(to=Address, order=str, customer=int, cents=int)
    bill = channel(to=Address, number=int, customer=int, cents=int)


class Shop(Wire):
    registrars = roster("registrar")
    sell = input(order=str, customer=int, cents=int)

    Wire.issue(node, order, customer, cents) <~ sell(order, customer, cents) & registrars(node)


class Registrar(Wire):
    ledgers = roster("ledger")
    ring = scratch(place=Key(int), node=Address)
    upcoming = table(series=Key(str), number=int, durable=True)
    issued = table(order=Key(str), number=int, durable=True)
    fresh = scratch(order=str, number=int, customer=int, cents=int)
    assume("copies", issued, upcoming)

    upcoming <= [("main", 1)]
    ring(index(node), node) <= ledgers(node)
    fresh(order, n, customer, cents) <= (
        Wire.issue(_, order, customer, cents) & notin(issued(order, _)) & upcoming("main", n))
    issued(order, n) <+ fresh(order, n, _, _)
    upcoming("main", n + 1) <+- fresh(_, n, _, _)
    Wire.bill(node, n, customer, cents) <~ fresh(_, n, customer, cents) & ring(customer % 2, node)


class Ledger(Wire):
    owed = table(customer=Key(int), cents=int, durable=True)

    owed(customer, cents) <+ Wire.bill(_, _, customer, cents) & notin(owed(customer, _))
    owed(customer, debt + cents) <+- Wire.bill(_, _, customer, cents) & owed(customer, debt)


cluster = Cluster(shop=Shop * 2, registrar=Registrar * 3, ledger=Ledger * 2)
ORDERS = {"registrar": "log", "ledger": "queue"}


def play(run):
    run.insert("shop-0", "sell", ("a", 1, 100), ("b", 2, 20))
    run.insert("shop-1", "sell", ("c", 1, 100), ("a", 1, 100), ("d", 2, 5))
    run.quiet()
    issued = [sorted(run.rows(f"registrar-{i}", "issued")) for i in range(3)]
    assert issued[0] == issued[1] == issued[2]
    assert sorted(row[1] for row in issued[0]) == [1, 2, 3, 4]
    assert run.rows("ledger-0", "owed") == [(2, 25)]
    assert run.rows("ledger-1", "owed") == [(1, 200)]
