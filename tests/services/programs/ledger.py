"""A bank in groups. Its eight accounts hold 800 together, for ever."""

from bloomish import (
    Cluster, Service, _, counter, invariant, notin, operation, partition, query, scratch, sum_,
    variables,
)

a, b, m, n = variables("a b m n")


def ledger(groups):
    class Ledger(Service, offline=True):
        partition(by="account", groups=groups)

        balance = counter(account=int)
        counted = scratch(account=int, balance=int)
        overdrawn = invariant(account=int)

        transfer = operation(source=int, target=int, amount=int)
        statement = query(account=int).returns(balance=int)
        together = query(one=int, other=int).returns(balance=int)
        total = query().returns(balance=int)

        balance <= [(account, 100) for account in range(8)]

        overdrawn(a) <= balance(a, n) & (n < 0)
        transfer.refuse("no such account") <= transfer(a, _, _) & notin(balance(a, _))
        transfer.refuse("no such account") <= transfer(_, b, _) & notin(balance(b, _))
        transfer.refuse("not positive") <= transfer(_, _, n) & (n <= 0)
        balance.add(a, -n) <+ transfer(a, _, n)
        balance.add(b, n) <+ transfer(_, b, n)
        statement.answer(n) <= statement(a) & balance(a, n)
        together.answer(m + n) <= together(a, b) & balance(a, m) & balance(b, n)
        for _account in range(8):
            counted(_account, n) <= total() & balance(_account, n)
        total.answer(sum_(n)) <= counted(_, n)

    return Ledger


two = Cluster(bank=ledger(2) * 3)
four = Cluster(bank=ledger(4) * 3)
