"""Turns the changes of a change log into objects with the columns of its input.

`record_admission.py` adds the sequence number, and keeps the times of a partition from going back.
"""

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.change_log_lookup import DELETE, OPERATION, SEQUENCE
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import EPOCH, EXACT
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord
from bloomish.runtime.input.time_parsing import UNITS
from bloomish.runtime.input.tombstone_defaults import zero_of
from bloomish.runtime.operate.pipes.change_doubts import ChangeDoubts
from bloomish.runtime.operate.pipes.change_keys import find_old_key
from bloomish.runtime.operate.pipes.change_parsing import (
    UNAVAILABLE,
    Change,
    ChangeColumns,
    RowImage,
    parse_change,
)
from bloomish.runtime.operate.pipes.logical_types import moment_of
from bloomish.runtime.operate.pipes.record_decoding import DecodedRow
from bloomish.runtime.operate.pipes.value_conversion import (
    FAULTS,
    convert_change_field,
    read_decimal_texts,
)

MICROSECOND = timedelta(microseconds=1)
ROW_OPERATIONS = "c", "r", "u", DELETE
NO_ROW = RowImage({}, {})
_UNCONVERTED = {(int, "int"), (int, "float"), (float, "float"), (str, "str"), (bool, "bool")}
"""The usual types of values, each with a kind of column that takes it as it is."""
_UNAVAILABLE_TEXTS = {text for text in UNAVAILABLE if isinstance(text, str)}


class LastChange(NamedTuple):
    """What a change needs to know of the records before it.  A partition's state has it."""

    record_time: datetime | None = None
    deleted_key: str = ""
    """A hash of the record's key, if the record was a delete."""
    has_record_time: bool = False
    """Whether the time of the change was the timestamp of its record."""
    repeat_filter: Sequence[Any] = ()
    """What `RepeatFilter` knows of the earlier changes."""
    snapshot: Sequence[Any] = ()
    """What `follow_snapshots` knows of them."""
    filler_keys: Sequence[Any] = ()
    """What `FillerKeyCheck` knows of them."""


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
        self._columns = ChangeColumns(input, key, time)
        self._time = input.columns[time]
        self._unit = unit
        self.doubts = ChangeDoubts(input, time)
        self._reader = reader
        self._key_reader = key_reader
        filled = (*key, SEQUENCE.name, OPERATION.name, self._time.name)
        self._zeros = {
            column.name: zero_of(column.type)
            for column in input.columns
            if column.name not in filled and not column.default
        }

    def parse(self, decoded: DecodedRow) -> Change:
        """Return the change in a record."""
        return parse_change(self._columns, decoded.row, decoded.record)

    def objects_of(self, change: Change) -> list[Any]:
        """Return the objects for any change but a tombstone.  One may be `UnreadableRecord`.

        An update of the key first deletes the old key.
        """
        if change.form in ("other", "undecoded"):
            return [change.value]
        objects: list[Any] = []
        try:
            if change.form == "envelope" and change.operation not in ROW_OPERATIONS:
                if change.operation == "m":  # a message in PostgreSQL's log, which changes no row
                    return []
                is_truncate = change.operation == "t"
                what = "a TRUNCATE" if is_truncate else f"the operation {change.operation!r}"
                raise ValueError(f"{what} names no row, so it cannot be applied")
            own = {OPERATION.name: change.operation, self._time.name: self._time_of(change)}
            if change.operation == DELETE or self._moves_key(change):
                objects.append(self._delete_object(change, own[self._time.name]))
            if change.operation != DELETE:
                objects.append(self._convert_fields(change.new or NO_ROW) | own)
        except FAULTS as fault:
            objects.append(UnreadableRecord(str(fault), change.value))
        return objects

    def read_tombstone(self, change: Change, last: LastChange, latest: Any) -> tuple[Any, Any]:
        """Return the object of a tombstone or `UnreadableRecord`, and its time if that is known.

        `latest` is the time of the previous change, or None.
        """
        try:
            time = self._tombstone_time(change.record.time, last, latest)
            given = zero_of(self._time.type) if time is None else time
            return self._delete_object(change, given), time
        except FAULTS as fault:
            return UnreadableRecord(str(fault), change.value), None

    def repeats_delete(self, change: Change, last: LastChange) -> bool:
        """Return whether a change is the tombstone that Debezium writes after each delete."""
        return change.form == "tombstone" and last.deleted_key == self._key_hash(change)

    def remember(self, change: Change, last: LastChange) -> LastChange:
        """Return what a tombstone needs to know if it follows a change."""
        has_record_time = last.has_record_time
        if change.form in ("envelope", "row"):
            has_record_time = change.form == "row" and self._own_time(change) is None
        # Two tombstones without a key are two deletes, and each is reported.
        is_nameless = change.form == "tombstone" and change.record.key is None
        is_delete = change.operation == DELETE and not is_nameless
        deleted_key = self._key_hash(change) if is_delete else ""
        return LastChange(change.record.time, deleted_key, has_record_time)

    def find_key(self, change: Change) -> Row | None:
        """Return the key that an unreadable change leaves stale, or None if that is unknown."""
        if change.form == "undecoded":  # a decoder might have changed the key
            return None
        if change.form == "envelope" and change.operation not in ROW_OPERATIONS:
            return None  # a TRUNCATE changes all keys, whichever key its record has
        rows = change.new, change.key if change.operation != DELETE else None, find_old_key(change)
        return next(filter(None, map(self._key_of, rows)), None)

    def read_clock(self) -> Any:
        """Return the present as a value of the time column, or None if its unit is unknown."""
        with suppress(BloomishError):
            return self._time_value(datetime.now(UTC))
        return None

    def _moves_key(self, change: Change) -> bool:
        """Return whether an update has given its row another key."""
        if change.operation != "u" or change.old is None or change.new is None:
            return False
        old, new = change.old.fields, change.new.fields
        if all(old.get(name) == new.get(name) for name in self._columns.key):
            return False
        known = find_old_key(change)
        if len(known.fields) < len({*self._columns.key}):  # the old row has only fillers there
            return False
        old_key, new_key = self._key_of(known), self._key_of(change.new)
        return None not in (old_key, new_key) and old_key != new_key

    def _key_of(self, row: RowImage | None) -> Row | None:
        """Return the declared key in a row, or None if it cannot be read."""
        with suppress(*FAULTS):
            fields, schemas = row or NO_ROW
            image = RowImage({name: fields[name] for name in self._columns.key}, schemas)
            (key,), _ = self._key_reader.rows([self._convert_fields(image)])
            return key if type(key) is tuple else None
        return None

    def _delete_object(self, change: Change, time: Any) -> dict[str, Any]:
        """Return a delete with all columns.  A database may log only the key of a deleted row."""
        key = find_old_key(change)
        if missing := [name for name in self._columns.key if name not in key.fields]:
            fix = "Let the record's key have that column"
            if change.has_fillers:
                fix = "Set REPLICA IDENTITY FULL, which helps only later changes"
            raise ValueError(
                f"it deletes a row, but has no key, so the row stays; missing: "
                f"{', '.join(missing)}. {fix}"
            )
        needed = self._convert_fields(key) | {OPERATION.name: DELETE, self._time.name: time}
        if change.old is not None:
            old = self._convert_fields(change.old, skips_faults=True)
            given = {name: value for name, value in old.items() if value is not None}
            whole = self._zeros | given | needed
            if self._reader.rows([whole])[1]:  # Debezium's filler for a column may not fit it
                return whole
        return self._zeros | needed

    def _own_time(self, change: Change) -> Any:
        return (change.new or change.old or NO_ROW).fields.get(self._time.name)

    def _time_of(self, change: Change) -> Any:
        """Return the time of an envelope or a plain row."""
        if change.form == "envelope" and (milliseconds := change.position["ts_ms"]) is not None:
            return self._time_value(moment_of(milliseconds, "ms"))
        if change.form == "row" and (time := self._own_time(change)) is not None:
            schemas = (change.new or change.old or NO_ROW).schemas
            own = RowImage({self._time.name: time}, schemas)
            if converted := self._convert_fields(own, skips_faults=change.operation == DELETE):
                return converted[self._time.name]
        return self._time_value(change.record.time)

    def _tombstone_time(self, moment: datetime | None, last: LastChange, latest: Any) -> Any:
        if moment and last.has_record_time:
            return self._time_value(moment)
        if moment and latest is None:
            with suppress(BloomishError):  # the next change may give it a time
                return self._time_value(moment)
        # The clock of the records may be far from that of the changes, so only a difference counts.
        elif moment and last.record_time and moment > last.record_time:
            passed = moment - last.record_time
            if self._time.type in (ir.Plain("date"), ir.Plain("datetime")):
                return latest + passed
            return latest + self._time_value(EPOCH + passed)
        return latest

    def _key_hash(self, change: Change) -> str:
        return blake2b(ascii((self._input, change.record.key)).encode(), digest_size=8).hexdigest()

    def _convert_fields(self, row: RowImage, skips_faults: bool = False) -> dict[str, Any]:
        """Return the fields of a row, with the values that their columns take.

        `skips_faults` leaves out a field that cannot be read.  A delete needs only its key.
        """
        kinds = self._columns.kinds
        converted = {}
        for name, value in row.fields.items():
            kind = kinds.get(name)
            is_usual = (type(value), kind) in _UNCONVERTED and value not in _UNAVAILABLE_TEXTS
            if kind is None or (is_usual and "name" not in row.schemas.get(name, ())):
                converted[name] = value
            elif skips_faults:
                with suppress(*FAULTS):
                    converted |= self._convert_fields(RowImage({name: value}, row.schemas))
            elif value in UNAVAILABLE:
                raise ValueError(
                    f"the database has not logged the value of {name}, so this row stays stale. "
                    "Set REPLICA IDENTITY FULL, which helps only later changes. Then update this "
                    "row again"
                )
            else:
                type_, schema = self._columns.types[name], row.schemas.get(name, {})
                if name != self._time.name and "name" not in schema:
                    value = read_decimal_texts(value, type_)
                converted[name] = convert_change_field(value, type_, schema, name)
        return converted

    def _time_value(self, moment: datetime | None) -> Any:
        """Return a moment as a value of the time column."""
        if moment is None:
            raise ValueError(f"missing: {self._time.name}")
        kind = self._columns.kinds[self._time.name]
        if kind in ("datetime", "date"):
            return moment if kind == "datetime" else moment.date()
        if kind == "timedelta":
            return moment - EPOCH
        if self._unit is None:
            raise BloomishError(
                f"{self._input}.{self._time.name} gets the time of each change as a number, and "
                "its unit is unknown",
                fix="add `--time-unit s` or `--time-unit ms`, as the other inputs have it",
            )
        microseconds, power = (moment - EPOCH) // MICROSECOND, UNITS[self._unit]
        if kind == "int" and microseconds >= 0 and power >= 0:
            return microseconds // 10**power
        number = EXACT.scaleb(Decimal(microseconds), -power)
        return {"int": int, "float": float, "Decimal": Decimal}[kind](number)
