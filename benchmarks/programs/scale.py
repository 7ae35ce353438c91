"""One service with an operation of each class, and the same accounts in groups."""

from bloomish import (
    Service,
    _,
    counter,
    invariant,
    operation,
    partition,
    query,
    variables,
)

a, b, n = variables("a b n")


class Accounts(Service):
    balance = counter(account=int)
    overdrawn = invariant(account=int)
    deposit = operation(account=int, amount=int)
    transfer = operation(source=int, target=int, amount=int)
    statement = query(account=int).returns(balance=int)

    overdrawn(a) <= balance(a, n) & (n < 0)
    deposit.refuse("not positive") <= deposit(_, n) & (n <= 0)
    balance.add(a, n) <+ deposit(a, n)
    balance.add(a, -n) <+ transfer(a, _, n)
    balance.add(b, n) <+ transfer(_, b, n)
    statement.answer(n) <= statement(a) & balance(a, n)


class WithStock(Accounts, offline=True):
    stock = counter(escrow=True)
    sold_out = invariant(amount=int)
    buy = operation(amount=int)

    stock <= [(1_000_000,)]
    sold_out(n) <= stock(n) & (n < 0)
    stock.add(-n) <+ buy(n)


def in_groups(groups: int) -> type[Accounts]:
    """Return the accounts in so many groups."""

    class Grouped(Accounts):
        partition(by="account", groups=groups)

    return Grouped
