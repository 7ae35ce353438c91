"""A node with many rows starts quickly, and nobody gives up on it."""

import gc
import logging
import os
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloomish import Key, Program, launch, table
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.operate.cluster import cluster
from bloomish.runtime.store import sqlite_database
from bloomish.runtime.store.sql_tables import DIGESTS, digest_in_python
from bloomish.runtime.store.store import Store
from tests.runtime.node.support import async_test


class Stock(Program):
    stock = table(number=Key(int), item=str, durable=True)


PROGRAM = compile(Stock)
ROWS = [(number, f"item {number}") for number in range(100_000)]


def opened(folder: Path) -> Store:
    return Store(folder / "stock-0.sqlite", "stock-0", PROGRAM.program, Values())


def filled(folder: Path) -> None:
    store = opened(folder)
    store.apply(pack_changes({"stock": ([], ROWS)}))
    store.commit()
    store.close()


@pytest.mark.campaign
@pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
def test_a_start_takes_no_longer_than_python_needs_for_the_digests(tmp_path: Path) -> None:
    def start() -> None:
        store = opened(tmp_path)
        evaluator = make_evaluator(PROGRAM.program, node="stock-0", which="engine")
        evaluator.load(store.rows() or {})
        evaluator.tick()
        assert evaluator.count("stock") == len(ROWS)
        store.close()

    def digests() -> None:
        digest_in_python(b"stock", ROWS)  # type: ignore[arg-type]

    def seconds(work: Callable[[], object]) -> float:
        started = time.process_time()
        work()
        return time.process_time() - started

    filled(tmp_path)
    gc.disable()  # as a node does
    try:
        # A machine can double its speed from one second to the next, so compare neighbours.
        ratios = [seconds(start) / seconds(digests) for _ in range(5)]
    finally:
        gc.enable()
    assert statistics.median(ratios) < 3


@pytest.mark.slow
@pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
@given(
    st.lists(st.tuples(st.integers() | st.text() | st.floats() | st.binary() | st.none())),
    st.lists(st.tuples(st.text("'\"\\\n\x7f\x80ÿĀ€\U0001f600a"), st.booleans(), st.integers())),
)
def test_the_engine_computes_the_same_digests(one: list[object], three: list[object]) -> None:
    from bloomish import _engine

    for rows in (one, three):
        assert _engine.digest(b"salt", rows) == digest_in_python(b"salt", rows) % DIGESTS  # type: ignore[arg-type]


@pytest.mark.slow
def test_a_node_says_how_far_it_is(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    filled(tmp_path)
    monkeypatch.setattr(sqlite_database, "PROGRESS_SECONDS", 0.0)
    with caplog.at_level(logging.WARNING):
        store = opened(tmp_path)
        assert caplog.messages[-1] == "checked 100,000 rows of stock"
        store.tables()
        assert caplog.messages[-1] == "loaded 100,000 rows of stock"
        store.close()


@async_test
async def test_launch_waits_for_a_node_that_works_and_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node starts when it has been reported as slow."""
    monkeypatch.setattr(cluster, "PROGRESS_SECONDS", 0.1)
    monkeypatch.setenv("BLOOMISH_TEST_PID", str(os.getpid()))
    told: list[str] = []
    reported = tmp_path / "reported"
    program = tmp_path / "slow.py"
    program.write_text(
        "import os, pathlib, time\n"
        "from bloomish import Program, table\n"
        "if os.getpid() != int(os.environ['BLOOMISH_TEST_PID']):\n"
        "    print('read 7 rows', flush=True)\n"
        f"    while not pathlib.Path({str(reported)!r}).exists():\n"
        "        time.sleep(0.01)\n"
        "class Slow(Program):\n"
        "    kept = table(number=int)\n"
    )

    def report(text: str) -> None:
        told.append(text)
        if "read 7 rows" in text:
            reported.touch()

    async with launch(program, coordinate=False, report=report, check=False) as running:
        assert running.running == ["slow-0"]
    assert "slow-0 is still starting: read 7 rows" in told
