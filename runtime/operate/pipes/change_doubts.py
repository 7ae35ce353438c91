"""Finds the changes of Debezium that apply, but that may leave a wrong row."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any

from bloomish import ir
from bloomish.checks.change_log_lookup import OPERATION, SEQUENCE
from bloomish.runtime.input.cell_parsing import may_be_empty
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.operate.pipes.change_keys import find_old_key
from bloomish.runtime.operate.pipes.change_parsing import Change, RowImage
from bloomish.runtime.operate.pipes.change_producers import MYSQL, POSTGRESQL, UNKNOWN
from bloomish.runtime.operate.pipes.value_conversion import plain_name, required_type

GREGORIAN_START = datetime(1582, 10, 15, tzinfo=UTC)
_KINDS_WITHOUT_PLACEHOLDER = "bool", "float", "Decimal", "datetime", "timedelta"
_TYPES_WITHOUT_PLACEHOLDER = "boolean", "int16", "float", "double", "struct"
_NAMES_WITHOUT_PLACEHOLDER = "Decimal", "Timestamp", "Time", "IsoDate"

Doubt = tuple[str, str]
"""What a note is about, and its text."""


class ChangeDoubts:
    """Looks at the changes for one input."""

    def __init__(self, input: ir.Collection, time: int) -> None:
        filled = OPERATION.name, SEQUENCE.name, input.columns[time].name
        columns = [column for column in input.columns if column.name not in filled]
        self._optional = [one.name for one in columns if may_be_empty(one) and not one.default]
        self._moments = [one.name for one in columns if plain_name(one.type) == "datetime"]
        self._documents = [one.name for one in columns if plain_name(one.type) == "Json"]
        self._item_kinds = {
            column.name: _item_kind(column.type)
            for column in columns
            if column.name in self._optional or plain_name(column.type) in ("Json", "Any")
        }

    def find(self, change: Change, converted: Mapping[str, Any]) -> Iterator[Doubt]:
        """Yield the doubts about a change that has become a row."""
        if change.form in ("envelope", "row") and change.log_position is None:
            yield from _find_missing_checks(change)
        if not change.is_from_debezium:
            return
        if (new := change.new) is None:
            yield from _find_own_operation(change)
            return
        for name in self._documents:
            text = new.fields.get(name)
            if isinstance(text, str) and text[:1] in ("{", "[") and converted.get(name) == text:
                yield (
                    f"document {name}",
                    f"{name} gets a document as one JSON string, because no schema says that it is "
                    "JSON\n  help: leave the schemas in Debezium's JSON, or parse it in a decoder",
                )
        yield from self._find_absent_columns(change, new)
        if change.operation == "u" and change.old is None:
            yield from self._find_unlogged_values(change, new)
        elif change.operation == "u" and change.old is not None:
            yield from _find_unknown_old_key(change, change.old, new)
        for name in self._moments if change.operation == "r" else ():
            moment = converted.get(name)
            if isinstance(moment, datetime) and moment.replace(tzinfo=UTC) < GREGORIAN_START:
                yield (
                    f"calendar {name}",
                    f"{name} is before 1582-10-15, and Debezium's snapshot may have shifted it by "
                    "some days\n  help: update such rows once, as by `UPDATE ... SET id = id`",
                )

    def _find_absent_columns(self, change: Change, new: RowImage) -> Iterator[Doubt]:
        absent = [
            name for name in self._optional if not (name in new.fields or name in new.schemas)
        ]
        # If the row has an unknown field, `ObjectFitter` names the absent columns.
        if absent and new.fields.keys() <= change.columns.kinds.keys():
            for name in absent:
                yield (
                    f"absent {name}",
                    f"the record has no field {name}, so that column gets None\n  help: Debezium "
                    "leaves out generated columns and some types. Compare the input with the "
                    "table, or give the column a default",
                )

    def _find_unlogged_values(self, change: Change, new: RowImage) -> Iterator[Doubt]:
        if change.key and not change.key.fields.keys() >= {*change.columns.key}:
            key = ", ".join(change.columns.key)
            yield (
                "key",
                f"this update has no old row, and the record's key lacks the declared key {key}. "
                "If an update changes that key, the old row stays\n  help: declare the record's "
                "key. Or set REPLICA IDENTITY FULL, and do without ExtractNewRecordState",
            )
        for name, kind in self._item_kinds.items():
            is_null = name in new.fields and new.fields[name] is None
            if is_null and _lacks_placeholder(kind, new.schemas.get(name, {})):
                yield (
                    f"null {name}",
                    f"{name} is null in an update without an old row, and gets None. Debezium also "
                    "writes null for a large array of this type that has not changed\n  help: set "
                    "REPLICA IDENTITY FULL, unless the table has that or its arrays are small",
                )


def _find_missing_checks(change: Change) -> Iterator[Doubt]:
    """Say which checks are off for a change without a position.  A plain row expects none."""
    connector = change.position.get("connector")
    if change.producer is UNKNOWN and (connector or change.form == "envelope"):
        name = f"the connector {connector!a}" if connector else "this producer"
        yield (
            "position",
            f"the source knows no position in the log of {name}. So a change that is repeated "
            "applies twice. Only the times can show a wrong order, and only the marks of Debezium "
            "a second snapshot",
        )
    elif change.is_from_debezium and (change.operation != "r" or change.producer is UNKNOWN):
        fields = f"`add.fields={change.producer.fields}`"
        if change.producer is UNKNOWN:
            fields = f"`add.fields={POSTGRESQL.fields}`, or for MySQL `add.fields={MYSQL.fields}`"
        yield (
            "position",
            "this change has no position in the log. So a change that is repeated applies twice, "
            "and neither a wrong order nor a second snapshot is reported\n  help: keep Debezium's "
            f"envelopes, or give ExtractNewRecordState {fields}",
        )


def _find_unknown_old_key(change: Change, old: RowImage, new: RowImage) -> Iterator[Doubt]:
    key = change.columns.key
    if change.key_decides_partition or all(old.fields.get(k) == new.fields.get(k) for k in key):
        return
    if unknown := [name for name in key if name not in find_old_key(change).fields]:
        yield (
            "old key",
            f"this update may have changed the key, but the old value of {', '.join(unknown)} "
            "looks like a filler. If it is real, the old row stays\n  help: declare the record's "
            'key. Or set REPLICA IDENTITY FULL, and give no row a key such as 0 or ""',
        )


def _find_own_operation(change: Change) -> Iterator[Doubt]:
    if change.form == "row" and not change.may_have_fillers:
        yield (
            "op",
            "this row is deleted because its field op is 'd', but that may be a column of the "
            "table\n  help: give ExtractNewRecordState `add.fields=op`, with the default prefix",
        )


def _item_kind(type_: ir.Type) -> str:
    shape, parts = json_shape(required_type(type_))
    return plain_name(parts[0]) if shape == "list" else ""


def _lacks_placeholder(item_kind: str, schema: Mapping[str, Any]) -> bool:
    """Return whether a column is an array for which Debezium has no placeholder."""
    items = schema["items"] if isinstance(schema.get("items"), dict) else {}
    return (
        item_kind in _KINDS_WITHOUT_PLACEHOLDER
        or items.get("connect.type", items.get("type")) in _TYPES_WITHOUT_PLACEHOLDER
        or str(items.get("name")).endswith(_NAMES_WITHOUT_PLACEHOLDER)
    )
