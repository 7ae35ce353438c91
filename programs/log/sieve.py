"""One voice for rows that only some replicas send, because only they got the command.

Suppose that each key is at two of three replicas.  Both tell a cache of each write, and the cache
must take the write once.  A counter as in `voice.py` does not help, because each replica sends
other rows.  But all replicas know the slot of each command.

- A row is stamped with the slot of the latest command.  If a command takes several ticks, and
  sends one row again, the stamp also counts these repetitions.
- The channel is FIFO.  So if the same replicas send two rows, these keep the order of the log.
- The receiver remembers the stamped rows that it has seen, and lets only the first copy pass.
- Every `BEAT` slots, each replica tells all receivers how far it has come.  A receiver forgets the
  slots that all replicas have passed.  So it remembers more rows while a replica is down.
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Key, Max, Program, _, as_record, channel, collect, each, here, min_, notin,
    protocol, roster, scratch, table, variables,
)

group, least, node, row, rows, slot, stamped, times = variables(
    "group least node row rows slot stamped times"
)

BEAT = 64
"""After how many slots a replica sends a message, even if it has no row."""
NO_ROW = ("",)
"""The content of such a message."""


class Counted(NamedTuple):
    """A row, and how often its command has sent that row before."""

    times: int
    row: Any


class Stamps(Program):
    """The message from each replica.  `rows` is a tuple of `Counted` rows."""

    copy = channel(to=Address, speaker=Address, slot=int, rows=Any, fifo=True)


class Stamping(Stamps):
    """Stamps the rows of `unstamped`, and makes a message of each group.

    A group is any value that names the rows which travel together.  The log must derive `delivered`
    with each command.
    """

    listeners = roster("listener")
    delivered = scratch(slot=int)
    unstamped = scratch(group=Any, row=Any)
    message = scratch(slot=int, group=Any, rows=Any)
    beat = scratch(yes=bool)

    # A command may fail at only some replicas, so their latest slots differ.  The address keeps
    # this table out of snapshots.
    latest = table(replica=Key(Address), slot=Max(int), durable=True)
    said = table(slot=Key(int), group=Key(Any), row=Key(Any), times=Max(int), durable=True)
    counted = scratch(slot=int, group=Any, row=Any, times=int)

    latest(here, 0) <= listeners(_)
    latest(here, slot) <= delivered(slot)
    beat(True) <= delivered(slot) & (slot % BEAT == 0)
    counted(slot, group, row, 0) <= (
        unstamped(group, row) & latest(_, slot) & notin(said(slot, group, row, _))
    )
    counted(slot, group, row, times + 1) <= (
        unstamped(group, row) & latest(_, slot) & said(slot, group, row, times)
    )
    message(slot, group, collect(Counted(times, row))) <= counted(slot, group, row, times)
    said(slot, group, row, times) <+ counted(slot, group, row, times)
    said(slot, group, row, times) <- (
        delivered(least) & said(slot, group, row, times) & (slot < least)
    )


class StampingForEach(Stamping):
    """Sends each row of `say` to its node, unless that node is in `full`."""

    say = scratch(to=Address, row=Any)
    full = scratch(to=Address)

    say(node, NO_ROW) <= Stamping.beat(_) & Stamping.listeners(node)
    Stamping.unstamped((node,), row) <= say(node, row)
    Stamps.copy(node, here, slot, rows) <~ (
        Stamping.message(slot, group, rows) & say(node, _) & (group == (node,)) & notin(full(node))
    )


class StampingForAll(Stamping):
    """Sends each row of `say` to all listeners, and all rows of `say_whole` in one message."""

    say = scratch(row=Any)
    say_whole = scratch(row=Any)

    say(NO_ROW) <= Stamping.beat(_)
    Stamping.unstamped(row, row) <= say(row)
    Stamping.unstamped((), row) <= say_whole(row)
    Stamps.copy(node, here, slot, rows) <~ (
        Stamping.message(slot, _, rows) & Stamping.listeners(node)
    )


class Sieve(Stamps):
    """Gives the first copy of each stamped row to `first`."""

    speakers = roster("speaker")
    first = scratch(slot=int, times=int, row=Any)

    seen = table(slot=int, stamped=Any, durable=True)
    passed = table(speaker=Key(Address), slot=Max(int), durable=True)
    floor = scratch(slot=int)                   # no replica will send a new row for a lower slot
    fresh = scratch(slot=int, stamped=Any)

    passed(node, 0) <= speakers(node)

    floor(min_(slot)) <= passed(node, slot) & speakers(node)
    fresh(slot, stamped) <= (
        Stamps.copy(_, _, slot, rows) & each(stamped, rows) & floor(least) & (slot >= least)
        & notin(seen(slot, stamped))
    )
    first(slot, as_record(stamped, Counted).times, as_record(stamped, Counted).row) <= (
        fresh(slot, stamped)
    )
    seen(slot, stamped) <+ fresh(slot, stamped)
    passed(node, slot) <+ Stamps.copy(_, node, slot, _)
    seen(slot, stamped) <- (
        Stamps.copy(_, _, _, _) & floor(least) & seen(slot, stamped) & (slot < least)
    )


class SievingGate(Sieve):
    """Gives each row to `take` once, also `NO_ROW`.  These rules must be behind one log."""

    take = scratch(slot=int, row=Any)

    take(slot, row) <= Sieve.first(slot, _, row)


class SievingEar(Sieve):
    """Gives each row to `take` once, at a node without a log.  A tick takes one stamp."""

    take = scratch(slot=int, row=Any)
    protocol(by=("slots of one log", "one slot per tick"), ordered=take)

    waiting = table(slot=int, times=int, row=Any, durable=True)
    oldest = scratch(slot=int)
    due = scratch(slot=int, times=int)

    waiting(slot, times, row) <+ Sieve.first(slot, times, row) & (row != NO_ROW)
    oldest(min_(slot)) <= waiting(slot, _, _)
    due(slot, min_(times)) <= oldest(slot) & waiting(slot, times, _)
    take(slot, row) <= due(slot, times) & waiting(slot, times, row)
    # This rule adds no row.  It makes `take` an event, so equal rows of two slots both count.
    take(slot, row) <= Stamps.copy(_, _, slot, _) & due(slot, times) & waiting(slot, times, row)
    waiting(slot, times, row) <- due(slot, times) & waiting(slot, times, row)
