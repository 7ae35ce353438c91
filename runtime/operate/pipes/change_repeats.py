"""Finds the changes that Debezium sends again after a restart.

`change_producers.py` knows the positions in the log.  A change is a repeat in two cases:

1. One of the latest changes has the same position and the same rows.  But a table without a primary
   key can have two equal rows at one position.
2. It lies within a stretch of the database's log that the partition has had without a gap.  Also,
   Debezium has processed it after the end of that stretch, so Debezium itself has gone back.

A replica has a transaction at other places of its binary log.  So after a failover, the rest of the
last transaction may seem to lie within the stretch.  There, case 2 also needs a count: see `Tail`.

A change that passes in doubt may put old values into its row, and the repeats behind it correct
that.  So they must pass, too, and all is forgotten at such a change.

A row of an incremental snapshot has no position.  It has the values of the time at which it was
read, so it passes, and nothing is forgotten.

Case 1 covers the last 500 changes of a partition.  In `source`, it needs `lsn` of PostgreSQL, or
`file`, `pos` and `row` of a binary log.  Case 2 also needs `ts_ms`; of PostgreSQL also `sequence`
and `txId`, and of a binary log `gtid` if a replica may take over.  What is known of earlier changes
is stored with the source's position.

A repeat can pass in these cases:

- The records have no position, or the partition mixes several databases or partitions.
- MySQL or MariaDB has failed over or compressed the transaction, or its last event has more than
  500 rows.  Or Debezium goes back by more than 500 changes within the last transaction of a GTID,
  but not to its start.
- Debezium takes a snapshot again.  A rule can test for `op == "r"`.
- The partition has not had the first copy: the source has begun behind it, its position has not
  recorded it, or the topic has got new partitions since.
- A record without a position follows, such as a tombstone that follows no delete.
- Debezium goes back by more than 500 changes, across a gap in the offsets.  Compaction may have
  removed the first copy.  Records that a decoder skips, or gives to another input, make gaps, too.
- The table has no primary key, so a repeat can land in another partition.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes.change_parsing import Change
from bloomish.runtime.operate.pipes.change_producers import (
    UNKNOWN,
    BinlogPosition,
    Position,
    Stretch,
    database_name,
    is_incremental,
    microseconds,
)

LATEST = 500
"""How many changes a partition knows by their hashes.  At most 291 rows of a COPY share an lsn."""
HASH_SIZE = 8


class Tail(NamedTuple):
    """The changes of the last transaction with a GTID that a partition has had in one run."""

    first: bytes = b""
    """The hash of the first one."""
    size: int = 0
    to_come: int = 0
    """If the first one has come again: how many of the others have not."""


class RepeatFilter:
    """Finds the repeats in one partition.  `stored` is empty, or what `as_stored` has returned."""

    def __init__(self, input: str, stored: Sequence[Any]) -> None:
        self._input = input
        hashes, stretch, offset, has_gap, *tail = stored or (b"", None, -1, False)
        self._tail = Tail(*tail)
        self._offset: int = offset
        self._has_gap: bool = has_gap
        starts = range(0, len(hashes), HASH_SIZE)
        self._latest = dict.fromkeys(hashes[start : start + HASH_SIZE] for start in starts)
        self._stretch = Stretch.of_stored(stretch) if stretch else None

    def as_stored(self) -> tuple[Any, ...]:
        """Return what the state of the partition must keep."""
        stretch = self._stretch and tuple(
            tuple(part) if isinstance(part, tuple) else part for part in self._stretch
        )
        tail = self._tail if self._tail.size else ()
        return b"".join(self._latest), stretch, self._offset, self._has_gap, *tail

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
        position = change.log_position
        processed = microseconds(change.processing)
        is_placeless = position is None and change.producer is not UNKNOWN
        if change.operation == "r" and (is_placeless or is_incremental(change.position)):
            if self._stretch and 0 < processed < self._stretch.processing_time:  # an old copy
                self._forget()
            return False
        if position is None:
            self._forget()
            return False
        database = database_name(change.position)
        own = self._hash(change, database, position)
        is_known = own in self._latest and not self._may_be_an_equal_row(change, position)
        is_counted = self._count_down(own, position)
        if is_known or (is_counted and self._has_gone_back(change, database, position, processed)):
            return True
        hashes = [own]
        if isinstance(position, BinlogPosition) and change.operation != "r":
            hashes.append(self._hash_of_key(change, position))
            if hashes[-1] in self._latest:  # in a compressed transaction, a place is not unique
                self._forget()
        goes_on = self._is_in_tail(position) and not self._has_gap
        self._extend_stretch(change, database, position, processed)
        if (
            isinstance(position, BinlogPosition)
            and position.transaction
            and change.operation != "r"
        ):
            first, size, _ = self._tail if goes_on else Tail()
            self._tail = Tail(first or own, size + 1)
        self._latest.update(dict.fromkeys(hashes))
        while len(self._latest) > LATEST * len(hashes):
            del self._latest[next(iter(self._latest))]
        return False

    def _is_in_tail(self, position: Position) -> bool:
        if self._stretch is None or not isinstance(position, BinlogPosition):
            return False
        last: Position = self._stretch.last
        return 0 < position.transaction == last.transaction

    def _count_down(self, own: bytes, position: Position) -> bool:
        """Note a change.  Return False if it may be a further one of the last transaction."""
        if not self._is_in_tail(position):
            return True
        left = self._tail.size if own == self._tail.first else self._tail.to_come
        self._tail = self._tail._replace(to_come=max(left - 1, 0))
        return left > 0

    def _hash_of_key(self, change: Change, position: Position) -> bytes:
        """Return a hash that two different changes share only if the position tells too little."""
        row = change.new or change.old
        key = [row and row.fields.get(name) for name in change.columns.key]
        text = ascii((self._input, change.position.get("table"), position, change.record.key, key))
        return blake2b(text.encode(), digest_size=HASH_SIZE).digest()

    def _hash(self, change: Change, database: str, position: Position) -> bytes:
        """Return a hash of what a repeat has, too.  A restart may change the previous commit."""
        rows: Any = change.old and change.old.fields, change.new and change.new.fields
        if change.form == "row":
            rows = change.columns.table_fields(change.old or change.new)
        table = f"{database} {change.position.get('schema')} {change.position.get('table')}"
        text = ascii((self._input, table, position[1:], change.operation, change.record.key, rows))
        return blake2b(text.encode(), digest_size=HASH_SIZE).digest()

    def _may_be_an_equal_row(self, change: Change, position: Position) -> bool:
        """Return whether a change may be one more row of the current snapshot or `COPY`."""
        if change.record.time is None or change.record.key is not None:
            return False  # only a topic's records show that their table has no primary key
        is_at_the_end = self._stretch is not None and position[1:] == self._stretch.last[1:]
        return change.operation == "r" or (change.operation == "c" and is_at_the_end)

    def _has_gone_back(
        self, change: Change, database: str, position: Position, processed: int
    ) -> bool:
        stretch = self._stretch
        if stretch is None or self._has_gap or change.operation == "r":
            return False
        is_later = database == stretch.database and processed > stretch.processing_time > 0
        return is_later and type(position) is type(stretch.last) and position.is_within(stretch)

    def _extend_stretch(
        self, change: Change, database: str, position: Position, processed: int
    ) -> None:
        old = self._stretch
        if change.operation == "r":  # it has the values of its own time, and no place in the log
            if old and (database != old.database or position.commit_time <= old.commit_time):
                self._forget()
            return
        is_same_log = old and database == old.database and type(position) is type(old.last)
        if old and not (is_same_log and position.may_extend(old)):
            self._forget()
            self._has_gap = True  # the partition may mix several others
            old = None
        first = old.first if old else position
        if self._has_gap:  # other rows in the gap may have had the same position
            first = position.just_after()
        newest = max(position.commit_time, old.commit_time if old else 0)
        self._stretch = Stretch(database, first, position, newest, processed)
        self._has_gap = False

    def _forget(self) -> None:
        self._latest.clear()
        self._stretch = None
        self._tail = Tail()
