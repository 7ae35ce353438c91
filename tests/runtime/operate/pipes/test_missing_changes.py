"""A mirror that lacks a change says so, and a change whose time jumps ahead is not lost."""

import json
import sqlite3
from contextlib import closing
from random import Random

import pytest

from bloomish import RowsRejected, connect, ir
from bloomish.notation.column_types import parse_column
from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.input.source_positions import PartitionProgress
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceInput,
    SourceOptions,
)
from bloomish.runtime.operate.pipes.record_decoding import decode_chunk
from bloomish.runtime.operate.pipes.source_batch import SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline
from tests.runtime.operate.pipes.test_change_logs import SOURCE, admitted, envelope, record
from tests.runtime.operate.pipes.test_failing_changes import HEAD, table
from tests.waiting import until

CHANGE_LOG = """
    c = input(op=str, id=int, v=int, time=int, sequence=int)
    watermark = input(time=int)
    assume("changes", c, key="id")
    assume("ends", watermark, below="time")
"""
OUTPUT = 'mirror = output(id=int, v=int, gone=bool, sink=True, upsert="id", delete_if="gone")'
MIRROR = f"""{HEAD}
class Node(Program):{CHANGE_LOG}
    {OUTPUT}
    mirror(k, v, op == "d") <= c(op, k, v, _, _)
cluster = Cluster(node=Node)
"""
BEHIND_A_CHANNEL = f"""{HEAD}
class Wire(Program):
    changed = channel(to=Address, op=str, id=int, r=int, time=int, place=int)
class Entry(Wire):{CHANGE_LOG}
    nodes = roster("node")
    Wire.changed(node, op, k, 100 // v, t, s) <~ c(op, k, v, t, s) & nodes(node)
class Node(Wire):
    {OUTPUT}
    mirror(k, r, op == "d") <= Wire.changed(_, op, k, r, _, _)
cluster = Cluster(entry=Entry, node=Node)
"""
TRUNCATE = {"op": "t", "before": None, "after": None, "source": {"ts_ms": 10_000}}
UNKNOWN = "lacks a change of c whose keys are unknown"


def change_log(name):
    declared = {"op": str, "id": int, "time": int, "sequence": int}
    columns = tuple(parse_column(*column) for column in declared.items())
    return SourceInput(ir.Collection(name, "input", columns), 2, ("id",))


def admit(given, header="", decoder=None, names=("c",), **state):
    options = SourceOptions(0, times=TimeParser(unit="s"))
    admission = RecordAdmission(SOURCE, [*map(change_log, names)], options)
    chunk = decode_chunk(Chunk(given, 0, header=header), 1, names, decoder, False)
    batch = SourceBatch()
    admission.end_partition(
        admission.admit_chunk(PartitionProgress("0", **state), chunk, batch), batch
    )
    return batch


def missing(*given, **more):
    return sorted(entry[:2] for entry in admit(*given, **more).unreadable_keys)


@pytest.mark.parametrize(
    ("bad", "key"),
    [
        (record(None, TRUNCATE), ()),
        (record({"id": 7}, TRUNCATE), ()),
        (record(None, None), ()),
        (record(None, envelope("u", 1, id="seven")), ()),
        (UnreadableRecord("it is too long", ""), ()),
        ("{", ()),
        (record({"id": 7}, envelope("u", 1, id="seven")), (7,)),
        (record(7, {"id": 7, "time": 2**62}), (7,)),
    ],
)
def test_each_change_that_no_rule_gets_is_reported(bad, key):
    good = record(1, envelope("c", 1, id=1))
    assert missing([good, bad, good]) == [("c", key)]


def test_a_line_of_csv_and_a_failed_decoder_leave_unknown_keys():
    assert missing(["u,1,5", "u,2,6"], header="op,id,time") == []
    assert missing(["u,1,5", "u,two,6", "u,3"], header="op,id,time") == [("c", ())]
    assert missing(["{}"], decoder=lambda _: 1 // 0, names=("c", "d")) == [("c", ()), ("d", ())]


@pytest.mark.parametrize("seed", range(8))
def test_unsorted_times_lose_no_change_and_keep_the_order(seed):
    chance = Random(seed)
    jumps = chance.choice([0.01, 0.2, 0.6])
    rows = [
        (chance.randrange(9), str(number), chance.randrange(10**7 if is_far else 100))
        for number in range(130)
        for is_far in [number == seed or chance.random() < jumps]
    ]
    records = [record(key, {"id": key, "tier": tier, "time": time}) for key, tier, time in rows]
    delivered, reasons = admitted(records, size=200)
    assert [row[1:3] for row in delivered] == [row[:2] for row in rows] and not reasons
    assert admitted(records, size=7)[0] == delivered


def test_a_single_wrong_time_moves_no_other_change():
    times = 10, 11, 12_000_000, 13, 14
    rows, _ = admitted([record(1, {"id": 1, "tier": "a", "time": time}) for time in times])
    assert [row[-1] for row in rows] == [10, 11, 13, 13, 14]


def test_a_change_that_release_0_9_has_let_others_overtake_does_not_undo_them():
    held = ((10**6, (("u", 7, 10**6, 3), "3"), 5),)
    batch = admit([record(1, {"id": 1, "time": 11})], records=8, newest=10, mark=10, held=held)
    assert [row[1] for row in batch.inputs["c"].rows] == [1]
    assert batch.unreadable_keys == [("c", (7,), 3)]


def feed(pipeline, *changes):
    pipeline.append("changes.jsonl", map(json.dumps, changes))
    options = "--time-unit", "s", "--lateness", 0, "--idle-after", 0, "--until-quiet"
    return pipeline.run("source", "c=changes.jsonl", *options, status=None)


def stale_keys(pipeline, name="node-0"):
    with connect(name, cluster=pipeline.file, timeout=PATIENCE) as node:
        found = node.status().get("stale_keys", ())
    return [(one["collection"], *one["first_keys"], one["has_unknown_keys"]) for one in found]


@pytest.mark.slow
def test_a_truncate_outlives_a_failover_and_so_does_its_acceptance(tmp_path):
    def fail_over():
        with connect("node-0-0", cluster=pipeline.file, timeout=PATIENCE) as member:
            until(lambda: member.status()["group"]["primary"])
            pipeline.restart(member.status()["group"]["primary"])

    program = MIRROR.replace("node=Node", "node=replicated(Node, 3)")
    with Pipeline(tmp_path, program, [f"node-0-{n}" for n in range(3)]) as pipeline:
        first = [envelope("c", 10, id=key, v=1) for key in (1, 2)]
        feed(pipeline, *first, TRUNCATE, envelope("c", 11, id=1, v=2), envelope("u", 12, id=3))
        fail_over()
        until(lambda: UNKNOWN in pipeline.run("status", status=None))
        assert "have some: c" in pipeline.run("rejected", "--accept", "mirror", status=2)
        said = pipeline.run("rejected", "--accept", "c", status=None)
        assert UNKNOWN in said and "1 key of c: 3" in said
        fail_over()
        until(lambda: "\nhealthy\n" in pipeline.run("status", status=None))
        feed(pipeline, TRUNCATE)
        assert stale_keys(pipeline) == [("c", True)]


@pytest.mark.slow
def test_only_a_later_change_repairs_a_rejected_or_late_one(tmp_path):
    with Pipeline(tmp_path, BEHIND_A_CHANNEL, ["entry-0", "node-0"]) as pipeline:
        changes = (1, 5), (2, 0), (1, 0), (2, 5), (3, 5)
        feed(pipeline, *(envelope("u", 10, id=key, v=value) for key, value in changes))
        assert table(pipeline, "mirror") == [(1, 20), (2, 20), (3, 20)]
        assert stale_keys(pipeline, "entry-0") == [("c", "1", False)]
        with connect("entry-0", cluster=pipeline.file, timeout=PATIENCE) as node:
            with pytest.raises(RowsRejected, match="late"):
                node.insert("c", [("u", 3, 7, 2, 0)])
        pipeline.restart("entry-0")
        feed(pipeline, envelope("u", 20, id=1, v=0), envelope("u", 20, id=1, v=6))
        assert stale_keys(pipeline, "entry-0") == [("c", "3", False)]
        feed(pipeline, envelope("u", 30, id=3, v=7))
        assert "rows of c (rejected" in pipeline.run("status", "--timeout", 60)


@pytest.mark.slow
def test_a_change_that_fails_behind_a_channel_without_a_key_leaves_unknown_keys(tmp_path):
    total = "last = table(one=Key(int), n=int); last(0, 1 // r) <+- Wire.changed(_, _, _, r, _, _)"
    program = BEHIND_A_CHANNEL.replace(OUTPUT, f"{OUTPUT}; {total}")
    with Pipeline(tmp_path, program, ["entry-0", "node-0"]) as pipeline:
        feed(pipeline, envelope("u", 10, id=1, v=500), envelope("u", 11, id=1, v=5))
        assert table(pipeline, "mirror") == [(1, 20)]
        ((channel, has_unknown_keys),) = stale_keys(pipeline)
        assert has_unknown_keys
        pipeline.run("rejected", "--accept", channel)
        until(lambda: not stale_keys(pipeline))


@pytest.mark.slow
def test_the_key_of_a_dead_letter_is_stale_until_its_next_result_is_stored(tmp_path):
    def store(*changes):
        feed(pipeline, *changes)
        words = "mirror=out.sqlite", "--dead-letter", "dead.jsonl", "--until-quiet"
        pipeline.run("sink", *words, status=1)

    with Pipeline(tmp_path, MIRROR, ["node-0"]) as pipeline:
        with closing(sqlite3.connect(tmp_path / "out.sqlite")) as database:
            database.execute("CREATE TABLE mirror (id PRIMARY KEY, v CHECK (v > 0))")
        changes = (1, 1), (1, -1), (2, -1), (2, 1), (3, -1)
        store(*(envelope("u", 10, id=key, v=value) for key, value in changes))
        pipeline.restart("node-0")
        store(envelope("d", 20, id=3), envelope("u", 20, id=1, v=-2))
        said = pipeline.run("status", status=1)
        assert "the destination lacks the latest result of 1 key of mirror: 1\n" in said
