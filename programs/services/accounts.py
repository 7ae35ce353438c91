"""A bank whose accounts are split among four groups of replicas, each with its own log.

A deposit passes the log of its account's group. A transfer between two groups is a commit: it takes
effect in both or in neither, even if a replica of each dies meanwhile. A query cannot read all
accounts, because its keys must follow from its arguments. So `total` is told which ones to add up.
"""

from bloomish import (
    Cluster, Service, SetUnion, _, counter, each, invariant, notin, operation, partition, query,
    sum_, table, variables,
)

account, amount, names, source, target = variables("account amount names source target")


class Accounts(Service):
    """Keeps a balance for each account, in cents."""

    partition(by="account", groups=4)

    accounts = table(account=str)
    balance = counter(account=str)
    overdrawn = invariant(account=str)

    open_account = operation(account=str)
    deposit = operation(account=str, amount=int)
    transfer = operation(source=str, target=str, amount=int)
    statement = query(account=str).returns(balance=int)
    total = query(accounts=SetUnion(str)).returns(balance=int)

    overdrawn(account) <= balance(account, amount) & (amount < 0)

    accounts(account) <+ open_account(account)
    balance.add(account, 0) <+ open_account(account)

    deposit.refuse("no such account") <= deposit(account, _) & notin(accounts(account))
    deposit.refuse("not positive") <= deposit(_, amount) & (amount <= 0)
    balance.add(account, amount) <+ deposit(account, amount)

    transfer.refuse("no such account") <= transfer(source, _, _) & notin(accounts(source))
    transfer.refuse("no such account") <= transfer(_, target, _) & notin(accounts(target))
    transfer.refuse("not positive") <= transfer(_, _, amount) & (amount <= 0)
    balance.add(source, -amount) <+ transfer(source, _, amount)
    balance.add(target, amount) <+ transfer(_, target, amount)

    statement.answer(amount) <= statement(account) & balance(account, amount)
    total.answer(sum_(amount)) <= total(names) & each(account, names) & balance(account, amount)


cluster = Cluster(bank=Accounts * 3)
