"""The rows of a collection in the reference evaluator."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count
from typing import Any

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import has_any, is_chain
from bloomish.lattices.merge_and_bottom import merge_all
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row

EMPTY = 0
"""The version of a relation into which nothing was ever inserted."""
FEW = 8
"""Fewer rows than this are merged one by one."""
_versions = count(1)


class KeyConflict(Exception):
    """Two rows of equal key with different plain values."""

    def __init__(self, there: Row, new: Row) -> None:
        super().__init__(there, new)
        self.there = there
        self.new = new


class CollectionSchema:
    """The columns of a collection: their types, the key, and how lattice columns merge.

    With a lattice column, a collection has one row per key, and rows with the same key merge.
    Without a lattice column, it is a set of rows, in which no two rows may have the same key.
    """

    def __init__(self, collection: ir.Collection, values: Values) -> None:
        self.collection = collection
        self.name = collection.name
        self.persists = collection.kind in ("table", "const", "roster")
        self.types = tuple(column.type for column in collection.columns)
        self._conform = tuple(values.conform(type_) for type_ in self.types)
        self.merged = tuple(
            (place, values.lattice_operations(type_).merge)
            for place, type_ in enumerate(self.types)
            if isinstance(type_, ir.Lattice)
        )
        self._can_grow = not all(is_chain(self.types[place]) for place, _ in self.merged)
        key = tuple(place for place, column in enumerate(collection.columns) if column.key)
        self.key_places = key if key or self.merged else tuple(range(len(self.types)))
        self.plain_places = tuple(
            place
            for place, type_ in enumerate(self.types)
            if place not in self.key_places and not isinstance(type_, ir.Lattice)
        )
        # The order key distinguishes values that are equal in Python, such as 1 and True.
        self._tagged = any(has_any(type_) for type_ in self.types)

    def row(self, values: Iterable[object]) -> Row:
        """Return the row in the form of the columns; raise ValueTypeError."""
        cells = tuple(values)
        if len(cells) != len(self._conform):
            raise ValueTypeError(
                f"{self.name} has {len(self._conform)} columns, the row has {len(cells)}"
            )
        row = []
        for conform, value, column in zip(
            self._conform, cells, self.collection.columns, strict=True
        ):
            try:
                row.append(conform(value))
            except ValueTypeError as misfit:
                raise ValueTypeError(f"{self.name}.{column.name}: {misfit}") from None
        return tuple(row)

    def row_key(self, row: Row) -> Any:
        """Return the key of a row: two rows with the same key cannot both be there."""
        key = tuple(row[place] for place in self.key_places)
        return order_key(key) if self._tagged else key

    def row_identity(self, row: Row) -> Any:
        """Return a value that is equal for equal rows only."""
        return order_key(row) if self._tagged else row

    def merge(self, there: Row, new: Row) -> Row:
        """Merge two rows with the same key; raise KeyConflict if a plain column differs."""
        if any(order_key(there[place]) != order_key(new[place]) for place in self.plain_places):
            raise KeyConflict(there, new)
        if not self.merged:
            return there
        row = list(there)
        for place, merge in self.merged:
            row[place] = merge(there[place], new[place])
        return tuple(row)

    def merge_batch(self, rows: Sequence[Row]) -> Sequence[Row]:
        """Merge the rows that agree in the key and the plain columns, if that saves copies.

        To insert the result has the same effect as to insert the rows, but it copies a stored set
        or map only once.  Rows whose merge fails stay apart, so that the insertion can name one.
        """
        if not self._can_grow or len(rows) < FEW:
            return rows
        groups: dict[Any, list[Row]] = {}
        places = (*self.key_places, *self.plain_places)
        for row in rows:
            groups.setdefault(order_key(tuple(row[place] for place in places)), []).append(row)
        merged: list[Row] = []
        for group in groups.values():
            try:
                merged.append(merge_all(self.merge, group))
            except ValueTypeError:
                merged += group
        return merged


class Relation:
    """Rows of one collection, with indexes that are built on demand.

    A copy shares everything with its original until one of them changes.  So a relation that does
    not change in a tick costs nothing, and its `version` stays the same.
    """

    __slots__ = ("_indexes", "_shared", "rows", "schema", "version")

    def __init__(self, schema: CollectionSchema, rows: Iterable[Row] = ()) -> None:
        self.schema = schema
        self.rows: dict[Any, Row] = {}
        self.version = EMPTY
        """Relations with the same version hold the same rows."""
        self._shared = False
        self._indexes: dict[object, Any] = {}
        """A cache of the indexes, and of the sorted rows."""
        for row in schema.merge_batch([*rows]):
            self.insert(row)

    def __iter__(self) -> Iterator[Row]:
        return iter(self.rows.values())

    def __len__(self) -> int:
        return len(self.rows)

    def copy(self) -> Relation:
        other = Relation(self.schema)
        other.rows = self.rows
        other.version = self.version
        other._indexes = self._indexes
        self._shared = other._shared = True
        return other

    def ordered(self) -> list[Row]:
        """Return the rows, sorted."""
        if "ordered" not in self._indexes:
            self._indexes["ordered"] = sorted(self.rows.values(), key=order_key)
        return list(self._indexes["ordered"])

    def rows_by_identity(self) -> dict[Any, Row]:
        return {self.schema.row_identity(row): row for row in self.rows.values()}

    def insert(self, row: Row) -> bool:
        """Add or merge a row, and return whether that changed anything; raise KeyConflict."""
        key = self.schema.row_key(row)
        there = self.rows.get(key)
        if there is not None:
            merged = self.schema.merge(there, row)
            if self.schema.row_identity(merged) == self.schema.row_identity(there):
                return False
            row = merged
        self._prepare_for_write()
        self.rows[key] = row
        return True

    def __contains__(self, row: Row) -> bool:
        there = self.rows.get(self.schema.row_key(row))
        return there is not None and self.schema.row_identity(there) == self.schema.row_identity(
            row
        )

    def remove_key(self, row: Row) -> None:
        """Remove the row that has the key of this one."""
        key = self.schema.row_key(row)
        if key in self.rows:
            self._prepare_for_write()
            del self.rows[key]

    def _prepare_for_write(self) -> None:
        if self._shared:
            self.rows = dict(self.rows)
            self._indexes = {}
            self._shared = False
        elif self._indexes:
            self._indexes = {}
        self.version = next(_versions)

    def index_by_columns(
        self, places: tuple[int, ...], keys: tuple[Callable[[Any], Any], ...]
    ) -> dict[Any, list[Row]]:
        """Return the rows by their values in `places`, each mapped by its key function."""
        index: dict[Any, list[Row]] | None = self._indexes.get((places, keys))
        if index is None:
            index = {}
            for row in self.rows.values():
                at = tuple(key(row[place]) for place, key in zip(places, keys, strict=True))
                index.setdefault(at, []).append(row)
            self._indexes[places, keys] = index
        return index


def removed_and_added_rows(new: Relation, old: Relation) -> tuple[list[Row], list[Row]]:
    """Return the rows that were removed and added between `old` and `new`, sorted."""
    if new.version == old.version:
        return [], []
    before, after = old.rows_by_identity(), new.rows_by_identity()
    removed = [row for identity, row in before.items() if identity not in after]
    added = [row for identity, row in after.items() if identity not in before]
    return sorted(removed, key=order_key), sorted(added, key=order_key)
