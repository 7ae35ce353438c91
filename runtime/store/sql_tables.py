"""Translates rows to SQL and back, and computes a digest of a table's rows.

People should be able to open a node's store with any SQLite tool.  So each collection is
an SQL table, and ints, floats, strings, bytes and bools are columns of their own SQL
types.  Decimals, times and UUIDs are their usual text, and None is NULL.  Other values are
JSON text: tuples are arrays, maps are arrays of pairs, sets are `{"set": array}`, bytes are
`{"bytes": hex}`, and a date is `{"$date": text}`.  A value of type `Json` is the bytes that
`ir/json_documents.py` describes.

The digest reveals changed rows, because SQLite does not check the content of its pages.
A row's digest covers the table's name and the row's values.  A table's digest is the sum
of its rows' digests.  So it does not depend on the order of the rows, and a commit can
update it from the removed and added rows alone.

At a start, a restore and a snapshot, the engine reads and checks the rows of a store without
Python.  There is one exception.  Python writes the rows to SQLite and computes their checksums if a
set in them has a float, a `Decimal` or another set among its elements.  That is slower.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from hashlib import blake2b
from operator import itemgetter
from struct import unpack
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import with_documents_as_bytes
from bloomish.ir.scalars import TABLE, from_tagged, to_tagged
from bloomish.ir.sets import set_of
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.store.sqlite_pages import PageReader

ENGINE = is_engine_built()
"""Whether the engine does the work for each row."""
if ENGINE:
    from bloomish import _engine

DIGEST_BYTES = 8
DIGESTS = 1 << (8 * DIGEST_BYTES)
"""Digests are added modulo this number."""

SqlRow = tuple[Any, ...]
"""A row as SQL stores it."""


@dataclass(frozen=True)
class StoredColumn:
    """The SQL type of a column, and how its values are translated."""

    sql_type: str
    to_sql: Callable[[Any], Any]
    from_sql: Callable[[Any], Any]
    as_written: Callable[[Any], Any]
    """Turns a value that SQL returns into the value that was written.  SQL returns 1 for True."""
    shape: tuple[object] | None = None
    """For a JSON column: the result of `_native_python_types` for its type."""


@dataclass(frozen=True)
class StoredTable:
    """The SQL table of a durable collection, and the statements that read and change it."""

    name: str
    sql_name: str
    schema: str
    select: str
    delete: str
    key: Callable[[SqlRow], Any] | None
    """Returns the key of a row.  None if the table has no primary key."""
    row_key: Callable[[Row], object]
    """Returns the key of a row that is not translated for SQL."""
    key_places: Sequence[int]
    columns: tuple[StoredColumn, ...]
    salt: bytes
    """Part of each row's digest, so that a row in the wrong table is noticed."""

    def to_sql(self, rows: Iterable[Sequence[Any]]) -> list[SqlRow]:
        """Translate rows for SQL."""
        return _translate_columns([column.to_sql for column in self.columns], rows)

    def from_sql(self, rows: list[SqlRow]) -> list[Row]:
        """Translate rows that SQL returned."""
        return _translate_columns([column.from_sql for column in self.columns], rows)

    def digest(self, rows: list[SqlRow]) -> int:
        """Return the sum of the digests of rows that `to_sql` returned.

        The caller takes it modulo DIGESTS.
        """
        return _rows_digest(self.salt, rows)

    def page_reader(
        self,
        tree: tuple[PageReader, int],
        progress: Callable[[int], None],
        error: Callable[[str], Exception],
    ) -> _engine.Pages:
        """Return the engine's reader of this table.

        `tree` is a function that reads pages, and the number of the table's first page.

        The reader raises `error(text)` for a value that does not fit its column.
        """

        def read(column: StoredColumn, value: object) -> object:
            try:
                return column.from_sql(value)
            except ValueError as fault:
                raise error(str(fault)) from fault

        columns = [
            (
                column.sql_type == "REAL",
                column.as_written is _as_bool,
                None if column.from_sql in (_identity, _as_bool) else partial(read, column),
                column.shape,
            )
            for column in self.columns
        ]
        return _engine.Pages(tree, self.salt, columns, progress)

    def digest_of_sql_rows(self, rows: list[SqlRow]) -> int:
        """Return the sum of the digests of rows that SQL returned."""
        return self.digest(_translate_columns([column.as_written for column in self.columns], rows))


def _collection_salt(collection: ir.Collection) -> bytes:
    return ascii(collection.name).encode() + b"\0"


def _rows_digest(salt: bytes, rows: list[SqlRow]) -> int:
    return (_engine.digest if ENGINE else digest_in_python)(salt, rows)


def digest_in_python(salt: bytes, rows: list[SqlRow]) -> int:
    """Return the sum of the digests of rows."""
    # `ascii`, because the result of `repr` depends on the Unicode tables of the Python version.
    digests = [
        blake2b(salt + ascii(row).encode(), digest_size=DIGEST_BYTES).digest() for row in rows
    ]
    return sum(unpack(f"<{len(digests)}Q", b"".join(digests)))


def _translate_columns(
    columns: Sequence[Callable[[Any], Any]], rows: Iterable[Sequence[Any]]
) -> list[tuple[Any, ...]]:
    """Apply one function to each column."""
    if all(translate is _identity for translate in columns):
        return list(map(tuple, rows))
    # Not strict, because an empty list of rows gives no columns.
    by_column = zip(columns, zip(*rows, strict=True), strict=False)
    translated = [
        values if translate is _identity else map(translate, values)
        for translate, values in by_column
    ]
    return list(zip(*translated, strict=True))


def sql_names(names: Sequence[str]) -> dict[str, str]:
    """Return a distinct SQL name for each name.

    SQL ignores the case of letters, and SQLite reserves names that start with `sqlite_`.
    """
    taken: set[str] = set()
    result: dict[str, str] = {}
    for name in names:
        sql = f"~{name}" if name.lower().startswith("sqlite_") else name
        while sql.lower() in taken:
            sql += "~"
        taken.add(sql.lower())
        result[name] = sql
    return result


def quote_identifier(name: str) -> str:
    """Quote a name for SQL."""
    return '"' + name.replace('"', '""') + '"'


def stored_table(collection: ir.Collection, sql_name: str, values: Values | None) -> StoredTable:
    """Return the SQL table of a durable collection.  Without `values`, rows cannot be read back."""
    keys = key_positions(collection)
    columns = tuple(
        _sql_column(column.type, values, place in keys)
        for place, column in enumerate(collection.columns)
    )
    names = [
        quote_identifier(name)
        for name in sql_names([column.name for column in collection.columns]).values()
    ]
    parts = [
        f"{name} {column.sql_type}".rstrip() for name, column in zip(names, columns, strict=True)
    ]
    if keys:
        parts.append(f"PRIMARY KEY ({', '.join(names[place] for place in keys)})")
    # SQLite limits the depth of an expression to 1,000.
    groups = (names[start : start + 100] for start in range(0, len(names), 100))
    matches = " AND ".join(
        f"({' AND '.join(f'{name} IS ?' for name in group)})" for group in groups
    )
    table = quote_identifier(sql_name)
    # With a rowid, SQLite keeps rows and primary key in two trees.  One tree means fewer pages to
    # write at every commit, and no index that could contradict the rows.
    tail = " WITHOUT ROWID" if keys else ""
    return StoredTable(
        collection.name,
        sql_name,
        f"CREATE TABLE {table} ({', '.join(parts)}){tail}",
        f"SELECT {', '.join(names)} FROM {table}",
        f"DELETE FROM {table} WHERE {matches}",
        itemgetter(*keys) if keys else None,
        row_key(collection),
        keys,
        columns,
        _collection_salt(collection),
    )


def key_positions(collection: ir.Collection) -> list[int]:
    """Return the places of the columns that tell the rows of a collection apart."""
    keys = [place for place, column in enumerate(collection.columns) if column.key]
    if not keys and not any(isinstance(column.type, ir.Lattice) for column in collection.columns):
        return list(range(len(collection.columns)))
    return keys


def row_key(collection: ir.Collection) -> Callable[[Row], object]:
    """Return the function that returns the key of a row."""
    keys = key_positions(collection)
    if not keys:
        return lambda row: ()  # a table of only lattices has one row
    of_row = itemgetter(*keys)
    if all(collection.columns[place].type in _EXACT for place in keys):
        return of_row
    if len(keys) == 1:
        return lambda row: _type_strict_key(of_row(row))
    return lambda row: tuple([_type_strict_key(value) for value in of_row(row)])


def _type_strict_key(value: object) -> object:
    """Return a key that distinguishes values which Python finds equal, such as 1 and True."""
    return value if type(value) is str else order_key(value)


def _plain_column(type_: ir.Type, key: bool) -> StoredColumn | None:
    """Return the column of a type that SQL has, or None if the values become JSON."""
    plain: ir.Type = type_
    if isinstance(type_, ir.Lattice) and type_.name in ("Max", "Min"):
        plain = type_.args[0]  # the bottom of these lattices is None, which is NULL in SQL
    elif isinstance(type_, ir.Plain) and type_.of and is_optional(type_) and not key:
        plain = type_.of  # a primary key cannot be NULL
    return _PLAIN.get(plain.name) if isinstance(plain, ir.Plain) else None


def _sql_column(type_: ir.Type, values: Values | None, key: bool) -> StoredColumn:
    type_ = with_documents_as_bytes(type_)
    if plain := _plain_column(type_, key):
        return plain
    conform = _identity if values is None else values.conform(type_)

    def read(text: str) -> object:
        return conform(_from_json(json.loads(text)))

    shape = _native_python_types(type_)
    if not ENGINE:
        return StoredColumn("TEXT", _json, read, _identity, (shape,))
    write = partial(_engine.to_json, _json, _sorted_elements)
    return StoredColumn("TEXT", write, partial(_engine.from_json, shape, read), _identity, (shape,))


def _native_python_types(type_: ir.Type) -> object:
    """Return the Python types of the values that need no conversion: see the engine's `shaped`."""
    if isinstance(type_, ir.TupleOf):
        return tuple(map(_native_python_types, type_.items))
    if isinstance(type_, ir.Plain) and type_.of is None and not type_.choices:
        return _SHAPES.get(type_.name, False)
    return False


_SHAPES: dict[str, type | None] = {"Address": str, "Any": None}
_SHAPES |= {class_.__name__: class_ for class_ in (int, float, str, bytes, bool)}
_EXACT = [ir.Plain(name) for name in ("int", "float", "str", "Address", "bytes", "bool")]
_EXACT += [ir.Plain(scalar.name) for scalar in TABLE]
"""The types for which Python's `==` tells all different values apart."""


def _identity(value: Any) -> Any:
    return value


def _as_bool(value: int | None) -> bool | None:
    return None if value is None else bool(value)


def _without_negative_zero(value: float | None) -> float | None:
    """Turn -0.0 into 0.0, because SQLite stores whole floats as ints.  The two are equal."""
    return None if value is None else value + 0.0


def _unless_none(function: Callable[[Any], Any]) -> Callable[[Any], Any]:
    return lambda value: None if value is None else function(value)


_TEXT = StoredColumn("TEXT", _identity, _identity, _identity)
_PLAIN: dict[str, StoredColumn] = {
    "int": StoredColumn("INTEGER", _identity, _identity, _identity),
    "float": StoredColumn("REAL", _without_negative_zero, _identity, _identity),
    "str": _TEXT,
    "Address": _TEXT,
    "bytes": StoredColumn("BLOB", _identity, _identity, _identity),
    "bool": StoredColumn("INTEGER", _identity, _as_bool, _as_bool),
    **{
        scalar.name: StoredColumn(
            "TEXT", _unless_none(scalar.text), _unless_none(scalar.read), _identity
        )
        for scalar in TABLE
    },
}


def _sorted_elements(elements: frozenset[object]) -> tuple[object, ...]:
    return tuple(sorted(elements, key=order_key) if len(elements) > 1 else elements)


def _json_default(value: object) -> object:
    """Return JSON for the values that JSON has no notation for."""
    if isinstance(value, frozenset):
        return {"set": _sorted_elements(value)}
    if isinstance(value, bytes):
        return {"bytes": value.hex()}
    if tagged := to_tagged(value):
        return tagged
    raise TypeError(f"{value!r} cannot be stored")


_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=_json_default).encode


def _from_json(value: object) -> object:
    if isinstance(value, dict):
        if "set" in value:
            return set_of(map(_from_json, value["set"]))
        return bytes.fromhex(value["bytes"]) if "bytes" in value else from_tagged(value)
    if isinstance(value, list):
        return tuple(map(_from_json, value))
    return value
