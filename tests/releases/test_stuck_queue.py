"""A store on which release 0.10.0 stops at each start, because of a snapshot, starts again."""

import json
import os
from unittest.mock import patch

import pytest

from tests.releases.old_folders import recorded
from tests.releases.old_nursery import start_node
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline

PROGRAM = """
from bloomish import *
from bloomish import _
op, id, part, value, time = variables("op id part value time")
class Mirror(Program):
    change = input(op=str, id=int, value=int, time=int, sequence=int)
    watermark = input(time=int)
    assume("changes", change, key="id")
    assume("ends", watermark, below="time")
    result = output(id=int, part=int, value=int, sink=True, upsert="id part")
    result(id, part, value) <= change(op, id, value, time, _) & each(part, (0, 1, 2))
cluster = Cluster(mirror=Mirror)
"""
ROWS = 600
NODE = "mirror-0"
LIMIT = {"BLOOMISH_TICK_VALUES": "8000"}


@recorded("0.10.0")
def stuck_snapshot(old):
    pipeline = Pipeline(old.folder, PROGRAM, [NODE])
    rows = ({"op": "r", "id": id, "value": 2 * id, "time": 5} for id in range(ROWS))
    pipeline.append("snapshot.jsonl", map(json.dumps, rows))
    with start_node(NODE, pipeline.file, "state", old.environment | LIMIT) as node:
        try:
            pipeline.start("source", "source", "change=snapshot.jsonl", "--lateness", 0, "--end")
            assert node.wait(PATIENCE) != 0  # a tick fails even without arrived rows
        finally:
            node.kill()
            pipeline.close()


@pytest.mark.slow
def test_the_snapshot_of_a_stuck_store_reaches_its_sink(tmp_path):
    folder = stuck_snapshot.unpacked(tmp_path)
    with patch.dict(os.environ, LIMIT), Pipeline(folder, PROGRAM, [NODE]) as pipeline:
        pipeline.run("source", "change=snapshot.jsonl", "--lateness", 0, "--end")
        pipeline.restart(NODE)
        pipeline.run("sink", "result=out.jsonl", "--until-quiet")
    expected = [(id, part, 2 * id) for id in range(ROWS) for part in range(3)]
    assert pipeline.stored("out.jsonl") == expected
