"""One voice: what the replicas behind a log send to a node arrives there once, and in order.

Three replicas apply the same command, so each sends the same message.  The receiver must not count
it three times, nor take a slow replica's old message after a fast one's new message.

- All rows that one tick says to one receiver get a number.  Numbers count for each receiver, so the
  receiver sees every gap.
- The outbox and the numbers are ordinary tables behind the log.  So they are equal at all replicas,
  and a snapshot carries them.  Each replica repeats its whole outbox.
- The receiver takes one number in each tick.  Twice a second at most, it says how far it has come.
  That message is a command of the log, so all replicas forget the same rows.
- An outbox holds at most `LIMIT` messages.  Beyond that, the oldest is dropped.  The receiver then
  goes on with the oldest message that is left, and notes the gap.
- A reply is never dropped, because a client that is down asks for no more replies.  So a client
  that gets only replies can have no gap, and may return with an empty disk.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, channel, collect, const, each, here, input, notin,
    periodic, protocol, roster, scratch, table, variables,
)

cursor_, first, most, node, number, row, rows = variables(
    "cursor_ first most node number row rows"
)

LIMIT = 100_000
"""How many unacknowledged messages the replicas keep for one receiver."""


class Speech(Program):
    """The messages between the replicas and a receiver."""

    said = channel(to=Address, number=int, rows=Any)
    dropped = channel(to=Address, below=int)        # no replica has the earlier messages any more
    heard = channel(to=Address, receiver=Address, below=int)


class Voice(Speech):
    """Sends each row of `say`. These rules, and `heard`, must be behind one log."""

    say = scratch(to=Address, row=Any)
    unlimited = scratch(to=Address)                 # the message of this tick drops no older one
    limit = const(messages=int)

    next = table(to=Key(Address), number=int, durable=True)
    oldest = table(to=Key(Address), number=Max(int), durable=True)
    outbox = table(to=Key(Address), number=Key(int), rows=Any, durable=True)
    message = scratch(to=Key(Address), rows=Any)
    numbered = scratch(to=Key(Address), number=int, rows=Any)

    limit <= [(LIMIT,)]

    message(node, collect(row)) <= say(node, row)
    numbered(node, number, rows) <= message(node, rows) & next(node, number)
    numbered(node, 0, rows) <= message(node, rows) & notin(next(node, _))
    next(node, number + 1) <+- numbered(node, number, _)
    outbox(node, number, rows) <+ numbered(node, number, rows)
    Speech.said(node, number, rows) <~ outbox(node, number, rows)

    outbox(node, number, rows) <- (
        Speech.heard(_, node, first) & outbox(node, number, rows) & (number < first)
    )
    oldest(node, first) <+ Speech.heard(_, node, first)

    outbox(node, first, rows) <- (
        numbered(node, number, _) & limit(most) & (first == number - most)
        & outbox(node, first, rows) & notin(unlimited(node))
    )
    oldest(node, number - most + 1) <+ (
        numbered(node, number, _) & limit(most) & (number >= most) & notin(unlimited(node))
    )
    Speech.dropped(node, first) <~ oldest(node, first)


class ReplySender(Voice):
    """Also sends each row of `reply`, however many messages wait for its receiver."""

    reply = scratch(to=Address, row=Any)

    Voice.say(node, row) <= reply(node, row)
    Voice.unlimited(node) <= reply(node, _)


class Ear(Speech):
    """Gives the rows of each message to `take` once, in the order of their numbers."""

    speakers = roster("speaker")
    take = scratch(number=int, row=Any)
    protocol(by=("numbers from one log", "one slot per tick"), ordered=take)

    cursor = table(number=Max(int), durable=True)           # the message to take next
    missed = table(first=Key(int), below=Max(int), durable=True)
    early = table(number=Key(int), rows=Any)
    floor = table(number=Max(int))                          # the oldest message that is left
    owed = table(yes=bool)
    beat = periodic(0.5)
    accept_gaps = input(yes=bool)                           # the operator's word
    only_replies = const(yes=bool)                          # see `ReplyReceiver`

    cursor <= [(0,)]

    early(number, rows) <+ Speech.said(_, number, rows) & cursor(cursor_) & (number >= cursor_)
    take(number, row) <= cursor(number) & early(number, rows) & each(row, rows)
    # This rule adds no row.  It makes `take` an event, so equal rows of two messages both count.
    take(number, row) <= (
        Speech.said(_, number, rows) & cursor(number) & early(number, _) & each(row, rows)
    )
    cursor(number + 1) <+ cursor(number) & early(number, _)
    early(number, rows) <- early(number, rows) & cursor(cursor_) & (number <= cursor_)

    floor(first) <+ Speech.dropped(_, first)
    missed(number, first) <+ (
        floor(first) & cursor(number) & (number < first) & notin(early(number, _))
        & notin(only_replies(_))
    )
    cursor(first) <+ missed(_, first)
    missed(number, first) <- accept_gaps(_) & missed(number, first)

    owed(True) <+ Speech.said(_, _, _)
    owed(True) <+ take(_, _)
    owed(True) <- beat(_) & owed(True)
    Speech.heard(node, here, number) <~ beat(_) & owed(_) & cursor(number) & speakers(node)


class ReplyReceiver(Ear):
    """An ear that gets only replies.

    The replicas forget a reply only when this node has acknowledged it.  So if a message is gone,
    this node has taken it with an earlier disk, and goes on with the next one.
    """

    Ear.only_replies <= [(True,)]

    Ear.cursor(first) <+ (
        Ear.floor(first) & Ear.cursor(number) & (number < first) & notin(Ear.early(number, _))
    )
