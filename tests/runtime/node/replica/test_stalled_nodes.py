"""Commands that real replicas cannot finish.  `operations/mistakes.py` adds faults."""

import re
import subprocess
import sys

import pytest

from bloomish import connect
from bloomish.runtime.node.replica import stalled_commands
from tests.operations import troubles
from tests.operations.test_commands import Site, quiet_log
from tests.runtime.node.status.test_health import A, B, C
from tests.runtime.node.support import async_test
from tests.waiting import until

__all__ = ["quiet_log"]
pytestmark = [pytest.mark.usefixtures("quiet_log"), pytest.mark.slow]


async def give_up(site: Site, word: str) -> None:
    """Do what `status` says about the command with this word."""
    await site.says("bloomish admin give-up")
    code, said = await site.run("status")
    position = re.search(rf"cannot finish the command at position (\d+): .*{word}", said)[1]
    assert code == 1 and (await site.run("admin", "give-up", int(position) + 1))[0] == 2
    assert "would go on without" in (await site.run("admin", "give-up", position, "--dry-run"))[1]
    assert (await site.run("admin", "give-up", position))[0] == 0


@async_test
async def test_a_log_goes_on_after_commands_that_fail_or_hang(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(stalled_commands, "FIRST_TRY", 0.1)
    site = Site(tmp_path, capsys, "endless.py")
    async with site.stack:
        await site.start(A, B, C)
        assert await site.take(A, "spin 0.15") == 1  # its second try has twice the time
        await site.nodes[B].insert("take", [("1", f"read {tmp_path}/missing")])
        await site.nodes[B].decided()
        assert await site.take(B, "after an OSError") == 2
        monkeypatch.setattr(stalled_commands, "BEAT_SECONDS", 0.0001)  # no pause ends from here on
        await site.nodes[C].insert("take", [("2", "spin inf")])
        await give_up(site, "spin inf")
        assert await site.take(C, "after a hang") == 3
        await site.says("healthy")


@async_test
async def test_a_replica_that_cannot_stall_reports_what_it_has_skipped(
    tmp_path, capsys, monkeypatch
):
    site = Site(tmp_path, capsys, "sequenced.py")
    site.file.write_text(site.file.read_text().replace("coordinate = true", "coordinate = false"))
    monkeypatch.setitem(troubles.SLIPS, "once", 1)

    async def say(*words: str) -> None:
        async def is_everywhere() -> bool:
            return all([words[-1:] in await one.contents("words") for one in site.nodes.values()])

        for word in words:
            await site.nodes[A].insert("say", [(word,)])
        await until(is_everywhere)

    async with site.stack:
        await site.start(A, B, C)
        await say("once")
        await say("wrong", "first")
        assert (await site.run("status"))[0] == 0
        await say(B, "second")
        code, said = await site.run("status")
        assert code == 1 and re.findall(r"(\S+): has skipped 1 command for a fault", said) == [B]


@async_test
async def test_a_replica_that_restarts_in_a_command_answers_first(tmp_path, capsys):
    """Nothing interrupts `time.sleep`, so the operator kills the replicas."""
    site, running = Site(tmp_path, capsys, "endless.py"), {}
    site.file = site.write("two.toml", A, B)

    def start(name: str) -> None:
        words = ["node", name, "--cluster", site.file, "--data", tmp_path / name]
        running[name] = subprocess.Popen([sys.executable, "-m", "bloomish", *words])

    def kill(name: str) -> None:
        running[name].kill()
        running[name].wait()

    async def sleepers() -> list[str]:
        return [name for name, one in running.items() if (tmp_path / str(one.pid)).exists()]

    try:
        start(A)
        start(B)
        async with connect(B, cluster=site.file, timeout=60) as node:
            await node.ask("take", "first", timeout=60)
            await node.insert("take", [("1", f"sleep {tmp_path}")])
        for _ in running:
            await until(sleepers)
            kill(name := (await sleepers())[0])
            start(name)
        await give_up(site, "sleep")
        async with connect(A, cluster=site.file, timeout=60) as node:
            assert (await node.ask("take", "second", timeout=60)).number == 2
    finally:
        for name in running:
            kill(name)
