"""When a row is safe in a log, and how a client can wait for that."""

import asyncio
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.runtime.client.client import RequestFailed
from tests.releases.scenarios import PROGRAMS
from tests.runtime.node.support import async_test


@pytest.mark.slow
@async_test
async def test_decided_returns_when_a_majority_has_the_row(tmp_path: Path) -> None:
    program = "bloomish.programs.first_come_lock"
    async with launch(program, coordinate=True, data=tmp_path) as cluster:
        async with cluster.connect("client-0") as client, cluster.connect("storage-0") as storage:
            with pytest.raises(RequestFailed, match="sends nothing to a log"):
                await storage.decided()
            await client.insert("want", [("printer",)])
            await client.decided()
            others = ["replica-1", "replica-2"]
            for name in others:
                cluster.kill(name)
            await cluster.wait_for("dead", *others)
            await client.insert("want", [("scanner",)])
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.decided(), 0.5)
            await cluster.restart("replica-1")
            await client.decided()


@pytest.mark.slow
@async_test
async def test_decided_returns_when_a_queue_has_the_row(tmp_path: Path) -> None:
    program = f"{PROGRAMS / 'seats.py'}:one_desk"
    async with launch(program, coordinate=True, data=tmp_path) as cluster:
        async with cluster.connect("client-0") as client:
            await client.insert("want", [(1,)])
            await client.decided()
            cluster.kill("desk-0")
            await cluster.wait_for("dead", "desk-0")
            await client.insert("want", [(2,)])
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.decided(), 0.5)
            await cluster.restart("desk-0")
            await client.decided()
