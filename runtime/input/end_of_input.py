"""Tells programs that a finite input is complete, for example after the last line of a file.

Some rules can answer only when they know that no more rows will come.  For them a program
declares an input with `assume("ends", ...)`: a row of it says that one part of the input,
such as one job, is complete.  `--feed` and the simulator know when they have inserted all
rows.  `EndOfInput` then returns the rows that say so: one for each part that has occurred,
for each node that has such an input.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from bloomish import ir
from bloomish.ir.order import order_key
from bloomish.runtime.evaluate.evaluator import Row

FILLING: dict[str, object] = {"bool": True, "int": 0, "float": 0.0, "str": ""}
"""Values for the columns that do not name the part that is complete."""


@dataclass(frozen=True, slots=True)
class EndInput:
    """An input whose rows say that a part is complete.  The columns `key` name the part."""

    collection: ir.Collection
    key: tuple[ir.Column, ...]

    def row(self, part: Row) -> Row | None:
        """Return the row that ends a part, or None if some column's value cannot be made up."""
        values = dict(zip((column.name for column in self.key), part, strict=True))
        row = []
        for column in self.collection.columns:
            if column.name not in values:
                name = column.type.name if isinstance(column.type, ir.Plain) else ""
                if name not in FILLING:
                    return None
                values[column.name] = FILLING[name]
            row.append(values[column.name])
        return tuple(row)

    @property
    def types(self) -> tuple[ir.Type, ...]:
        """The types of the key columns."""
        return tuple(column.type for column in self.key)


def end_inputs(program: ir.Program) -> tuple[EndInput, ...]:
    """Return the inputs that a program declares with `assume("ends", ...)`."""
    declared = {c.name: c for c in program.collections}
    inputs = []
    for assumption in program.assumptions:
        if assumption.kind == "ends":
            collection = declared[assumption.collection]
            columns = {column.name: column for column in collection.columns}
            inputs.append(EndInput(collection, tuple(columns[name] for name in assumption.key)))
    return tuple(inputs)


@dataclass
class EndOfInput:
    """Records what is inserted into the nodes, and returns the rows that end it."""

    programs: dict[str, ir.Program]
    """The program of each node."""
    parts: dict[tuple[ir.Type, ...], dict[Any, Row]] = field(default_factory=dict)
    """The parts that have occurred, by the types of their key."""
    ended: set[tuple[str, str]] = field(default_factory=set)
    """Nodes and end inputs that somebody has filled already."""

    def __post_init__(self) -> None:
        self._end_inputs = {node: end_inputs(program) for node, program in self.programs.items()}
        self._columns = {
            (node, c.name): [column.name for column in c.columns]
            for node, program in self.programs.items()
            for c in program.collections
            if c.kind == "input"
        }

    def record(self, node: str, collection: str, rows: Iterable[Sequence[object]]) -> None:
        """Record rows that are inserted into an input of a node."""
        columns = self._columns.get((node, collection))
        if columns is None:
            return
        for end in self._end_inputs[node]:
            if end.collection.name == collection:
                self.ended.add((node, collection))
            elif all(column.name in columns for column in end.key):
                places = [columns.index(column.name) for column in end.key]
                parts = self.parts.setdefault(end.types, {})
                for row in rows:
                    part = tuple(row[place] for place in places)
                    parts.setdefault(order_key(part), part)

    def rows(self, nodes: Iterable[str]) -> list[tuple[str, str, tuple[Row, ...]]]:
        """Return the rows that end everything recorded, as node, input and rows."""
        result = []
        for node in nodes:
            for end in self._end_inputs[node]:
                name = end.collection.name
                if (node, name) in self.ended:
                    continue
                known = self.parts.get(end.types, {})
                parts = [known[key] for key in sorted(known)] if end.key else [()]
                rows = tuple(row for row in map(end.row, parts) if row is not None)
                if rows:
                    result.append((node, name, rows))
        return result
