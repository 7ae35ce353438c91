"""A bank whose accounts are split over two groups."""

from bloomish import Cluster, Service, _, counter, invariant, operation, partition, query, variables

a, n = variables("a n")


class Bank(Service, offline=True):
    partition(by="account", groups=2)

    balance = counter(account=int)
    overdrawn = invariant(account=int)
    deposit = operation(account=int, amount=int)
    transfer = operation(source=int, target=int, amount=int)
    statement = query(account=int).returns(balance=int)

    overdrawn(a) <= balance(a, n) & (n < 0)
    balance.add(a, n) <+ deposit(a, n)
    balance.add(a, -n) <+ transfer(a, _, n)
    balance.add(a, n) <+ transfer(_, a, n)
    statement.answer(n) <= statement(a) & balance(a, n)


cluster = Cluster(bank=Bank * 3)
