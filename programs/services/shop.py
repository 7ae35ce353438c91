"""A shop: it never sells more than it has, and confirms each order by mail.

Restocks and reviews cannot harm any other call, so each replica answers them at once. Two purchases
may want the last item. So each replica sells from a share of the stock, and the last items pass the
log.
"""

import logging

from bloomish import (
    Cluster, Key, MapUnion, Max, Service, _, counter, each, invariant, notin, now, operation, query,
    size, table, task, variables,
)

at, item, lines, n, order, receipt, text, user, x = variables(
    "at item lines n order receipt text user x"
)


def send_mail(key: str, order: str, user: str) -> str:
    """Confirm an order in the node's log. A real shop passes `key` to its mail provider."""
    logging.getLogger(__name__).info("order %s of %r is confirmed", order, user)
    return key


class Shop(Service, offline=True):
    """Keeps stock, orders and reviews."""

    stock = counter(item=str, escrow=True)
    orders = table(order=Key(str), item=Key(str), user=str, qty=int, at=float)
    reviews = table(review=Key(str), item=str, text=str, at=float)
    mailed = table(order=Key(str), receipt=str)
    sold_out = invariant(item=str)

    restock = operation(item=str, qty=int)
    buy = operation(user=str, lines=MapUnion(str, Max(int)))    # callers pass {"tea": 2}
    review = operation(item=str, text=str)
    mail = task(send_mail, order=str, user=str)
    in_stock = query(item=str).returns(qty=int)
    history = query(user=str).returns(at=float, order=str, item=str, qty=int)
    reviews_of = query(item=str).returns(at=float, text=str).first(20, by="-at")

    sold_out(item) <= stock(item, n) & (n < 0)

    restock.refuse("not positive") <= restock(_, n) & (n <= 0)
    stock.add(item, n) <+ restock(item, n)

    buy.refuse("empty") <= buy(_, lines) & (size(lines) == 0)
    buy.refuse("not positive") <= buy(_, lines) & each(item, n, lines) & (n <= 0)
    stock.add(item, -n) <+ buy(_, lines) & each(item, n, lines)
    orders(order, item, user, n, now()) <+ buy(user, lines) & buy.id(order) & each(item, n, lines)

    reviews(x, item, text, now()) <+ review(item, text) & review.id(x)

    mail.due(order, user) <= orders(order, _, user, _, _) & notin(mailed(order, _))
    mailed(order, receipt) <+ mail(order, _, receipt)

    in_stock.answer(n) <= in_stock(item) & stock(item, n)
    history.answer(at, order, item, n) <= history(user) & orders(order, item, user, n, at)
    reviews_of.answer(at, text) <= reviews_of(item) & reviews(_, item, text, at)


cluster = Cluster(shop=Shop * 3)
