"""A ticket shop: a buyer holds a seat for some seconds, and pays. Others may wait for the seat.

A timer ends holds that have expired. Another timer gives a free seat to whoever has waited longest.
Timers may be late, so `pay` checks the time itself.
"""

from bloomish import (
    Cluster, Key, Service, _, argmin, either, invariant, notin, now, operation, query, scratch,
    table, timer, variables,
)

seat, seconds, since, until, user = variables("seat seconds since until user")

LONGEST_HOLD = 600.0


class Tickets(Service, offline=True):
    """Sells each seat once."""

    seats = table(seat=int)
    held = table(seat=Key(int), user=str, until=float)
    sold = table(seat=Key(int), user=str)
    waiting = table(seat=Key(int), user=Key(str), seconds=float, since=float)
    taken = scratch(seat=int)
    longest_waiting = scratch(seat=int, user=str)
    held_and_sold = invariant(seat=int)

    add_seat = operation(seat=int)
    hold = operation(seat=int, user=str, seconds=float)
    pay = operation(seat=int, user=str)
    cancel = operation(seat=int, user=str)
    wait = operation(seat=int, user=str, seconds=float, late=True)
    expire = timer(seat=int)
    serve = timer(seat=int, user=str)
    free_seats = query().returns(seat=int)
    seats_of = query(user=str).returns(seat=int, paid=bool)

    taken(seat) <= held(seat, _, _)
    taken(seat) <= sold(seat, _)
    longest_waiting(seat, argmin(user, by=since)) <= waiting(seat, user, _, since)
    held_and_sold(seat) <= held(seat, _, _) & sold(seat, _)

    seats(seat) <+ add_seat(seat)

    hold.refuse("no such seat") <= hold(seat, _, _) & notin(seats(seat))
    hold.refuse("bad time") <= hold(_, _, seconds) & either(seconds <= 0, seconds > LONGEST_HOLD)
    hold.refuse("taken") <= hold(seat, _, _) & taken(seat)
    hold.refuse("others wait") <= hold(seat, _, _) & waiting(seat, _, _, _)
    held(seat, user, now() + seconds) <+ hold(seat, user, seconds)

    pay.refuse("no hold") <= pay(seat, user) & notin(held(seat, user, _))
    pay.refuse("too late") <= pay(seat, _) & held(seat, _, until) & (until <= now())
    sold(seat, user) <+ pay(seat, user)
    held(seat, user, until) <- pay(seat, _) & held(seat, user, until)

    cancel.refuse("no hold") <= cancel(seat, user) & notin(held(seat, user, _))
    held(seat, user, until) <- cancel(seat, _) & held(seat, user, until)

    wait.refuse("no such seat") <= wait(seat, _, _) & notin(seats(seat))
    wait.refuse("bad time") <= wait(_, _, seconds) & either(seconds <= 0, seconds > LONGEST_HOLD)
    waiting(seat, user, seconds, now()) <+- wait(seat, user, seconds)

    expire.due(seat) <= held(seat, _, until) & (until <= now())
    held(seat, user, until) <- expire(seat) & held(seat, user, until)

    serve.due(seat, user) <= longest_waiting(seat, user) & notin(taken(seat))
    held(seat, user, now() + seconds) <+ serve(seat, user) & waiting(seat, user, seconds, _)
    waiting(seat, user, seconds, since) <- serve(seat, user) & waiting(seat, user, seconds, since)

    free_seats.answer(seat) <= seats(seat) & notin(taken(seat))
    seats_of.answer(seat, False) <= seats_of(user) & held(seat, user, _)
    seats_of.answer(seat, True) <= seats_of(user) & sold(seat, user)


cluster = Cluster(tickets=Tickets * 3)
