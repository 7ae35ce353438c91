"""A power failure leaves what was synced.  It must hold all that others may know."""

import asyncio
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from bloomish import NodeUnavailable, launch
from tests.runtime.node import power
from tests.runtime.node.support import HERE, async_test

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or shutil.which("cc") is None,
    reason="recording the syncs of a process needs Linux and a C compiler",
)


@async_test
async def test_acknowledged_rows_survive_a_power_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine, record, rebuilt = (tmp_path / name for name in ("machine", "record", "rebuilt"))
    machine.mkdir()
    failing = f"{HERE / 'failing.py'}:Failing"
    rows = [(number, "x" * 100) for number in range(50)]
    with monkeypatch.context() as patch:
        for name, value in power.recorded(machine, record).items():
            patch.setenv(name, value)
        async with launch(failing, coordinate=False, data=machine / "new" / "disk") as cluster:
            async with cluster.connect("failing-0") as node:
                for row in rows:
                    await node.insert("note", [row])
            cluster.kill("failing-0")
            await cluster.wait_for("dead", "failing-0")
    power.rebuild(machine, record, rebuilt)
    async with launch(failing, coordinate=False, data=rebuilt / "new" / "disk") as cluster:
        async with cluster.connect("failing-0") as node:
            assert await node.contents("notes") == rows


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("answers", range(40, 140, 10))
@async_test
async def test_answers_of_the_native_loop_survive_a_power_failure(
    answers: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine, record, rebuilt = (tmp_path / name for name in ("machine", "record", "rebuilt"))
    machine.mkdir()
    desk, drawn = str(HERE / "desk.py"), []

    async def draw(node) -> None:
        with suppress(NodeUnavailable):
            while len(drawn) < answers:
                drawn.append((await node.ask("draw", timeout=2)).number)
            if len(drawn) == answers:
                cluster.kill("desk-0")  # the other caller's question is under way

    with monkeypatch.context() as patch:
        for name, value in power.recorded(machine, record).items():
            patch.setenv(name, value)
        async with (
            launch(desk, coordinate=False, data=machine / "disk") as cluster,
            cluster.connect("desk-0") as one,
            cluster.connect("desk-0") as other,
        ):
            while not (await one.status())["counters"]["native_ticks"]:
                await one.ask("draw")
            await asyncio.gather(draw(one), draw(other))
            await cluster.wait_for("dead", "desk-0")
    power.rebuild(machine, record, rebuilt)
    async with (
        launch(desk, coordinate=False, data=rebuilt / "disk") as cluster,
        cluster.connect("desk-0") as node,
    ):
        assert (await node.ask("draw")).number > max(drawn)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_store_starts_whichever_sync_was_the_last(tmp_path: Path) -> None:
    """A process dies in a commit, and the next one finds the commit in the system's cache only."""
    machines = tmp_path / "machines"
    machines.mkdir()
    environment = os.environ | power.recorded(machines, tmp_path / "record")
    command = [sys.executable, "-m", "tests.runtime.node.power", str(machines)]
    done = subprocess.run(
        [*command, str(tmp_path / "record")], env=environment, capture_output=True, text=True
    )
    assert not done.returncode, done.stderr
