"""Soft state beside a log: a command's reply may depend on what only one replica knows.

Each master has its own table of heartbeats, and names a live worker in its reply.  So the replies
of three masters to one command may differ, and their receiver must take only one of them.

- The replicas stamp their rows with the slot of the command, as in `sieve.py`.
- The first replica whose message for a slot arrives speaks for that slot.  The receiver drops what
  the others send for it.
- A receiver forgets the slots that all replicas have passed.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, as_record, each, min_, notin, protocol, roster, scratch,
    table, use, variables,
)
from bloomish.programs.log.backlog import Limited, Noting
from bloomish.programs.log.sieve import NO_ROW, Counted, Stamps

least, node, row, rows, slot, stamped, times = variables(
    "least node row rows slot stamped times"
)


class SoftReads(Program):
    """Takes the rules that read both copies and soft state.  They change no table."""

    protocol(by="the view of one replica")


class Speaker(Limited):
    """Stamps and sends each row of `say`.  Another replica may have other rows for the slot."""

    protocol(by="the view of one replica")


class FirstSpeaker(Stamps):
    """Gives the rows of one replica for each slot to `take`.  A tick takes one slot."""

    speakers = roster("speaker")
    take = scratch(slot=int, row=Any)
    backlog = use(Noting)
    protocol(by=("slots of one log", "one slot per tick"), ordered=take)

    chosen = table(slot=Key(int), speaker=Address, durable=True)
    passed = table(speaker=Key(Address), slot=Max(int), durable=True)
    waiting = table(slot=int, times=int, row=Any, durable=True)
    floor = scratch(slot=int)                   # no replica will send a new row for a lower slot
    first = scratch(slot=Key(int), speaker=Address)
    heard = scratch(slot=int, rows=Any)
    oldest = scratch(slot=int)
    due = scratch(slot=int, times=int)

    passed(node, 0) <= speakers(node)
    passed(node, slot) <+ Stamps.copy(_, node, slot, _)
    floor(min_(slot)) <= passed(node, slot) & speakers(node)

    first(slot, min_(node)) <= (
        Stamps.copy(_, node, slot, _) & floor(least) & (slot >= least) & notin(chosen(slot, _))
    )
    chosen(slot, node) <+ first(slot, node)
    chosen(slot) <- Stamps.copy(_, _, _, _) & floor(least) & chosen(slot, _) & (slot < least)
    heard(slot, rows) <= Stamps.copy(_, node, slot, rows) & first(slot, node)
    heard(slot, rows) <= Stamps.copy(_, node, slot, rows) & chosen(slot, node)

    waiting(slot, as_record(stamped, Counted).times, as_record(stamped, Counted).row) <+ (
        heard(slot, rows) & each(stamped, rows) & (as_record(stamped, Counted).row != NO_ROW)
    )
    oldest(min_(slot)) <= waiting(slot, _, _)
    due(slot, min_(times)) <= oldest(slot) & waiting(slot, times, _)
    take(slot, row) <= due(slot, times) & waiting(slot, times, row)
    # This rule adds no row.  It makes `take` an event, so equal rows of two slots both count.
    take(slot, row) <= Stamps.copy(_, _, slot, _) & due(slot, times) & waiting(slot, times, row)
    waiting(slot, times, row) <- due(slot, times) & waiting(slot, times, row)


class FirstReplyReceiver(FirstSpeaker):
    """The same, at a node that gets only replies.  That node may return with an empty disk."""
