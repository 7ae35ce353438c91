"""A feature that shares a table with a transaction joins its commit.  No queue takes a part."""

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    coordinate,
    input,
    notin,
    roster,
    simulate,
    table,
    variables,
)

pytestmark = pytest.mark.slow
i, k, n, a, to = variables("i k n a to")


class Wire(Program):
    debit = channel(to=Address, id=int, k=str, a=int)
    credit = channel(to=Address, id=int, k=str, a=int)
    visit = channel(to=Address, id=int, k=str, a=int)


class Teller(Wire):
    payers, payees = roster("payer"), roster("payee")
    pay = input(id=int, k=str, a=int)
    come = input(id=int, k=str, a=int)
    Wire.debit(to, i, k, a) < ~pay(i, k, a) & payers(to)
    Wire.credit(to, i, k, a) < ~pay(i, k, a) & payees(to)
    Wire.visit(to, i, k, a) < ~come(i, k, a) & payers(to)
    assume("together", Wire.debit, Wire.credit)


class Accounts(Wire):
    balance = table(k=Key(str), n=int, durable=True)
    balance <= [("a", 10)]


class Payee(Accounts):
    Wire.credit.refuse("unknown") <= Wire.credit(_, _, k, _) & notin(Accounts.balance(k, _))
    Accounts.balance(k, n + a) < +-Wire.credit(_, _, k, a) & Accounts.balance(k, n)


class Payer(Accounts):
    visits = table(k=Key(str), n=int, durable=True)
    visits <= [("a", 0)]
    Wire.debit.refuse("unknown") <= Wire.debit(_, _, k, _) & notin(Accounts.balance(k, _))
    Wire.debit.refuse("poor") <= Wire.debit(_, _, k, a) & Accounts.balance(k, n) & (n < a)
    Accounts.balance(k, n - a) < +-Wire.debit(_, _, k, a) & Accounts.balance(k, n)
    visits(k, n + 1) < +-Wire.visit(_, _, k, _) & visits(k, n)


class Depositing(Payer):
    Accounts.balance(k, n + a) < +-Wire.visit(_, _, k, a) & Accounts.balance(k, n)


class Limiting(Payer):
    Wire.debit.refuse("busy") <= Wire.debit(_, _, k, _) & Payer.visits(k, n) & (n > 99)


def bank(payer):
    return Cluster(teller=Teller, payer=payer, payee=Payee)


def entries(made):
    return {one.mechanism: {*one.entries} for one in made.plan.insertions if one.rules}


@pytest.mark.parametrize("payer", [Depositing, Limiting])
def test_the_commit_takes_the_other_feature(payer):
    made = coordinate(bank(payer))
    assert made.status == 0
    assert entries(made) == {"atomic commit": {"Wire.debit", "Wire.credit", "Wire.visit"}}


def test_a_refused_debit_gives_no_credit():
    @simulate(bank(Depositing), coordinate=True, seeds=3, faults="network")
    def transfers(run):
        for id in range(4):
            run.insert("teller-0", "pay", (id, "a", 6))
            run.insert("teller-0", "come", (id, "a", 1))
        run.quiet()
        (payer,), (payee,) = (run.rows(node, "balance") for node in ("payer-0", "payee-0"))
        assert payer[1] + payee[1] == 24 and payer[1] in (2, 8)
        assert [*run.rows("payer-0", "visits")] == [("a", 4)]

    transfers()
