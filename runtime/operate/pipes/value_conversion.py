"""Converts values by their producer's schema into what their columns take.

A schema has the form in which Kafka Connect writes it in JSON; `avro_schemas.py` gives Avro's that
form.  The type of the column matters, too: an `int` column gets the number of a timestamp as it is.
"""

import logging
import re
from collections.abc import Mapping, Sequence
from datetime import time
from decimal import Decimal
from functools import lru_cache
from typing import Any

from bloomish import ir
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.input.cell_parsing import parse_json
from bloomish.runtime.input.csv_layout import normalize_name
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes import logical_types
from bloomish.runtime.operate.pipes.avro_schemas import AvroRecord, choose_branch

Schema = Mapping[str, Any]
FAULTS = ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError
"""What a record of the wrong form may raise."""
_NUMBERS = "Decimal", "float", "int"
_TIMES = "date", "datetime", "timedelta"
_UNTYPED = "Json", "Any"
_DECIMAL_TEXT = re.compile(r"-?\d{1,1000}(\.\d{1,1000})?", re.ASCII)
log = logging.getLogger("bloomish.text")


def plain_name(type_: ir.Type) -> str:
    """Return the name of a type, whether it is optional or not, or "" if it has none."""
    return getattr(required_type(type_), "name", "")


def field_schemas(schema: Schema | None) -> dict[str, Any]:
    """Return the schema of each field of a struct."""
    return {part["field"]: part for part in schema.get("fields", ())} if schema else {}


def convert_avro_records(records: Sequence[Any], columns: Sequence[ir.Column]) -> Sequence[Any]:
    """Return the records of an input.  Those from Avro are converted, or are `UnreadableRecord`."""
    if AvroRecord not in map(type, records):
        return records
    types = {column.name: column.type for column in columns}

    def convert(record: AvroRecord) -> Any:
        try:
            return _convert_struct(record, types, record.schema, "")
        except FAULTS as fault:
            return UnreadableRecord(str(fault), record)

    return [convert(record) if type(record) is AvroRecord else record for record in records]


def convert_change_field(value: Any, type_: ir.Type, schema: Schema, name: str) -> Any:
    """Return a field of a change for its column.  Raise one of `FAULTS`.

    Debezium's days, bytes and some of its decimals can be read without a schema.
    """
    kind = plain_name(type_)
    if schema:
        value = _convert(value, type_, schema, name)
    if kind == "date" and type(value) is int:
        return logical_types.day_of(value)
    if kind == "bytes" and isinstance(value, str):
        return logical_types.bytes_of(value)
    if kind in _NUMBERS and isinstance(value, dict) and value.keys() == {"scale", "value"}:
        value = logical_types.decimal_of(value, {})
    return _fit_decimal(value, kind) if kind in _NUMBERS else value


def read_decimal_texts(value: Any, type_: ir.Type) -> Any:
    """Return the texts of `decimal.handling.mode=string` as numbers, for ints and floats."""
    kind = plain_name(type_)
    if kind in ("int", "float") and isinstance(value, str) and _DECIMAL_TEXT.fullmatch(value):
        number = _fit_decimal(Decimal(value), kind)
        return number if type(number).__name__ == kind else value
    if isinstance(value, list):
        shape, parts = json_shape(required_type(type_))
        if shape == "list":
            return [read_decimal_texts(item, parts[0]) for item in value]
    return value


def _convert(value: Any, type_: ir.Type, schema: Schema, where: str) -> Any:
    if value is None:
        return None
    schema = choose_branch(schema, value)
    type_ = required_type(type_)
    name = schema.get("name")
    if not name and "scale" in (schema.get("parameters") or ()) and schema["type"] == "bytes":
        name = "decimal"
    # The name of a struct or an enum is usually that of a table, or of a class.
    is_class = "fields" in schema or schema.get("type") == "enum"
    if name and (not is_class or name in logical_types.DECIMALS):
        try:
            value = _convert_logical(value, plain_name(type_), schema, name, where)
        except FAULTS as fault:
            why = "it is out of range" if isinstance(fault, OverflowError) else fault
            raise ValueError(f"{where} has the {name} {truncated_repr(value)}: {why}") from None
    if isinstance(value, dict | list):
        return _convert_parts(value, type_, schema, where)
    if schema.get("type") == "bytes" and plain_name(type_) == "bytes":
        return logical_types.bytes_of(value)
    return value


def _convert_parts(value: Any, type_: ir.Type, schema: Schema, where: str) -> Any:
    """Convert the parts of an array, a map or a struct."""
    shape, parts = json_shape(type_)
    if plain_name(type_) in _UNTYPED:
        parts = (type_,)
    if not parts:
        return value
    if isinstance(value, list) and "items" in schema:
        types = parts if shape == "tuple" else [parts[-1]] * len(value)
        if len(types) == len(value):
            pairs = zip(value, types, strict=True)
            return [_convert(item, part, schema["items"], where) for item, part in pairs]
    elif isinstance(value, dict):
        names = type_.fields if isinstance(type_, ir.TupleOf) else ()
        by_name = dict(zip(names, parts, strict=True)) if names else dict.fromkeys(value, parts[-1])
        return _convert_struct(value, by_name, schema, f"{where}.")
    return value


def _convert_struct(
    value: Mapping[str, Any], types: Mapping[str, ir.Type], schema: Schema, prefix: str
) -> dict[str, Any]:
    """Convert the fields that have a type, however they spell its name."""
    converted = dict(value)
    schemas = field_schemas(schema)
    for name, item in value.items():
        part = schemas.get(name) or schema.get("values")
        if not part or not ("name" in part or isinstance(item, dict | list) or _is_encoded(part)):
            continue
        spellings = (types[one] for one in types if normalize_name(one) == normalize_name(name))
        if type_ := types.get(name) or next(spellings, None):
            converted[name] = _convert(item, type_, part, f"{prefix}{name}")
    return converted


def _is_encoded(schema: Schema) -> bool:
    return schema.get("type") in ("bytes", "union")


def _convert_logical(value: Any, kind: str, schema: Schema, name: str, where: str) -> Any:
    """Return a value of a logical type for a kind of column."""
    if name in logical_types.DECIMALS:
        is_taken_apart = kind == "bytes" or (isinstance(value, dict) and not kind)
        if is_taken_apart:
            return value
        return _fit_decimal(logical_types.decimal_of(value, schema), kind)
    if name in logical_types.TIMES:
        return _convert_time(value, kind, name) if kind in _TIMES else value
    if name == logical_types.JSON:
        return value if kind in ("str", "Any") else parse_json(value)
    if name == logical_types.BITS and kind in ("int", "str"):
        number = int.from_bytes(logical_types.bytes_of(value), "little")
        return number if kind == "int" else _bit_text(number, schema)
    is_known = name in logical_types.SELF_DESCRIBING or name == logical_types.BITS
    if _needs_interpretation(value, kind, schema):
        if is_known:
            raise ValueError(f"a {kind} column cannot take that")
        raise ValueError(
            "that logical type is unknown. Convert it in a decoder, or give the column the type "
            "in which it is encoded"
        )
    if not is_known and type(value) in (int, float, str, bytes, list, dict):
        _note_unknown(where, name)
    return value


def _needs_interpretation(value: Any, kind: str, schema: Schema) -> bool:
    """Return whether a column would have to guess a unit, a scale or an encoding."""
    if schema.get("type") == "bytes":
        return kind not in ("bytes", "str", *_UNTYPED) and isinstance(value, str | bytes)
    return isinstance(value, int | float) and kind in (*_TIMES, "Decimal")


def _convert_time(value: Any, kind: str, name: str) -> Any:
    if isinstance(value, time):  # the reader of Avro converts the types that it knows
        value = logical_types.since_midnight(value)
    elif isinstance(value, int | float | str):
        value = logical_types.TIMES[name](value)
    if type(value).__name__ != kind:
        raise ValueError(f"that needs a {type(value).__name__} column, not a {kind} column")
    return value


def _fit_decimal(value: Any, kind: str) -> Any:
    if not isinstance(value, Decimal):
        return value
    if kind in ("str", "Json"):
        return f"{value:f}"
    if kind == "int" and value == int(value):
        return int(value)
    return float(value) if kind in ("int", "float") else value


def _bit_text(number: int, schema: Schema) -> str:
    length = int(schema["parameters"]["length"])
    if length > 2**16:  # Debezium writes the greatest int for `bit varying`
        raise ValueError("its length is unknown, so declare the column as int or bytes")
    return f"{number:0{length}b}"


@lru_cache(256)
def _note_unknown(where: str, name: str) -> None:
    log.warning("NOTE: %a has the unknown logical type %a, and is read as it is", where, name)


@lru_cache(1_024)
def required_type(type_: ir.Type) -> ir.Type:
    """Return a type without its None."""
    kind, parts = json_shape(type_)
    return required_type(parts[0]) if kind == "optional" else type_
