"""A change log deletes the right key or says that it cannot, wherever its batches begin."""

from datetime import UTC, date, datetime
from decimal import Decimal
from random import Random
from uuid import UUID

import pytest

from bloomish import ir
from bloomish.notation.column_types import parse_column
from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.operate.pipes import change_parsing
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.record_decoding import decode_chunk
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk
from tests.runtime.operate.pipes.test_change_logs import NOW, SOURCE, record

START = int(NOW.timestamp())
SCHEMA = {"type": "struct", "fields": [{"type": "int32", "field": "id"}]}


def change(op, before, after, seconds=0):
    source = {"ts_ms": 1_000 * (START + seconds)}
    return {"op": op, "before": before, "after": after, "source": source}


def wrapped(payload, schema=SCHEMA):
    return {"schema": schema, "payload": payload}


def read(batches, key, types):
    """Return the rows in the order of delivery, the rejections, and the stale keys."""
    declared = {"time": int, "sequence": int, "op": str, **types}
    columns = tuple(parse_column(*column) for column in declared.items())
    input = SourceInput(ir.Collection("row", "input", columns), 0, tuple(key.split()))
    state, batch = PartitionProgress("0"), SourceBatch()
    admission = RecordAdmission(SOURCE, [input], SourceOptions(0, times=TimeParser(unit="s")))
    for records in batches:
        chunk = decode_chunk(Chunk(records, 0, places=[0] * len(records)), 1, ["row"], None, False)
        stored = pack(admission.admit_chunk(state, chunk, batch).as_stored())
        state = PartitionProgress(*unpack_value(stored))
    assert admission.end_partition(state, batch).unreadable == batch.counts["unreadable"]
    rows = sorted(unpack_value(batch.inputs["row"].all_rows()))
    return rows, [rejected.reason for rejected in batch.rejected], batch.unreadable_keys


def read_with_each_cut(records, key="id", **types):
    """Return what `read` returns, but the rows without their times and sequence numbers."""
    whole = read([records], key, types)
    assert read([[one] for one in records], key, types) == whole
    for cut in range(1, len(records)):
        assert read([records[:cut], records[cut:]], key, types) == whole
    return [row[2:] for row in whole[0]], whole[1], [key for _, key, _ in whole[2]]


def as_envelopes(before, after, seconds):
    yield change("u" if before and after else "c" if after else "d", before, after, seconds)
    yield from [] if after else [None]


def as_flat_rows(before, after, seconds):
    yield wrapped(after)


def as_rows_with_times(before, after, seconds):
    yield wrapped(after and after | {"time": START + seconds})
    yield from [] if after else [None]


def as_flagged_rows(before, after, seconds):
    yield (after or before | {"n": 0}) | {"__deleted": "false" if after else "true"}
    yield from [] if after else [None]


def as_compacted(before, after, seconds):
    yield after and change("c", None, after, seconds)


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize(
    "form", [as_envelopes, as_flat_rows, as_rows_with_times, as_flagged_rows, as_compacted]
)
def test_a_mirror_equals_its_table_wherever_a_batch_or_the_partition_begins(form):
    chance, table, records, starts = Random(1), {}, [], []
    for step in range(16):
        starts.append((len(records), dict(table)))
        id_ = chance.randrange(3)
        before = table.pop(id_, None)
        if not before or chance.random() < 0.4:
            table[id_] = {"id": id_, "n": step}
        values = form(before, table.get(id_), step // 2)
        records += (record(wrapped({"id": id_}), value, step // 2) for value in values)
    assert not read_with_each_cut(records, id=int, n=int)[1]
    for start, mirror in starts:
        rows, reasons, _ = read([records[start:]], "id", {"id": int, "n": int})
        for _, _, op, id_, n in rows:
            mirror[id_] = None if op == "d" else {"id": id_, "n": n}
        assert {id_: row for id_, row in mirror.items() if row} == table and not reasons


def test_a_value_is_parsed_once_even_if_it_is_unreadable(monkeypatch):
    records = [record(1, change("c", None, {"id": 1, "n": n})) for n in (1, None)]
    records.append(record(2, wrapped(None)))
    parsed, parse = [], change_parsing.parse_record
    monkeypatch.setattr(
        change_parsing, "parse_record", lambda text: parse(parsed.append(text) or text)
    )
    read([records], "id", {"id": int, "n": int})
    assert [parsed.count(one.value) for one in records] == [1, 1, 1]


def test_a_first_tombstone_takes_the_time_of_the_next_change_or_is_reported():
    first, then = record(1, None)._replace(time=None), record(2, change("c", None, {"id": 2}, 7))
    assert [row[::2] for row in read([[first], [then]], "id", {"id": int})[0]] == [
        (START + 7, "d"),
        (START + 7, "c"),
    ]
    rows, (reason,), stale = read_with_each_cut([first], id=int)
    assert not rows and "no change gives this tombstone a time" in reason and stale == [(1,)]


@pytest.mark.parametrize("key", [None, "Struct{id=1}", {"other": 1}, wrapped(None)])
def test_each_tombstone_without_the_key_is_counted(key):
    second = record(key and {"other": 2}, wrapped(None))
    rows, reasons, _ = read_with_each_cut([record(key, wrapped(None)), second], id=str)
    assert not rows and ["has no key" in reason for reason in reasons] == [True, True]


@pytest.mark.parametrize("key", [{"id": 7}, 7, None])
@pytest.mark.parametrize(
    ("type_", "filler"),
    [
        (str, ""),
        (str | None, None),
        (int, 0),
        (bytes, ""),
        (date, 0),
        (Decimal, "0.00"),
        (Decimal, {"scale": 0, "value": "AA=="}),
        (datetime, "1970-01-01T00:00:00.000000Z"),
        (UUID, "00000000-0000-0000-0000-000000000000"),
    ],
)
def test_a_filler_is_no_key(key, type_, filler):
    old = {"id": 7, "code": filler, "name": ""}
    for value in (change("d", old, None), old | {"__deleted": "true"}):
        records = [record(key, value), record(key, None)]
        rows, (reason,), stale = read_with_each_cut(records, "code", code=type_)
        assert not rows and "missing: code. Set REPLICA IDENTITY FULL" in reason
        assert stale == [()]  # the key is unknown


def test_the_fillers_of_avro_and_the_defaults_of_a_schema_are_no_keys():
    avro = change("d", {"id": 7, "at": datetime(1970, 1, 1, tzinfo=UTC)}, None)
    assert not read_with_each_cut([record({"id": 7}, 0)._replace(value=avro)], "at", at=datetime)[0]
    fields = [{"field": "n"}, {"field": "state", "default": "new"}]
    schema = {"fields": [{"field": "before", "fields": fields}]}
    delete = record(
        {"id": 7}, wrapped(change("d", {"id": 7, "n": 0, "state": "new"}, None), schema)
    )
    assert not read_with_each_cut([delete], "n", n=int)[0]
    assert not read_with_each_cut([delete], "state", state=str)[0]


@pytest.mark.parametrize(
    ("key", "old", "declared", "deleted"),
    [
        ({"id": 7}, {"id": 7, "code": "a", "n": 0}, "code", ("a",)),
        ({"id": 7}, {"id": 7, "code": "a", "n": 0}, "n", (0,)),
        ({"id": 7}, {"id": 7, "code": "0", "n": 0}, "code", ("0",)),
        ({"id": 0}, {"id": 0, "code": ""}, "id", (0,)),
        ({"code": ""}, {"id": 0, "code": ""}, "code", ("",)),
        (0, {"n": 0, "id": 0}, "id", (0,)),
        (wrapped("a", {"type": "string"}), None, "code", ("a",)),
        ("Struct{id=0}", {"id": 0, "code": ""}, "id", (0,)),
        (None, {"id": 0, "code": ""}, "id", (0,)),
        (None, {"id": 0, "code": "a"}, "id", (0,)),
        (None, {"id": 7, "n": 0, "code": ""}, "id n", (7, 0)),
        (None, {"code": ""}, "code", ("",)),
    ],
)
def test_a_real_key_is_deleted_even_if_it_is_zero(key, old, declared, deleted):
    types = {name: str if name == "code" else int for name in declared.split()}
    records = [record(key, change("d", old, None)), record(key, None)]
    assert read_with_each_cut(records, declared, **types) == ([("d", *deleted)], [], [])


@pytest.mark.parametrize("key", [{"id": 7}, None])
@pytest.mark.parametrize(
    ("old", "deleted"),
    [
        ({"id": 7, "code": "a", "n": 1}, [("d", "a", 1)]),
        ({"id": 7, "code": "", "n": 1}, [("d", "", 1)]),
        ({"id": 7, "code": "b", "n": 1}, []),
        ({"id": 7, "code": "", "n": 0}, []),
        ({"id": 7, "code": change_parsing.PLACEHOLDER, "n": 1}, []),
        ({"id": 7}, []),
        (None, []),
    ],
)
def test_an_update_deletes_its_old_key_only_if_that_is_known(key, old, deleted):
    update = record(key, change("u", old, {"id": 7, "code": "b", "n": 2}))
    rows = [*deleted, ("u", "b", 2)]
    assert read_with_each_cut([update], "code", code=str, n=int) == (rows, [], [])


def test_an_unreadable_update_of_the_key_leaves_the_right_key_stale():
    def update(**after):
        records = [record(None, change("u", {"id": 1, "n": 1}, after))]
        return read_with_each_cut(records, id=int, n=int)[::2]

    assert update(id=2, n=None) == ([("d", 1, 1)], [(2,)])
    assert update(id=None, n=2) == ([], [(1,)])
