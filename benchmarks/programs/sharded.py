"""A bank whose accounts are spread over shards. `coordinate` makes each transfer atomic."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    here,
    index,
    input,
    notin,
    output,
    replicated,
    roster,
    scratch,
    table,
    variables,
)

account, amount, n, payee, payer, request, shard, teller, word = variables(
    "account amount n payee payer request shard teller word"
)


class Wire(Program):
    deposit = channel(to=Address, teller=Address, request=str, account=int, amount=int)
    withdrawal = channel(to=Address, teller=Address, request=str, account=int, amount=int)
    credit = channel(to=Address, account=int, request=str, amount=int)
    receipt = channel(to=Address, request=str, word=str)


class Shard(Wire):
    balances = table(account=Key(int), amount=int, durable=True)
    covered = scratch(teller=Address, request=str, account=int, left=int)
    preload = input(account=int, amount=int)    # makes the node large, for the benchmark
    archive = table(account=int, amount=int, durable=True)

    archive <= preload

    for paid in (Wire.deposit(_, _, _, account, amount), Wire.credit(_, account, _, amount)):
        balances(account, n + amount) <+- paid & balances(account, n)
        balances(account, amount) <+ paid & notin(balances(account, _))
    del paid
    Wire.receipt(teller, request, "ok") <~ Wire.deposit(_, teller, request, _, _)

    covered(teller, request, account, n - amount) <= (
        Wire.withdrawal(_, teller, request, account, amount) & balances(account, n) & (n >= amount)
    )
    balances(account, n) <+- covered(_, _, account, n)
    Wire.receipt(teller, request, "ok") <~ covered(teller, request, _, _)
    Wire.receipt(teller, request, "too little") <~ (
        Wire.withdrawal(_, teller, request, account, _)
        & notin(covered(teller, request, account, _))
    )
    assume("decides", balances)


class Teller(Wire):
    shards = roster("shard")
    place = scratch(number=Key(int), shard=Address)
    pay_in = input(request=str, account=int, amount=int)
    transfer = input(request=str, payer=int, payee=int, amount=int)
    answer = output(request=str, word=str)

    place(index(shard), shard) <= shards(shard)
    Wire.deposit(shard, here, request, account, amount) <~ (
        pay_in(request, account, amount) & place(account % 2, shard)
    )
    Wire.withdrawal(shard, here, request, payer, amount) <~ (
        transfer(request, payer, payee, amount) & (payer != payee) & place(payer % 2, shard)
    )
    Wire.credit(shard, payee, request, amount) <~ (
        transfer(request, payer, payee, amount) & (payer != payee) & place(payee % 2, shard)
    )
    answer(request, word) <= Wire.receipt(_, request, word)
    assume("together", Wire.withdrawal, Wire.credit)


single = Cluster(shard=Shard * 2, teller=Teller)
groups = Cluster(shard=replicated(Shard, 3) * 2, teller=Teller)
