"""Depots whose keys name their groups, with a commit for each way to choose the deciding group."""

from bloomish import (
    Cluster,
    Service,
    SetUnion,
    _,
    counter,
    each,
    invariant,
    operation,
    partition,
    query,
    sum_,
    table,
    timer,
    variables,
)

# fmt: off
code, depot, depots, n, other, text = variables("code depot depots n other text")


class Depots(Service):
    partition(by="depot", groups=3, place="prefix")

    stock = counter(depot=str)
    notes = table(depot=str, text=str)
    orders = table(depot=str, other=str)
    bought = counter(year=int)
    short = invariant(depot=str)

    receive = operation(depot=str, n=int)
    send = operation(source=str, target=str, n=int)                     # the last group decides
    spread = operation(source=str, first=str, second=str, n=int)
    buy = operation(depot=str, n=int)                                   # group 0 decides
    inspect = operation(source=str, first=str, second=str)              # the source decides
    invite = operation(source=str, target=str, text=str).returns(code=str)
    order = operation(depot=str, other=str)
    deliver = timer(depot=str, other=str)
    level = query(depot=str).returns(n=int)
    total = query(depots=SetUnion(str)).returns(n=int)

    short(depot) <= stock(depot, n) & (n < 0)

    stock.add(depot, n) <+ receive(depot, n)
    stock.add(depot, -n) <+ send(depot, _, n)
    stock.add(depot, n) <+ send(_, depot, n)
    stock.add(depot, -2 * n) <+ spread(depot, _, _, n)
    stock.add(depot, n) <+ spread(_, depot, _, n)
    stock.add(depot, n) <+ spread(_, _, depot, n)
    buy.refuse("enough") <= buy(_, _) & bought(0, n) & (n >= 50)
    stock.add(depot, n) <+ buy(depot, n)
    bought.add(0, n) <+ buy(_, n)
    inspect.refuse("no") <= inspect(depot, _, _) & notes(depot, text) & (text > "zz")
    stock.add(depot, 1) <+ inspect(_, depot, _)
    stock.add(depot, 1) <+ inspect(_, _, depot)
    notes(depot, text) <+ invite(depot, _, text)
    notes(depot, code) <+ invite(_, depot, _) & invite.secret(code)
    invite.answer(code) <= invite.secret(code)
    orders <+ order
    deliver.due <= orders
    orders <- deliver
    stock.add(other, 1) <+ deliver(_, other)

    level.answer(n) <= level(depot) & stock(depot, n)
    total.answer(sum_(n)) <= total(depots) & each(depot, depots) & stock(depot, n)


cluster = Cluster(s=Depots)
