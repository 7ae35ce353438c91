"""A service with one operation for each sentence about calls."""

import threading
from typing import NamedTuple

from bloomish import (
    Cluster, Key, MapUnion, Max, Service, SetUnion, _, count, counter, each, function, invariant,
    notin, now, operation, query, remember, scratch, table, task, timer, variables,
)

a, at, b, before, k, m, n, tags, v, x = variables("a at b before k m n tags v x")

RUNS: list[tuple[str, str, str]] = []


class Price(NamedTuple):
    cents: int
    currency: str


@function
def inverse(number: int) -> int:
    return 100 // number


def deliver(key: str, parcel: str) -> str:
    """Fail the first time."""
    RUNS.append((key, parcel, threading.current_thread().name))
    if [one[1] for one in RUNS].count(parcel) == 1:
        raise OSError("nobody is at home")
    return f"{parcel} is signed"


async def ring(key: str, parcel: str) -> None:
    RUNS.append((key, f"ring {parcel}", threading.current_thread().name))


class Desk(Service, offline=True):
    remember(hours=1, ids=40)

    values = table(key=Key(str), value=int)
    labels = table(key=Key(str), tags=SetUnion(str))
    prices = table(key=Key(str), price=Price)
    links = table(source=str, target=str)
    notes = table(note=Key(str), at=Key(int), author=str)
    hidden = table(at=int)
    alarms = table(name=Key(str), at=float)
    parcels = table(parcel=str)
    signed = table(parcel=Key(str), receipt=str)
    rung = table(parcel=str)
    visits = counter()
    inverses = scratch(key=Key(str), value=int)
    paths = scratch(source=str, target=str)
    degree = scratch(source=str, links=int)
    cycle = invariant(node=str)
    crowded = invariant(source=str, links=int)

    insert = operation(key=str, value=int)
    replace = operation(key=str, value=int)
    put_all = operation(key=str, values=SetUnion(int))
    drop_if = operation(key=str, value=int)
    divide = operation(number=int).returns(result=int)
    label = operation(key=str, tags=SetUnion(str))
    price = operation(key=str, price=Price, rates=MapUnion(str, Max(int)))
    link = operation(source=str, target=str)
    visit = operation(amount=int)
    note = operation(author=str, times=SetUnion(int))
    hide = operation(at=int)
    set_alarm = operation(name=str, seconds=float)
    send = operation(parcel=str)
    go_off = timer(name=str)
    delivery = task(deliver, parcel=str)
    bell = task(ring, parcel=str)
    value_of = query(key=str).returns(value=int)
    inverse_of = query(key=str).returns(value=int)
    labels_of = query(key=str).returns(tags=SetUnion(str))
    price_of = query(key=str).returns(price=Price)
    visited = query().returns(visits=int)
    newest = query(author=str, before=int).returns(at=int, note=str).first(5, by="-at")
    oldest = query().returns(author=str, at=int).first(4, by="at")

    inverses(k, inverse(v)) <= values(k, v)
    paths <= links
    paths(a, x) <= paths(a, b) & links(b, x)
    degree(a, count()) <= links(a, _)
    cycle(a) <= paths(a, a)
    crowded(a, n) <= degree(a, n) & (n > 2)

    values(k, v) <+ insert(k, v)
    values(k, v) <+- replace(k, v)
    values(k, v) <+- put_all(k, x) & each(v, x)
    values(k, v) <- drop_if(k, v)

    divide.refuse("zero") <= divide(0)
    divide.refuse("b") <= divide(n) & (100 // n > 50)
    divide.refuse("a") <= divide(n) & (100 // n > 50)
    divide.answer(inverse(n - 5)) <= divide(n)

    labels(k, tags) <+ label(k, tags)
    prices(k, x) <+- price(k, x, _)
    links(a, b) <+ link(a, b)
    visits.add(n) <+ visit(n)
    notes(x, at, a) <+ note(a, m) & note.id(x) & each(at, m)
    hidden(at) <+ hide(at)

    alarms(a, now() + x) <+- set_alarm(a, x)
    go_off.due(a) <= alarms(a, at) & (at + 0.1 <= now())
    alarms(a, at) <- go_off(a) & alarms(a, at)

    parcels(x) <+ send(x)
    delivery.due(x) <= parcels(x) & notin(signed(x, _))
    signed(x, v) <+ delivery(x, v)
    bell.due(x) <= parcels(x)
    rung(x) <+ bell(x, _)

    value_of.answer(v) <= value_of(k) & values(k, v)
    inverse_of.answer(v) <= inverse_of(k) & inverses(k, v)
    labels_of.answer(tags) <= labels_of(k) & labels(k, tags)
    price_of.answer(x) <= price_of(k) & prices(k, x)
    visited.answer(n) <= visits(n)
    newest.answer(at, x) <= newest(a, before) & notes(x, at, a) & notin(hidden(at)) & (at < before)
    oldest.answer(a, at) <= notes(_, at, a) & notin(hidden(at))


cluster = Cluster(desk=Desk)
