"""A service with everyday types, for the tests of the HTTP API."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any, Literal
from uuid import UUID

from bloomish import (
    Cluster, Key, MapUnion, Max, Service, SetUnion, _, counter, invariant, operation, query, table,
    timer, variables,
)

a, b, c, d, e, f, g, h, i, j, k, m = variables("a b c d e f g h i j k m")
day, item, n, note, order, price, size = variables("day item n note order price size")


class Size(Enum):
    SMALL = "small"
    LARGE = "large"


@dataclass(frozen=True)
class Place:
    street: str
    floor: int | None


class Bakery(Service, offline=True):
    """Sells bread."""

    stock = counter(item=str)
    prices = table(item=Key(str), price=Decimal)
    orders = table(order=Key(str), item=str, total=Decimal, size=Size, day=date, note=str | None)
    overbooked = invariant(day=date, total=Decimal)

    bake = operation(item=str, qty=int)  # Puts <b>fresh</b> bread on the shelf.
    offer = operation(item=str, price=Decimal)
    buy = operation(item=str, qty=int, size=Size, day=date, note=str | None).returns(total=Decimal)
    forget = timer(order=str)
    shelf = query(item=str).returns(qty=int)
    due = query(day=date).returns(item=str, total=Decimal, size=Size, note=str | None)
    share = query(qty=int, people=int).returns(each=int)
    slices = query(item=str).returns(slices=int)
    echo = query(
        at=datetime, span=timedelta, id=UUID, tags=list[str], place=Place, floor=int | None,
        lines=MapUnion(str, Max(int)), seen=SetUnion(int), raw=bytes, weight=float,
        way=Literal["van", "bike"], anything=Any,
    ).returns(
        at=datetime, span=timedelta, id=UUID, tags=list[str], place=Place, floor=int | None,
        lines=MapUnion(str, Max(int)), seen=SetUnion(int), raw=bytes, weight=float,
        way=Literal["van", "bike"], anything=Any,
    )

    overbooked(day, price) <= orders(_, _, price, _, day, _) & (price > 1000)

    bake.refuse("not positive") <= bake(_, n) & (n <= 0)
    stock.add(item, n) <+ bake(item, n)
    prices(item, price) <+- offer(item, price)
    orders(order, item, price * n, size, day, note) <+ (
        buy(item, n, size, day, note) & buy.id(order) & prices(item, price)
    )
    buy.answer(price * n) <= buy(item, n, _, _, _) & prices(item, price)

    forget.due(order) <= orders(order, "stale", _, _, _, _)
    orders(order, a, b, c, d, e) <- forget(order) & orders(order, a, b, c, d, e)

    shelf.answer(n) <= shelf(item) & stock(item, n)
    due.answer(item, price, size, note) <= due(day) & orders(_, item, price, size, day, note)
    share.answer(n // m) <= share(n, m)
    slices.answer(12 // (n - 1)) <= slices(item) & stock(item, n)
    echo.answer(a, b, c, d, e, f, g, h, i, j, k, m) <= echo(a, b, c, d, e, f, g, h, i, j, k, m)


cluster = Cluster(bakery=Bakery * 3)
