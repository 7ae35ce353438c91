"""A value means what its producer's schema says, at any depth, in JSON and in Avro."""

import json
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import NamedTuple

import pytest

from bloomish import Json, ir
from bloomish.notation.column_types import parse_column
from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.pipes.avro_schemas import AvroRecord, translate_schema
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.record_decoding import decode_chunk
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk
from tests.runtime.operate.pipes.test_change_logs import SOURCE, admitted, envelope, record
from tests.runtime.operate.pipes.test_debezium import decoded

SECOND = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
CENTS = {"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal"}
CENTS["parameters"] = {"scale": "2"}
DOCUMENT = {"type": "string", "name": "io.debezium.data.Json"}
BITS = {"type": "bytes", "name": "io.debezium.data.Bits", "parameters": {"length": "10"}}


class Visit(NamedTuple):
    seen_at: datetime
    paid: Decimal | None


def timed(name, type_="int64"):
    return {"type": type_, "name": f"io.debezium.time.{name}"}


VISIT = {"type": "struct", "name": "shop.Visit"}
VISIT["fields"] = [timed("NanoTimestamp") | {"field": "SeenAt"}, CENTS | {"field": "paid"}]


def read(schema, value, type_):
    """Return the values that a field of a change gives its column, and the rejections."""
    row = {"field": "after", "fields": [schema | {"field": "x"}]}
    wrapped = {"schema": {"fields": [row]}, "payload": envelope("c", 1, id=1, x=value)}
    rows, reasons = admitted([record(1, wrapped)], x=type_)
    return [decoded(row[2]) for row in rows], reasons


@pytest.mark.parametrize(
    ("schema", "value", "type_", "wanted"),
    [
        (timed("NanoTime"), 1_500, timedelta, timedelta(microseconds=1)),
        (timed("MicroDuration"), 7, int, 7),
        (timed("MicroTimestamp"), 7, float, 7.0),
        (timed("Interval", "string"), "P1Y2M0DT0H0M0S", str, "P1Y2M0DT0H0M0S"),
        (timed("Interval", "string"), "P0Y0M1DT0H0M-0.5S", timedelta, timedelta(1, -0.5)),
        (CENTS, "/4U=", str, "-1.23"),
        (CENTS, "/4U=", float, -1.23),
        (CENTS, "/4U=", bytes, b"\xff\x85"),
        (CENTS, 1.5, Decimal, Decimal("1.5")),  # the converter's decimal.format=NUMERIC
        (DOCUMENT, '{"a":  1}', str, '{"a":  1}'),
        (DOCUMENT, "null", Json, None),
        (DOCUMENT, '["2030-01-31"]', list[date], [date(2030, 1, 31)]),
        ({"type": "string"}, "[1]", Json, "[1]"),
        (BITS, "AwI=", int, 515),
        (BITS, "AwI=", bytes, b"\3\2"),
        ({"type": "int64"}, 1, datetime, SECOND),  # by --time-unit
        (
            {"type": "array", "items": VISIT},
            [{"SeenAt": 10**9, "paid": "AQ=="}, {"SeenAt": 10**9, "paid": None}],
            list[Visit],
            [[SECOND, Decimal("0.01")], [SECOND, None]],
        ),
        (VISIT, {"SeenAt": 1, "paid": "AQ=="}, Json, {"SeenAt": 1, "paid": "0.01"}),
        ({"type": "map", "values": DOCUMENT}, {"a": "[1]"}, Json, {"a": [1]}),
    ],
)
def test_a_value_is_converted_for_its_column(schema, value, type_, wanted, caplog):
    assert read(schema, value, type_) == ([wanted], []) and not caplog.text


@pytest.mark.parametrize(
    ("schema", "value", "type_", "words"),
    [
        (timed("PicoTimestamp"), 1, datetime, "PicoTimestamp 1: that logical type is unknown"),
        ({"type": "array", "items": timed("Week")}, [1], list[timedelta], "Week 1: that logical"),
        ({"type": "bytes", "name": "shop.Money"}, "1234", Decimal, "shop.Money"),
        (timed("Date", "int32"), 1, datetime, "needs a date column"),
        (timed("Year", "int32"), 2030, date, "a date column cannot take"),
        (timed("MicroTimestamp"), 9223372036825200000, datetime, "out of range"),  # infinity
        (timed("Interval", "string"), "P0Y1M0DT0H0M0S", timedelta, "no fixed length"),
        (DOCUMENT, "{", Json, "x has the io.debezium.data.Json"),
    ],
)
def test_nothing_is_guessed(schema, value, type_, words):
    values, (reason,) = read(schema, value, type_)
    assert not values and words in reason


def test_an_unknown_type_is_named_if_its_column_takes_it_as_it_is(caplog):
    assert read({"type": "int64", "name": "shop.Points"}, 7, int) == ([7], [])
    assert "unknown logical type 'shop.Points'" in caplog.text


def read_avro(avro, value, type_, decoder=None):
    """Return what `read` returns, for an input that is no change log."""
    given = AvroRecord(x=value)
    fields = [{"name": "x", "type": avro}]
    given.schema = translate_schema({"type": "record", "name": "a.Row", "fields": fields}, {})
    input = SourceInput(ir.Collection("row", "input", (parse_column("x", type_),)), None)
    admission = RecordAdmission(SOURCE, [input], SourceOptions(times=TimeParser(unit="s")))
    chunk, batch = Chunk([given], 0), SourceBatch()
    if decoder:
        chunk = decode_chunk(chunk, 1, ["row"], decoder, False)
    admission.admit_chunk(PartitionProgress("0"), chunk, batch)
    values = [decoded(value) for (value,) in batch.inputs["row"].rows]
    return values, [rejected.reason for rejected in batch.rejected]


MILLISECONDS = {"type": "long", "connect.name": "io.debezium.time.Timestamp"}


def test_avro_for_any_input():
    nanoseconds = {"type": "long", "logicalType": "timestamp-nanos"}
    assert read_avro(["null", "string", nanoseconds], 10**9, datetime) == ([SECOND], [])
    assert read_avro({"type": "array", "items": MILLISECONDS}, [1_000], list[datetime])[0] == [
        [SECOND]
    ]
    for unknown in (["int", nanoseconds], {"type": "long", "logicalType": "weeks"}):
        values, (reason,) = read_avro(unknown, 1, datetime)
        assert not values and "that logical type is unknown" in reason


def test_a_type_of_avro_may_contain_itself():
    text = {"type": "string", "connect.name": "io.debezium.data.Json"}
    fields = [{"name": "next", "type": ["null", "Link"]}, {"name": "doc", "type": text}]
    value = {"next": {"next": None, "doc": "2"}, "doc": "1"}
    (found,), _ = read_avro({"type": "record", "name": "Link", "fields": fields}, value, Json)
    assert json.dumps(found, sort_keys=True) == '{"doc": 1, "next": {"doc": 2, "next": null}}'


def test_what_a_decoder_has_converted_is_not_converted_again():
    def to_seconds(record):
        record.value["x"] //= 1_000
        return record.value

    for decoder in (to_seconds, lambda record: record.value):
        assert read_avro(MILLISECONDS, 1_000, datetime, decoder) == ([SECOND], [])
