"""A service with a free operation, an ordered one, and a counter that asks for escrow."""

from bloomish import Cluster, Key, Service, _, counter, invariant, operation, query, table, variables

item, n, sale = variables("item n sale")


class Kiosk(Service):
    stock = counter(item=str, escrow=True)
    sales = table(sale=Key(str), number=int)
    names = table(number=int)
    sold_out = invariant(item=str)
    restock = operation(item=str, qty=int)
    buy = operation(item=str, number=int)
    sign_up = operation(number=int)
    left = query(item=str).returns(qty=int)

    sold_out(item) <= stock(item, n) & (n < 0)
    restock.refuse("not positive") <= restock(_, n) & (n <= 0)
    stock.add(item, n) <+ restock(item, n)
    stock.add(item, -1) <+ buy(item, _)
    sales(sale, n) <+ buy(_, n) & buy.id(sale)
    sign_up.refuse("taken") <= sign_up(n) & names(n)
    names(n) <+ sign_up(n)
    left.answer(n) <= left(item) & stock(item, n)


cluster = Cluster(kiosk=Kiosk * 3)
