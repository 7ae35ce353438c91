"""Finds the declared key that a row had before a change.

By default, PostgreSQL logs only the primary key of an old row.  Debezium gives each other column a
*filler*: null, the column's default, or a zero such as 0 or "".  A filler is no key.  But a real
key may be 0, too, so the rest of the record decides which of the two it is.

A delete takes the key from its old row, or else from the record's key.  If neither has that key,
the delete is unreadable, and the row stays.  An update without the old key applies to the new key,
so the old row may stay.

A value that looks like a filler counts as a key only in these cases:

- The record is a delete, and its key has that column.  But see `change_filler_keys.py`.
- The record has a key, and a field outside that key is no filler.  So the whole row was logged.
- The record has no key, and the old row does not look like a primary key that only fillers follow.
  So `{"id": 0, "name": "a"}` has the key `id`, but `{"id": 7, "number": 0}` lacks the key `number`.

A delete whose key has `""`, the nil UUID or only nulls needs the first case, unless that is the
only value in its record.  If an update moves a row away from a key that counts as a filler, the old
row stays.  A column's default is known only from JSON with schemas, and from Avro.  In other
formats, a default passes for a real value.
"""

import re
from datetime import UTC, date, datetime
from typing import Any
from uuid import UUID

from bloomish.checks.change_log_lookup import DELETE
from bloomish.ir.scalars import EPOCH
from bloomish.runtime.operate.pipes.change_parsing import UNAVAILABLE, Change, RowImage

NIL_UUID = str(UUID(int=0))
_ZERO_TEXT = re.compile(r"0(\.0+)?|AA==|\{\}|(1970-01-01T)?00:00:00(\.0+)?Z")
"""The fillers of decimals, of JSON and of times with a zone."""


def find_old_key(change: Change) -> RowImage:
    """Return those key columns of a delete or an update whose old values are known."""
    fields: dict[str, Any] = {}
    schemas: dict[str, Any] = {}
    for name in change.columns.key:
        if row := _row_with_old_value(change, name):
            fields[name] = row.fields[name]
            schemas[name] = row.schemas.get(name, {})
    return RowImage(fields, schemas)


def _row_with_old_value(change: Change, name: str) -> RowImage | None:
    old = change.old
    has_field = old is not None and name in old.fields and old.fields[name] not in UNAVAILABLE
    if old and has_field and not may_be_filler(change, old, name):
        return old
    # The record of an update has the new key.
    if change.operation == DELETE and change.key and name in change.key.fields:
        return change.key
    return old if has_field and _is_logged(change, name) else None


def may_be_filler(change: Change, row: RowImage, name: str) -> bool:
    """Return whether a field of a row has a value that Debezium may make up."""
    value = row.fields.get(name)
    if value is None or not (change.has_fillers or row is change.new):
        return value is None
    if not value or value == row.schemas.get(name, {}).get("default"):
        return True
    if isinstance(value, dict):  # a decimal with a scale of its own
        return value.get("value") in ("AA==", b"\0")
    if isinstance(value, datetime):
        return value.replace(tzinfo=value.tzinfo or UTC) == EPOCH
    if isinstance(value, date):
        return value == EPOCH.date()
    is_text = change.columns.kinds.get(name) == "str" and name in change.columns.key
    return str(value) == NIL_UUID or (not is_text and bool(_ZERO_TEXT.fullmatch(str(value))))


def is_blank(value: Any) -> bool:
    """Return whether a value is a filler that is unlikely to be a real key, unlike 0."""
    return value in ("", b"") or str(value) == NIL_UUID


def real_fields(change: Change) -> list[str]:
    """Return the fields of the old row that the database has certainly logged."""
    old = change.old
    return [
        name
        for name, value in change.columns.table_fields(old).items()
        if old and not (may_be_filler(change, old, name) or value in UNAVAILABLE)
    ]


def _is_logged(change: Change, name: str) -> bool:
    """Return whether a key column that looks like a filler has its real old value."""
    if not change.has_fillers:
        return True
    fields = change.columns.table_fields(change.old)
    given = [field for field, value in fields.items() if value is not None]
    real = real_fields(change)
    if given == [name] and not change.key:  # a database logs at least one column
        return True
    if change.operation != DELETE and not real:
        return False
    # A default may pass for a real value below.  So only a likely key gets that benefit.
    is_null = all(fields.get(column) is None for column in change.columns.key)
    if change.operation == DELETE and (is_null or is_blank(fields[name])):
        return False
    if change.key:  # a real value outside the record's key shows that the whole row was logged
        return not change.key.fields.keys() >= {*real}
    # A primary key stands first in its table.  So fillers follow the real values.
    order = [*fields]
    others = [order.index(field) for field in real if field not in change.columns.key]
    return not others or others[-1] > order.index(name)
