"""Gift cards are split over shards; tills load and spend them, and an auditor sums the sales.

Expected (model-labelled): a queue at each shard. The auditor only collects rows with ids, so it
needs each row to arrive, and no order. No log and no commit.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, index, input, notin, output
from bloomish import roster, scratch, size, sum_, table, variables

amount, card, left, node, sale = variables("amount card left node sale")


class Wire(Program):
    load = channel(to=Address, card=int, amount=int)
    spend = channel(to=Address, sale=str, card=int, amount=int)
    sold = channel(to=Address, sale=str, card=int, amount=int)


class Shard(Wire):
    auditors = roster("auditor")
    cards = table(card=Key(int), left=int, durable=True)
    paid = scratch(sale=str, card=int, amount=int, left=int)

    cards(card, amount) <+ Wire.load(_, card, amount) & notin(cards(card, _))
    cards(card, left + amount) <+- Wire.load(_, card, amount) & cards(card, left)
    paid(sale, card, amount, left - amount) <= (
        Wire.spend(_, sale, card, amount) & cards(card, left) & (left >= amount))
    cards(card, left) <+- paid(_, card, _, left)
    Wire.sold(node, sale, card, amount) <~ paid(sale, card, amount, _) & auditors(node)


class Auditor(Wire):
    sales = table(sale=str, card=int, amount=int, durable=True)
    turnover = output(card=int, amount=int)

    sales(sale, card, amount) <= Wire.sold(_, sale, card, amount)
    turnover(card, sum_(amount)) <= sales(_, card, amount)


class Till(Wire):
    shards = roster("shard")
    ring = scratch(place=Key(int), node=Address)
    top_up = input(card=int, amount=int)
    pay = input(sale=str, card=int, amount=int)

    ring(index(node), node) <= shards(node)
    Wire.load(node, card, amount) <~ top_up(card, amount) & ring(card % size(shards), node)
    Wire.spend(node, sale, card, amount) <~ (
        pay(sale, card, amount) & ring(card % size(shards), node))


cluster = Cluster(shard=Shard * 2, auditor=Auditor, till=Till * 2)
ORDERS = {"shard": "queue"}


def play(run):
    run.insert("till-0", "top_up", (1, 50), (2, 30))
    run.go(0.1)
    run.insert("till-0", "pay", ("a", 1, 40), ("b", 2, 10))
    run.insert("till-1", "pay", ("c", 1, 40))
    run.quiet()
    assert run.rows("shard-1", "cards") == [(1, 10)]
    assert run.rows("shard-0", "cards") == [(2, 20)]
    assert sorted(row[1:] for row in run.rows("auditor-0", "sales")) == [(1, 40), (2, 10)]
