"""Finds the deletes of PostgreSQL whose record key is only Debezium's filler.

PostgreSQL logs only the replica identity of a deleted row.  If Debezium takes the record's key from
other columns, it writes `""` or 0 there, and the deleted row stays in the mirror.  Such a delete
has real values outside its key.  But so has the delete of a real key 0 with `REPLICA IDENTITY
FULL`.  That row has come before, with the same values.
"""

from collections.abc import Sequence
from typing import Any, Literal
from zlib import crc32

from bloomish.checks.change_log_lookup import DELETE
from bloomish.runtime.operate.pipes.change_keys import is_blank, may_be_filler, real_fields
from bloomish.runtime.operate.pipes.change_parsing import PLACEHOLDER, UNAVAILABLE, Change

FILLER_KEY = (
    "the key of this delete may be Debezium's filler, so its row may stay. Set REPLICA IDENTITY "
    "FULL, which helps only later changes. Then compare the keys of the mirror with those of the "
    "table"
)


class FillerKeyCheck:
    """Looks at one input in one partition.  `stored` is empty, or what `as_stored` has returned."""

    def __init__(self, input: str, stored: Sequence[Any]) -> None:
        self._input = input
        self._rows: dict[str, Sequence[int]] = dict(stored)
        """For each input, the latest row whose whole key looks like a filler: a hash per field."""

    def as_stored(self) -> tuple[Any, ...]:
        """Return what the state of the partition must keep."""
        return tuple(self._rows.items())

    def judge(self, change: Change) -> Literal["likely", "possible", ""]:
        """Note a change.  Return whether it is a delete with a filler in its key."""
        key, old, new = change.columns.key, change.old, change.new
        if new and all(may_be_filler(change, new, name) for name in key):
            self._rows[self._input] = tuple(_hash(*field) for field in new.fields.items())
        if not (change.operation == DELETE and change.has_fillers and old and change.key):
            return ""
        if not change.key.fields.keys() >= {*key}:  # `find_old_key` decides about such a key
            return ""
        real = real_fields(change)
        others = [name for name in real if name not in change.key.fields]
        has_blank = any(is_blank(change.key.fields[name]) for name in key)
        if not others:  # the identity may be a part of the key
            return "possible" if real and has_blank else ""
        if not all(name in old.fields and may_be_filler(change, old, name) for name in key):
            return ""
        row = {*self._rows.get(self._input, ())}
        if all(row & {_hash(name, old.fields[name]), _hash(name, PLACEHOLDER)} for name in others):
            return ""
        looks_whole = {*real, *key} >= change.columns.table_fields(old).keys()
        return "possible" if looks_whole and not has_blank and not row else "likely"


def _hash(name: str, value: Any) -> int:
    return crc32(ascii((name, PLACEHOLDER if value in UNAVAILABLE else value)).encode())
