"""A rule that fails on a change costs only its own result, and never a delete."""

import json
import re
import sqlite3
from contextlib import closing

import pytest

from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.runtime.operate.pipes.test_change_logs import envelope
from tests.runtime.operate.pipes.test_dropped_rows import listed
from tests.waiting import until

pytestmark = pytest.mark.slow
HEAD = """
from bloomish import *
from bloomish import _
k, n, node, old, op, r, s, t, v = variables("k n node old op r s t v")
"""
INPUTS = """
    c = input(op=str, id=int, v=int, time=int, sequence=int)
    order = input(id=int, item=int, time=int)
    watermark = input(time=int)
    assume("changes", c, key="id")
    assume("ends", watermark, below="time")
"""
RULES = """
    current = table(id=Key(int), v=int)
    joined = output(id=int, v=int, sink=True)
    rates = output(id=int, r=int, time=int, gone=bool, sink=True, upsert="id", delete_if="gone")
    current(k, v) <+- CHANGE & (op != "d")
    current(k) <- CHANGE & (op == "d")
    joined(n, v) <= ORDER & current(k, v)
    RATES
"""
ONE_ROLE = f"""{HEAD}
class Node(Program):{INPUTS}{RULES}
cluster = Cluster(node=Node)
"""
TWO_ROLES = f"""{HEAD}
class Wire(Program):
    changed = channel(to=Address, op=str, id=int, v=int, time=int, place=int)
    ordered = channel(to=Address, id=int, item=int, time=int)
class Entry(Wire):{INPUTS}
    nodes = roster("node")
    Wire.changed(node, op, k, v, t, s) <~ c(op, k, v, t, s) & nodes(node)
    Wire.ordered(node, n, k, t) <~ order(n, k, t) & nodes(node)
class Node(Wire):{RULES}
cluster = Cluster(entry=Entry, node=Node)
"""
IN_THE_HEAD = 'rates(k, 100 // v, t, op == "d") <= CHANGE'
SHAPES = {
    "in an equality": 'rates(k, r, t, op == "d") <= CHANGE & (r == 100 // v)',
    "in a scratch": "rated = scratch(op=str, id=int, r=int, time=int); "
    'rated(op, k, 100 // v, t) <= CHANGE; rates(k, r, t, op == "d") <= rated(op, k, r, t)',
    "behind a channel": IN_THE_HEAD,
}
CHANGES = [
    envelope("c", 10, id=1, v=5),
    envelope("c", 10, id=2, v=4),
    envelope("c", 10, id=3, v=2),
    envelope("u", 20, id=1, v=10),
    envelope("u", 20, id=2, v=0),
    envelope("d", 20, id=3),
    envelope("c", 60, id=9, v=1),
]


def pipeline_of(folder, rates, has_two_roles=False):
    change, order = "c(op, k, v, t, _)", "order(n, k, _)"
    if has_two_roles:
        change, order = "Wire.changed(_, op, k, v, t, _)", "Wire.ordered(_, n, k, _)"
    program = (TWO_ROLES if has_two_roles else ONE_ROLE).replace("RATES", rates)
    program = program.replace("CHANGE", change).replace("ORDER", order)
    return Pipeline(folder, program, ["entry-0", "node-0"] if has_two_roles else ["node-0"])


def feed(pipeline, changes, orders):
    pipeline.append("changes.jsonl", map(json.dumps, changes))
    pipeline.append("orders.jsonl", map(json.dumps, orders))
    sources = "c=changes.jsonl", "order=orders.jsonl", "--time-unit", "s"
    pipeline.run("source", *sources, "--lateness", 0, "--until-quiet", status=None)


def table(pipeline, output):
    pipeline.run("sink", f"{output}=out.sqlite", "--until-quiet", status=None)
    with closing(sqlite3.connect(pipeline.folder / "out.sqlite")) as database:
        return sorted(row[:2] for row in database.execute(f"SELECT * FROM {output}"))


def edit(pipeline, old, new):
    program = pipeline.folder / "program.py"
    program.write_text(program.read_text().replace(old, new))


def assert_only_one_rate_is_stale(pipeline):
    feed(pipeline, CHANGES, [[1, 1, 40], [2, 2, 40], [3, 3, 40], [9, 9, 60]])
    assert table(pipeline, "joined") == [(1, 10), (2, 0)]
    assert table(pipeline, "rates") == [(1, 10), (2, 25)]
    assert listed(pipeline, "kind", "place") == [("omitted", 20)]


def test_a_failing_change_reaches_the_other_rules_and_its_key_can_be_repaired(tmp_path):
    with pipeline_of(tmp_path, IN_THE_HEAD) as pipeline:
        assert_only_one_rate_is_stale(pipeline)
        edit(pipeline, "100 // v", "when(v != 0, 100 // v, -1)")
        pipeline.restart("node-0")
        stale = "rates lacks the latest change of 1 key of c: 2\n"
        until(lambda: stale in pipeline.run("status", status=1))
        again = [envelope("u", 70, id=2, v=0), envelope("u", 80, id=9, v=1)]
        feed(pipeline, again, [[10, 9, 80]])
        assert table(pipeline, "rates") == [(1, 10), (2, -1), (9, 100)]
        pipeline.run("status", "--timeout", 60)


@pytest.mark.sample(1)
@pytest.mark.parametrize("shape", SHAPES)
def test_a_delete_passes_each_shape_of_rule(shape, tmp_path):
    with pipeline_of(tmp_path, SHAPES[shape], shape == "behind a channel") as pipeline:
        assert_only_one_rate_is_stale(pipeline)
        assert "lacks the latest change of 1 key of" in pipeline.run("status", status=1)


def test_tables_that_must_agree_lack_a_change_together(tmp_path):
    rules = (
        "steps = table(id=Key(int), step=int, skip_failing=True); "
        'steps(k, old // v) <+- CHANGE & (op == "u") & current(k, old); '
        'rates(k, v, t, op == "d") <= CHANGE'
    )
    keys = range(MOST_SEARCHES + 6)
    changes = [envelope("c", 10, id=key, v=7) for key in keys]
    changes += [envelope("u", 20, id=key, v=int(key == 0)) for key in keys]
    with pipeline_of(tmp_path, rules) as pipeline:
        feed(pipeline, [*changes, CHANGES[-1]], [[0, 0, 40], [1, 1, 40], [9, 9, 60]])
        assert table(pipeline, "joined") == [(0, 1), (1, 7)]
        assert table(pipeline, "rates") == [(key, int(key == 0)) for key in keys]
        said = pipeline.run("status", "--timeout", 60)  # healthy, because of `skip_failing`
        assert f"has dropped {len(keys) - 1} rows of c (omitted" in said


def test_a_change_that_fails_before_the_queue_makes_its_key_stale(tmp_path):
    pipeline = pipeline_of(tmp_path, IN_THE_HEAD, has_two_roles=True)
    edit(pipeline, "(node, op, k, v, t, s)", "(node, op, k, 100 // (v - 4), t, s)")
    with pipeline:
        feed(pipeline, CHANGES[:3], [[1, 1, 10]])
        stale = "entry-0: the program lacks the latest change of 1 key of c: 2\n"
        assert stale in pipeline.run("status", status=1)


TOPIC = """
import json
from datetime import UTC, datetime
from bloomish.pipes import Chunk, Record, Source
class Topic(Source):
    def open(self, positions):
        self.last = positions.get("", 0)
    def read(self):
        lines = [*map(json.loads, open("topic.jsonl"))][self.last :]
        self.last += len(lines)
        stamped = ((key, value, datetime.fromtimestamp(at, UTC)) for key, value, at in lines)
        return [Chunk([Record(key, value, {}, at, 0, 0) for key, value, at in stamped], self.last)]
"""


def test_an_unreadable_change_makes_its_key_stale_and_a_last_tombstone_applies(tmp_path):
    def run(records, *more, status):
        pipeline.append("topic.jsonl", map(json.dumps, records))
        words = "c=topic.py:Topic", "order=orders.jsonl", "--time-unit", "s", "--lateness", 0
        pipeline.run("source", *words, "--until-quiet", *more, status=status)

    records = [(key, envelope("c", 10, id=key, v=5), 0) for key in (1, 2, 3, 4)]
    records += [(key, envelope("u", 20, id=key, v=None), 10) for key in (1, 2)]
    records += [(3, envelope("u", 20, id="three", v=1) | {"after": "text"}, 10)]
    records += [(2, envelope("u", 30, id=2, v=2), 20), (4, None, 25)]
    with pipeline_of(tmp_path, IN_THE_HEAD) as pipeline:
        (tmp_path / "topic.py").write_text(TOPIC)
        (tmp_path / "orders.jsonl").touch()
        run(records, status=1)
        assert "ends with a tombstone" in pipeline.run("admin", "idle", "c:Topic", status=2)
        pipeline.restart("node-0")
        run([], "--idle-after", 0, status=0)
        assert table(pipeline, "rates") == [(1, 20), (2, 50), (3, 20)]
        said = pipeline.run("status", status=1)
        assert re.search("lacks the latest change of 2 keys of c: (1, 3|3, 1)\n", said)
