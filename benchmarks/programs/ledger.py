"""Expenses, and the balance of each user in a group."""

from decimal import Decimal

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    each,
    operation,
    query,
    scratch,
    sum_,
    table,
    variables,
)

amount, group, n, numbers, user = variables("amount group n numbers user")


# fmt: off
class Ledger(Service):
    expenses = table(number=Key(int), group=str, user=int, amount=Decimal)
    balance = scratch(group=Key(str), user=Key(int), amount=Decimal)

    spend = operation(numbers=list[int], amount=Decimal, ordered=True)
    balances = query(group=str).returns(user=int, amount=Decimal)

    expenses(n, "flat", n % 3, amount) <+ spend(numbers, amount) & each(n, numbers)
    balance(group, user, sum_(amount)) <= expenses(_, group, user, amount)
    balances.answer(user, amount) <= balances(group) & balance(group, user, amount)
# fmt: on


cluster = Cluster(replica=Ledger * 1)
