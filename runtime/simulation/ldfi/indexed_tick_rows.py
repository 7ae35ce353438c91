"""The rows of all nodes in one tick, with indexes for joins."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bloomish import ir
from bloomish.runtime.simulation.ldfi.rule_compiler import Row


@dataclass
class TickContent[Mark]:
    """The rows of every collection in one tick.

    Each row has a mark of the caller's choice, such as the formula under which the row exists.
    """

    time: int
    earlier: Sequence[TickContent[Mark]]
    content: defaultdict[str, dict[Row, Mark]] = field(default_factory=lambda: defaultdict(dict))
    _indexes: dict[tuple[str, tuple[int, ...]], dict[Any, list[Row]]] = field(default_factory=dict)

    def rows(self, collection: str, at: int | None = None) -> Collection[Row]:
        """Return the rows of a collection in this tick, or in tick `at`."""
        return self.marked_rows(collection, at)

    def marked_rows(self, collection: str, at: int | None = None) -> Mapping[Row, Mark]:
        """Return the rows of a collection with their marks."""
        if at is None or at == self.time:
            return self.content.get(collection, {})
        return self.earlier[at].marked_rows(collection) if at < self.time else {}

    def index_by_columns(
        self, collection: str, at: int | None, columns: tuple[int, ...]
    ) -> Mapping[Any, Sequence[Row]]:
        """Return the rows of a collection, by their values in some columns."""
        if at is not None and at != self.time:
            return (
                self.earlier[at].index_by_columns(collection, None, columns)
                if at < self.time
                else {}
            )
        index = self._indexes.get((collection, columns))
        if index is None:
            index = defaultdict(list)
            if len(columns) == 1:
                for row in self.content.get(collection, ()):
                    index[row[columns[0]]].append(row)
            else:
                for row in self.content.get(collection, ()):
                    index[tuple([row[column] for column in columns])].append(row)
            self._indexes[collection, columns] = index
        return index

    def negated_matches(self, atom: ir.Atom, values: Row) -> Collection[Row]:
        """Return the rows that match a negated atom. `values` are its arguments other than `_`."""
        if len(values) == len(atom.args):
            return [values] if values in self.rows(atom.collection, atom.at) else []
        if not values:
            return self.rows(atom.collection, atom.at)
        columns = tuple(
            position for position, arg in enumerate(atom.args) if not isinstance(arg, ir.Wild)
        )
        key = values[0] if len(values) == 1 else values
        return self.index_by_columns(atom.collection, atom.at, columns).get(key, ())

    def forget_indexes(self, collection: str) -> None:
        """Forget the indexes of a collection, because its rows have changed."""
        for key in [key for key in self._indexes if key[0] == collection]:
            del self._indexes[key]
