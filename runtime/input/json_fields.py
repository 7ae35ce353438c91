"""Fits the JSON objects of a source to its columns and records.

Producers add fields, and leave out those that have no value.  So at every depth, an unknown field
is ignored, and a missing field gets its default, or None if its type allows that.  But a record is
refused if an unknown field resembles a missing one.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any

from bloomish import ir
from bloomish.lattices.records_and_enums import default_values
from bloomish.lattices.values import Values
from bloomish.runtime.input.csv_layout import ABSENT, ColumnNames, format_names
from bloomish.runtime.input.json_values import json_shape, json_value

FieldDefaults = Mapping[str, Mapping[str, Any]]
"""For each record type, by `record_key`: the defaults of its fields."""
Fit = Callable[[Any], Any]
NOTES = 10
"""How many notes one kind of object gives at most."""
log = logging.getLogger("bloomish.text")


def record_key(record: ir.TupleOf) -> str:
    """Return a name that tells a record type from others."""
    return " ".join((record.record, *record.fields))


def find_field_defaults(type_: ir.Type) -> dict[str, dict[str, Any]]:
    """Return the defaults of all records in a type.  This process must have loaded the program."""
    found: dict[str, dict[str, Any]] = {}
    for part in json_shape(type_)[1]:
        found |= find_field_defaults(part)
    if isinstance(type_, ir.TupleOf) and type_.fields:
        types = dict(zip(type_.fields, type_.items, strict=True))
        defaults = found[record_key(type_)] = {}
        for name, value in default_values(type_).items():
            with suppress(ValueError):  # such as `note: str = None`
                defaults[name] = Values().conform_value(value, types[name])
    return found


def json_defaults(names: ColumnNames, columns: Sequence[ir.Column]) -> dict[str, Any]:
    """Return the JSON value of each column that may be missing."""
    types = {column.name: column.type for column in columns}
    return {
        name: None if value is None else json_value(value, types[name])
        for name, value in names.defaults.items()
    }


class ObjectFitter:
    """Turns JSON objects into arrays with one value for each column.  `where` is for notes."""

    def __init__(self, where: str, columns: Sequence[ir.Column], records: FieldDefaults) -> None:
        self._where = where
        self._names = ColumnNames(columns)
        self._defaults = json_defaults(self._names, columns)
        fits = (
            _fit_for_type(f"{where}, {column.name}", column.type, records) for column in columns
        )
        self._nested = [(place, fit) for place, fit in enumerate(fits) if fit]
        self._noted = set[tuple[str, str]]()
        self._plan = lru_cache(256)(self._find_plan)
        self.is_flat = not (self._defaults or self._nested)
        """Whether all fields are required, and none has a record."""

    def fit(self, value: Any) -> Any:
        """Return an object or an array as an array.  Raise ValueError if it lacks a column."""
        if isinstance(value, dict):
            given = [*value.values()]
            plan = self._plan(tuple(value))
            value = [default if place == ABSENT else given[place] for place, default in plan]
        if (
            self._nested
            and isinstance(value, list | tuple)
            and len(value) == len(self._names.names)
        ):
            value = [*value]
            for place, fit in self._nested:
                try:
                    value[place] = fit(value[place])
                except ValueError as fault:
                    raise ValueError(f"in {self._names.names[place]}: {fault}") from None
        return value

    def _find_plan(self, keys: tuple[Any, ...]) -> list[tuple[int, Any]]:
        """Return for each column its place among some keys, and its default."""
        fields = [*map(str, keys)]
        order, unknown = self._names.match_header(fields, is_open=True)
        for field, name in self._names.misspellings(fields).items():
            raise ValueError(f"it lacks {name}, and its unknown field {field!r} may mean that")
        places = dict(zip(self._names.names, order, strict=True))
        missing = [name for name, place in places.items() if place == ABSENT]
        if missing and unknown:  # one of these may be a misspelling of the other
            self._note(format_names(missing), format_names(unknown))
        return [(place, self._defaults.get(name)) for name, place in places.items()]

    def _note(self, missing: str, unknown: str) -> None:
        if (missing, unknown) not in self._noted and len(self._noted) < NOTES:
            self._noted.add((missing, unknown))
            log.warning(
                "NOTE: %s: a record lacks %s, so the default applies. Its unknown fields are %a",
                self._where,
                missing,
                unknown,
            )


def _fit_for_type(where: str, type_: ir.Type, records: FieldDefaults) -> Fit | None:
    """Return the function that fits the values of a type, or None if the type has no record."""
    kind, parts = json_shape(type_)
    if isinstance(type_, ir.TupleOf) and type_.fields:
        defaults = records.get(record_key(type_), {})
        columns = [
            ir.Column(name, part, default=(defaults[name],) if name in defaults else ())
            for name, part in zip(type_.fields, parts, strict=True)
        ]
        return ObjectFitter(where, columns, records).fit
    fits = [_fit_for_type(where, part, records) for part in parts]
    if not any(fits):
        return None
    last = fits[-1] or _unchanged

    def fit(value: Any) -> Any:
        if kind == "optional":
            return last(value)
        if kind == "object" and isinstance(value, dict):
            return {key: last(item) for key, item in value.items()}
        if kind == "list" and isinstance(value, list | tuple):
            return [*map(last, value)]
        if kind == "tuple" and isinstance(value, list | tuple) and len(value) == len(fits):
            return [(part or _unchanged)(item) for part, item in zip(fits, value, strict=True)]
        return value

    return fit


def _unchanged(value: Any) -> Any:
    return value
