"""Reads the records of a change log: Debezium's envelopes, plain rows, and tombstones.

Each becomes an object with the columns of the input.  `record_admission.py` adds the sequence
number, and keeps the times of a partition from going back.
"""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.change_logs import DELETE, OPERATION, SEQUENCE
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import EPOCH, EXACT
from bloomish.runtime.input.csv_layout import normalize_name
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.input.stream_records import RecordReader, UnreadableRecord, parse_record
from bloomish.runtime.input.time_parsing import UNITS
from bloomish.runtime.input.zero_values import zero_of
from bloomish.runtime.operate.pipes.interface import Record

UNAVAILABLE = ("__debezium_unavailable_value", b"__debezium_unavailable_value")
"""What Debezium writes for a large value of PostgreSQL that an update has not changed."""
TIMESTAMP_UNITS = {
    "org.apache.kafka.connect.data.Timestamp": "ms",
    "io.debezium.time.Timestamp": "ms",
    "io.debezium.time.MicroTimestamp": "us",
    "io.debezium.time.NanoTimestamp": "ns",
}
SHORT = len('{"schema": null, "payload": null}  ')
MICROSECOND = timedelta(microseconds=1)


class LastChange(NamedTuple):
    """What a tombstone needs to know of the record before it.  A partition's state has it."""

    record_time: datetime | None = None
    deleted_key: str = ""
    """A hash of the record's key, if the record was a delete."""


class ChangeReader:
    """Reads the changes for one input.  `unit` is that of its time column, if that has numbers."""

    def __init__(
        self,
        input: ir.Collection,
        key: Sequence[str],
        time: int,
        unit: str | None,
        reader: RecordReader,
    ) -> None:
        self._input = input.name
        self._key = key
        self._time = input.columns[time]
        self._unit = unit
        self._reader = reader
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
        try:
            payload, schema = _without_schema(parse_record(value))
            if payload is None:
                change = self._read_tombstone(record, last, latest)
            elif not isinstance(payload, dict):
                change = payload
            elif _is_envelope(payload):
                change = self._read_envelope(payload, schema, record)
            else:
                change = self._read_plain_row(payload, schema, record)
        except (ValueError, LookupError, TypeError, AttributeError, ArithmeticError) as fault:
            change = UnreadableRecord(str(fault), value)
        is_delete = isinstance(change, dict) and change[OPERATION.name] == DELETE
        return change, LastChange(record.time, self._key_hash(record) if is_delete else "")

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
        row = self._convert_fields(envelope.get(side) or {}, _field_schemas(schema).get(side))
        milliseconds = (envelope.get("source") or {}).get("ts_ms", envelope.get("ts_ms"))
        moment = record.time if milliseconds is None else _moment_of(milliseconds, "ms")
        row[self._time.name] = self._time_value(moment)
        row[OPERATION.name] = operation
        return self._complete_delete(row, record) if operation == DELETE else row

    def _read_plain_row(self, fields: Any, schema: Any, record: Record) -> Any:
        row = self._convert_fields(fields, schema)
        if row.get("__deleted") in ("true", True):  # from Debezium's ExtractNewRecordState
            row[OPERATION.name] = DELETE
        row.setdefault(OPERATION.name, "u")
        if row.get(self._time.name) is None:
            row[self._time.name] = self._time_value(record.time)
        return self._complete_delete(row, record) if row[OPERATION.name] == DELETE else row

    def _read_tombstone(self, record: Record, last: LastChange, latest: Any) -> Any:
        if latest is None or last.deleted_key == self._key_hash(record):
            return None
        # The clock of the records may be far from that of the changes, so only a difference counts.
        if record.time and last.record_time and record.time > last.record_time:
            passed = record.time - last.record_time
            if self._time.type in (ir.Plain("date"), ir.Plain("datetime")):
                latest += passed
            else:
                latest += self._time_value(EPOCH + passed)
        return self._complete_delete({OPERATION.name: DELETE, self._time.name: latest}, record)

    def _complete_delete(self, row: dict[str, Any], record: Record) -> dict[str, Any]:
        """Return a delete with all columns.  A database may log only the key of a deleted row."""
        given = {name: value for name, value in row.items() if value is not None}
        if not all(name in given for name in self._key):
            given = self._read_key(record.key) | given
        (parsed,), _ = self._reader.rows([self._zeros | given])
        if isinstance(parsed, UnreadableRecord):  # Debezium's filler for a column may not fit it
            needed = (*self._key, OPERATION.name, self._time.name)
            given = {name: given[name] for name in needed if name in given}
        return self._zeros | given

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

    def _convert_fields(self, fields: Mapping[str, Any], schema: Any) -> dict[str, Any]:
        """Return the fields of a row under the names of their columns."""
        schemas = _field_schemas(schema)
        row = {}
        for field, value in fields.items():
            name = self._column_of(field)
            if name not in self._types or (name != field and name in fields):
                row[field] = value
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
