"""Tells programs that a finite input is complete, for example after the last line of a file.

Some rules can answer only when they know that no more rows will come.  For them a program
declares an input with `assume("ends", ...)`: a row of it says that one part of the input,
such as one job, is complete.  `--feed` and the simulator know when they have inserted all
rows.  `EndOfInput` then returns the rows that say so: one for each part that has occurred at
any node, for each node that has such an input.  A watermark gets a time far beyond all others.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Any

from bloomish import ir
from bloomish.checks.watermark_lookup import DeclaredWatermark, declared_watermarks
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row

FILLING: dict[str, object] = {"bool": True, "int": 0, "float": 0.0, "str": ""}
"""Placeholder values for those columns of an end input that are not its key."""
CENTURY = timedelta(days=36_525)
"""How far the final watermark lies beyond the latest time, if times are dates."""
FAR = 1 << 40
"""How far, at least, the final watermark lies beyond the latest time, if times are numbers."""
LAST_TIME = 1 << 62
"""A final watermark that is a number does not advance beyond this."""


@dataclass(frozen=True, slots=True)
class EndInput:
    """An input whose rows say that a part is complete.  The columns `key` name the part."""

    collection: ir.Collection
    key: tuple[ir.Column, ...]
    watermark: DeclaredWatermark | None = None
    """If the input is a watermark, its only key is the column with the time."""

    def end_row(self, part: Row) -> Row | None:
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
    def key_types(self) -> tuple[ir.Type, ...]:
        """The types of the key columns."""
        return tuple(column.type for column in self.key)


def end_inputs(program: ir.Program) -> tuple[EndInput, ...]:
    """Return the inputs that a program declares with `assume("ends", ...)`."""
    declared = {collection.name: collection for collection in program.collections}
    inputs = []
    for assumption in program.assumptions:
        if assumption.kind == "ends":
            collection = declared[assumption.collection]
            columns = {column.name: column for column in collection.columns}
            inputs.append(EndInput(collection, tuple(columns[name] for name in assumption.key)))
    for watermark in declared_watermarks(program):
        collection = declared[watermark.input]
        inputs.append(EndInput(collection, (collection.columns[watermark.place],), watermark))
    return tuple(inputs)


def time_after_all_windows(time: Any) -> Any:
    """Return a time after the end of every window that `time` can lie in, without overflowing."""
    if isinstance(time, date | timedelta):
        with suppress(OverflowError):
            return time + CENTURY
        return time
    return time + min(max(abs(time), FAR), LAST_TIME - min(time, LAST_TIME))


def is_beyond_any_watermark(time: Any) -> bool:
    """Return whether no watermark can lie far beyond a time, so that its window may never close."""
    if isinstance(time, date | timedelta):
        return bool(time_after_all_windows(time) == time)
    return bool(time > LAST_TIME - FAR)


@dataclass
class EndOfInput:
    """Records what is inserted into the nodes, and returns the rows that mark its end."""

    programs: dict[str, ir.Program]
    """The program of each node."""
    parts: dict[tuple[ir.Type, ...], dict[Any, Row]] = field(default_factory=dict)
    """The parts that have occurred, by the types of their key."""
    ended: set[tuple[str, str]] = field(default_factory=set)
    """The (node, end input) pairs that have already received a row."""
    latest: dict[ir.Type, Any] = field(default_factory=dict)
    """The greatest time that has occurred in an input with a watermark, by its type."""

    def __post_init__(self) -> None:
        self._end_inputs = {node: end_inputs(program) for node, program in self.programs.items()}
        self._part_ends = {
            end for own in self._end_inputs.values() for end in own if not end.watermark
        }
        self._columns = {
            (node, collection.name): {column.name: column.type for column in collection.columns}
            for node, program in self.programs.items()
            for collection in program.collections
            if collection.kind == "input"
        }

    def record_inserted_rows(
        self, node: str, collection: str, rows: Sequence[Sequence[object]]
    ) -> None:
        """Record rows that are inserted into an input of a node."""
        columns = self._columns.get((node, collection))
        if columns is None:
            return
        for end in self._end_inputs[node]:
            if end.collection.name == collection:
                self.ended.add((node, collection))
            elif end.watermark is not None:
                if (place := end.watermark.covered.get(collection)) is not None:
                    known = self.latest.get(end.watermark.type)
                    times: list[Any] = [row[place] for row in rows]
                    times += [] if known is None else [known]
                    self.latest |= {end.watermark.type: max(times)} if times else {}
            elif all(column.name in columns for column in end.key):
                self._record_parts(end, columns, rows)
        # An invoice without any payment asks about a part that only the invoice names.
        for end in self._part_ends:
            if all(columns.get(column.name) == column.type for column in end.key):
                self._record_parts(end, columns, rows)

    def _record_parts(
        self, end: EndInput, columns: Iterable[str], rows: Iterable[Sequence[object]]
    ) -> None:
        places = [[*columns].index(column.name) for column in end.key]
        parts = self.parts.setdefault(end.key_types, {})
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
                known = self.parts.get(end.key_types, {})
                parts: list[Row] = [known[key] for key in sorted(known)] if end.key else [()]
                if end.watermark is not None:
                    latest = self.latest.get(end.watermark.type)
                    parts = [] if latest is None else [(time_after_all_windows(latest),)]
                rows = tuple(row for row in map(end.end_row, parts) if row is not None)
                if rows:
                    result.append((node, name, rows))
        return result
