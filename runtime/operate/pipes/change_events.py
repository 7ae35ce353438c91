"""Reads the records of a change log: Debezium's envelopes, plain rows, and tombstones.

Each becomes an object with the columns of the input.  `record_admission.py` adds the sequence
number, and keeps the times of a partition from going back.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.change_log_lookup import DELETE, OPERATION, SEQUENCE
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import EPOCH, EXACT
from bloomish.runtime.input.csv_layout import normalize_name
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord, parse_record
from bloomish.runtime.input.time_parsing import UNITS
from bloomish.runtime.input.tombstone_defaults import zero_of
from bloomish.runtime.operate.pipes.source_sink_interface import Record

PLACEHOLDER = "__debezium_unavailable_value"
"""What Debezium writes for a large value of PostgreSQL that an update has not changed."""
PLACEHOLDER_BYTES = PLACEHOLDER.encode()
PLACEHOLDER_SCALARS = (PLACEHOLDER, PLACEHOLDER_BYTES, b64encode(PLACEHOLDER_BYTES).decode())
UNAVAILABLE = (
    *PLACEHOLDER_SCALARS,
    *([scalar] for scalar in PLACEHOLDER_SCALARS),
    list(PLACEHOLDER_BYTES),
    {PLACEHOLDER: PLACEHOLDER},
    f'{{"{PLACEHOLDER}":"{PLACEHOLDER}"}}',
)
"""The placeholder in a text, in bytes, in an array of these or of ints, and in an `hstore`."""
TIMESTAMP_UNITS = {
    "org.apache.kafka.connect.data.Timestamp": "ms",
    "io.debezium.time.Timestamp": "ms",
    "io.debezium.time.MicroTimestamp": "us",
    "io.debezium.time.NanoTimestamp": "ns",
}
FAULTS = ValueError, LookupError, TypeError, AttributeError, ArithmeticError
"""What a record of the wrong form may raise."""
SHORT = len('{"schema": null, "payload": null}  ')
MICROSECOND = timedelta(microseconds=1)


class LastChange(NamedTuple):
    """What a tombstone needs to know of the record before it.  A partition's state has it."""

    record_time: datetime | None = None
    deleted_key: str = ""
    """A hash of the record's key, if the record was a delete."""
    has_record_time: bool = False
    """Whether the time of the change was the timestamp of its record."""


class Tombstone(dict[str, Any]):
    """A delete from a record without a value.  Its time may be only an estimate."""


class ChangeReader:
    """Reads the changes for one input.  `unit` is that of its time column, if that has numbers."""

    def __init__(
        self,
        input: ir.Collection,
        key: Sequence[str],
        time: int,
        unit: str | None,
        reader: RecordReader,
        key_reader: RecordReader,
    ) -> None:
        self._input = input.name
        self._key = key
        self._time = input.columns[time]
        self._unit = unit
        self._reader = reader
        self._key_reader = key_reader
        self._types = {column.name: _plain_name(column.type) for column in input.columns}
        self._column_of = lru_cache(4_096)(self._find_column)
        filled = (*key, SEQUENCE.name, OPERATION.name, self._time.name)
        self._zeros = {
            column.name: zero_of(column.type)
            for column in input.columns
            if column.name not in filled and not column.default
        }

    def read(
        self, value: Any, record: Record, last: LastChange, latest: Any
    ) -> tuple[Any, LastChange]:
        """Return a change, `UnreadableRecord`, or None if there is nothing to do.

        Also return the new `last`.  `latest` is the time of the previous change, for a tombstone.
        """
        has_record_time = last.has_record_time
        try:
            payload, schema = _without_schema(parse_record(value))
            if payload is None:
                change = self._read_tombstone(record, last, latest)
            elif not isinstance(payload, dict):
                change = payload
            elif _is_envelope(payload):
                change = self._read_envelope(payload, schema, record)
                has_record_time = False
            else:
                change = self._read_plain_row(payload, schema, record)
                has_record_time = self._field_of(payload, self._time.name) is None
        except FAULTS as fault:
            change = UnreadableRecord(str(fault), value)
        is_delete = isinstance(change, dict) and change[OPERATION.name] == DELETE
        deleted_key = self._key_hash(record) if is_delete else ""
        return change, LastChange(record.time, deleted_key, has_record_time)

    def find_key(self, value: Any, record: Record) -> tuple[Any, ...] | None:
        """Return the key of an unreadable change, from its row or its record, or None."""
        if isinstance(value, UnreadableRecord):  # a decoder might have changed the key
            return None
        given: dict[str, Any] = {}
        with suppress(*FAULTS):
            fields, schema = _without_schema(parse_record(value))
            if _is_envelope(fields):
                side = "after" if fields.get("after") else "before"
                fields = fields[side]
                schema = _field_schemas(schema).get(side)
            given = self._convert_fields(fields, schema, skips_faults=True)
        with suppress(*FAULTS):
            given = self._with_key(given, record)
            (key,), _ = self._key_reader.rows([{name: given[name] for name in self._key}])
            return key if type(key) is tuple else None
        return None

    def read_clock(self) -> Any:
        """Return the present as a value of the time column, or None if its unit is unknown."""
        with suppress(BloomishError):
            return self._time_value(datetime.now(UTC))
        return None

    def _read_envelope(self, envelope: Any, schema: Any, record: Record) -> Any:
        operation = envelope["op"]
        if operation == "m":  # a message in PostgreSQL's log, which changes no row
            return None
        if operation not in ("c", "r", "u", DELETE):
            what = "a TRUNCATE" if operation == "t" else f"the operation {operation!r}"
            raise ValueError(f"{what} names no row, so it cannot be applied")
        side = "before" if operation == DELETE else "after"
        fields = envelope.get(side) or {}
        row = self._convert_fields(fields, _field_schemas(schema).get(side), operation == DELETE)
        milliseconds = (envelope.get("source") or {}).get("ts_ms", envelope.get("ts_ms"))
        moment = record.time if milliseconds is None else _moment_of(milliseconds, "ms")
        row[self._time.name] = self._time_value(moment)
        row[OPERATION.name] = operation
        return self._complete_delete(row, record) if operation == DELETE else row

    def _read_plain_row(self, fields: Any, schema: Any, record: Record) -> Any:
        is_flagged = fields.get("__deleted") in ("true", True)  # by ExtractNewRecordState
        is_delete = is_flagged or self._field_of(fields, OPERATION.name) == DELETE
        row = self._convert_fields(fields, schema, skips_faults=is_delete)
        if is_delete:
            row[OPERATION.name] = DELETE
        row.setdefault(OPERATION.name, "u")
        if row.get(self._time.name) is None:
            row[self._time.name] = self._time_value(record.time)
        return self._complete_delete(row, record) if is_delete else row

    def _field_of(self, fields: Mapping[str, Any], column: str) -> Any:
        """Return the value of the field that fills a column, or None."""
        similar = (value for field, value in fields.items() if self._column_of(field) == column)
        return fields[column] if column in fields else next(similar, None)

    def _read_tombstone(self, record: Record, last: LastChange, latest: Any) -> Any:
        if latest is None or last.deleted_key == self._key_hash(record):
            return None
        if record.time and last.has_record_time:
            latest = self._time_value(record.time)
        # The clock of the records may be far from that of the changes, so only a difference counts.
        elif record.time and last.record_time and record.time > last.record_time:
            passed = record.time - last.record_time
            if self._time.type in (ir.Plain("date"), ir.Plain("datetime")):
                latest += passed
            else:
                latest += self._time_value(EPOCH + passed)
        delete = {OPERATION.name: DELETE, self._time.name: latest}
        return Tombstone(self._complete_delete(delete, record))

    def _complete_delete(self, row: dict[str, Any], record: Record) -> dict[str, Any]:
        """Return a delete with all columns.  A database may log only the key of a deleted row."""
        given = self._with_key(row, record)
        (parsed,), _ = self._reader.rows([self._zeros | given])
        if isinstance(parsed, UnreadableRecord):  # Debezium's filler for a column may not fit it
            needed = (*self._key, OPERATION.name, self._time.name)
            given = {name: given[name] for name in needed if name in given}
        return self._zeros | given

    def _with_key(self, row: dict[str, Any], record: Record) -> dict[str, Any]:
        """Return the fields that have a value.  The record's key stands in for missing ones."""
        given = {name: value for name, value in row.items() if value is not None}
        has_key = all(name in given for name in self._key)
        return given if has_key else self._read_key(record.key) | given

    def _read_key(self, key: Any) -> dict[str, Any]:
        """Return the key columns from the key of a record: an object, or a single value."""
        if key is None:
            raise ValueError("it deletes a row, but has no key")
        value = key.decode() if isinstance(key, bytes) else key
        schema = None
        with suppress(ValueError):
            parsed, schema = _without_schema(parse_record(value))
            if isinstance(parsed, dict | str) or self._types[self._key[0]] != "str":
                value = parsed
        return self._convert_fields(
            value if isinstance(value, dict) else {self._key[0]: value}, schema
        )

    def _key_hash(self, record: Record) -> str:
        return blake2b(ascii((self._input, record.key)).encode(), digest_size=8).hexdigest()

    def _find_column(self, field: str) -> str:
        """Return the column that a field names, or else the field."""
        similar = (name for name in self._types if normalize_name(name) == normalize_name(field))
        return field if field in self._types else next(similar, field)

    def _convert_fields(
        self, fields: Mapping[str, Any], schema: Any, skips_faults: bool = False
    ) -> dict[str, Any]:
        """Return the fields of a row under the names of their columns.

        `skips_faults` leaves out a field that cannot be read.  A delete needs only its key.
        """
        schemas = _field_schemas(schema)
        row = {}
        for field, value in fields.items():
            name = self._column_of(field)
            if name not in self._types or (name != field and name in fields):
                row[field] = value
            elif skips_faults:
                with suppress(*FAULTS):
                    row |= self._convert_fields({field: value}, schema)
            elif value in UNAVAILABLE:
                raise ValueError(
                    f"the database has not logged the value of {field}, so this row stays stale. "
                    "Set REPLICA IDENTITY FULL, which helps only later changes. Then update this "
                    "row again"
                )
            else:
                row[name] = _convert_value(value, self._types[name], schemas.get(field, {}))
        return row

    def _time_value(self, moment: datetime | None) -> Any:
        """Return a moment as a value of the time column."""
        if moment is None:
            raise ValueError(f"missing: {self._time.name}")
        kind = self._types[self._time.name]
        if kind in ("datetime", "date"):
            return moment if kind == "datetime" else moment.date()
        if kind == "timedelta":
            return moment - EPOCH
        if self._unit is None:
            raise BloomishError(
                f"{self._input}.{self._time.name} gets the time of each change as a number, and "
                "its unit is unknown",
                cure="add `--time-unit s` or `--time-unit ms`, as the other inputs have it",
            )
        number = EXACT.scaleb(Decimal((moment - EPOCH) // MICROSECOND), -UNITS[self._unit])
        return {"int": int, "float": float, "Decimal": Decimal}[kind](number)


def may_be_tombstone(value: Any) -> bool:
    """Return whether a value is None, or may be the JSON for it, with or without a schema."""
    if isinstance(value, str | bytes):
        return len(value) < SHORT
    return value is None or (isinstance(value, dict) and value.get("payload", True) is None)


def _is_envelope(value: Mapping[str, Any]) -> bool:
    has_rows = isinstance(value.get("after") or value.get("before"), dict)
    return "op" in value and (has_rows or isinstance(value.get("source"), dict))


def _without_schema(value: Any) -> tuple[Any, Any]:
    """Return a value, and the schema in which Kafka Connect may have wrapped it."""
    if isinstance(value, dict) and value.keys() == {"schema", "payload"}:
        return value["payload"], value["schema"]
    return value, None


def _field_schemas(schema: Any) -> dict[str, Any]:
    return {field["field"]: field for field in (schema or {}).get("fields", ())}


def _convert_value(value: Any, kind: str, schema: Mapping[str, Any]) -> Any:
    """Return a value for a column of some kind.  Kafka Connect has its own forms of some types."""
    if kind == "date" and type(value) is int:
        return EPOCH.date() + timedelta(days=value)
    if kind == "datetime" and type(value) is int and schema.get("name") in TIMESTAMP_UNITS:
        return _moment_of(value, TIMESTAMP_UNITS[schema["name"]])
    if kind == "bytes" and isinstance(value, str):
        return b64decode(value, validate=True)
    if kind in ("Decimal", "float", "int"):
        if isinstance(value, str) and schema.get("type") == "bytes":
            value = _decimal_of(value, schema["parameters"]["scale"])
        elif isinstance(value, dict) and value.keys() == {"scale", "value"}:
            value = _decimal_of(value["value"], value["scale"])
        if isinstance(value, Decimal) and kind != "Decimal":
            return int(value) if kind == "int" and value == int(value) else float(value)
    return value


def _decimal_of(unscaled: str | bytes, scale: str | int) -> Decimal:
    data = b64decode(unscaled, validate=True) if isinstance(unscaled, str) else unscaled
    return EXACT.scaleb(Decimal(int.from_bytes(data, signed=True)), -int(scale))


def _moment_of(number: int, unit: str) -> datetime:
    return EPOCH + int(EXACT.scaleb(Decimal(number), UNITS[unit])) * MICROSECOND


def _plain_name(type_: ir.Type) -> str:
    kind, parts = json_shape(type_)
    return _plain_name(parts[0]) if kind == "optional" else getattr(type_, "name", "")
