"""The five transactions of TPC-C, with its consistency conditions as invariants.

A wholesaler has warehouses, each with districts and customers. Money is in cents. This is the logic
of the benchmark, not a way to run it: there are no addresses, taxes, discounts or look-ups by name,
and `payment` answers no balance.

The invariants are conditions 1 to 10 of the specification, by number. Condition 7 cannot be broken
here, because an order and its lines share one row of `delivered`. Conditions 11 and 12 are about
the benchmark's first rows, and about a column that is left out. Nothing proves that `payment` keeps
the sums equal, so it is ordered, and each check adds up the rows of its group.

It can be split with `partition(by="warehouse", groups=n)`. Each order then locks the single key
that stands for the whole table `items`. To avoid that, `benchmarks/programs/tpcc.py` gives each
warehouse a copy of that table.

Source: Transaction Processing Performance Council, "TPC Benchmark C", revision 5.11, clauses 2.4 to
2.8 and 3.3.2.
"""

from typing import NamedTuple

from bloomish import (
    Any, Cluster, Key, MapUnion, Max, Service, _, count, counter, each, either, invariant, max_,
    min_, notin, now, operation, query, scratch, size, sum_, table, variables,
)

# warehouse, district, customer, order, item, supplier
w, d, c, o, i, s = variables("w d c o i s")
amount, carrier, high, line, lines, low, m, n, price, qty, x = variables(
    "amount carrier high line lines low m n price qty x"
)


class Supply(NamedTuple):
    """An item, and the warehouse that supplies it."""

    item: int
    warehouse: int


class Wholesale(Service, offline=True):
    """Takes orders and payments, and delivers the oldest order of each district."""

    items = table(item=Key(int), price=int)
    stock = table(warehouse=Key(int), item=Key(int), qty=int)
    customers = table(warehouse=int, district=int, customer=int)
    last_order = counter(warehouse=int, district=int)
    orders = table(
        warehouse=Key(int), district=Key(int), order=Key(int), customer=int, lines=int, at=float
    )
    order_lines = table(
        warehouse=Key(int), district=Key(int), order=Key(int), supply=Key(Supply), qty=int,
        amount=int,
    )
    new_orders = table(warehouse=int, district=int, order=int)
    delivered = table(warehouse=Key(int), district=Key(int), order=Key(int), carrier=int, at=float)
    history = table(warehouse=Key(int), payment=Key(str), district=int, customer=int, amount=int)
    warehouse_ytd = counter(warehouse=int)
    district_ytd = counter(warehouse=int, district=int)
    balance = counter(warehouse=int, district=int, customer=int)

    # --- the first rows

    add_item = operation(item=int, price=int)
    add_stock = operation(warehouse=int, item=int, qty=int)
    add_customer = operation(warehouse=int, district=int, customer=int)

    items(i, price) <+ add_item(i, price)
    add_stock.refuse("no such item") <= add_stock(_, i, _) & notin(items(i, _))
    stock(w, i, qty) <+ add_stock(w, i, qty)
    customers(w, d, c) <+ add_customer(w, d, c)
    last_order.add(w, d, 0) <+ add_customer(w, d, _)

    # --- new-order: the orders of a district have consecutive numbers

    new_order = operation(
        warehouse=int, district=int, customer=int, lines=MapUnion(Supply, Max(int))
    ).returns(order=int, total=int)
    wanted = scratch(item=int, supplier=int, qty=int)
    number = scratch(warehouse=int, district=int, order=int)

    wanted(line.item, line.warehouse, qty) <= new_order(lines=lines) & each(line, qty, lines)
    number(w, d, o + 1) <= new_order(w, d, _, _) & last_order(w, d, o)

    new_order.refuse("no such customer") <= new_order(w, d, c, _) & notin(customers(w, d, c))
    new_order.refuse("empty") <= new_order(lines=lines) & (size(lines) == 0)
    new_order.refuse("bad quantity") <= wanted(_, _, qty) & either(qty < 1, qty > 10)
    new_order.refuse("no such item") <= wanted(i, s, _) & notin(stock(s, i, _))
    last_order.add(w, d, 1) <+ number(w, d, _)
    orders(w, d, o, c, size(lines), now()) <+ new_order(w, d, c, lines) & number(w, d, o)
    new_orders(w, d, o) <+ number(w, d, o)
    order_lines(w, d, o, Supply(i, s), qty, qty * price) <+ (
        number(w, d, o) & wanted(i, s, qty) & items(i, price)
    )
    stock(s, i, n - qty) <+- wanted(i, s, qty) & stock(s, i, n) & (n - qty >= 10)
    stock(s, i, n - qty + 91) <+- wanted(i, s, qty) & stock(s, i, n) & (n - qty < 10)
    new_order.answer(o, sum_(qty * price)) <= number(_, _, o) & wanted(i, _, qty) & items(i, price)

    # --- payment

    payment = operation(warehouse=int, district=int, customer=int, amount=int)

    payment.refuse("no such customer") <= payment(w, d, c, _) & notin(customers(w, d, c))
    payment.refuse("not positive") <= payment(_, _, _, amount) & (amount <= 0)
    warehouse_ytd.add(w, amount) <+ payment(w, _, _, amount)
    district_ytd.add(w, d, amount) <+ payment(w, d, _, amount)
    balance.add(w, d, c, -amount) <+ payment(w, d, c, amount)
    history(w, x, d, c, amount) <+ payment(w, d, c, amount) & payment.id(x)

    # --- delivery

    delivery = operation(warehouse=int, carrier=int).returns(district=int, order=int)
    oldest = scratch(warehouse=int, district=int, order=int)

    oldest(w, d, min_(o)) <= delivery(w, _) & new_orders(w, d, o)

    new_orders(w, d, o) <- oldest(w, d, o)
    delivered(w, d, o, carrier, now()) <+ delivery(w, carrier) & oldest(w, d, o)
    balance.add(w, d, c, amount) <+ (
        oldest(w, d, o) & orders(w, d, o, c, _, _) & order_lines(w, d, o, _, _, amount)
    )
    delivery.answer(d, o) <= oldest(_, d, o)

    # --- order-status: the lines of a customer's last order

    order_status = query(warehouse=int, district=int, customer=int).returns(
        order=int, supply=Supply, qty=int, amount=int, delivered=bool
    )
    last_of_customer = scratch(warehouse=int, district=int, order=int)

    last_of_customer(w, d, max_(o)) <= order_status(w, d, c) & orders(w, d, o, c, _, _)
    order_status.answer(o, line, qty, amount, False) <= (
        last_of_customer(w, d, o) & order_lines(w, d, o, line, qty, amount) & new_orders(w, d, o)
    )
    order_status.answer(o, line, qty, amount, True) <= (
        last_of_customer(w, d, o) & order_lines(w, d, o, line, qty, amount)
        & delivered(w, d, o, _, _)
    )

    # --- stock-level: how many items of the last 20 orders are running low

    stock_level = query(warehouse=int, district=int, threshold=int).returns(low=int)

    stock_level.answer(count(i)) <= (
        stock_level(w, d, low) & last_order(w, d, high) & order_lines(w, d, o, line, _, _)
        & (o > high - 20) & (i == line.item) & stock(w, i, n) & (n < low)
    )

    # --- the consistency conditions. A sum that must be 0 has a row for each of its terms

    term = scratch(condition=int, group=(int, int, int), source=Any, amount=int)
    total = scratch(condition=int, group=(int, int, int), amount=int)
    inconsistent = invariant(condition=int, group=(int, int, int))

    total(m, x, sum_(amount)) <= term(m, x, _, amount)
    inconsistent(m, x) <= total(m, x, amount) & (amount != 0)

    # 1, 8 and 9: a warehouse's total equals the sum over its districts, and both match the history
    term(1, (w, 0, 0), "ytd", amount) <= warehouse_ytd(w, amount)
    term(1, (w, 0, 0), d, -amount) <= district_ytd(w, d, amount)
    term(8, (w, 0, 0), "ytd", amount) <= warehouse_ytd(w, amount)
    term(8, (w, 0, 0), x, -amount) <= history(w, x, _, _, amount)
    term(9, (w, d, 0), "ytd", amount) <= district_ytd(w, d, amount)
    term(9, (w, d, 0), x, -amount) <= history(w, x, d, _, amount)

    # 2 and 3: `last_order` is the number of a district's last order, and new orders have no gaps
    inconsistent(2, (w, d, n)) <= last_order(w, d, n) & (n > 0) & notin(orders(w, d, n, _, _, _))
    inconsistent(2, (w, d, o)) <= last_order(w, d, n) & orders(w, d, o, _, _, _) & (o > n)
    inconsistent(3, (w, d, o)) <= (
        new_orders(w, d, o) & last_order(w, d, n) & (o < n) & notin(new_orders(w, d, o + 1))
    )

    # 4 and 6: each order, and so each district, has as many lines as it says
    term(6, (w, d, o), "lines", n) <= orders(w, d, o, _, n, _)
    term(6, (w, d, o), line, -1) <= order_lines(w, d, o, line, _, _)

    # 5: an order is either new or delivered
    inconsistent(5, (w, d, o)) <= new_orders(w, d, o) & delivered(w, d, o, _, _)
    inconsistent(5, (w, d, o)) <= (
        orders(w, d, o, _, _, _) & notin(new_orders(w, d, o)) & notin(delivered(w, d, o, _, _))
    )

    # 10: a customer owes what was delivered, less the payments
    term(10, (w, d, c), "balance", amount) <= balance(w, d, c, amount)
    term(10, (w, d, c), x, amount) <= history(w, x, d, c, amount)
    term(10, (w, d, c), (o, line), -amount) <= (
        delivered(w, d, o, _, _) & orders(w, d, o, c, _, _) & order_lines(w, d, o, line, _, amount)
    )


cluster = Cluster(wholesale=Wholesale * 3)
