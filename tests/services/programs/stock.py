"""A service on which the mistakes of escrow can show."""

from bloomish import Cluster, Service, _, counter, invariant, operation, query, variables

k, n = variables("k n")


class Stock(Service, offline=True):
    stock = counter(k=int, escrow=True)
    sold_out = invariant(k=int)

    restock = operation(k=int, n=int)
    buy = operation(k=int, n=int)
    write_off = operation(k=int, n=int, ordered=True)
    left = query(k=int).returns(n=int)

    sold_out(k) <= stock(k, n) & (n < 0)
    restock.refuse("not positive") <= restock(_, n) & (n <= 0)
    stock.add(k, n) <+ restock(k, n)
    stock.add(k, -n) <+ buy(k, n)
    stock.add(k, -n) <+ write_off(k, n)
    left.answer(n) <= left(k) & stock(k, n)


cluster = Cluster(stock=Stock * 3)
