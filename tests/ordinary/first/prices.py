"""Managers change prices at one head office. Three tills follow the office's price list.

Expected (model-labelled): a queue at the office. A queue at each till, which follows the order of
its one sender: no log. Managers: nothing.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, input, roster, scratch, table, variables,
)

cents, change, item, n, to = variables("cents change item n to")


class Wire(Program):
    fix = channel(to=Address, change=int, item=str, cents=int)
    mark_up = channel(to=Address, change=int, item=str, cents=int)
    label = channel(to=Address, item=str, cents=int)


class Manager(Wire):
    offices = roster("office")
    fix_price = input(change=int, item=str, cents=int)
    raise_price = input(change=int, item=str, cents=int)

    Wire.fix(to, change, item, cents) <~ fix_price(change, item, cents) & offices(to)
    Wire.mark_up(to, change, item, cents) <~ raise_price(change, item, cents) & offices(to)


class Office(Wire):
    tills = roster("till")
    price = table(item=Key(str), cents=int, durable=True)
    journal = table(place=Key(int), change=int, durable=True)
    length = table(one=Key(int), entries=int, durable=True)
    changed = scratch(change=int, item=str, cents=int)

    price <= [("tea", 100), ("jam", 100)]
    length <= [(1, 0)]
    changed(change, item, cents) <= Wire.fix(_, change, item, cents)
    changed(change, item, n + cents) <= Wire.mark_up(_, change, item, cents) & price(item, n)
    price(item, cents) <+- changed(_, item, cents)
    journal(n, change) <+ changed(change, _, _) & length(1, n)
    length(1, n + 1) <+- changed(_, _, _) & length(1, n)
    Wire.label(to, item, cents) <~ changed(_, item, cents) & tills(to)


class Till(Wire):
    shelf = table(item=Key(str), cents=int, durable=True)
    assume("varies", shelf)

    shelf(item, cents) <+- Wire.label(_, item, cents)


cluster = Cluster(manager=Manager * 2, office=Office, till=Till * 3)
ORDERS = {"office": "queue", "till": "queue"}


def play(run):
    changes = [("fix_price", 200 + i) if i % 5 == 1 else ("raise_price", i + 1) for i in range(20)]
    items = ["jam" if i % 3 == 0 else "tea" for i in range(20)]
    for i, (kind, amount) in enumerate(changes):
        run.insert(f"manager-{i % 2}", kind, (i, items[i], amount))
        run.go(0.003)
    run.quiet()
    order = [row[1] for row in sorted(run.rows("office-0", "journal"))]
    for m in range(2):
        assert [i for i in order if i % 2 == m] == list(range(m, 20, 2)), "once, and in order"
    expected = {"tea": 100, "jam": 100}
    for i in order:
        kind, amount = changes[i]
        expected[items[i]] = amount + (expected[items[i]] if kind == "raise_price" else 0)
    assert dict(run.rows("office-0", "price")) == expected
    assert all(dict(run.rows(f"till-{t}", "shelf")) == expected for t in range(3))
