"""Finds the changes of PostgreSQL that Debezium sends again after a restart.

Debezium writes transactions in the order of their commits.  The `lsn` of a change rises only within
its transaction, and rows of a snapshot or of a `COPY` share one.  So a smaller `lsn` proves
nothing.  A change is a repeat in two cases:

1. One of the latest changes has the same position and the same rows.  But a table without a primary
   key can have two equal rows at one position.
2. It lies within a stretch of the database's log that the partition has had without a gap.  Also,
   Debezium has processed it after the end of that stretch, so Debezium itself has gone back.

A change that passes in doubt may put old values into its row, and the repeats behind it correct
that.  So they must pass, too, and all is forgotten at such a change.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes.change_parsing import Change

LATEST = 500
"""How many changes a partition knows by their hashes.  At most 291 rows of a COPY share an lsn."""
HASH_SIZE = 8
LONGEST_NAME = 500
_SEQUENCE = re.compile(r'\["(\d{1,19})",', re.ASCII)


class LogPosition(NamedTuple):
    """Where PostgreSQL has logged a change.  A number that the record lacks is 0."""

    previous_commit: int
    """The lsn of the last commit before its transaction.  A connector's first one has none."""
    commit_time: int
    transaction: int
    lsn: int

    def shares_transaction(self, other: LogPosition) -> bool:
        """Return whether both positions are known to be in one transaction."""
        return bool(self.transaction) and self[1:3] == other[1:3]

    def may_follow(self, other: LogPosition) -> bool:
        """Return whether nothing suggests that this position is before another."""
        if self.previous_commit and not self.shares_transaction(other):
            return self[:2] >= other[:2]
        return (self.commit_time, self.lsn) >= (other.commit_time, other.lsn)


class Stretch(NamedTuple):
    """A part of a database's log.  The partition has had all its changes from there."""

    database: str
    first: LogPosition
    last: LogPosition
    commit_time: int
    """The greatest one.  The times of commits need not rise."""
    processing_time: int
    """When Debezium has processed the last change."""

    def may_go_on_with(self, position: LogPosition) -> bool:
        """Return whether a change that is not known is unlikely to be a repeat."""
        if not position.previous_commit and position.commit_time > self.first.commit_time:
            return True  # times alone do not order the transactions of the stretch
        return position.may_follow(self.last)

    def contains(self, position: LogPosition) -> bool:
        """Return whether a position is proved to be within the stretch, and before its end."""
        if not (position.may_follow(self.first) and 0 < position.commit_time <= self.commit_time):
            return False  # after a failover or a restore, later commits may reuse an lsn
        if position.shares_transaction(self.last):
            return position.lsn < self.last.lsn
        if position.shares_transaction(self.first):
            return True
        has_transactions = position.transaction and self.last.transaction
        return bool(has_transactions) and 0 < position.previous_commit < self.last.previous_commit


class RepeatFilter:
    """Finds the repeats in one partition.  `stored` is empty, or what `as_stored` has returned."""

    def __init__(self, input: str, stored: Sequence[Any]) -> None:
        self._input = input
        hashes, stretch, offset, has_gap = stored or (b"", None, -1, False)
        self._offset: int = offset
        self._has_gap: bool = has_gap
        starts = range(0, len(hashes), HASH_SIZE)
        self._latest = dict.fromkeys(hashes[start : start + HASH_SIZE] for start in starts)
        self._stretch: Stretch | None = None
        if stretch:
            database, first, last, *times = stretch
            self._stretch = Stretch(database, LogPosition(*first), LogPosition(*last), *times)

    def as_stored(self) -> tuple[Any, ...]:
        """Return what the state of the partition must keep."""
        stretch = self._stretch and tuple(
            tuple(part) if isinstance(part, LogPosition) else part for part in self._stretch
        )
        return b"".join(self._latest), stretch, self._offset, self._has_gap

    def note_offset(self, change: Change) -> None:
        """Note a record of a topic.  Compaction may have removed changes before it."""
        offset = change.record.offset
        if change.record.time is not None and type(offset) is int and 0 <= offset < 2**63:
            self._has_gap |= offset > self._offset + 1
            self._offset = offset

    def is_repeat(self, change: Change) -> bool:
        """Return whether a change is proved to be a repeat.  Otherwise, note that it passes."""
        if isinstance(change.value, UnreadableRecord) or change.operation == "m":
            return False
        source = change.position
        if (position := log_position(source)) is None:
            self._forget()
            return False
        database = database_name(source)
        own = self._hash(change, database, position)
        processed = _microseconds(change.processing)
        is_known = own in self._latest and not self._may_be_an_equal_row(change, position)
        if is_known or self._has_gone_back(change, database, position, processed):
            return True
        self._extend_stretch(change, database, position, processed)
        self._latest[own] = None
        if len(self._latest) > LATEST:
            del self._latest[next(iter(self._latest))]
        return False

    def _hash(self, change: Change, database: str, position: LogPosition) -> bytes:
        """Return a hash of what a repeat has, too.  A restart may change the previous commit."""
        rows: Any = change.old and change.old.fields, change.new and change.new.fields
        if change.form == "row":
            rows = change.columns.table_fields(change.old or change.new)
        table = f"{database} {change.position.get('schema')} {change.position.get('table')}"
        text = ascii((self._input, table, position[1:], change.operation, change.record.key, rows))
        return blake2b(text.encode(), digest_size=HASH_SIZE).digest()

    def _may_be_an_equal_row(self, change: Change, position: LogPosition) -> bool:
        """Return whether a change may be one more row of the current snapshot or `COPY`."""
        if change.record.time is None or change.record.key is not None:
            return False  # only a topic's records show that their table has no primary key
        is_at_the_end = self._stretch is not None and position[1:] == self._stretch.last[1:]
        return change.operation == "r" or (change.operation == "c" and is_at_the_end)

    def _has_gone_back(
        self, change: Change, database: str, position: LogPosition, processed: int
    ) -> bool:
        stretch = self._stretch
        if stretch is None or self._has_gap or change.operation == "r":
            return False
        is_later = database == stretch.database and processed > stretch.processing_time > 0
        return is_later and stretch.contains(position)

    def _extend_stretch(
        self, change: Change, database: str, position: LogPosition, processed: int
    ) -> None:
        old = self._stretch
        if change.operation == "r":  # it has the values of its own time, and no place in the log
            if old and (database != old.database or position.commit_time <= old.commit_time):
                self._forget()
            return
        if old and (database != old.database or not old.may_go_on_with(position)):
            self._forget()
            self._has_gap = True  # the partition may mix several others
            old = None
        first = old.first if old else position
        if self._has_gap:  # other rows in the gap may have had the same lsn
            first = position._replace(lsn=position.lsn + 1)
        newest = max(position.commit_time, old.commit_time if old else 0)
        self._stretch = Stretch(database, first, position, newest, processed)
        self._has_gap = False

    def _forget(self) -> None:
        self._latest.clear()
        self._stretch = None


def database_name(source: Mapping[str, Any]) -> str:
    """Return a text that tells the database of a change from others."""
    return f"{source.get('name')!a} {source.get('db')!a}"[:LONGEST_NAME]


def commit_order(change: Change) -> tuple[int, int] | None:
    """Return what orders the changes of one key, or None if the record does not say."""
    order = _microseconds(change.position), _number(change.position.get("lsn"))
    return order if change.is_from_debezium and any(order) else None


def log_position(source: Mapping[str, Any]) -> LogPosition | None:
    """Return the position in Debezium's `source`, if that is one of PostgreSQL."""
    lsn = _number(source.get("lsn"))
    if not lsn or source.get("connector", "postgresql") != "postgresql":
        return None
    sequence = source.get("sequence")
    found = _SEQUENCE.match(sequence) if isinstance(sequence, str) else None
    commit = _number(int(found[1])) if found else 0
    return LogPosition(commit, _microseconds(source), _number(source.get("txId")), lsn)


def _microseconds(times: Mapping[str, Any]) -> int:
    return _number(times.get("ts_us")) or _number(1_000 * _number(times.get("ts_ms")))


def _number(value: Any) -> int:
    return value if type(value) is int and 0 < value < 2**63 else 0
