"""The watermarks of a program: `assume("ends", watermark, below="time")`."""

from collections.abc import Mapping
from typing import NamedTuple

from bloomish import ir

TIMES = frozenset(map(ir.Plain, ("int", "float", "Decimal", "date", "datetime", "timedelta")))


def is_time_type(type_: ir.Type) -> bool:
    """Return whether the values of a type can be the times of a stream, or its windows."""
    return type_ in TIMES


class DeclaredWatermark(NamedTuple):
    """A row of `input` says that the `covered` inputs get no more rows with a smaller time."""

    input: str
    place: int
    """The column of the input that has the time."""
    type: ir.Type
    covered: Mapping[str, int]
    """The other inputs that have a column with the watermark's name and type, each with that
    column's position."""


def declared_watermarks(program: ir.Program) -> list[DeclaredWatermark]:
    """Return the watermarks that a program declares."""
    inputs = {
        collection.name: collection.columns
        for collection in program.collections
        if collection.kind == "input"
    }
    stated = [assumption for assumption in program.assumptions if assumption.kind == "watermark"]
    ending = {
        assumption.collection
        for assumption in program.assumptions
        if assumption.kind in ("watermark", "ends")
    }
    found = []
    for assumption in stated:
        (name,) = assumption.key
        own = inputs[assumption.collection]
        place = next((place for place, column in enumerate(own) if column.name == name), 0)
        covered = {
            input: at
            for input, columns in inputs.items()
            for at, column in enumerate(columns)
            if input not in ending and (column.name, column.type) == (name, own[place].type)
        }
        found.append(DeclaredWatermark(assumption.collection, place, own[place].type, covered))
    return found
