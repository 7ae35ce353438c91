"""The tills of a chain of shops, which keep selling while a shop has no network.

Head office is group 0, and has the price list. Each of five sites is a group of its own: the shop
"3/oslo" lives in group 3. A site has the staff, stock and sales of its shops, and a copy of the
price list that may be a week old. So only the three operations on that list need head office.
"""

from datetime import datetime
from typing import Literal

from bloomish import (
    Cluster, Default, Key, Service, _, caller, count, counter, invariant, notin, now, operation,
    partition, query, reference, sum_, table, variables,
)

cents, item, n, name, note, role, sale, shop, text, user = variables(
    "cents item n name note role sale shop text user"
)
Role = Literal["clerk", "manager"]
OWNER = "owner"
"""The caller who may change the price list and the staff."""
WEEK = 7 * 24 * 3600


class Tills(Service, offline=True):
    """Sells from the stock of each shop, at the prices of head office."""

    partition(by="shop", groups=6, anywhere=True, place="prefix")

    items = table(item=Key(str), name=str, cents=int, retired=Default(bool, False)).copied(
        seconds=WEEK
    )
    staff = table(shop=Key(str), user=Key(str), role=Role)
    shifts = table(shop=Key(str), user=Key(str), since=datetime)
    stock = counter(shop=str, item=str)
    sales = table(
        sale=Key(str), shop=str, item=str, quantity=int, cents=int, clerk=str, at=datetime,
        refunded=Default(bool, False),
    )
    notes = table(note=Key(str), shop=str, author=str, text=str)

    sold_out = invariant(shop=str, item=str)
    known_item = reference(sales, "item", to=items)

    add_item = operation(item=str, name=str, cents=int)
    set_price = operation(item=str, cents=int)
    retire_item = operation(item=str)
    hire = operation(shop=str, user=str, role=Role)
    dismiss = operation(shop=str, user=str)
    clock_in = operation(shop=str)
    clock_out = operation(shop=str)
    receive = operation(shop=str, item=str, quantity=int)
    write_off = operation(shop=str, item=str, quantity=int)
    sell = operation(shop=str, item=str, quantity=int).returns(sale=str, cents=int)
    refund = operation(shop=str, sale=str)
    add_note = operation(shop=str, text=str).returns(note=str)
    edit_note = operation(shop=str, note=str, text=str)
    delete_note = operation(shop=str, note=str)

    on_hand = query(shop=str, item=str).returns(quantity=int)
    takings = query(shop=str).returns(sales=int, cents=int)

    # --- who may do what

    for call in (add_item, set_price, retire_item, hire, dismiss):
        call.refuse("only the owner may do this") <= (caller() != OWNER)
    for call in (write_off, refund):
        call.refuse("only a manager may do this") <= (
            call(shop=shop) & notin(staff(shop, caller(), "manager"))
        )
    for call in (clock_in, clock_out, receive, sell, add_note, on_hand, takings):
        call.refuse("only staff may do this") <= call(shop=shop) & notin(staff(shop, caller(), _))
    for call in (edit_note, delete_note):
        call.refuse("only its author may change a note") <= (
            call(shop=shop, note=note) & notin(notes(note, shop, caller(), _))
        )

    # --- the price list. Sales at any site may refer to an item, so it is retired, and not deleted

    for call in (set_price, retire_item, receive, sell):
        call.refuse("no such item") <= call(item=item) & notin(items(item=item))
    for call in (add_item, set_price):
        call.refuse("the price is negative") <= call(cents=cents) & (cents < 0)
    add_item.refuse("the item exists") <= add_item(item=item) & items(item=item)
    items(item, name, cents) <+ add_item(item, name, cents)
    items(item).set(cents=cents) <+ set_price(item, cents)
    items(item).set(retired=True) <+ retire_item(item)

    # --- staff

    staff(shop, user, role) <+- hire(shop, user, role)
    staff(shop, user) <- dismiss(shop, user)
    shifts(shop, user) <- dismiss(shop, user)
    clock_in.refuse("the shift has begun") <= clock_in(shop) & shifts(shop, caller(), _)
    shifts(shop, caller(), now().to_datetime()) <+ clock_in(shop)
    shifts(shop, caller()) <- clock_out(shop)

    # --- stock and sales

    sold_out(shop, item) <= stock(shop, item, n) & (n < 0)
    for call in (receive, write_off, sell):
        call.refuse("the quantity is not positive") <= call(quantity=n) & (n <= 0)
    stock.add(shop, item, n) <+ receive(shop, item, n)
    stock.add(shop, item, -n) <+ write_off(shop, item, n)
    on_hand.answer(n) <= on_hand(shop, item) & stock(shop, item, n)

    sell.refuse("the item is retired") <= sell(item=item) & items(item=item, retired=True)
    stock.add(shop, item, -n) <+ sell(shop, item, n)
    sales(sale, shop, item, n, n * cents, caller(), now().to_datetime()) <+ (
        sell(shop, item, n) & sell.id(sale) & items(item=item, cents=cents)
    )
    sell.answer(sale, n * cents) <= sell(_, item, n) & sell.id(sale) & items(item=item, cents=cents)

    refund.refuse("no such sale, or it is refunded") <= (
        refund(shop, sale) & notin(sales(sale=sale, shop=shop, refunded=False))
    )
    sales(sale).set(refunded=True) <+ refund(shop, sale) & sales(sale=sale, shop=shop)
    stock.add(shop, item, n) <+ (
        refund(shop, sale) & sales(sale=sale, shop=shop, item=item, quantity=n)
    )
    takings.answer(count(), sum_(cents)) <= (
        takings(shop) & sales(sale=sale, shop=shop, cents=cents, refunded=False)
    )

    # --- notes for the next shift

    notes(note, shop, caller(), text) <+ add_note(shop, text) & add_note.id(note)
    add_note.answer(note) <= add_note.id(note)
    notes(note).set(text=text) <+ edit_note(shop, note, text) & notes(note=note, shop=shop)
    notes(note) <- delete_note(shop, note) & notes(note=note, shop=shop)


cluster = Cluster(shop=Tills)
