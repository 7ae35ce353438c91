"""How a service stores the data that a rollback has hidden: see `serving/core/hidden.py`."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.json import from_json, to_json
from bloomish.ir.service_structure import SERVING

HIDDEN_SHAPES = f"{SERVING}.hidden_shape"
"""The table with the text of each part."""
HIDDEN_ROWS = f"{SERVING}.hidden_row"
"""The table with the hidden cells of each key.

A row has four values: the name of a table, a key, a tuple with the other cells of each row that has
this key, and the number of a block.
"""
ANEW = "anew"
"""An edit lists under `TABLE anew` the rows that it deletes and inserts again.  They lose their
hidden values."""


class HiddenPart(NamedTuple):
    """The part of a table that a rollback has hidden: the whole table, or some of its columns."""

    shape: ir.Collection
    is_table: bool

    @staticmethod
    def read(text: str) -> HiddenPart:
        """Parse a part from the string that the method `text` returns."""
        program = from_json(text)
        return HiddenPart(program.collections[0], program.name == "table")

    @property
    def stored_text(self) -> str:
        """Return the string in which a service stores this part."""
        kind = "table" if self.is_table else "columns"
        return to_json(ir.Program(kind, (self.shape,), ()), spans=False)

    def __str__(self) -> str:
        if self.is_table:
            return f"the table {self.shape.name}"
        names = ", ".join(f"`{column.name}`" for column in self.shape.columns)
        return f"the column{'s' * (len(self.shape.columns) > 1)} {names} of {self.shape.name}"


def hidden_parts(tables: Mapping[str, Iterable[tuple[object, ...]]]) -> dict[str, HiddenPart]:
    """Map the name of each table to its hidden part, given the stored rows of a service."""
    rows = tables.get(HIDDEN_SHAPES, ())
    return {str(name): HiddenPart.read(str(text)) for name, text in rows}
