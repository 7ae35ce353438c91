"""A service with each kind of table and view that a query must handle."""

from bloomish import (
    Cluster,
    Key,
    Service,
    SetUnion,
    _,
    count,
    counter,
    function,
    invariant,
    notin,
    operation,
    query,
    scratch,
    sum_,
    table,
    variables,
)

item, n, order, price, tag, tags, text, user = variables("item n order price tag tags text user")


@function
def shouted(text: str) -> str:
    return text.upper()


# fmt: off
class Store(Service, offline=True):
    stock = counter(item=str)
    prices = table(item=Key(str), price=int)
    notes = table(item=Key(str), text=str)
    tagged = table(item=Key(str), tags=SetUnion(str))
    orders = table(order=Key(str), item=str, user=str, n=int)
    spent = scratch(user=str, total=int)            # can fail, so no replica keeps it
    noted = scratch(items=int)                      # is kept, with the pending writes
    loud = scratch(item=str, text=str)
    silent = scratch(item=str)
    sold_out = invariant(item=str)

    restock = operation(item=str, n=int)
    set_price = operation(item=str, price=int, ordered=True)
    note = operation(item=str, text=str, late=True)
    forget = operation(item=str, late=True)
    label = operation(item=str, tag=str)
    buy = operation(user=str, item=str, n=int)
    in_stock = query(item=str).returns(n=int)
    how_many_notes = query().returns(items=int)

    spent(user, sum_(n * price)) <= orders(_, item, user, n) & prices(item, price)
    noted(count()) <= notes(_, _)
    loud(item, shouted(text)) <= notes(item, text)
    silent(item) <= stock(item, _) & notin(notes(item, _))
    sold_out(item) <= stock(item, n) & (n < 0)

    restock.refuse("not positive") <= restock(_, n) & (n <= 0)
    stock.add(item, n) <+ restock(item, n)
    prices(item, price) <+- set_price(item, price)
    notes(item, text) <+- note(item, text)
    notes(item, text) <- forget(item) & notes(item, text)
    tagged(item, {tag}) <+ label(item, tag)
    stock.add(item, -n) <+ buy(_, item, n)
    orders(order, item, user, n) <+ buy(user, item, n) & buy.id(order)

    in_stock.answer(n) <= in_stock(item) & stock(item, n)
    how_many_notes.answer(n) <= noted(n)
# fmt: on


cluster = Cluster(store=Store * 2)
