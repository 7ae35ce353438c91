"""Everyday forms of operations.  The docstring of each service names those that are free."""

from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Literal, NamedTuple

from bloomish import (
    Default, Key, MapUnion, Max, Service, SetUnion, _, count, counter, each, invariant, notin, now,
    operation, reference, scratch, sum_, table, timer, variables,
)  # fmt: skip

a, b, i, k, m, n, t, u, x, lines = variables("a b i k m n t u x lines")


class Line(NamedTuple):
    item: str
    amount: int


class Audit(Service):
    """free: log visit touch remind"""

    entries = table(id=Key(str), what=str, at=datetime)
    visits = table(page=str, at=float)
    days = table(user=str, day=date)
    reminders = table(id=Key(str), user=str, due=float)
    log = operation(what=str)
    visit = operation(page=str)
    touch = operation(user=str)
    remind = operation(user=str, seconds=int)
    ring = timer(id=str)

    entries(k, x, now().to_datetime()) <+ log(x) & log.id(k)
    visits(x, now()) <+ visit(x)
    days(u, now().to_datetime().date()) <+ touch(u)
    reminders(k, u, now() + n) <+ remind(u, n) & remind.id(k)
    ring.due(k) <= reminders(k, _, t) & (t <= now())
    reminders(k) <- ring(k)


class CountedStamps(Service):
    """free:"""

    visits = table(page=str, at=float)
    tally = scratch(page=str, n=int)
    impossible = invariant(page=str)
    visit = operation(page=str)

    tally(x, count()) <= visits(x, _)
    impossible(x) <= tally(x, n) & (n < 0)
    visits(x, now()) <+ visit(x)


class Blog(Service):
    """free: post invoice note; late: edit"""

    posts = table(id=Key(str), text=str)
    invoices = table(id=Key(str), cents=int)
    notes = table(post=Key(str), id=Key(str), text=str)
    of_post = reference(notes, "post", to=posts)
    post = operation(text=str)
    edit = operation(id=str, text=str)
    invoice = operation(cents=int).returns(id=str)
    note = operation(post=str, text=str)

    posts(k, x) <+ post(x) & post.id(k)
    edit.refuse("no such post") <= edit(k, _) & notin(posts(k, _))
    posts(k, x) <+- edit(k, x)
    invoices("inv-" + k, n) <+ invoice(n) & invoice.id(k)
    invoice.answer("inv-" + k) <= invoice.id(k)
    notes(a, k, x) <+ note(a, x) & note.id(k)


class Warehouse(Service):
    """free: by_map by_pairs by_records by_position tag order"""

    stock = counter(item=str)
    tags = table(item=str, tag=str)
    orders = table(id=Key(str), line=Key(int), item=str, amount=int)
    sold_out = invariant(item=str)
    by_map = operation(lines=MapUnion(str, Max(int)))
    by_pairs = operation(lines=list[tuple[str, int]])
    by_records = operation(lines=list[Line])
    by_position = operation(lines=list[Line])
    tag = operation(item=str, tags=list[str])
    order = operation(lines=list[Line])
    take = operation(lines=list[Line])

    sold_out(k) <= stock(k, n) & (n < 0)
    for op in (by_map, by_pairs):
        op.refuse("not positive") <= op(lines) & each(_, n, lines) & (n <= 0)
    stock.add(k, n) <+ by_map(lines) & each(k, n, lines)
    stock.add(k, n) <+ by_pairs(lines) & each(k, n, lines, position=_)
    by_records.refuse("not positive") <= by_records(lines) & each(x, lines) & (x.amount <= 0)
    stock.add(x.item, x.amount) <+ by_records(lines) & each(x, lines, position=_)
    by_position.refuse("not positive") <= by_position(lines) & each(Line(_, n), lines) & (n <= 0)
    stock.add(k, n) <+ by_position(lines) & each(Line(k, n), lines, position=i)
    tags(k, t) <+ tag(k, x) & each(t, x)
    orders(a, i, k, n) <+ order(lines) & order.id(a) & each(Line(k, n), lines, position=i)
    stock.add(k, -n) <+ take(lines) & each(Line(k, n), lines, position=_)


class DoubleEntry(Service):
    """free: post"""

    entries = table(id=Key(str), side=Key(Literal["debit", "credit"]), account=str, cents=int)
    debits = scratch(cents=int)
    credits = scratch(cents=int)
    unbalanced = invariant(debits=int, credits=int)
    post = operation(debit=str, credit=str, cents=int)

    debits(sum_(n)) <= entries(_, "debit", _, n)
    credits(sum_(n)) <= entries(_, "credit", _, n)
    unbalanced(n, m) <= debits(n) & credits(m) & (n != m)
    entries(k, "debit", a, n) <+ post(a, _, n) & post.id(k)
    entries(k, "credit", b, n) <+ post(_, b, n) & post.id(k)


class Journal(Service):
    """free: post"""

    entries = table(id=Key(str), line=Key(int), account=str, amount=Decimal)
    total = scratch(amount=Decimal)
    unbalanced = invariant(amount=Decimal)
    post = operation(lines=list[tuple[str, Decimal]])

    total(sum_(n)) <= entries(amount=n)
    unbalanced(n) <= total(n) & (n != 0)
    entries(k, i, a, n) <+ post(lines) & post.id(k) & each(a, n, lines, position=i)


class Postings(Service):
    """free: post"""

    entries = table(id=Key(str), line=Key(int), account=str, amount=Decimal)
    total = scratch(id=str, amount=Decimal)
    unbalanced = invariant(id=str)
    post = operation(lines=list[tuple[str, Decimal]])

    total(k, sum_(n)) <= entries(id=k, amount=n)
    unbalanced(k) <= total(k, n) & (n != 0)
    entries(k, i, a, n) <+ post(lines) & post.id(k) & each(a, n, lines, position=i)


class ZeroSum(Service):
    """free: move"""

    balance = counter(account=str)
    total = scratch(cents=int)
    unbalanced = invariant(cents=int)
    move = operation(source=str, target=str, cents=int)

    total(sum_(n)) <= balance(_, n)
    unbalanced(n) <= total(n) & (n != 0)
    balance.add(a, -n) <+ move(a, _, n)
    balance.add(b, n) <+ move(_, b, n)


class History(Service):
    """free: deposit"""

    balance = counter(account=str)
    history = table(id=Key(str), account=str, cents=int)
    paid = scratch(account=Key(str), cents=int)
    wrong = invariant(account=str)
    deposit = operation(account=str, cents=int)

    paid(a, sum_(n)) <= history(_, a, n)
    wrong(a) <= balance(a, n) & paid(a, m) & (n != m)
    wrong(a) <= balance(a, _) & notin(paid(a, _))
    wrong(a) <= paid(a, _) & notin(balance(a, _))
    balance.add(a, n) <+ deposit(a, n)
    history(k, a, n) <+ deposit(a, n) & deposit.id(k)


class Budget(Service):
    """free:"""

    spent = table(id=Key(str), amount=Decimal)
    total = scratch(amount=Decimal)
    over = invariant(amount=Decimal)
    spend = operation(amount=Decimal)

    total(sum_(n)) <= spent(_, n)
    over(n) <= total(n) & (n > 3)
    spent(k, n) <+ spend(n) & spend.id(k)


class Community(Service):
    """free: follow like seen react mute vote close; late: rename"""

    users = table(user=Key(str), name=Default(str, ""), muted=Default(bool, False))
    follows = table(user=str, other=str)
    likes = table(post=str, user=str)
    last_seen = table(user=Key(str), at=Max(datetime))
    reactions = table(post=Key(str), icons=SetUnion(str))
    votes = counter(option=Literal["yes", "no"])
    tickets = table(id=Key(int), open=bool, until=timedelta | None)
    known = reference(follows, "other", to=users)
    follow = operation(user=str, other=str)
    like = operation(post=str, user=str)
    seen = operation(user=str, at=datetime)
    react = operation(post=str, icon=str)
    mute = operation(user=str)
    rename = operation(user=str, name=str)
    vote = operation(option=Literal["yes", "no"])
    close = operation(id=int)

    users <= [("ada", "", False), ("bo", "", False)]
    tickets <= [(1, True, None)]
    follow.refuse("oneself") <= follow(u, u)
    follows(u, x) <+ follow(u, x)
    like.refuse("unknown") <= like(_, u) & notin(users(user=u))
    likes(k, u) <+ like(k, u)
    last_seen(u, t) <+ seen(u, t)
    reactions(k, {x}) <+ react(k, x)
    users(u).set(muted=True) <+ mute(u)
    users(u).set(name=x) <+ rename(u, x)
    votes.add(x, 1) <+ vote(x)
    tickets(k).set(open=False, until=None) <+ close(k)
