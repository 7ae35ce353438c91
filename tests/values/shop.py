"""A shop with prices, delivery dates, a status and optional notes."""

# fmt: off
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Literal
from uuid import UUID

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    each,
    function,
    invariant,
    notin,
    now,
    operation,
    or_zero,
    query,
    sum_,
    table,
    timer,
    variables,
    when,
)

at, day, id, item, line, lines, note, price, status, total, way = variables(
    "at day id item line lines note price status total way"
)


class Status(Enum):
    OPEN = "open"
    PAID = "paid"
    EXPIRED = "expired"


@dataclass(frozen=True)
class Line:
    item: str
    qty: int
    wrapping: str | None = None


@function
def shipping(way: Literal["post", "courier"], lines: list[Line]) -> Decimal:
    assert isinstance(lines, list) and all(isinstance(one, Line) for one in lines)
    return Decimal("4.90") if way == "courier" else Decimal(len(lines)) / 4


class Shop(Service):
    prices = table(item=Key(str), price=Decimal)
    orders = table(id=Key(UUID), status=Status, placed=datetime, delivery=date, note=str | None)
    charges = table(id=Key(UUID), what=Key(str | None), amount=Decimal)
    contents = table(id=Key(UUID), lines=list[Line])
    given_away = invariant(item=str)

    set_price = operation(item=str, price=Decimal)
    place = operation(
        id=UUID, lines=list[Line], way=Literal["post", "courier"], wanted=date, note=str | None
    ).returns(delivery=date)
    pay = operation(id=UUID)
    expire = timer(id=UUID)
    order = query(id=UUID).returns(status=Status, delivery=date, note=str | None, lines=list[Line])
    bill = query(id=UUID).returns(total=Decimal)
    revenue = query(status=Status).returns(total=Decimal)
    notes = query().returns(id=UUID, note=str)
    next_deliveries = query().returns(day=date, id=UUID).first(2, by="day")

    given_away(item) <= prices(item, price) & (price <= 0)
    prices(item, price) <+- set_price(item, price)

    place.refuse("taken") <= place(id=id) & orders(id=id)
    place.refuse("no such item") <= (
        place(lines=lines) & each(Line(item, _, _), lines) & notin(prices(item, _))
    )
    place.refuse("too soon") <= place(wanted=day) & (day < now().to_date() + timedelta(days=2))
    orders(id, Status.OPEN, now().to_datetime(), day, note) <+ place(id, _, _, day, note)
    contents(id, lines) <+ place(id=id, lines=lines)
    charges(id, line.item, sum_(price * line.qty)) <+ (
        place(id=id, lines=lines) & each(line, lines, position=_) & prices(line.item, price)
    )
    charges(id, None, shipping(way, lines)) <+ place(id, lines, way, _, _)
    place.answer(when(day.weekday() == 6, day + timedelta(days=1), day)) <= place(wanted=day)

    pay.refuse("not open") <= pay(id) & notin(orders(id=id, status=Status.OPEN))
    orders(id, Status.PAID, at, day, note) <+- pay(id) & orders(id, _, at, day, note)

    expire.due(id) <= (
        orders(id, Status.OPEN, at, _, _) & (at <= now().to_datetime() - timedelta(seconds=30))
    )
    orders(id, Status.EXPIRED, at, day, note) <+- expire(id) & orders(id, _, at, day, note)

    order.answer(status, day, note, lines) <= (
        order(id) & orders(id, status, _, day, note) & contents(id, lines)
    )
    bill.answer(sum_(total)) <= bill(id) & charges(id, _, total)
    revenue.answer(sum_(total)) <= (
        revenue(status) & or_zero(orders(id=id, status=status) & charges(id, _, total))
    )
    notes.answer(id, note.upper()) <= orders(id=id, note=note) & (note != None)  # noqa: E711
    next_deliveries.answer(day, id) <= orders(id=id, delivery=day)


cluster = Cluster(shop=Shop * 3)
