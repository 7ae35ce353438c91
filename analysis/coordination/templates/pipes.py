"""The rules that a real node adds for sources and sinks: see `runtime/node/pipes`.

All of it is in durable tables.  So a position shares a commit with its rows, and a result shares
a commit with the deletion of the rows that it was computed from.
"""

from typing import NamedTuple

from bloomish import (
    Any, Key, Program, _, as_record, count, index, input, max_, notin, scratch, sum_, table,
    variables,
)

entry, identity, last, more, name, number, old, rank, row, state, version = variables(
    "entry identity last more name number old rank row state version"
)
kind, serial = variables("kind serial")

KEPT = 1_000
"""How many rejected records a node keeps.  `ir/pipe_collection_names.py` has it, too."""


class Counting(Program):
    """Knows how many rows were `added` in all ticks `before` this one."""

    added = scratch(rows=int)
    before = scratch(rows=int)
    total = table(one=Key(int), rows=int, durable=True)

    before(number) <= total(_, number)
    before(0) <= notin(total(_, _))
    total(0, number + more) <+- before(number) & added(more)


class Sources(Counting):
    """Keeps the position of each source, and the latest rows that were rejected."""

    moved = input(source=str, version=int, state=Any)
    # Both versions are there in the tick that brings the new one.
    positions = table(source=str, version=int, state=Any, durable=True)
    declare_idle = input(partition=str, records=int)
    idle = table(partition=str, records=int, durable=True)

    positions <= moved
    positions(name, old, state) <- (
        moved(name, version, _) & positions(name, old, state) & (old < version)
    )
    idle <= declare_idle

    # An entry is its place within a tick, the name of an input, a row, and why it was rejected:
    # the fields of `RejectedRow` from `reason` on.
    put_aside = input(entry=Any)
    entries = scratch(entry=Any)
    ranked = scratch(rank=int, entry=Any)
    aside = table(number=Key(int), entry=Any, durable=True)

    entries <= put_aside
    ranked(index(entry), entry) <= entries(entry)
    Counting.added(count()) <= entries(_)
    aside(number + rank + 1, entry) <= (
        ranked(rank, entry) & Counting.before(number) & Counting.added(more) & (rank >= more - KEPT)
    )
    aside(old) <- (
        Counting.added(more) & Counting.before(number) & aside(old, _)
        & (old <= number + more - KEPT)
    )


class DroppedEntry(NamedTuple):
    """The first fields of an entry.  Its partition and its place may follow."""

    serial: int
    collection: str
    row: Any
    reason: str
    kind: str


class Dropping(Program):
    """Counts the rows that the node drops: see `runtime/node/recovery/dropped_rows.py`.

    Each entry of `dropped` is also rejected.  It has the form of those in `Sources`.
    """

    drop = input(entry=Any, rows=int)
    # These two explain the ranks that a tick skips, for the rules in `node/pipes/pipe_rules.py`.
    blame = input(skip=str, start=int, end=int, reason=str)
    postpone = input(start=int)
    # A rejected row is tried again.  It was rejected under this `number`.
    replayed = input(serial=int, collection=str, number=int)

    dropped = scratch(entry=Any, rows=int)
    changes = scratch(entry=Any, collection=str, kind=str, rows=int)
    in_tick = scratch(collection=Key(str), kind=Key(str), rows=int)
    counts = table(collection=Key(str), kind=Key(str), rows=int, durable=True)

    dropped <= drop
    changes(
        entry, as_record(entry, DroppedEntry).collection, as_record(entry, DroppedEntry).kind, more
    ) <= dropped(entry, more)
    changes(serial, name, "rejected", -1) <= replayed(serial, name, _)
    in_tick(name, kind, sum_(more)) <= changes(_, name, kind, more)
    counts(name, kind, more) <+ in_tick(name, kind, more) & notin(counts(name, kind, _))
    counts(name, kind, old + more) <+- in_tick(name, kind, more) & counts(name, kind, old)


class Outbox(Counting):
    """Numbers the `new` results of an output, and keeps each until it is acknowledged.

    A result also gets the identity that the node has drawn at its start.  A node that starts from
    an older copy of its disk uses some numbers again, but with another identity.
    """

    new = scratch(row=Any)
    started = input(identity=str)
    acknowledge = input(number=int)

    life = table(identity=str)
    ranked = scratch(rank=int, row=Any)
    waiting = table(number=Key(int), identity=str, row=Any, durable=True)
    newest = scratch(number=int)
    acknowledged = table(one=Key(int), number=int, identity=str, durable=True)

    life <= started
    ranked(index((row,)), row) <= new(row)
    Counting.added(count()) <= new(_)
    waiting(number + rank + 1, identity, row) <= (
        ranked(rank, row) & Counting.before(number) & life(identity)
    )

    newest(max_(number)) <= acknowledge(number)
    acknowledged(0, last, identity) <+- newest(last) & waiting(last, identity, _)
    waiting(number) <- newest(last) & waiting(number, _, _) & (number <= last)
