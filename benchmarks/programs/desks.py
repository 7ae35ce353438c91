"""Three desks book seats, and the first guest keeps a seat.  Coordination gives them a log."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    input,
    notin,
    output,
    roster,
    table,
    variables,
)

desk, guest, seat = variables("desk guest seat")


class Desk(Program):
    desks = roster("desk")
    book = input(seat=str, guest=str)
    booked = channel(to=Address, seat=str, guest=str, fifo=True)
    seats = table(seat=Key(str), guest=str)
    holder = output(seat=str, guest=str)
    assume("copies", seats)

    booked(desk, seat, guest) <~ book(seat, guest) & desks(desk)
    seats(seat, guest) <+ booked(_, seat, guest) & notin(seats(seat, _))
    holder <= seats


cluster = Cluster(desk=Desk * 3)
