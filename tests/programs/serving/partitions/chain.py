"""A chain of shops whose keys name their groups.  Each shop has a copy of the price list."""

from bloomish import (
    Any,
    Key,
    Service,
    _,
    counter,
    invariant,
    notin,
    operation,
    partition,
    query,
    reference,
    sum_,
    table,
    variables,
)

# fmt: off
cents, id_, item, n, other, price, sale, shop, text = variables(
    "cents id_ item n other price sale shop text"
)


class Chain(Service):
    partition(by="shop", groups=3, anywhere=True, place="prefix")

    items = table(item=Key(str), price=int).copied(seconds=8)
    offers = table(item=Key(str), text=Any).copied(seconds=600)
    stock = counter(item=str, shop=str)
    sales = table(sale=Key(str), shop=str, item=str, cents=int)
    sold_out = invariant(item=str, shop=str)
    of_item = reference(sales, "item", to=items)

    set_price = operation(item=str, price=int)
    announce = operation(item=str, text=str)
    withdraw = operation(item=str)
    introduce = operation(shop=str, item=str, price=int)
    receive = operation(shop=str, item=str, n=int)
    sell = operation(shop=str, item=str).returns(sale=str, cents=int)
    give = operation(shop=str, item=str)
    discount = operation(shop=str, sale=str)
    exchange = operation(shop=str, sale=str, other=str)
    void = operation(shop=str, sale=str, other=str)
    price_of = query(shop=str, item=str).returns(price=int)
    offered = query(shop=str).returns(item=str)
    takings = query(shop=str).returns(cents=int)

    sold_out(item, shop) <= stock(item, shop, n) & (n < 0)

    items(item, price) <+- set_price(item, price)
    offers(item, text) <+- announce(item, text)
    offers(item) <- withdraw(item)
    items(item, price) <+- introduce(_, item, price)
    sales(id_, shop, item, 0) <+ introduce(shop, item, _) & introduce.id(id_)
    stock.add(item, shop, n) <+ receive(shop, item, n)

    sell.refuse("no such item") <= sell(_, item) & notin(items(item, _))
    stock.add(item, shop, -1) <+ sell(shop, item)
    sales(id_, shop, item, price) <+ sell(shop, item) & sell.id(id_) & items(item, price)
    sell.answer(id_, price) <= sell(_, item) & sell.id(id_) & items(item, price)
    sales(id_, shop, item, 0) <+ give(shop, item) & give.id(id_)
    sales(sale).set(cents=1) <+ discount(shop, sale) & sales(sale=sale, shop=shop)

    # The buyer takes the item back to another shop, and pays today's price, or nothing.
    stock.add(item, other, 1) <+ exchange(shop, sale, other) & sales(sale, shop, item, _)
    sales(sale).set(cents=price) <+ (
        exchange(shop, sale, _) & sales(sale, shop, item, _) & items(item, price)
    )
    stock.add(item, other, 1) <+ void(shop, sale, other) & sales(sale, shop, item, _)
    sales(sale) <- void(shop, sale, _) & sales(sale=sale, shop=shop)

    price_of.answer(price) <= price_of(_, item) & items(item, price)
    offered.answer(item) <= offered(_) & offers(item, _)
    takings.answer(sum_(cents)) <= takings(shop) & sales(sale, shop, _, cents)
