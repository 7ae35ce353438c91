"""Finds the place in a partition where Debezium has started anew with a snapshot.

It does that if it has no stored offset.  It then skips the log up to the snapshot, and so never
sends the deletes in between.  An incremental or a blocking snapshot skips nothing.

A blocking snapshot of MySQL or MariaDB looks like an initial one.  A snapshot at the same position
of a binary log is not reported.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from bloomish.runtime.operate.pipes.change_parsing import Change
from bloomish.runtime.operate.pipes.change_producers import database_name, is_initial, microseconds


class SnapshotState(NamedTuple):
    """Where the last change of a partition has come from."""

    database: str
    offset: int | None
    """That of the last initial snapshot.  Without one: 0 within a snapshot, and otherwise None."""
    change_time: int
    change_offset: int


def follow_snapshots(change: Change, stored: Sequence[Any]) -> tuple[bool, Sequence[Any]]:
    """Return whether a change begins another initial snapshot, and the state behind it."""
    if not change.position:
        return False, stored
    source, position = change.position, change.log_position
    offset = position.offset if position else 0
    time = microseconds(source) if change.is_from_debezium else 0
    is_in_snapshot = change.operation == "r" and is_initial(source, position)
    state = SnapshotState(database_name(source), offset if is_in_snapshot else None, time, offset)
    last = SnapshotState(*stored) if stored else None
    if last is None or last.database != state.database:
        return False, tuple(state)
    if not is_in_snapshot:
        return False, tuple(state._replace(offset=last.offset or None))
    # A file may have one partition after another, each with its part of the same snapshot.
    is_older = time < last.change_time and offset <= last.change_offset
    # A stored position may have no offset for MySQL and MariaDB.
    is_anew = source.get("snapshot") == "first" if last.offset == 0 else last.offset != offset
    return is_anew and not is_older, tuple(state)
