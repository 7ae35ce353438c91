"""Parses a record of a change log into a `Change`, whatever its form.

A change depends only on its own record.  Its values are still as the producer has written them.

A plain object with `"__deleted": "false"` does not delete by its `op`.
"""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from typing import Any, Literal, NamedTuple
from uuid import UUID

from bloomish import ir
from bloomish.checks.change_log_lookup import DELETE, OPERATION
from bloomish.runtime.input.cell_parsing import parse_json
from bloomish.runtime.input.csv_layout import normalize_name
from bloomish.runtime.input.record_parsing import UnreadableRecord, parse_record
from bloomish.runtime.operate.pipes.avro_schemas import AvroRecord
from bloomish.runtime.operate.pipes.change_producers import (
    UNKNOWN,
    Position,
    Producer,
    producer_of,
)
from bloomish.runtime.operate.pipes.logical_types import JSON
from bloomish.runtime.operate.pipes.source_sink_interface import Record
from bloomish.runtime.operate.pipes.value_conversion import FAULTS, field_schemas, plain_name

PLACEHOLDER = "__debezium_unavailable_value"
"""What Debezium writes for a large value of PostgreSQL that an update has not changed."""
PLACEHOLDER_BYTES = PLACEHOLDER.encode()
PLACEHOLDER_SCALARS = (
    PLACEHOLDER,
    PLACEHOLDER_BYTES,
    b64encode(PLACEHOLDER_BYTES).decode(),
    PLACEHOLDER_BYTES.hex(),
)
PLACEHOLDER_UUID = UUID("b68a35a7-17ad-35b3-af2a-ae46edb4545a")
"""The UUID of version 3 that Java derives from the placeholder."""
UNAVAILABLE = (
    *PLACEHOLDER_SCALARS,
    *([scalar] for scalar in PLACEHOLDER_SCALARS),
    list(PLACEHOLDER_BYTES),
    [PLACEHOLDER_UUID],
    [str(PLACEHOLDER_UUID)],
    {PLACEHOLDER: PLACEHOLDER},
    f'{{"{PLACEHOLDER}":"{PLACEHOLDER}"}}',
)
"""The placeholder in a text, in bytes, in an array of these, ints or UUIDs, and in an `hstore`."""
_ADDED_POSITIONS = {
    prefix + name for prefix in ("__", "__source_") for name in ("lsn", "pos", "connector")
}


class RowImage(NamedTuple):
    """A row or a key in a record.  A field that fills a column has the name of that column."""

    fields: Mapping[str, Any]
    schemas: Mapping[str, Any]
    """The schema of each field, if the producer has given one."""


class ChangeColumns:
    """The columns of a change log."""

    def __init__(self, input: ir.Collection, key: Sequence[str], time: int) -> None:
        self.key = key
        self.time = input.columns[time].name
        self.types = {column.name: column.type for column in input.columns}
        self.kinds = {column.name: plain_name(column.type) for column in input.columns}
        """The name of each column's type, or "" if it has none."""
        self._renamings = lru_cache(256)(self._find_renamings)

    def image_of(self, fields: Mapping[str, Any], schema: Any) -> RowImage:
        """Return an object with its schema as a row."""
        parts: Sequence[Mapping[str, Any]] = fields, field_schemas(schema)
        if names := self._renamings(tuple(fields)):
            parts = [{names.get(name, name): part[name] for name in part} for part in parts]
        return RowImage(*parts)

    def in_one_form(self, row: RowImage, producer: Producer) -> RowImage:
        """Return a row in which the types that a producer writes in two forms fit their columns."""
        if not producer.has_numeric_bools:
            return row
        fields, schemas = dict(row.fields), dict(row.schemas)
        for name, value in row.fields.items():
            kind = self.kinds.get(name)
            if kind == "bool" and type(value) is int and value in (0, 1):
                fields[name] = bool(value)
            elif kind == "int" and type(value) is bool:
                fields[name] = int(value)
            elif kind in ("Json", "", "List") and producer.has_plain_json and type(value) is str:
                if name in schemas and "name" not in schemas[name]:
                    with suppress(ValueError):
                        parse_json(value)
                        schemas[name] = {**schemas[name], "name": JSON}
        return RowImage(fields, schemas)

    def table_fields(self, row: RowImage | None) -> dict[str, Any]:
        """Return the fields of a row, but not those that a transformation may have added."""
        return {
            name: value
            for name, value in (row.fields if row else {}).items()
            if name in self.key or not (name in (OPERATION.name, self.time) or name[:2] == "__")
        }

    def _find_renamings(self, fields: tuple[str, ...]) -> dict[str, str]:
        """Return the column of each field that spells its name in another way."""
        unfilled = {normalize_name(name): name for name in self.kinds if name not in fields}
        others = {name: normalize_name(name) for name in fields if name not in self.kinds}
        return {name: unfilled[normal] for name, normal in others.items() if normal in unfilled}


@dataclass
class Change:
    """What one record says about a table."""

    columns: ChangeColumns
    record: Record
    value: Any
    """The value of the record, or what a decoder has made of it."""
    form: Literal["envelope", "row", "tombstone", "other", "undecoded"]
    """The last two have only a `value`.  That is an array, or says why the record is unreadable."""
    operation: Any = None
    old: RowImage | None = None
    new: RowImage | None = None
    may_have_fillers: bool = False
    """Whether Debezium has written `old`."""
    position: Mapping[str, Any] = field(default_factory=dict)
    """Where the database has logged the change: Debezium's `source`, with `ts_ms`."""
    producer: Producer = UNKNOWN
    processing: Mapping[str, Any] = field(default_factory=dict)
    """When Debezium has processed the change: the envelope's own `ts_ms` and `ts_us`."""
    is_from_debezium: bool = False
    """Whether the record has a schema or a field that shows this."""

    @property
    def has_fillers(self) -> bool:
        """Whether Debezium may have made up the old values that the database has not logged."""
        return self.may_have_fillers and self.producer.omits_old_values

    @cached_property
    def log_position(self) -> Position | None:
        """The position in the database's log, if the record has one that is understood."""
        return self.producer.position_of(self.position)

    @property
    def key_decides_partition(self) -> bool:
        """Whether all changes of its declared key are known to have the same record key."""
        return self.key is not None and self.key.fields.keys() <= {*self.columns.key}

    @cached_property
    def key(self) -> RowImage | None:
        """The key of the record, if it can be read.  It need not be the declared key."""
        with suppress(*FAULTS):
            return self._parse_key()
        return None

    def _parse_key(self) -> RowImage | None:
        first = self.columns.key[0]
        key = self.record.key
        key = key.decode() if isinstance(key, bytes) else key
        schema = None
        with suppress(ValueError):
            parsed = parse_record(key)
            if isinstance(parsed, dict | str) or self.columns.kinds[first] != "str":
                key, schema = _without_schema(parsed)
        if isinstance(key, dict):
            return self.columns.image_of(key, schema)
        if key is None or str(key).startswith("Struct{"):  # Kafka Connect's `StringConverter`
            return None
        # A single value has no name.  The row shows whether it belongs to another field.
        row = self.columns.table_fields(self.new or self.old)
        names = [name for name in (first, *row) if name in row and str(row[name]) == str(key)]
        if row.get(first) is None or row[first] in UNAVAILABLE:
            names.append(first)
        return RowImage({names[0]: key}, {names[0]: schema or {}}) if names else None


def parse_change(columns: ChangeColumns, value: Any, record: Record) -> Change:
    """Return the change in the value of a record."""
    if isinstance(value, UnreadableRecord):
        return Change(columns, record, value, "undecoded")
    try:
        payload, schema = _without_schema(parse_record(value))
        if isinstance(payload, str):  # the producer has encoded its JSON twice
            payload = parse_record(payload)
        if payload is None:
            return Change(columns, record, value, "tombstone", DELETE)
        if not isinstance(payload, dict):
            return Change(columns, record, payload, "other")
        if _is_envelope(payload):
            change = _parse_envelope(Change(columns, record, value, "envelope"), payload, schema)
        else:
            change = _parse_plain_row(Change(columns, record, value, "row"), payload, schema)
        change.producer = producer = producer_of(change.position)
        change.is_from_debezium |= producer is not UNKNOWN
        change.old = change.old and columns.in_one_form(change.old, producer)
        change.new = change.new and columns.in_one_form(change.new, producer)
        return change
    except FAULTS as fault:
        return Change(columns, record, UnreadableRecord(str(fault), value), "other")


def _parse_envelope(change: Change, envelope: Mapping[str, Any], schema: Any) -> Change:
    schemas = field_schemas(schema)
    change.operation = envelope["op"]
    if isinstance(before := envelope.get("before"), dict):
        change.old = change.columns.image_of(before, schemas.get("before"))
    if isinstance(after := envelope.get("after"), dict):
        change.new = change.columns.image_of(after, schemas.get("after"))
    change.may_have_fillers = True
    change.position = {"ts_ms": envelope.get("ts_ms"), **(envelope.get("source") or {})}
    change.processing = envelope
    change.is_from_debezium = bool(schemas) or "connector" in change.position
    return change


def _parse_plain_row(change: Change, fields: Mapping[str, Any], schema: Any) -> Change:
    """Parse a row.  Debezium's `ExtractNewRecordState` may have added fields to it."""
    row = change.columns.image_of(fields, schema)
    is_flagged = fields.get("__deleted") in ("true", True)
    change.operation = DELETE if is_flagged else _operation_of(fields, row)
    change.is_from_debezium = _is_unwrapped(fields) or (
        bool(row.schemas) and str(schema.get("name")).endswith(".Value")
    )
    change.old, change.new = (row, None) if change.operation == DELETE else (None, row)
    change.may_have_fillers = is_flagged or "__op" in fields
    if not _ADDED_POSITIONS.isdisjoint(fields):
        added = {name[2:]: value for name, value in fields.items() if name[:2] == "__"}
        change.processing = added
        # Without `source_`, a time is that of the envelope.
        change.position = {
            name.removeprefix("source_"): value
            for name, value in added.items()
            if not name.startswith("ts_")
        }
    return change


def _operation_of(fields: Mapping[str, Any], row: RowImage) -> Any:
    """Return what a row does that is not flagged as deleted.  Its table may have a column `op`."""
    if fields.get("__op") is not None:
        return fields["__op"]
    own = row.fields.get(OPERATION.name, "u")
    is_kept = fields.get("__deleted") in ("false", False)
    return "u" if is_kept and own not in ("c", "r") else own


def _is_unwrapped(fields: Mapping[str, Any]) -> bool:
    return "__op" in fields or "__deleted" in fields


def _is_envelope(value: Mapping[str, Any]) -> bool:
    if _is_unwrapped(value):  # its table may have the columns `op` and `after`
        return False
    has_rows = isinstance(value.get("after") or value.get("before"), dict)
    return "op" in value and (has_rows or isinstance(value.get("source"), dict))


def _without_schema(value: Any) -> tuple[Any, Any]:
    """Return a value, and its schema from Avro or from the wrapper of Kafka Connect's JSON."""
    if isinstance(value, AvroRecord):
        return value, value.schema
    if isinstance(value, dict) and value.keys() == {"schema", "payload"}:
        return value["payload"], value["schema"]
    return value, None
