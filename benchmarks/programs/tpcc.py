"""The five transactions of TPC-C, for `benchmarks/tpcc.py`.  `tpcc.sql` is the same in SQL.

Each warehouse has its own copy of the list of items.  No operation is free, so that each answer
waits for a second disk.
"""

from typing import Any, NamedTuple

from bloomish import (
    Cluster,
    Key,
    MapUnion,
    Max,
    Service,
    SetUnion,
    _,
    const,
    count,
    counter,
    each,
    max_,
    min_,
    notin,
    now,
    operation,
    partition,
    query,
    scratch,
    size,
    sum_,
    table,
    variables,
)

# warehouse, district, customer, order, item, supplier; the customer's warehouse and district
w, d, c, o, i, s, cw, cd = variables("w d c o i s cw cd")
amount, back, carrier, line, lines, low, n, numbers, price, qty, x = variables(
    "amount back carrier line lines low n numbers price qty x"
)


class Supply(NamedTuple):
    """An item, and the warehouse that supplies it."""

    item: int
    warehouse: int


def wholesale(groups: int) -> Any:
    """Return the service on so many groups of three replicas."""

    class Wholesale(Service):
        if groups > 1:
            partition(by="warehouse", groups=groups)

        items = table(warehouse=Key(int), item=Key(int), price=int)
        stock = table(warehouse=Key(int), item=Key(int), qty=int, sold=int)
        warehouse_ytd = counter(warehouse=int)
        district_ytd = counter(warehouse=int, district=int)
        last_order = counter(warehouse=int, district=int)
        customers = table(warehouse=int, district=int, customer=int)
        balance = counter(warehouse=int, district=int, customer=int)
        orders = table(
            warehouse=Key(int), district=Key(int), order=Key(int), customer=int, lines=int, at=float
        )
        order_lines = table(
            warehouse=Key(int), district=Key(int), order=Key(int), item=Key(int),
            supplier=Key(int), qty=int, amount=int,
        )
        new_orders = table(warehouse=int, district=int, order=int)
        delivered = table(
            warehouse=Key(int), district=Key(int), order=Key(int), carrier=int, at=float
        )
        history = table(
            warehouse=Key(int), payment=Key(str), district=int, customer=int, amount=int
        )

        add_items = operation(warehouse=int, numbers=SetUnion(int), ordered=True)
        add_district = operation(warehouse=int, district=int, numbers=SetUnion(int), ordered=True)

        items(w, i, 100 + i) <+ add_items(w, numbers) & each(i, numbers)
        stock(w, i, 50, 0) <+ add_items(w, numbers) & each(i, numbers)
        customers(w, d, c) <+ add_district(w, d, numbers) & each(c, numbers)
        last_order.add(w, d, 0) <+ add_district(w, d, _)

        new_order = operation(
            warehouse=int, district=int, customer=int, lines=MapUnion(Supply, Max(int)),
            ordered=True,
        ).returns(order=int, total=int)
        wanted = scratch(warehouse=int, item=int, supplier=int, qty=int)
        number = scratch(warehouse=int, district=int, order=int)

        wanted(w, line.item, line.warehouse, qty) <= (
            new_order(w, _, _, lines) & each(line, qty, lines)
        )
        number(w, d, o + 1) <= new_order(w, d, _, _) & last_order(w, d, o)
        new_order.refuse("no such customer") <= new_order(w, d, c, _) & notin(customers(w, d, c))
        new_order.refuse("no such item") <= wanted(w, i, _, _) & notin(items(w, i, _))
        last_order.add(w, d, 1) <+ new_order(w, d, _, _)
        orders(w, d, o, c, size(lines), now()) <+ new_order(w, d, c, lines) & number(w, d, o)
        new_orders(w, d, o) <+ number(w, d, o)
        order_lines(w, d, o, i, s, qty, qty * price) <+ (
            number(w, d, o) & wanted(w, i, s, qty) & items(w, i, price)
        )
        # A stock that would fall below 10 is refilled with 91.
        stock(s, i, (n - qty - 10) % 91 + 10, x + qty) <+- wanted(_, i, s, qty) & stock(s, i, n, x)
        new_order.answer(o, sum_(qty * price)) <= (
            number(w, _, o) & wanted(w, i, _, qty) & items(w, i, price)
        )

        payment = operation(
            warehouse=int, district=int, home=int, home_district=int, customer=int, amount=int,
            ordered=True,
        )

        payment.refuse("no such customer") <= (
            payment(_, _, cw, cd, c, _) & notin(customers(cw, cd, c))
        )
        warehouse_ytd.add(w, amount) <+ payment(w, _, _, _, _, amount)
        district_ytd.add(w, d, amount) <+ payment(w, d, _, _, _, amount)
        balance.add(cw, cd, c, -amount) <+ payment(_, _, cw, cd, c, amount)
        history(w, x, d, c, amount) <+ payment(w, d, _, _, c, amount) & payment.id(x)

        delivery = operation(warehouse=int, carrier=int, ordered=True).returns(
            district=int, order=int
        )
        oldest = scratch(warehouse=int, district=int, order=int)

        oldest(w, d, min_(o)) <= delivery(w, _) & new_orders(w, d, o)
        new_orders(w, d, o) <- oldest(w, d, o)
        delivered(w, d, o, carrier, now()) <+ delivery(w, carrier) & oldest(w, d, o)
        balance.add(w, d, c, amount) <+ (
            oldest(w, d, o) & orders(w, d, o, c, _, _) & order_lines(w, d, o, _, _, _, amount)
        )
        delivery.answer(d, o) <= oldest(_, d, o)

        order_status = query(warehouse=int, district=int, customer=int).returns(
            order=int, item=int, supplier=int, qty=int, amount=int
        )
        last_of_customer = scratch(warehouse=int, district=int, order=int)

        last_of_customer(w, d, max_(o)) <= order_status(w, d, c) & orders(w, d, o, c, _, _)
        order_status.answer(o, i, s, qty, amount) <= (
            last_of_customer(w, d, o) & order_lines(w, d, o, i, s, qty, amount)
        )

        stock_level = query(warehouse=int, district=int, threshold=int).returns(low=int)
        recent = const(back=int)
        running_low = scratch(item=int)

        recent <= list(range(20))
        running_low(i) <= (
            stock_level(w, d, low) & last_order(w, d, o) & recent(back)
            & order_lines(w, d, o - back, i, _, _, _) & stock(w, i, n, _) & (n < low)
        )
        stock_level.answer(count(i)) <= running_low(i)

        totals = query(warehouse=int).returns(orders=int, paid=int)
        ordered_at = scratch(warehouse=int, orders=int)

        ordered_at(w, sum_(o)) <= totals(w) & last_order(w, _, o)
        totals.answer(n, amount) <= ordered_at(w, n) & warehouse_ytd(w, amount)

    return Cluster(wholesale=Wholesale * 3)


one_log, two_groups = wholesale(1), wholesale(2)
