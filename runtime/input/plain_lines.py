"""Lets the engine read the plain lines of a table: see `table_lines.rs`.

That serves `load`, the files of `--feed`, and sources.

The engine reads CSV and TSV, 1,000 lines at a time.  It knows `int`, `float`, `bool`, `str`,
`Decimal`, `date`, `datetime` and `UUID`, also with choices, defaults or None.  Python reads a batch
with any other cell, such as one with spaces around it, or a time without a zone.  Python also reads
JSON and `--postgresql` files.  That is slower, and gives the same rows and errors.
"""

from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

import msgpack

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.scalars import from_extension
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.evaluate.reference.expressions import pack_value
from bloomish.runtime.input.cell_parsing import NULLS, NumberParser, may_be_empty, non_null_type
from bloomish.runtime.input.csv_layout import ABSENT
from bloomish.runtime.input.record_splitting import CsvDialect

if ENGINE := is_engine_built():
    from bloomish import _engine

_KINDS = ("int", "float", "bool", "str", "Decimal", "date", "datetime", "UUID")
_BOOLS = ("true", "false", "t", "f", "1", "0", "True", "False", "TRUE", "FALSE")


@dataclass(frozen=True)
class Packing:
    """How a caller packs rows, and the places of the columns whose values it also needs."""

    pack: Callable[[object], bytes]
    unpack: Callable[[bytes], Any]
    wanted: Container[int | None]


WHOLE_ROWS = Packing(
    pack_value,
    partial(msgpack.unpackb, use_list=False, ext_hook=from_extension),
    wanted=range(limits.CELLS),
)
"""For a caller that needs the values of all columns."""


class PackedRows(NamedTuple):
    """The bytes of some rows, one row after the other, and the size of each."""

    data: bytes
    sizes: Sequence[int]


class CellSource(NamedTuple):
    """A column, the place of its cell, how Python packs that cell, and whether Python needs it."""

    column: ir.Column
    place: int
    pack: Callable[[str], bytes]
    is_wanted: bool


class _Column(NamedTuple):
    kind: str
    """The type as which the engine parses cells; "" if it takes only the `known` ones."""
    place: int | None
    """A column that the file lacks has no place.  Its cell counts as empty."""
    known: list[tuple[str, bytes]]
    """Some cells with their packed values."""
    is_wanted: bool


def native_reader(
    sources: Sequence[CellSource], width: int, dialect: CsvDialect, numbers: NumberParser
) -> _engine.TableLines | None:
    """Return the engine's reader for lines of `width` cells, if it can read all these columns."""
    if not ENGINE or dialect.separator not in ",;\t|" or width >= limits.CELLS:
        return None
    columns = []
    for column, place, pack, is_wanted in sources:
        type_ = non_null_type(column) or column.type
        if not isinstance(type_, ir.Plain) or type_.name not in _KINDS:
            return None
        kind = "" if type_.choices or numbers.may_be_misread(type_.name) else type_.name
        cells = [*map(str, type_.choices), *type_.members]
        cells += NULLS if place == ABSENT or may_be_empty(column) else ()
        cells += _BOOLS if kind == "bool" else ()
        known = []
        for cell in cells:
            with suppress(ValueError):
                known.append((cell, pack(cell)))
        columns.append(_Column(kind, None if place == ABSENT else place, known, is_wanted))
    return _engine.TableLines(columns, width, ord(dialect.separator), dialect.quoting)
