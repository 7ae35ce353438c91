"""What a sink needs to keep one row for each key, for an output with `upsert`."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.ir.text import value_text
from bloomish.runtime.operate.pipes.source_sink_interface import Incomplete, Sink

Row = tuple[Any, ...]


class Upsert:
    """Says which columns of a result are its key, and whether the result deletes that key."""

    def __init__(self, columns: Sequence[ir.Column], key: Sequence[str], delete_if: str) -> None:
        self.columns = [replace(column, key=column.name in key) for column in columns]
        """All columns of the output, with the key marked."""
        self.stored_columns = [column for column in self.columns if column.name != delete_if]
        self.key_columns = [column for column in self.columns if column.key]
        self._key = [*map(self.columns.index, self.key_columns)]
        self._stored = [*map(self.columns.index, self.stored_columns)]
        self._flag = next(
            (place for place, column in enumerate(columns) if column.name == delete_if), None
        )

    def key_of(self, row: Row) -> Row:
        """Return the values of the `key_columns`."""
        return tuple(row[place] for place in self._key)

    def stored_row(self, row: Row) -> Row | None:
        """Return the values of the `stored_columns`, or None if a result deletes its key."""
        if self._flag is not None and row[self._flag]:
            return None
        return tuple(row[place] for place in self._stored)


class UpsertingSink(Sink):
    """A sink that can replace and delete rows.  Any other sink appends each result as a change."""

    upsert: Upsert | None = None
    """The runner sets this before `open`."""


class KeyOwners:
    """Knows the node of each key.  Results of two nodes have no order, so it refuses them."""

    def __init__(self, output: str) -> None:
        self._output = output
        self._owners: dict[Row, str] = {}

    def claim(self, node: str, keys: Iterable[Row]) -> None:
        """Note that a node has results for these keys.  Raise Incomplete if another has, too."""
        for key in keys:
            if (owner := self._owners.setdefault(key, node)) != node:
                raise Incomplete(
                    f"{owner} and {node} both have results of {self._output} for the key "
                    f"{', '.join(map(value_text, key))}, so neither can replace the other's",
                    fix="send all rows of a key to one node, as with `shard_of`, or add a column "
                    "such as `here` to the key. Then replay the stream into a new cluster",
                )
