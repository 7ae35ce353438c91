"""Services in which two features meet."""

from decimal import Decimal
from enum import Enum
from typing import Any

from bloomish import (
    Key, Service, SetUnion, _, counter, each, index, invariant, notin, operation, partition, query,
    scratch, table, variables,
)

account, item, items, n, order, plan, to = variables("account item items n order plan to")


class Plan(Enum):
    BASIC = "basic"


class Corners(Service, offline=True):
    lines = table(order=Key(str), number=Key(int), item=str)
    sold = counter(item=str)
    quota = table(plan=Key(Plan), price=Decimal)

    place = operation(items=list[str]).returns(number=int, item=str)
    buy = operation(items=list[str], ordered=True)
    add = operation(item=str, n=int, ordered=True)
    offer = operation(plan=Plan, price=int)
    withdraw = operation(plan=Plan, price=int)
    lift = operation(plan=str)
    letters = query(items=list[str]).returns(n=int, found=SetUnion(str))

    lines(order, index(item), item) <+ place(items) & place.id(order) & each(item, items)
    place.answer(index(item), item) <= place(items) & each(item, items)
    sold.add(item, 1) <+ buy(items) & each(item, items, position=_)
    sold.add(item, n) <+ add(item, n)
    quota(plan, n) <+- offer(plan, n)
    quota(plan, n) <- withdraw(plan, n)
    quota(plan, n) <- lift(plan) & quota(plan, n)
    letters.answer(0, {item}) <= letters(items) & each(item, items)


class Marking(Service, offline=True):
    """The answer of a transfer has two rows with a lattice."""

    balance = counter(account=str)
    overdrawn = invariant(account=str)
    transfer = operation(account=str, to=str, n=int).returns(account=str, marks=SetUnion(str))

    overdrawn(account) <= balance(account, n) & (n < 0)
    transfer.refuse("same account") <= transfer(account, account, _)
    balance.add(account, -n) <+ transfer(account, _, n)
    balance.add(to, n) <+ transfer(_, to, n)
    transfer.answer(account, {"debited"}) <= transfer(account, _, _)
    transfer.answer(to, {"credited"}) <= transfer(_, to, _)


class Hopeless(Service, offline=True):
    seen = table(n=int)
    see = operation(n=int)

    see.refuse("always") <= see(_)
    seen(n) <+ see(n)


class SplitBank(Service, offline=True):
    """A commit carries rows of `opened`, but the invariant's other rule also needs `owned`."""

    partition(by="account", groups=2)
    balance = counter(account=str)
    opened = table(account=str)
    owned = table(account=str)
    broken = invariant(account=str)
    open_account = operation(account=str)
    transfer = operation(account=str, to=str, n=int)

    broken(account) <= balance(account, n) & (n < 0)
    broken(account) <= opened(account) & notin(owned(account))
    opened(account) <+ open_account(account)
    owned(account) <+ open_account(account)
    transfer.refuse("unknown") <= transfer(account, _, _) & notin(opened(account))
    balance.add(account, -n) <+ transfer(account, _, n)
    balance.add(to, n) <+ transfer(_, to, n)


class Untyped(Service, offline=True):
    """Its column of `Any` gets sets, which a message turns into tuples."""

    partition(by="account", groups=2)
    notes = table(account=int, note=Any)
    tag = operation(account=int, tags=SetUnion(int))
    note = operation(account=int, note=Any)
    up = query(account=int).returns(note=Any).first(1, by="note")
    down = query(account=int).returns(note=Any).first(1, by="-note")
    every = query(account=int).returns(note=Any)

    notes(account, items) <+ tag(account, items)
    notes(account, item) <+ note(account, item)
    up.answer(item) <= up(account) & notes(account, item)
    down.answer(item) <= down(account) & notes(account, item)
    every.answer(item) <= every(account) & notes(account, item)


class Shares(Service, offline=True):
    """The scratch fails on a row that is older than the invariant."""

    parts = table(item=Key(str), n=int)
    share = scratch(item=str, share=int)
    too_large = invariant(item=str)
    put = operation(item=str, n=int, ordered=True)
    drop = operation(item=str, ordered=True)

    parts <= [("tea", 0), ("jam", 0)]
    share(item, 100 // n) <= parts(item, n)
    too_large(item) <= share(item, n) & (n > 50)
    parts(item, n) <+- put(item, n)
    parts(item, n) <- drop(item) & parts(item, n)
