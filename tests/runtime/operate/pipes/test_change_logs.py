"""A change log keeps the order of its partitions, whatever its times and its form."""

import json
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from random import Random
from types import SimpleNamespace
from typing import Literal

import pytest

from bloomish import BloomishError, ProgramError, check, connect, coordinate, ir
from bloomish.cli.main import run as run_command
from bloomish.notation.column_types import parse_column
from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.operate.pipes import record_admission
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.record_decoding import decode_chunk
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk, Record
from tests.analysis.streams import trials
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline
from tests.runtime.simulation.coordinated.trials import cluster_in

SOURCE = SimpleNamespace(name="customers", place_name="offset", skips_blanks=False)
NOW = datetime(2030, 1, 31, tzinfo=UTC)
SHOP = """
from bloomish import *
from bloomish import _
n, node, op, s, t, tier, who = variables("n node op s t tier who")
class Wire(Program):
    put = channel(to=Address, id=int, tier=str, time=int, place=int)
    drop = channel(to=Address, id=int, time=int, place=int)
    ordered = channel(to=Address, id=int, customer=int, time=int)
class Entry(Wire):
    tills = roster("till")
    customer = input(op=str, id=int, tier=str, sequence=int, time=int)
    order = input(id=int, customer=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    assume("changes", customer, key="id")
    Wire.put(node, who, tier, t, s) <~ customer(op, who, tier, s, t) & (op != "d") & tills(node)
    Wire.drop(node, who, t, s) <~ customer("d", who, _, s, t) & tills(node)
    Wire.ordered(node, n, who, t) <~ order(n, who, t) & tills(node)
class Till(Wire):
    tiers = table(id=Key(int), tier=str)
    priced = output(id=int, tier=str, sink=True)
    tiers(who, tier) <+- Wire.put(_, who, tier, _, _)
    tiers(who) <- Wire.drop(_, who, _, _)
    priced(n, tier) <= Wire.ordered(_, n, who, _) & tiers(who, tier)
    priced(n, "none") <= Wire.ordered(_, n, who, _) & notin(tiers(who, _))
cluster = Cluster(entry=Entry, till=Till)
"""
NODES = ["entry-0", "till-0"]
BOTH = "source", "customer=customers.jsonl", "order=orders.jsonl", "--time-unit", "s"


def envelope(op, seconds, **row):
    side, other = ("before", "after") if op == "d" else ("after", "before")
    return {side: row, other: None, "op": op, "source": {"ts_ms": 1_000 * seconds}, "ts_ms": 9**9}


def record(key, value, seconds=0):
    texts = (None if part is None else json.dumps(part).encode() for part in (key, value))
    return Record(*texts, {}, NOW + timedelta(seconds=seconds), 0, 0)


def admitted(records, size=100, floor=None, unit="s", **more):
    """Return the rows without their sequence, in the order of delivery, and the rejections."""
    declared = {"sequence": int, "op": str, "id": int, **(more or {"tier": str}), "time": int}
    columns = tuple(parse_column(name, written) for name, written in declared.items())
    input = SourceInput(ir.Collection("customer", "input", columns), len(columns) - 1, ("id",))
    state, batch = PartitionProgress("0"), SourceBatch()
    for start in range(0, len(records), size):
        options = SourceOptions(5, times=TimeParser(unit=unit), id_column="id")
        admission = RecordAdmission(SOURCE, [input], options)
        admission.lateness_cutoff = floor
        chunk = decode_chunk(Chunk(records[start : start + size], 0), 1, ["customer"], None, False)
        state = PartitionProgress(
            *unpack_value(pack(admission.admit_chunk(state, chunk, batch).as_stored()))
        )
    admission.end_partition(state, batch)
    rows = sorted(unpack_value(batch.inputs["customer"].all_rows()), key=lambda x: (x[-1], x[0]))
    return [row[1:] for row in rows], [rejected.reason for rejected in batch.rejected]


@pytest.mark.parametrize("size", [1, 2, 100])
def test_envelopes_and_tombstones(size):
    key, other = {"id": 1}, {"schema": {"fields": []}, "payload": {"id": 2}}
    records = [
        record({"id": 9}, None),  # another source may have given this row
        record(key, envelope("r", 10, id=1, tier="basic", unknown=[])),
        record(key, {"schema": None, "payload": envelope("u", 20, id=1, tier="silver")}),
        record(key, envelope("d", 20, id=1, tier=None)),
        record(key, None),  # it repeats the delete
        record(key, envelope("c", 3, ID=1, tier="gold"), seconds=1),  # its time has gone back
        record(other, None, seconds=8),  # compaction has left only this tombstone
        record(3, {"schema": None, "payload": None}, seconds=9),
        record({"id": 4}, envelope("d", 30) | {"before": None}),
        record(None, {"op": "m", "source": {"ts_ms": 30_000}}),
    ]
    assert admitted(records, size) == (
        [
            ("d", 9, "", 10),
            ("r", 1, "basic", 10),
            ("u", 1, "silver", 20),
            ("d", 1, "", 20),
            ("c", 1, "gold", 20),
            ("d", 2, "", 27),
            ("d", 3, "", 28),
            ("d", 4, "", 30),
        ],
        [],
    )


@pytest.mark.parametrize("size", [1, 2, 100])
def test_the_estimated_time_of_a_tombstone_moves_no_other_change(size, monkeypatch):
    records = [
        record(1, envelope("c", 10, id=1, tier="silver")),
        record(2, None, seconds=5),
        record(3, None, seconds=3_000),  # the connector was down
        record(4, None, seconds=3_000),
        record(1, envelope("u", 30, id=1, tier="gold"), seconds=3_000),
        record(3, envelope("c", 40, id=3, tier="back"), seconds=3_000),
        record(1, None, seconds=3_007),
    ]
    rows, reasons = admitted(records, size)
    wanted = [(1, 10), (2, 15), (3, 30), (4, 30), (1, 30), (3, 40), (1, 47)]
    assert [(row[1], row[3]) for row in rows] == wanted and not reasons
    monkeypatch.setattr(record_admission, "WAITING_TOMBSTONES", 1)
    assert [row[3] for row in admitted(records, size)[0]] == [10, 10, 10, 30, 30, 40, 47]


def test_a_change_behind_a_tombstone_that_has_passed_is_reported():
    def admit(state, *records):
        chunk = decode_chunk(Chunk(records, 0), 1, ["customer"], None, False)
        return admission.admit_chunk(state, chunk, batch)

    declared = {"sequence": int, "op": str, "id": int, "time": int}
    columns = tuple(parse_column(*column) for column in declared.items())
    input = SourceInput(ir.Collection("customer", "input", columns), 3, ("id",))
    admission = RecordAdmission(SOURCE, [input], SourceOptions(0, times=TimeParser(unit="s")))
    batch = SourceBatch()
    changes = (record(key, envelope("c", 10, id=key)) for key in (1, 2))
    state = admit(PartitionProgress("0"), *changes, record(2, None, seconds=50))
    assert state.mark == 10
    state = admit(admission.pass_tombstones(state, batch), record(2, envelope("c", 20, id=2)))
    assert [row[1:] for row in batch.inputs["customer"].rows[2:]] == [("d", 2, 60), ("c", 2, 60)]
    assert state.late == 1 and "estimated time 60" in batch.rejected[0].reason


@pytest.mark.parametrize(
    ("type_", "placeholder"),
    [
        (bytes, "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="),
        (list[str], ["__debezium_unavailable_value"]),
        (list[int], [*b"__debezium_unavailable_value"]),
    ],
)
def test_a_value_that_was_not_logged_overwrites_no_column(type_, placeholder):
    rows, (reason,) = admitted([record(1, envelope("u", 1, id=1, large=placeholder))], large=type_)
    assert not rows and "has not logged the value of large" in reason


def test_a_delete_needs_only_its_key():
    unlogged = "__debezium_unavailable_value"
    records = [
        record(1, envelope("d", 1, id=1, tier=unlogged, photo="no base64")),
        record(2, envelope("d", 2, id=unlogged, tier="a")),
        record(3, {"id": 3, "tier": unlogged, "time": 3, "__deleted": "true"}),
        record(4, {"id": 4, "tier": unlogged, "time": 4, "__op": "d"}),
    ]
    rows, reasons = admitted(records, tier=str, photo=bytes)
    assert [row[:2] for row in rows] == [("d", key) for key in (1, 2, 3, 4)] and not reasons


def test_plain_rows_of_a_compacted_topic():
    now = int(NOW.timestamp())
    records = [
        record(1, {"id": 1, "tier": "a"}),
        record(2, {"id": 2, "tier": "b", "__op": "c", "__deleted": "false"}, seconds=1),
        record(1, None, seconds=60),
        record(2, {"id": 2, "tier": "b", "__deleted": "true"}, seconds=61),
    ]
    rows = [("u", 1, "a", 0), ("c", 2, "b", 1), ("d", 1, "", 60), ("d", 2, "b", 61)]
    assert admitted(records) == ([(*row[:3], now + row[3]) for row in rows], [])


def test_the_types_of_kafka_connect_and_a_delete_with_fillers():
    fields = [
        {"field": "price", "type": "bytes", "parameters": {"scale": "2"}},
        {"field": "seen", "type": "int64", "name": "io.debezium.time.MicroTimestamp"},
    ]
    row = {"id": 1, "price": "/4U=", "seen": 1_500_000, "born": 31, "kind": "b"}
    schema = {"fields": [{"field": "after", "fields": fields}]}
    records = [
        record(1, {"schema": schema, "payload": envelope("c", 1, **row)}),
        record(1, envelope("d", 2, id=1, kind="")),
    ]
    types = {"price": Decimal, "seen": datetime, "born": date, "kind": Literal["a", "b"]}
    zero = datetime(1970, 1, 1, tzinfo=UTC)
    assert admitted(records, **types)[0] == [
        ("c", 1, Decimal("-1.23"), zero + timedelta(seconds=1.5), date(1970, 2, 1), "b", 1),
        ("d", 1, 0, zero, zero.date(), "a", 2),
    ]


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (record(None, {"op": "t", "source": {"ts_ms": 1}}), "TRUNCATE"),
        (record(1, envelope("u", 1, id=1, tier="__debezium_unavailable_value")), "only later"),
        (record(None, None), "has no key"),
        (record({"other": 1}, None), "missing: id"),
        (record(1, envelope("u", 1, id=1)), "missing: tier"),
        (record(1, envelope("u", 1) | {"after": "text", "source": {}}), "unreadable"),
        (record(1, 5), "neither an array nor an object"),
    ],
)
def test_a_change_that_cannot_be_applied_is_rejected(bad, reason):
    rows, (found,) = admitted([record(1, envelope("c", 1, id=1, tier="a")), bad])
    assert rows == [("c", 1, "a", 1)] and reason in found


def test_a_change_behind_the_watermark_is_reported_and_still_applies():
    records = [record(1, envelope("u", seconds, id=1, tier=str(seconds))) for seconds in (1, 60)]
    rows, (reason,) = admitted(records, floor=50)
    assert rows == [("u", 1, "1", 50), ("u", 1, "60", 60)] and "applies from then" in reason


def test_the_unit_of_a_number_is_not_guessed():
    with pytest.raises(BloomishError, match="--time-unit"):
        admitted([record(1, envelope("c", 1, id=1, tier="a"))], unit=None)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ('key="id")', 'key="id", value="tier")', "takes an input and a key"),
        ("tier=str, sequence=int", "tier=str, number=int", "needs the columns"),
        ("input(op=str, id=int", "input(op=Key(str), id=int", "has a `Key`"),
    ],
)
def test_a_wrong_declaration(old, new, said):
    with pytest.raises(ProgramError, match=said):
        cluster_in(SHOP.replace(old, new))


@pytest.mark.slow
def test_the_plan_says_how_ties_are_broken():
    def plan_of(text):
        return " ".join(str(coordinate(cluster_in(text)).plan).split())

    assert "the changes of customer by their sequence" in plan_of(SHOP)
    plain = SHOP.replace('assume("changes", customer, key="id")', "")
    assert "by the values of the rows" in plan_of(plain)
    lost = SHOP.replace("Wire.drop(node, who, t, s)", "Wire.drop(node, who, t, 0)")
    assert "carries the changes of customer without their order" in plan_of(lost)


@pytest.mark.slow
def test_the_printed_program_is_proved(tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    assert (
        run_command(["coordinate", str(tmp_path / "shop.py"), "-o", str(tmp_path / "printed.py")])
        == 0
    )
    assert check(str(tmp_path / "printed.py")).status == 0


@pytest.mark.slow
def test_the_simulator_finds_the_results_of_the_sorted_changes(monkeypatch):
    program = SimpleNamespace(text=SHOP.replace("sink=True", "final=True"))
    monkeypatch.setattr(trials, "generated", lambda seed: program)
    assert trials.outcome(1) == trials.Outcome("passed")


@pytest.mark.slow
def test_changes_of_one_time_keep_their_order_across_roles_and_restarts(tmp_path):
    chance, tiers, changes, orders, wanted = Random(1), {}, [], [], []
    for seconds in range(1, 21):
        for _ in range(12):
            who, tier = chance.randrange(4), chance.choice(["a", "b", "c", None])
            changes.append(envelope("u" if tier else "d", seconds, id=who, tier=tier))
            tiers[who] = tier
        for who in range(4):
            wanted.append((len(orders), tiers.get(who) or "none"))
            orders.append([len(orders), who, seconds])
    with Pipeline(tmp_path, SHOP, NODES) as pipeline:
        pipeline.append("orders.jsonl", map(json.dumps, orders))
        pipeline.append("customers.jsonl", map(json.dumps, changes[:115]))
        pipeline.run(*BOTH, "--lateness", 0, "--until-quiet")
        pipeline.restart("till-0")
        pipeline.append("customers.jsonl", map(json.dumps, changes[115:]))
        pipeline.run(*BOTH, "--end")
        pipeline.run("sink", "priced=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == wanted


@pytest.mark.slow
def test_late_changes_of_an_idle_log_apply_without_a_later_one(tmp_path):
    with Pipeline(tmp_path, SHOP, NODES) as pipeline:
        pipeline.append("orders.jsonl", [])
        for who, status in ((1, 0), (2, 1), (3, 1)):  # a snapshot that pauses
            pipeline.append("customers.jsonl", [json.dumps(envelope("r", 10, id=who, tier="a"))])
            pipeline.run(*BOTH, "--lateness", 5, "--until-quiet", "--idle-after", 0, status=status)
        pipeline.run("sink", "priced=out.jsonl", "--until-quiet")
        with connect("till-0", cluster=pipeline.file, timeout=PATIENCE) as till:
            assert sorted(till.contents("tiers")) == [(1, "a"), (2, "a"), (3, "a")]


@pytest.mark.slow
def test_a_quiet_change_log(tmp_path):
    def run(changes, times, *more, status=0):
        pipeline.append("customers.jsonl", map(json.dumps, changes))
        pipeline.append("orders.jsonl", (json.dumps([time, 1, time]) for time in times))
        return pipeline.run(*BOTH, "--lateness", 30, "--until-quiet", *more, status=status)

    with Pipeline(tmp_path, SHOP, NODES) as pipeline:
        run([envelope("r", 1, id=1, tier="basic")], range(100, 7_300, 600))
        said = " ".join(pipeline.run("status", "--timeout", 60).split())
        assert "back at the time 1, because customer:customers.jsonl is quiet" in said
        assert "--idle-after customer=SECONDS" in said
        # The change is far ahead of all rows, until the orders come near it.
        assert "is held" in run([envelope("u", 12_000, id=1, tier="gold")], [])
        run([], range(7_300, 20_000, 600), "--idle-after", "customer=0.2")
        assert "1 late" in run([envelope("u", 13_000, id=1, tier="late")], [], status=1)
        run([], [21_000, 21_100], "--idle-after", 0)
        pipeline.run("sink", "priced=out.jsonl", "--until-quiet")
        tiers = [(time, "basic" if time < 12_000 else "gold") for time in range(100, 19_900, 600)]
        assert pipeline.stored("out.jsonl") == [*tiers, (19_900, "late"), (21_000, "late")]
        # Nothing follows this change, and no order is near it.
        run([envelope("d", 90_000, id=1)], [], "--idle-after", 0)
        pipeline.run("sink", "priced=out.jsonl", "--until-quiet")
        with connect("till-0", cluster=pipeline.file, timeout=PATIENCE) as till:
            assert till.contents("tiers") == []
