"""Accounts are spread over three shards.  A transfer between two of them never overdraws.

Expected (model-labelled): two-phase commit; the replies stay outside.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, here, index, input
from bloomish import invariant, notin, output, roster, scratch, table, variables

account, amount, asker, had, other, request, text, to = variables(
    "account amount asker had other request text to"
)


class Wire(Program):
    create = channel(to=Address, account=int, amount=int)
    take = channel(to=Address, asker=Address, request=str, account=int, amount=int)
    give = channel(to=Address, account=int, amount=int)
    answer = channel(to=Address, request=str, status=str)


class Shard(Wire):
    balance = table(account=Key(int), amount=int, durable=True)
    paid = scratch(request=str, account=int, left=int)
    in_debt = invariant(account=int)

    balance(account, amount) <+ Wire.create(_, account, amount) & notin(balance(account, _))
    paid(request, account, had - amount) <= (
        Wire.take(_, _, request, account, amount) & balance(account, had) & (amount <= had)
    )
    balance(account, amount) <+- paid(_, account, amount)
    balance(account, had + amount) <+- Wire.give(_, account, amount) & balance(account, had)
    Wire.answer(asker, request, "ok") <~ (
        Wire.take(_, asker, request, account, _) & paid(request, account, _)
    )
    Wire.answer(asker, request, "no") <~ (
        Wire.take(_, asker, request, account, _) & notin(paid(request, account, _))
    )
    in_debt(account) <= balance(account, amount) & (amount < 0)
    assume("decides", balance)


class Teller(Wire):
    shards = roster("shard")
    ranked = scratch(place=Key(int), node=Address)
    open = input(request=str, account=int, amount=int)
    transfer = input(request=str, source=int, target=int, amount=int)
    result = output(request=str, status=str)
    assume("together", Wire.take, Wire.give)

    ranked(index(to), to) <= shards(to)
    Wire.create(to, account, amount) <~ open(_, account, amount) & ranked(account % 3, to)
    Wire.take(to, here, request, account, amount) <~ (
        transfer(request, account, _, amount) & ranked(account % 3, to)
    )
    Wire.give(to, other, amount) <~ transfer(_, _, other, amount) & ranked(other % 3, to)
    result(request, text) <= Wire.answer(_, request, text)


cluster = Cluster(shard=Shard * 3, teller=Teller * 2)
ORDERS = {"shard": "commit"}
VICTIMS = ("shard-1", "shard-0", "shard-2")


def play(run):
    for number in range(4):
        run.insert("teller-0", "open", (f"open {number}", number, 10))
    run.quiet()
    for number in range(9):  # the two tellers move money in opposite directions
        one, two = number % 4, (number + 1) % 4
        run.insert("teller-0", "transfer", (f"there {number}", one, two, 7))
        run.insert("teller-1", "transfer", (f"back {number}", two, one, 2 + number))
        run.go(0.05)
    run.quiet()
    balances = [row[1] for k in range(3) for row in run.rows(f"shard-{k}", "balance")]
    assert sum(balances) == 40 and min(balances) >= 0
    answers = [row for k in range(2) for row in run.outputs(f"teller-{k}", "result")]
    assert any(status == "ok" and not name.startswith("open") for name, status in answers)
