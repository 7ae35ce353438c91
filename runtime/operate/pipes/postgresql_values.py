"""Prepares a value for a column of PostgreSQL that has another type than the sink would give it.

COPY sends a text, which the column's type reads.  INSERT sends a typed value, which the server
casts, and some casts depend on its time zone.  So such a value becomes a text for both.

A `datetime` in a column without a zone is stored in UTC.  A `date` in a `timestamptz` is midnight
in the server's time zone.  An upsert rounds a `float` or a `Decimal` for a column of integers,
while appending refuses a number with a decimal point.  An upsert stores a `timedelta` in a `time`,
which appending may refuse.  Under row-level security, appending uses INSERT, as an upsert does.
"""

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.runtime.input.json_values import json_shape, json_value

COLUMN_TYPES = (
    "SELECT attname, format_type(coalesce(nullif(typbasetype, 0), atttypid), NULL), typcategory, "
    "greatest(atttypmod, typtypmod) - 4 FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid "
    "WHERE attrelid = to_regclass(%s)"
)
"""Selects the name and the `ColumnType` of each column of a table.  A domain counts as its base."""
INTEGERS = ("smallint", "integer", "bigint")
TYPED = {
    "int": (*INTEGERS, "numeric"),
    "float": ("double precision", *INTEGERS),
    "Decimal": ("numeric", *INTEGERS),
    "bool": ("boolean",),
    "bytes": ("bytea",),
    "date": ("date",),
    "datetime": ("timestamp with time zone",),
    "timedelta": ("interval", "time without time zone"),
    "UUID": ("uuid",),
}
"""The types that get a value as it is.  Its text would give the same value, or be refused."""
USUAL_LENGTHS = {"bool": len("false"), "UUID": 36}
"""The driver abbreviates these values.  A text column of this length gets their usual spelling."""


class ColumnType(NamedTuple):
    """The type of a column in the destination."""

    name: str
    category: str
    length: int
    """How many characters a text column takes at most.  It is negative without a limit."""


def text_converter(
    kind: str, column: ColumnType, driver_text: Callable[[Any], str]
) -> Callable[[Any], str] | None:
    """Return the function that turns values of some kind into texts, if the column needs texts."""
    if kind not in TYPED or column.name in TYPED[kind]:
        return None
    if kind in USUAL_LENGTHS and column.category == "S":
        if not 0 <= column.length < USUAL_LENGTHS[kind]:
            return lambda value: str(value).lower()
    return driver_text


def array_items(
    value: Any, type_: ir.Type, column: ColumnType, plain_text: Callable[[Any], str], depth: int = 0
) -> Any:
    """Return a list or a set as a list of texts, for an array.  An inner list is a dimension.

    An item for which PostgreSQL has no type is JSON, and so is each item of an array of JSON.
    """
    form, parts = json_shape(type_)
    is_json = depth > 0 and column.name in ("json[]", "jsonb[]")
    if value is None:
        return None
    if form == "optional":
        return array_items(value, parts[0], column, plain_text, depth)
    if form == "list" and isinstance(value, (tuple, list, frozenset)) and not is_json:
        items = sorted(value, key=order_key) if isinstance(value, frozenset) else value
        return [array_items(item, parts[0], column, plain_text, depth + 1) for item in items]
    kind = type_.name if form == "plain" and isinstance(type_, ir.Plain) else ""
    if is_json or kind not in (*TYPED, "str", "Address"):
        return json.dumps(json_value(value, type_))
    return str(value).lower() if kind in USUAL_LENGTHS else plain_text(value)
