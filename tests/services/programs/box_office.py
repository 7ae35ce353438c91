"""Rules that stop after their first rows, and that also read scratches."""

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    count,
    counter,
    max_,
    min_,
    notin,
    operation,
    query,
    scratch,
    table,
    variables,
)

n, show, who = variables("n show who")
SEATS = range(12)


class Office(Service):
    seats = table(show=str, seat=int)
    sales = table(show=Key(str), seat=Key(int), who=str)
    banned = table(who=str)
    last_void = table(show=Key(str), seat=int)
    tally = counter()

    taken = scratch(show=str, seat=int)  # selects, so it is kept
    lapsed = scratch(show=str, seat=int)  # joins, so only a rule that stops keeps it
    behind = scratch(show=str, seat=int)  # can fail
    lowest = scratch(show=Key(str), seat=int)
    pick = scratch(seat=int)

    buy = operation(show=str, who=str).returns(seat=int)
    ban = operation(who=str)
    note = operation(show=str)
    free = query(show=str).returns(seat=int).first(3, by="seat")
    sold = query(show=str).returns(seat=int).first(2, by="-seat")
    void = query(show=str).returns(seat=int).first(2, by="-seat")
    counted = query(show=str).returns(seat=int, sales=int).first(2, by="-seat")
    second = query(show=str).returns(seat=int)
    best = query(show=str).returns(seat=int)

    seats <= [("x", seat) for seat in SEATS]
    taken(show, n) <= sales(show, n, _)
    lapsed(show, n) <= sales(show, n, who) & banned(who)
    behind(show, n + 1) <= sales(show, n, _)
    lowest(show, min_(n)) <= seats(show, n) & notin(taken(show, n))

    pick(min_(n)) <= buy(show, _) & seats(show, n) & notin(taken(show, n))
    sales(show, n, who) < +buy(show, who) & pick(n)
    buy.answer(n) <= pick(n)
    banned(who) < +ban(who)
    last_void(show, max_(n)) < +-note(show) & seats(show, n) & lapsed(show, n)
    tally.add(max_(n)) < +note(show) & seats(show, n) & lapsed(show, n)

    free.answer(n) <= free(show) & seats(show, n) & notin(taken(show, n))
    sold.answer(n) <= sold(show) & seats(show, n) & taken(show, n)
    void.answer(n) <= void(show) & seats(show, n) & lapsed(show, n)
    counted.answer(n, count()) <= counted(show) & seats(show, n) & lapsed(show, n)
    second.answer(max_(n)) <= second(show) & seats(show, n) & behind(show, n)
    best.answer(n) <= best(show) & lowest(show, n)


cluster = Cluster(office=Office * 1)
