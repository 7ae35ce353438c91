"""Groups keep an atomic commit that an edit has made unnecessary, also through restores."""

import asyncio
import io
import shutil
from contextlib import asynccontextmanager, redirect_stdout

import pytest

from bloomish import launch
from bloomish.cli.main import run
from tests.runtime.node.group.test_processes import command, killed
from tests.runtime.node.test_edited_plans import APART, MOVES, STORES
from tests.waiting import until

pytestmark = pytest.mark.slow
SINGLE, GROUPS = "gate=Gate * 2, store=Store * 2", "gate=Gate, store=replicated(Store, 3) * 2"


class Bank:
    """Counts the moves that it has made.  Each must have reached both stores."""

    def __init__(self, folder):
        self.program, self.file = folder / "moves.py", folder / "cluster.toml"
        self.moves = 0

    @asynccontextmanager
    async def running(self, text, data):
        self.program.write_text(text.replace(SINGLE, GROUPS))
        options = {"coordinate": True, "check": False, "cluster_file": self.file, "data": data}
        async with launch(str(self.program), **options) as cluster:
            await self.move(cluster)
            yield cluster
            kept = self.file.read_text()
        self.file.write_text(kept)

    async def move(self, cluster):
        async with cluster.connect("gate-0") as gate:
            assert (await gate.ask("put", 1, timeout=120)).ok
        self.moves += 1
        await cluster.quiet()
        for store, total in zip(STORES, (100 - self.moves, 100 + self.moves), strict=True):
            async with cluster.connect(store, timeout=60) as node:
                assert await node.contents("totals") == [(0, total)]

    async def operator(self, *words):
        status, said = await command(*words, "--cluster", self.file)
        assert status == 0, said
        return said


def test_groups_keep_their_commit_through_an_edit_a_lost_disk_and_restores(tmp_path, monkeypatch):
    bank, data, new = Bank(tmp_path), tmp_path / "data", tmp_path / "new"

    async def replace_disk(cluster, name):
        await killed(cluster, name)
        for path in data.glob(f"{name}.*"):
            path.unlink()
        await cluster.restart(name)
        await bank.operator("members", "replace", name)

    async def is_healthy():
        return (await command("status", "--cluster", bank.file))[0] == 0

    async def edit_and_back_up():
        async with bank.running(MOVES, data):
            pass
        async with bank.running(APART, data) as cluster:
            await replace_disk(cluster, "store-1-0")
            await until(is_healthy)
            said = await bank.operator("status")
            assert "store-1-0: keeps the coordination that its data" in said, said
            assert "store-1-1: keeps the coordination" in said, said
            await bank.move(cluster)
            await bank.operator("backup", tmp_path / "backup")
        await bank.operator("restore", tmp_path / "backup", "--data", new)

    async def go_on():
        async with bank.running(APART, new):
            pass
        (old := tmp_path / "old").mkdir()
        for path in new.glob("store-0*"):
            shutil.move(path, old)
        await bank.operator("restore", old / "store-0-0.sqlite", "--data", new, "--accept-loss")

    asyncio.run(edit_and_back_up())
    with redirect_stdout(io.StringIO()) as rows:
        assert run(["data", "export", str(data / "store-1-0.sqlite")]) == 0
    assert '"choices": ' in rows.getvalue()
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(rows.getvalue().encode())))
    assert run(["data", "import", str(new / "store-1.sqlite"), "--cluster", str(bank.file)]) == 0
    asyncio.run(go_on())
    assert (new / "store-0.sqlite").exists()
