"""What the runner of any sink does after an error, and what a node checks before it answers."""

import json
import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest

from bloomish import connect, ir
from bloomish.runtime.node.pipes import sink_requests
from bloomish.runtime.node.pipes.sink_requests import SinkRequests
from bloomish.runtime.node.status.pipe_status import pipe_warnings
from bloomish.runtime.store.invariant_assertions import BrokenInvariant
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline
from tests.waiting import until

COPY = """
from bloomish import *
class Copy(Program):
    given = input(n=int)
    copy = output(n=int, sink=True)
    copy <= given
cluster = Cluster(node=Copy)
"""
SINKS = """
import os, time
from bloomish.pipes import Refused, Sink, Unreachable
from bloomish.runtime.operate.pipes import sink_runner
class Flaky(Sink):
    rows, cursors, writes = [], [], 0
    def open(self, output, columns):
        return self.cursors
    def write(self, results, cursors):
        if len(results.rows) > 4:
            raise Unreachable("too slow")
        self.rows, self.cursors = self.rows + [*results.rows], cursors
        self.writes += 1
        if self.writes % 2:
            raise Unreachable("the answer is lost")
    def close(self):
        print("has", *(n for (n,) in self.rows), ".")
class Picky(Flaky):
    def write(self, results, cursors):
        if (6,) in results.rows:
            raise Refused("no six")
        super().write(results, cursors)
class Stuck(Sink):
    cursors = []
    def open(self, output, columns):
        sink_runner.SLOW_CALL = sink_runner.REPORT_EVERY = 0.1
        return self.cursors
    def write(self, results, cursors):
        if results.rows and os.path.exists("down"):
            raise Unreachable("the archive is down")
        while results.rows and os.path.exists("slow"):
            open("writes", "w").close()
            time.sleep(0.05)
        self.cursors = cursors
class Overtaken(Sink):
    cursors = []
    def open(self, output, columns):
        return self.cursors
    def write(self, results, cursors):
        self.cursors = [cursor._replace(number=99) for cursor in cursors]
        raise Unreachable("the connection is lost")
"""


@pytest.mark.slow
def test_a_retry_reads_the_cursors_writes_less_and_stops_a_replaced_sink(tmp_path):
    (tmp_path / "sinks.py").write_text(SINKS)
    with Pipeline(tmp_path, COPY, ["node-0"]) as pipeline:
        pipeline.append("given.jsonl", (json.dumps([n]) for n in range(10)))
        pipeline.run("source", "given=given.jsonl", "--until-quiet")
        assert "a newer sink writes" in pipeline.run("sink", "copy=sinks.py:Overtaken", status=2)
        said = pipeline.run("sink", "copy=sinks.py:Flaky", "--until-quiet")
    assert "has 0 1 2 3 4 5 6 7 8 9 ." in said and "waiting: too slow" in said


@pytest.mark.slow
def test_status_says_why_a_sink_waits(tmp_path):
    def wait_for(words):
        until(lambda: node.status()["sinks"][0]["wait_reason"] == words)

    (tmp_path / "sinks.py").write_text(SINKS)
    with (
        Pipeline(tmp_path, COPY, ["node-0"]) as pipeline,
        connect("node-0", cluster=pipeline.file, timeout=PATIENCE) as node,
    ):
        node.insert("given", [(1,)])
        (tmp_path / "slow").touch()
        pipeline.start("sink", "sink", "copy=sinks.py:Stuck")
        until((tmp_path / "writes").exists)
        wait_for("the destination has not answered yet")
        (tmp_path / "down").touch()
        (tmp_path / "slow").unlink()
        node.insert("given", [(2,)])
        wait_for("the archive is down")
        said = pipeline.run("status", "--timeout", 60)
        assert "lag 1, waiting" in said and "sink runs and waits: the archive is down" in said
        (tmp_path / "down").unlink()
        wait_for("")


def test_a_sink_that_no_longer_says_why_it_waits_does_not_run(monkeypatch):
    def warnings_at(seconds):
        clock.monotonic = lambda: seconds
        return [what for what, _ in pipe_warnings({"sinks": requests.status()})]

    clock = SimpleNamespace(monotonic=lambda: 100.0)
    monkeypatch.setattr(sink_requests, "time", clock)
    monkeypatch.setattr(sink_requests, "send_reply", lambda *_: None)
    requests = requests_with([(1, "life", "a")])
    requests.verbs["sink_waits"](None, 1, "out", "down")
    assert warnings_at(105.0) == ["keeps 1 result of out, whose sink runs and waits: down"]
    assert warnings_at(111.0) == ["keeps 1 result of out, and no sink runs"]


def dead_letters(pipeline):
    lines = (pipeline.folder / "dead.jsonl").read_text().splitlines()
    return [json.loads(line)["result"] for line in lines]


@pytest.mark.slow
def test_a_refused_result_stops_the_sink_behind_the_earlier_ones_or_is_a_dead_letter(tmp_path):
    def stored():
        return [n for (n,) in database.execute("SELECT n FROM copy")]

    sink = "sink", "copy=out.sqlite", "--until-quiet"
    with (
        Pipeline(tmp_path, COPY, ["node-0"]) as pipeline,
        closing(sqlite3.connect(tmp_path / "out.sqlite")) as database,
    ):
        database.execute("CREATE TABLE copy (other)")
        pipeline.append("given.jsonl", (json.dumps([n]) for n in range(50)))
        pipeline.run("source", "given=given.jsonl", "--until-quiet")
        assert "no column" in pipeline.run(*sink, "--dead-letter", "dead.jsonl", status=2)
        database.execute("ALTER TABLE copy ADD COLUMN n CHECK (n NOT IN (17, 18, 49))")
        said = pipeline.run(*sink, status=2)
        assert "result 18 of node-0 is refused" in said and "copy(17)" in said
        assert stored() == [*range(17)]
        assert "refuses result 18" in pipeline.run("status", status=1)
        assert "cannot keep" in pipeline.run(*sink, "--dead-letter", "no/dead.jsonl", status=2)
        said = pipeline.run(*sink, "--dead-letter", "dead.jsonl", status=1)
        assert "30 results stored, 3 refused" in said
        assert stored() == [*range(17), *range(19, 49)]
        assert dead_letters(pipeline) == [{"n": 17}, {"n": 18}, {"n": 49}]
        assert "3 of them as dead letters" in pipeline.run("status", "--timeout", 60)


@pytest.mark.slow
def test_a_destination_that_refuses_everything_stops_a_sink_with_dead_letters(tmp_path):
    sink = "sink", "copy=out.sqlite", "--until-quiet", "--dead-letter", "dead.jsonl"
    with (
        Pipeline(tmp_path, COPY, ["node-0"]) as pipeline,
        closing(sqlite3.connect(tmp_path / "out.sqlite")) as database,
    ):
        database.execute("CREATE TABLE copy (n, tenant NOT NULL)")
        pipeline.append("given.jsonl", (json.dumps([n]) for n in range(150)))
        pipeline.run("source", "given=given.jsonl", "--until-quiet")
        said = pipeline.run(*sink, status=2)
        assert "does not write the column tenant" in said and "--dead-letter" not in said
        said = pipeline.run("status", status=1)
        assert "refuses result 1," in said and "--dead-letter" not in said
        database.executescript("DROP TABLE copy; CREATE TABLE copy (n CHECK (n < 0))")
        for _ in range(2):  # a restart loses no further result
            assert "100 results in a row" in pipeline.run(*sink, status=2)
            assert dead_letters(pipeline) == [{"n": n} for n in range(100)]


@pytest.mark.slow
def test_a_sink_of_your_own_refuses_a_result_between_lost_answers(tmp_path):
    (tmp_path / "sinks.py").write_text(SINKS)
    with Pipeline(tmp_path, COPY, ["node-0"]) as pipeline:
        pipeline.append("given.jsonl", (json.dumps([n]) for n in range(5, 8)))
        pipeline.run("source", "given=given.jsonl", "--until-quiet")
        words = "copy=sinks.py:Picky", "--dead-letter", "dead.jsonl", "--until-quiet"
        assert "has 5 7 ." in pipeline.run("sink", *words, status=1)
    assert dead_letters(pipeline) == [{"n": 6}]


def requests_with(waiting):
    evaluator = SimpleNamespace(
        insert=lambda *_: None,
        contents=lambda _: [],
        select=lambda _: [[waiting]],
        count=lambda _: len(waiting),
    )
    collections = (
        ir.Collection("out", "output", (), sink=True),
        ir.Collection("stream_pipes.sink_out.started", "input", ()),
    )
    program = SimpleNamespace(collections=collections)
    return SinkRequests(program, SimpleNamespace(evaluator=evaluator), None)


def test_a_node_hands_out_no_results_with_a_gap():
    requests = requests_with([(1, "life", "a"), (3, "life", "c")])
    with pytest.raises(BrokenInvariant, match="without a gap"):
        requests.verbs["results"](None, 1, "out", 0, "")
