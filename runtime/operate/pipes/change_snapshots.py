"""Finds the place in a partition where Debezium has started anew with a snapshot.

It does that if it has no stored offset.  It then skips the log up to the snapshot, and so never
sends the deletes in between.  An incremental or a blocking snapshot skips nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from bloomish.runtime.operate.pipes.change_parsing import Change
from bloomish.runtime.operate.pipes.change_repeats import commit_order, database_name, log_position

_MARKERS = "true", "first", "last", "first_in_data_collection", "last_in_data_collection"


class SnapshotState(NamedTuple):
    """Where the last change of a partition has come from."""

    database: str
    lsn: int | None
    """That of the last initial snapshot.  Without one: 0 within a snapshot, and otherwise None."""
    change_time: int
    change_lsn: int


def follow_snapshots(change: Change, stored: Sequence[Any]) -> tuple[bool, Sequence[Any]]:
    """Return whether a change begins another initial snapshot, and the state behind it."""
    if not change.position:
        return False, stored
    order = commit_order(change) or (0, 0)
    state = SnapshotState(database_name(change.position), _initial_snapshot_lsn(change), *order)
    last = SnapshotState(*stored) if stored else None
    if last is None or last.database != state.database:
        return False, tuple(state)
    if state.lsn is None:
        return False, tuple(state._replace(lsn=last.lsn or None))
    # A file may have one partition after another, each with its part of the same snapshot.
    is_older = state.change_time < last.change_time and state.change_lsn <= last.change_lsn
    is_first = not state.lsn and change.position.get("snapshot") == "first"
    return not is_older and (is_first or last.lsn != state.lsn), tuple(state)


def _initial_snapshot_lsn(change: Change) -> int | None:
    if change.operation != "r":
        return None
    source = change.position
    position = log_position(source)
    if position and position.previous_commit:  # the connector has gone on from its offset
        return None
    if "snapshot" in source:
        is_initial = str(source["snapshot"]).lower() in _MARKERS
    else:  # a transformation has left that out
        is_initial = position is not None and "sequence" in source
    return (position.lsn if position else 0) if is_initial else None
