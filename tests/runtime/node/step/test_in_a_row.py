"""Series of ticks on real nodes: ordered outputs, a shared commit, and a trace of every tick."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.trace.trace import TickRecord, read
from tests.runtime.node.support import HERE, async_test, counter

EVALUATORS = ["reference", *(["engine"] if is_engine_built() else [])]
APPLYING = str(HERE / "in_a_row.py")
SLOTS = 100


@pytest.mark.slow
@pytest.mark.parametrize("which", EVALUATORS)
@async_test
async def test_a_log_is_applied_in_order_and_lasts(which: str, tmp_path: Path) -> None:
    slots = range(1, SLOTS + 1)
    async with launch(APPLYING, coordinate=False, data=tmp_path, evaluator=which) as cluster:
        async with cluster.connect("log-0") as node:
            current = await node.changes("current")
            await node.insert("append", [(slot, f"k{slot % 7}") for slot in slots])
            changes = await current.take(2 * SLOTS)
            assert [one.row[0] for one in changes if one.added] == list(slots)
            assert [one.row[0] for one in changes if not one.added] == list(slots)
            ticks = [one.tick for one in changes if one.added]
            assert ticks == list(range(ticks[0], ticks[0] + SLOTS))
            assert await counter(cluster, "log-0", "ticks") >= SLOTS
            state = await node.contents("state")
    async with launch(APPLYING, coordinate=False, data=tmp_path, evaluator=which) as cluster:
        async with cluster.connect("log-0") as node:
            assert await node.contents("applied") == [(SLOTS + 1,)]
            assert await node.contents("state") == state


@async_test
async def test_a_trace_has_every_tick(tmp_path: Path) -> None:
    file = tmp_path / "trace.jsonl"
    async with (
        launch(APPLYING, coordinate=False, trace=file) as cluster,
        cluster.connect("log-0") as node,
    ):
        current = await node.changes("current")
        await node.insert("append", [(slot, "k") for slot in range(1, 51)])
        await current.take(100)
    records = read(file.read_text().splitlines(keepends=True))
    ticks = [one.tick for one in records if isinstance(one, TickRecord)]
    assert ticks == list(range(1, ticks[-1] + 1)) and len(ticks) >= 50


@async_test
async def test_a_tick_that_fails_after_others_keeps_what_they_did(tmp_path: Path) -> None:
    """The tick fails without any arrived row that could be rejected, so the node stops."""
    async with launch(APPLYING, coordinate=False, data=tmp_path) as cluster:
        async with cluster.connect("log-0") as node:
            current = await node.watch("current")
            await node.insert("append", [(1, "a"), (2, "b"), (3, "fail")])
            assert await current.take(2) == [(1,), (2,)]
        await cluster.wait_for("dead", "log-0")
        assert "divided_1 fails" in cluster.members["log-0"].reason
    with closing(sqlite3.connect(tmp_path / "log-0.sqlite")) as db:
        assert db.execute("SELECT * FROM applied").fetchall() == [(3,)]
