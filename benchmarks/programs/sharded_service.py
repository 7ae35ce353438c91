"""The bank of `sharded.py` as a service with two groups."""

from bloomish import Cluster, Service, counter, invariant, operation, partition, variables

account, amount, payee, payer = variables("account amount payee payer")


class Bank(Service):
    partition(by="account", groups=2)
    balances = counter(account=int)
    overdrawn = invariant(account=int)
    pay_in = operation(account=int, amount=int)
    transfer = operation(payer=int, payee=int, amount=int)

    overdrawn(account) <= balances(account, amount) & (amount < 0)
    balances.add(account, amount) <+ pay_in(account, amount)
    balances.add(payer, -amount) <+ transfer(payer, payee, amount)
    balances.add(payee, amount) <+ transfer(payer, payee, amount)


cluster = Cluster(bank=Bank * 3)
