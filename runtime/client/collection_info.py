"""What a client knows about a collection of its node, and how the rows travel.

MessagePack has neither sets nor tuples.  So sets and maps are sent as arrays.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache, partial
from typing import Any, cast

from bloomish import ir
from bloomish.ir.json import decode_value
from bloomish.ir.json_documents import has_json
from bloomish.ir.service_structure import ANSWER, SERVING
from bloomish.lattices.builtin_lattice_types import expand_fully, is_optional
from bloomish.lattices.records_and_enums import class_converter, named_tuple_of
from bloomish.lattices.values import Conform, Values
from bloomish.runtime.client.json_argument_conversion import with_encoded_json
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.framing import REQUEST

_SETS = ("SetUnion", "Antichain")
"""The lattices whose values arrive as arrays, and are sets."""


@dataclass(frozen=True)
class CollectionInfo:
    """What a node tells its clients about a collection."""

    kind: str
    columns: tuple[ir.Column, ...]

    @classmethod
    def of(cls, kind: str, columns: Sequence[tuple[str, Any, bool]]) -> CollectionInfo:
        """Return the collection that a WELCOME message describes as plain data."""
        return cls(kind, _parse_columns(tuple(columns)))

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The names of the columns."""
        return tuple(column.name for column in self.columns)

    @cached_property
    def arguments(self) -> int | None:
        """How many values a question to this collection has, or None if it takes no questions."""
        takes_questions = self.kind == "input" and self.names[:1] == (REQUEST,)
        return len(self.names) - 1 if takes_questions else None

    @cached_property
    def may_hold_dicts(self) -> tuple[bool, ...]:
        """For each column, whether it may hold dicts.  The tuple is empty if no column may."""
        found = tuple(
            has_json(column.type) or _contains_lattice(column.type, "MapUnion")
            for column in self.columns
        )
        return found if any(found) else ()

    @cached_property
    def column_converters(self) -> tuple[Conform, ...]:
        """For each column, the function that converts a received value to the column's type.

        The tuple is empty if no column needs a conversion.
        """
        found = [_converter_for(column.type) for column in self.columns]
        return tuple(form or (lambda value: value) for form in found) if any(found) else ()

    @cached_property
    def record_converter(self) -> Conform:
        """The function that converts a complete record to the type of the first column."""
        type_ = self.columns[0].type
        if not _contains_lattice(type_, *_SETS) and (cls := named_tuple_of(type_)):
            return partial(tuple.__new__, cls)  # this needs no Python code per row
        return self.column_converters[0] if self.column_converters else cast(Conform, tuple)

    def sendable(self, rows: Sequence[Sequence[object]]) -> Sequence[Sequence[object]]:
        """Return the rows with maps as lists of pairs, and with JSON values encoded."""
        may_hold_dicts = self.may_hold_dicts
        if not may_hold_dicts:
            return rows
        return [
            [
                _dicts_as_pairs(with_encoded_json(value, column.type)) if convert else value
                for column, convert, value in zip(self.columns, may_hold_dicts, row, strict=True)
            ]
            if len(row) == len(may_hold_dicts)
            else row
            for row in rows
        ]

    def convert_received_rows(self, rows: list[Row]) -> list[Row]:
        """Convert the values in received rows to the sets, records and Enums of their columns."""
        forms = self.column_converters
        if not forms:
            return rows
        return [tuple(form(value) for form, value in zip(forms, row, strict=True)) for row in rows]


UNKNOWN = CollectionInfo("", ())
"""Stands for a collection that the node does not have."""


def collections_from_welcome(welcome: Mapping[str, Any]) -> dict[str, CollectionInfo]:
    """Return the collections that a WELCOME message describes.

    For the calls of a service, the columns include their defaults and former names.
    """
    found = {
        name: CollectionInfo.of(*description)
        for name, description in welcome["collections"].items()
    }
    for name, declared in welcome.get("parameters", {}).items():
        operation = name.removesuffix(f".{ANSWER}")
        returns = found.get(f"{SERVING}.returns.{operation}")  # a brief welcome lacks it
        if operation != name and returns is not None:
            (row,) = returns.columns
            assert isinstance(row.type, ir.TupleOf)
            columns = tuple(map(ir.Column, row.type.fields, row.type.items))
            found[name] = CollectionInfo("scratch", columns)
        if name in found:
            columns = tuple(
                _with_declared_default(column, declared.get(column.name))
                for column in found[name].columns
            )
            found[name] = CollectionInfo(found[name].kind, columns)
    return found


def _with_declared_default(column: ir.Column, declared: Sequence[str] | None) -> ir.Column:
    if declared is None:
        return column
    default, was = declared
    return replace(column, default=tuple(map(decode_value, json.loads(default))), was=was)


@lru_cache(4096)  # each connection to a node describes the same hundreds of collections
def _parse_columns(columns: tuple[tuple[str, Any, bool], ...]) -> tuple[ir.Column, ...]:
    return tuple(ir.Column(name, _parse_type(plain), key) for name, plain, key in columns)


def _parse_type(plain: Any) -> ir.Type:
    if isinstance(plain, str):
        return ir.Plain(plain)
    name, *args = plain
    if name == "choices":
        return ir.Plain(args[0], None, tuple(args[1]), args[2], tuple(args[3]))
    if name == "of":
        return ir.Plain(args[0], _parse_type(args[1]), python=args[2])
    if name == "record":
        record, fields, *items = args
        return ir.TupleOf(tuple(map(_parse_type, items)), record, tuple(fields.split()))
    parts = tuple(_parse_type(arg) for arg in args)
    return ir.TupleOf(parts) if name == "tuple" else ir.Lattice(name, parts)


def _converter_for(type_: ir.Type) -> Conform | None:
    """Return the function that converts a received value to this type, if one is needed."""
    named = class_converter(type_, {}, {})
    if not _contains_lattice(type_, *_SETS):
        return named
    conform = Values().conform(type_)
    return conform if named is None else lambda value: named(conform(value))


def _contains_lattice(type_: ir.Type, *lattices: str) -> bool:
    """Return whether a type has one of these lattices in it."""
    if isinstance(type_, ir.Plain):
        return type_.of is not None and _contains_lattice(type_.of, *lattices)
    if isinstance(type_, ir.TupleOf):
        return any(_contains_lattice(item, *lattices) for item in type_.items)
    core = expand_fully(type_)
    return core.name in lattices or any(_contains_lattice(part, *lattices) for part in core.args)


def _dicts_as_pairs(value: object) -> object:
    if isinstance(value, dict):
        return [(_dicts_as_pairs(key), _dicts_as_pairs(item)) for key, item in value.items()]
    if isinstance(value, (tuple, list, set, frozenset)):
        return [_dicts_as_pairs(item) for item in value]
    return value


def omitted_values(columns: Iterable[ir.Column]) -> dict[str, object]:
    """Return the columns that a caller may leave out, each with the value that it then has."""
    return {
        column.name: column.default[0] if column.default else None
        for column in columns
        if column.default or is_optional(column.type)
    }
