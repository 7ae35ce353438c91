"""A shop that hears of orders, payments and parts, and answers ten questions about them.

Each question uses one operation of relational algebra or of Datalog.  All answers are final.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, count, input, max_, notin, output, roster, scratch,
    table, variables,
)

inner, item, number, other, outer, price, shop = variables(
    "inner item number other outer price shop"
)


class Messages(Program):
    order = channel(to=Address, number=int, item=str, price=int)
    payment = channel(to=Address, number=int)
    part = channel(to=Address, outer=str, inner=str)


class Customer(Messages):
    shops = roster("shop")
    buy = input(number=int, item=str, price=int)
    pay = input(number=int)
    build = input(outer=str, inner=str)

    Messages.order(shop, number, item, price) <~ buy(number, item, price) & shops(shop)
    Messages.payment(shop, number) <~ pay(number) & shops(shop)
    Messages.part(shop, outer, inner) <~ build(outer, inner) & shops(shop)


class Shop(Messages):
    orders = table(number=int, item=str, price=int)
    payments = table(number=int)
    parts = table(outer=str, inner=str)

    orders(number, item, price) <= Messages.order(_, number, item, price)
    payments(number) <= Messages.payment(_, number)
    parts(outer, inner) <= Messages.part(_, outer, inner)

    selection = output(number=int, final=True)          # Which orders cost more than 100?
    selection(number) <= orders(number, _, price) & (price > 100)

    projection = output(item=str, final=True)           # Which items were ordered?
    projection(item) <= orders(_, item, _)

    join = output(number=int, item=str, final=True)     # Which orders are paid?
    join(number, item) <= orders(number, item, _) & payments(number)

    product = output(number=int, other=int, final=True)  # Which pairs of orders are there?
    product(number, other) <= orders(number, _, _) & orders(other, _, _)

    union = output(number=int, final=True)              # Which numbers were mentioned?
    union(number) <= orders(number, _, _)
    union(number) <= payments(number)

    recursion = output(outer=str, inner=str, final=True)    # What is inside of what?
    recursion(outer, inner) <= parts(outer, inner)
    recursion(outer, inner) <= parts(outer, item) & recursion(item, inner)

    negation = output(number=int, final=True)           # Which orders are not paid?
    negation(number) <= orders(number, _, _) & notin(payments(number))

    open = scratch(item=str)
    division = output(item=str, final=True)             # Of which items are all orders paid?
    open(item) <= orders(number, item, _) & notin(payments(number))
    division(item) <= orders(_, item, _) & notin(open(item))

    total = output(orders=int, final=True)              # How many orders are there?
    total(count()) <= orders(_, _, _)

    maximum = output(price=int, final=True)             # What is the highest price?
    maximum(max_(price)) <= orders(_, _, price)


cluster = Cluster(shop=Shop, customer=Customer).as_written()
