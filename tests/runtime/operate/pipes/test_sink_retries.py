"""What the runner of any sink does after an error, and what a node checks before it answers."""

import json
from types import SimpleNamespace

import pytest

from bloomish import ir
from bloomish.runtime.node.pipes.sink_requests import SinkRequests
from bloomish.runtime.store.invariants import BrokenInvariant
from tests.runtime.operate.pipes.pipeline import Pipeline

COPY = """
from bloomish import *
class Copy(Program):
    given = input(n=int)
    copy = output(n=int, sink=True)
    copy <= given
cluster = Cluster(node=Copy)
"""
SINKS = """
from bloomish.pipes import Sink, Unreachable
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


def test_a_node_hands_out_no_results_with_a_gap():
    waiting = [(1, "life", "a"), (3, "life", "c")]
    evaluator = SimpleNamespace(
        insert=lambda *_: None, contents=lambda _: [], select=lambda _: [[waiting]]
    )
    collections = (
        ir.Collection("out", "output", (), sink=True),
        ir.Collection("stream_pipes.sink_out.started", "input", ()),
    )
    program = SimpleNamespace(collections=collections)
    requests = SinkRequests(program, SimpleNamespace(evaluator=evaluator), None)
    with pytest.raises(BrokenInvariant, match="without a gap"):
        requests.verbs["results"](None, 1, "out", 0, "")
