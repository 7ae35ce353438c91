"""Interprets the rows that a call derives: what happens to each key, and what the answer is.

The model of a service and `why` both use this.  The compiler and the prover are tested against it.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import leaf_types
from bloomish.lattices.merge_and_bottom import merge_all
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.relation import CollectionSchema

COUNTER_LIMIT = 1 << 62
NOT_DUE = "not due"
REPEATED = "repeated"


@dataclass
class KeyWrites:
    """What the rules of one call want to do to one key."""

    inserted: list[Row] = field(default_factory=list)
    replacing: list[Row] = field(default_factory=list)
    added: list[Row] = field(default_factory=list)
    cells: list[tuple[int, object]] = field(default_factory=list)
    """The new values of single columns, each with its place."""
    dropped: bool = False

    def add_write(self, rule: ir.Rule, table: str, row: Row) -> None:
        """Add a row that a rule has derived for a table."""
        if rule.op == "<-":
            self.dropped = True
        elif rule.sets:
            named = enumerate(rule.sets, len(row) - len(rule.sets))
            self.cells += ((place, row[place]) for place, name in named if name)
        elif rule.head != table:
            self.added.append(row)
        else:
            (self.inserted if rule.op == "<+" else self.replacing).append(row)

    def next_rows(self, schema: CollectionSchema, old: Row | None) -> list[Row] | None:
        """Return the rows of this key after the call, or None if the writes conflict.

        With lattice columns there may be several rows, which the caller must merge.  Raise
        ValueTypeError if a counter overflows.
        """
        if self.cells:
            return (
                None
                if self.inserted or self.replacing or self.dropped
                else self._apply_cell_updates(old)
            )
        stays = [] if old is None else [old]
        merged, inserted = (self.inserted, []) if schema.merged else ([], self.inserted)
        puts = {schema.row_identity(row): row for row in (*inserted, *self.replacing)}
        if len(puts) + bool(merged) + bool(self.added) + (self.dropped and not puts) > 1:
            return None
        if self.added:
            before = sum(map(counter_amount, stays))
            total = before + sum(map(counter_amount, self.added))
            if abs(total) > max(COUNTER_LIMIT, abs(before)):
                raise ValueTypeError(f"the counter {schema.name} would go beyond 2**62")
            return [(*self.added[0][:-1], total)]
        if merged:
            return stays + merged
        gives_way = (
            old is None or self.dropped or self.replacing or schema.row_identity(old) in puts
        )
        return list(puts.values()) if gives_way else None

    def _apply_cell_updates(self, old: Row | None) -> list[Row] | None:
        """Return the old row with its new cells; None if a column gets two values."""
        new = dict(self.cells)
        if old is None or any(order_key(new[at]) != order_key(cell) for at, cell in self.cells):
            return None
        return [tuple(new.get(place, cell) for place, cell in enumerate(old))]


def counter_amount(row: Row) -> int:
    """Return the number in a row of a counter."""
    assert isinstance(row[-1], int)
    return row[-1]


def sorted_answer(
    operation: ir.Operation,
    schema: CollectionSchema,
    derived: Iterable[Row],
    after: tuple[Row, bool] | None = None,
) -> list[Row]:
    """Return the sorted answer.  Rows that are equal in all plain columns merge their lattices.

    With `first`, the answer may be a later page.  `after` then has the first values of a row, with
    the values of the columns `by` in front, and a flag.  The page begins after the rows with these
    values, or at these rows if the flag is set.  In a page, each set in a column of `Any` becomes a
    tuple.
    """
    if operation.kind == "query" and operation.first:
        derived = (_page_form(row, schema) for row in derived)
    merges = dict(schema.merged)
    found = dict[object, list[Row]]()
    for row in derived:
        key = order_key(tuple(cell for place, cell in enumerate(row) if place not in merges))
        found.setdefault(key, []).append(row)
    merged = (
        tuple(
            merge_all(merges[place], cells) if place in merges else cells[-1]
            for place, cells in enumerate(zip(*group, strict=True))
        )
        for group in found.values()
    )
    rows = sorted(merged, key=order_key)
    if not operation.first:
        return rows
    names = [column.name for column in schema.collection.columns]
    descends = {names.index(operation.by): operation.descending}
    descends |= {
        names.index(column.removeprefix("-")): column[0] == "-" for column in operation.then
    }
    for place in reversed(descends):
        rows.sort(key=lambda row: order_key(row[place]), reverse=descends[place])  # noqa: B023
    if after is not None:
        values, is_inclusive = after
        places = dict.fromkeys([*descends, *range(len(names))])

        def is_beyond(row: Row) -> bool:
            for place, bound in zip(places, map(order_key, values), strict=False):
                if (key := order_key(wire_form(row[place]))) != bound:
                    return bool(key < bound if descends.get(place) else key > bound)
            return is_inclusive

        rows = [*filter(is_beyond, rows)]
    return rows[: operation.first]


def _page_form(row: Row, schema: CollectionSchema) -> Row:
    types = (column.type for column in schema.collection.columns)
    is_untyped = [ir.Plain("Any") in leaf_types(type_) for type_ in types]
    if not any(is_untyped):
        return row
    pairs = zip(row, is_untyped, strict=True)
    return schema.row(tuple(wire_form(value) if untyped else value for value, untyped in pairs))


def wire_form(value: object) -> object:
    """Return a value as a message or a cursor carries it: with a sorted tuple for each set."""
    if not isinstance(value, (tuple, frozenset)):
        return value
    items = [*map(wire_form, value)]
    return tuple(items if isinstance(value, tuple) else sorted(items, key=order_key))
