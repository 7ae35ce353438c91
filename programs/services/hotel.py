"""A hotel that never gives one room to two guests for the same night.

A guest holds a room for some seconds, and then confirms the booking. A timer ends the holds that
nobody has confirmed. Two holds may want the same night, so they pass the log.
"""

from datetime import date
from decimal import Decimal
from enum import Enum

from bloomish import (
    Cluster, Default, Key, Service, _, caller, count, invariant, notin, now, operation, query,
    reference, scratch, sum_, table, timer, variables,
)

a, b, arrive, leave, start, end, email, kind, name, rate, room, seconds, total, until = variables(
    "a b arrive leave start end email kind name rate room seconds total until"
)
guest, status = variables("guest status")


class Status(Enum):
    HELD = "held"
    CONFIRMED = "confirmed"
    CANCELLED = "cancelled"


class Hotel(Service):
    """Keeps rooms, guests and bookings. A guest is known by the name of the caller."""

    rooms = table(room=Key(int), kind=str, rate=Decimal)
    guests = table(guest=Key(str), name=str, email=str)
    bookings = table(
        id=Key(str), guest=str, room=int, arrive=date, leave=date, total=Decimal,
        until=float | None, status=Default(Status, Status.HELD),
    )

    known_guest = reference(bookings, "guest", to=guests)
    double_booked = invariant(room=int, first=str, second=str)
    stay = scratch(id=str, room=int, arrive=date, leave=date)   # a booking that takes its room
    offer = scratch(id=str, total=Decimal)                      # the booking that a hold makes
    taken = scratch(room=int)                                   # in one of the wanted nights

    add_room = operation(room=int, kind=str, rate=Decimal)
    set_rate = operation(room=int, rate=Decimal)
    register = operation(name=str, email=str, late=True)
    hold = operation(room=int, arrive=date, leave=date, seconds=int).returns(id=str, total=Decimal)
    confirm = operation(id=str)
    cancel = operation(id=str)
    expire = timer(id=str)

    available = query(kind=str, arrive=date, leave=date).returns(room=int, rate=Decimal).first(
        20, by="rate"
    )
    my_bookings = query().returns(
        id=str, room=int, arrive=date, leave=date, total=Decimal, status=Status
    )
    arrivals = query(day=date).returns(room=int, name=str)
    revenue = query(start=date, end=date).returns(bookings=int, total=Decimal)

    stay <= bookings(status=status) & (status != Status.CANCELLED)
    double_booked(room, a, b) <= (
        stay(a, room, arrive, leave) & stay(b, room, start, end)
        & (a < b) & (arrive < end) & (start < leave)
    )

    rooms <+ add_room
    rooms(room).set(rate=rate) <+ set_rate(room, rate)
    guests(caller(), name, email) <+- register(name, email)

    hold.refuse("bad dates") <= hold(_, arrive, leave, _) & (leave <= arrive)
    hold.refuse("no such room") <= notin(offer(_, _))
    offer(a, rate * (leave - arrive).days) <= (
        hold(room, arrive, leave, _) & hold.id(a) & rooms(room, _, rate)
    )
    bookings(a, caller(), room, arrive, leave, total, now() + seconds) <+ (
        hold(room, arrive, leave, seconds) & offer(a, total)
    )
    hold.answer <= offer

    for op in (confirm, cancel):
        op.refuse("not yours") <= op(a) & notin(bookings(a, guest=caller()))
    confirm.refuse("not held") <= confirm(a) & notin(bookings(a, status=Status.HELD))
    confirm.refuse("expired") <= confirm(a) & expire.due(a)
    bookings(a).set(status=Status.CONFIRMED, until=None) <+ confirm(a)
    bookings(a).set(status=Status.CANCELLED, until=None) <+ cancel(a)

    expire.due <= bookings(until=until) & (until <= now())
    bookings(a) <- expire(a)

    taken(room) <= (
        available(kind, start, end) & rooms(room, kind, _) & stay(_, room, arrive, leave)
        & (start < leave) & (arrive < end)
    )
    available.answer <= available(kind=kind) & rooms(room, kind, _) & notin(taken(room))
    my_bookings.answer <= bookings(guest=caller())
    arrivals.answer(room, name) <= (
        arrivals(arrive) & bookings(_, guest, room, arrive, status=Status.CONFIRMED)
        & guests(guest, name, _)
    )
    revenue.answer(count(), sum_(total)) <= (
        revenue(start, end) & bookings(arrive=arrive, total=total, status=Status.CONFIRMED)
        & (start <= arrive) & (arrive < end)
    )


cluster = Cluster(hotel=Hotel * 3)
