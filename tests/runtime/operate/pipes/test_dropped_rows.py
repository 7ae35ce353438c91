"""Each row that a node of a pipeline drops is counted, kept and reported, also after a kill."""

import json
import re

import pytest

from bloomish import connect
from bloomish.cli.main import run
from bloomish.ir.pipe_collection_names import MOST_REJECTED_RECORDS
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.waiting import until

pytestmark = pytest.mark.slow
HEAD = """
from bloomish import *
from bloomish import _
item, n, old, per, t, to = variables("item n old per t to")
"""
BOXES = f"""{HEAD}
class Node(Program):
    movement = input(item=str, units=int, per_box=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    level = table(item=Key(str), boxes=int)
    out = output(item=str, boxes=int, time=int, sink=True)
    level(item, n // per) <+ movement(item, n, per, _) & notin(level(item, _))
    level(item, old + n // per) <+- movement(item, n, per, _) & level(item, old)
    out(item, old + n // per, t) <= movement(item, n, per, t) & level(item, old)
cluster = Cluster(node=Node)
"""
SHARES = f"""{HEAD}
class Node(Program):
    given = input(id=int, parts=int)
    out = output(id=int, share=int, sink=True)
    out(n, 60 // per) <= given(n, per)
cluster = Cluster(node=Node)
"""
MOVEMENTS = ["tea", 10, 1, 1], ["tea", 777, 0, 2], ["tea", 10, 1, 3]
SOURCE = ("source", "movement=in.jsonl", "--lateness", 0)
SINK = ("sink", "out=out.jsonl", "--until-quiet")


def append(pipeline, rows):
    pipeline.append("in.jsonl", map(json.dumps, rows))


def listed(pipeline, *keys):
    lines = map(json.loads, pipeline.run("rejected", "--format", "json").splitlines())
    return [tuple(line[key] for key in keys) for line in lines]


def counts(pipeline, name="node-0"):
    with connect(name, cluster=pipeline.file, timeout=60) as node:
        return [tuple(drop.values()) for drop in node.status().get("dropped_rows", ())]


def feed(pipeline, *words):
    """Run a source.  On a slow machine it ends before the nodes have dropped anything."""
    said = pipeline.run(*words, status=None)
    assert "dropped by the nodes" in said or "the nodes still work" in said, said
    return said


def test_a_row_that_fails_in_the_order_of_time(tmp_path):
    with Pipeline(tmp_path, BOXES, ["node-0"]) as pipeline:
        append(pipeline, MOVEMENTS)
        assert "3 rows inserted" in feed(pipeline, *SOURCE, "--end")
        pipeline.run(*SINK, status=None)
        pipeline.restart("node-0")
        assert "the nodes have dropped 1 row earlier" in pipeline.run(*SINK)
        assert pipeline.stored("out.jsonl") == [("tea", 20, 3)]
        assert listed(pipeline, "collection", "row", "kind", "place") == [
            ("movement", MOVEMENTS[1], "skipped", 2)
        ]
        assert "by zero" in pipeline.run("rejected")
        assert "has dropped 1 row of movement (skipped" in pipeline.run("status", "--timeout", 60)
        # A time stamp or a port may have these digits, too.
        assert not re.search(r"(?<![\d,:])777\b", pipeline.log("node-0"))
        pipeline.run(*SOURCE, "--end")  # each run answers only for its own rows


def test_a_replicated_node_keeps_its_dropped_rows_through_a_failover(tmp_path):
    program = BOXES.replace("node=Node", "node=replicated(Node, 3)")
    with Pipeline(tmp_path, program, [f"node-0-{n}" for n in range(3)]) as pipeline:
        append(pipeline, MOVEMENTS)
        feed(pipeline, *SOURCE, "--end")
        until(lambda: "777" in pipeline.run("rejected", status=None))
        pipeline.run(*SINK, status=None)
        with connect("node-0-0", cluster=pipeline.file, timeout=60) as member:
            pipeline.kill(member.status()["group"]["primary"])
        until(lambda: "777" in pipeline.run("rejected", status=None))


def test_many_failing_rows_of_one_time_cost_no_other_row(tmp_path):
    items = [f"item {n:03}" for n in range(3 * MOST_SEARCHES)]
    with Pipeline(tmp_path, BOXES, ["node-0"]) as pipeline:
        append(pipeline, ([item, 1, 1, 1] for item in items))
        append(pipeline, ([item, 1, n % 2, 2] for n, item in enumerate(items)))
        feed(pipeline, *SOURCE, "--end")
        pipeline.run(*SINK, status=None)
        assert pipeline.stored("out.jsonl") == [(item, 2, 2) for item in items[1::2]]
        assert sorted(row[0] for (row,) in listed(pipeline, "row")) == items[::2]
        assert counts(pipeline) == [("movement", "skipped", len(items[::2]))]


def test_a_rejected_record_keeps_its_line_and_outlives_the_node(tmp_path):
    with Pipeline(tmp_path, SHARES, ["node-0"]) as pipeline:
        # The engine reads the first lines, and Python reads the others.
        append(pipeline, ([n, int(n != 7)] for n in range(300)))
        append(pipeline, [{"id": 300, "parts": 0, "more": "é"}, [301, 2]])
        said = pipeline.run("source", "given=in.jsonl", "--until-quiet", status=1)
        assert "300 rows inserted, 2 rejected\n" in said
        expected = [([7, 0], "given:in.jsonl", 8), ([300, 0], "given:in.jsonl", 301)]
        assert listed(pipeline, "row", "partition", "place") == expected
        with connect("node-0", cluster=pipeline.file, timeout=60) as node:
            assert node.replay() == 2
            until(lambda: [row.number for row in node.rejected_rows()] == [3, 4])
        pipeline.run(*SINK)
        pipeline.restart("node-0")
        assert counts(pipeline) == [("given", "rejected", 2)]
        assert listed(pipeline, "row", "partition", "place") == expected
        assert "has dropped 2 rows of given" in pipeline.run("status", "--timeout", 60)


def test_all_rejected_rows_are_counted_and_the_latest_are_kept(tmp_path):
    with Pipeline(tmp_path, SHARES, ["node-0"]) as pipeline:
        append(pipeline, ([n, 0] for n in range(MOST_REJECTED_RECORDS + 200)))
        pipeline.run("source", "given=in.jsonl", "--until-quiet", status=1)
        pipeline.restart("node-0")
        assert counts(pipeline) == [("given", "rejected", MOST_REJECTED_RECORDS + 200)]
        assert listed(pipeline, "place") == [
            (line,) for line in range(201, MOST_REJECTED_RECORDS + 201)
        ]


def test_rows_that_other_nodes_drop_or_never_get(tmp_path):
    program = f"""{HEAD}
class Wire(Program):
    sent = channel(to=Address, id=int, parts=int)
class Entry(Wire):
    given = input(to=Address, id=int, parts=int)
    Wire.sent(to, n, per) <~ given(to, n, per)
class Node(Wire):
    out = output(id=int, share=int, sink=True)
    out(n, 60 // per) <= Wire.sent(_, n, per)
cluster = Cluster(entry=Entry, node=Node)
"""
    with Pipeline(tmp_path, program, ["entry-0", "node-0"]) as pipeline:
        assert counts(pipeline) == []
        append(pipeline, [["node-0", 1, 2], ["node-0", 2, 0], ["node-9", 3, 1]])
        feed(pipeline, "source", "given=in.jsonl", "--until-quiet")
        pipeline.run(*SINK, status=None)
        assert pipeline.stored("out.jsonl") == [(1, 30)]
        assert listed(pipeline, "node", "row", "kind") == [
            ("entry-0", ["('node-9', 3, 1)"], "undeliverable"),
            ("node-0", ["node-0", 2, 0], "rejected"),
        ]
        # The receiver gets a version in which the channel has another type.
        pipeline.kill("node-0")
        changed = program.replace("parts=int", "parts=str").replace("60 // per", "0")
        (tmp_path / "program.py").write_text(changed)
        pipeline.start("node-0")
        append(pipeline, [["node-0", 4, 5]])
        pipeline.run("source", "given=in.jsonl", "--until-quiet", status=None)
        discard = ["rejected", "--discard", "node-0", "--cluster", str(pipeline.file)]
        until(lambda: run(discard) == 0)
        until(lambda: ("sent", "unreadable", 1) in counts(pipeline))
        assert (["('node-0', 4, 5)"], "unreadable") in listed(pipeline, "row", "kind")


def test_a_row_that_fails_one_tick_after_it_has_arrived(tmp_path):
    rules = (
        "later = scratch(id=int, parts=int); later(n, per) <+ given(n, per); "
        "out(n, 60 // per) <= later(n, per)"
    )
    program = SHARES.replace("out(n, 60 // per) <= given(n, per)", rules)
    with Pipeline(tmp_path, program, ["node-0"]) as pipeline:
        append(pipeline, [[1, 0], [2, 1]])
        feed(pipeline, "source", "given=in.jsonl", "--until-quiet")
        until(lambda: counts(pipeline) == [("later", "missed", 2)])
        assert listed(pipeline, "row") == [([1, 0],), ([2, 1],)]


def test_a_row_that_needs_a_suspended_view(tmp_path):
    program = f"""{HEAD}
class Node(Program):
    size = input(item=str, per_box=int, time=int)
    order = input(item=str, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    sizes = table(item=Key(str), per_box=int)
    boxes = scratch(item=str, boxes=int)
    out = output(boxes=int, time=int, sink=True)
    sizes(item, per) <+- size(item, per, _)
    boxes(item, 60 // per) <= sizes(item, per)
    out(n, t) <= order(item, t) & boxes(item, n)
cluster = Cluster(node=Node)
"""
    with Pipeline(tmp_path, program, ["node-0"]) as pipeline:
        pipeline.append("sizes.jsonl", ['["tea", 6, 1]', '["tea", 0, 3]'])
        append(pipeline, [["tea", 2], ["tea", 4]])
        feed(pipeline, "source", "size=sizes.jsonl", "order=in.jsonl", "--end")
        pipeline.run(*SINK, status=1)
        assert pipeline.stored("out.jsonl") == [(10, 2)]
        assert listed(pipeline, "collection", "row", "kind") == [("order", ["tea", 4], "skipped")]


def test_a_sink_fails_for_rows_that_are_dropped_while_it_runs(tmp_path):
    own = """
from bloomish import RowsRejected, connect
from bloomish.pipes import Sink
class Meddling(Sink):
    def open(self, output, columns):
        return []
    def write(self, results, cursors):
        if results.rows:
            with connect("node-0", cluster="cluster.toml", timeout=60) as node:
                try:
                    node.insert("given", [(2, 0)])
                except RowsRejected:
                    pass
"""
    with Pipeline(tmp_path, SHARES, ["node-0"]) as pipeline:
        (tmp_path / "own.py").write_text(own)
        append(pipeline, [[1, 1]])
        pipeline.run("source", "given=in.jsonl", "--until-quiet")
        said = pipeline.run("sink", "out=own.py:Meddling", "--until-quiet", status=1)
        assert "results may be missing: the nodes have dropped 1 row" in said


def test_a_removed_file_does_not_tie_a_sink_to_its_old_cluster(tmp_path):
    out = tmp_path / "out.jsonl"
    for name, rows in (("first", [[1, 1]]), ("second", [[2, 2]])):
        out.unlink(missing_ok=True)
        with Pipeline(tmp_path / name, SHARES, ["node-0"]) as pipeline:
            append(pipeline, rows)
            pipeline.run("source", "given=in.jsonl", "--until-quiet")
            assert "1 result stored" in pipeline.run("sink", f"out={out}", "--until-quiet")


def test_a_run_fails_for_a_skipped_row(tmp_path, capsys):
    (tmp_path / "program.py").write_text(BOXES.replace("sink=", "final="))
    (tmp_path / "in.jsonl").write_text("\n".join(map(json.dumps, MOVEMENTS)))
    options = ["--feed", f"movement={tmp_path / 'in.jsonl'}", "--coordinate", "--until-quiet"]
    assert run(["run", str(tmp_path / "program.py"), *options]) == 1
    assert "node-0: dropped 1 row of movement (skipped" in capsys.readouterr().err
