"""A bank in which no account is ever overdrawn.

A deposit can only help other calls, so it is free. Two withdrawals may each be covered, but not
both, so withdrawals and transfers pass the log.

Source: Li et al., "Making Geo-Replicated Systems Fast as Possible, Consistent when Necessary" (OSDI
2012), for the example.
"""

from bloomish import (
    Cluster, Service, _, counter, invariant, notin, operation, query, sum_, table, variables,
)

account, amount, source, target = variables("account amount source target")


class Bank(Service):
    """Keeps a balance for each account, in cents."""

    accounts = table(account=str)
    balance = counter(account=str)
    overdrawn = invariant(account=str)

    open_account = operation(account=str, offline=True)
    deposit = operation(account=str, amount=int, offline=True)
    withdraw = operation(account=str, amount=int)
    transfer = operation(source=str, target=str, amount=int)
    statement = query(account=str).returns(balance=int)
    total = query().returns(balance=int)

    overdrawn(account) <= balance(account, amount) & (amount < 0)

    accounts(account) <+ open_account(account)
    balance.add(account, 0) <+ open_account(account)

    deposit.refuse("no such account") <= deposit(account, _) & notin(accounts(account))
    deposit.refuse("not positive") <= deposit(_, amount) & (amount <= 0)
    balance.add(account, amount) <+ deposit(account, amount)

    withdraw.refuse("not positive") <= withdraw(_, amount) & (amount <= 0)
    balance.add(account, -amount) <+ withdraw(account, amount)

    transfer.refuse("no such account") <= transfer(source, _, _) & notin(accounts(source))
    transfer.refuse("no such account") <= transfer(_, target, _) & notin(accounts(target))
    transfer.refuse("not positive") <= transfer(_, _, amount) & (amount <= 0)
    balance.add(source, -amount) <+ transfer(source, _, amount)
    balance.add(target, amount) <+ transfer(_, target, amount)

    statement.answer(amount) <= statement(account) & balance(account, amount)
    total.answer(sum_(amount)) <= balance(_, amount)


cluster = Cluster(bank=Bank * 3)
