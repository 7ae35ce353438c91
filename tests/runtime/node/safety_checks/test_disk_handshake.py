"""Nodes without a log notice a lost disk and a changed roster, and name the fix."""

import asyncio
import shutil
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from benchmarks.embedded import free_ports
from bloomish import BloomishError, connect
from bloomish.cli.main import run
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.transport import open_listener
from bloomish.runtime.node.safety_checks import disk_handshake
from bloomish.runtime.node.startup import NodeOptions, run_until_stopped
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.operate.membership_changes import RunningLog, accept_disk_loss, add_member
from bloomish.runtime.operate.upgrade_preview import preview_upgrade
from bloomish.runtime.store.store import Store
from tests.runtime.node.support import async_test
from tests.waiting import until

pytestmark = pytest.mark.slow

SHARDS = """
from bloomish import *
from bloomish import _
from bloomish.programs.log.turns import Turns

key, node = variables("key node")

class Wire(Program):
    put = channel(to=Address, key=int, durable=True)

class Shard(Wire):
    {queue}
    direct = input(key=int)
    keys = table(key=int, durable=True)
    keys(key) <= Wire.put(_, key)
    keys <= direct

class Client(Wire):
    shards = roster("shard")
    numbered = scratch(number=Key(int), node=Address)
    want = input(key=int)
    numbered(index(node), node) <= shards(node)
    Wire.put(node, key) <~ want(key) & numbered(key % size(shards), node)

cluster = Cluster(shard=Shard, client=Client)
"""
CLIENT, SHARD, SECOND = "client-0", "shard-0", "shard-1"
FIX = f"bloomish members replace {SHARD} --empty"


class Nodes(AsyncExitStack):
    """Nodes that run in this event loop, each with a data folder of its own."""

    def __init__(self, folder, queue="order = use(Turns)"):
        super().__init__()
        self.folder, self._running = folder, {}
        self._ports = dict(zip((CLIENT, SHARD, SECOND), free_ports(3), strict=True))
        (folder / "shards.py").write_text(SHARDS.format(queue=queue))
        self.file = self.file_of(CLIENT, SHARD)
        self.push_async_callback(lambda: self.stop(*self._running))

    def file_of(self, *names):
        path = self.folder / f"{len(names)}.toml"
        nodes = "".join(f'{name} = "127.0.0.1:{self._ports[name]}"\n' for name in names)
        path.write_text(f'program = "shards.py"\ncoordinate = false\n[nodes]\n{nodes}')
        return ClusterFile.read(path)

    def launch(self, name, file=None, **options):
        """Start a node.  Return its task, and a list that gets the node."""
        listener, told, made = open_listener("127.0.0.1", self._ports[name]), asyncio.Event(), []
        given = NodeOptions(data=self.folder / name, **options)

        async def running():
            with listener:
                try:
                    await run_until_stopped(
                        file or self.file, name, given, listener, told, made.append
                    )
                finally:
                    for node in made:
                        if node.stopped is None:
                            await node.close()

        self._running[name] = asyncio.create_task(running()), told
        return self._running[name][0], made

    async def start(self, *names, file=None):
        for name in names:
            task, made = self.launch(name, file)
            while not (made and made[0].begun):
                if task.done():
                    await self._running.pop(name)[0]
                await asyncio.sleep(0.01)

    async def stop(self, *names):
        for task, told in [self._running.pop(name) for name in names]:
            told.set()
            await task

    async def lose(self, name):
        await self.stop(name)
        shutil.move(self.folder / name, self.folder / "old")

    async def insert(self, name, collection, key):
        async with connect(name, cluster=self.file.directory, wait=False) as node:
            await node.insert(collection, [(key,)])

    async def keys(self):
        async with connect(SHARD, cluster=self.file.directory, wait=False) as node:
            return [key for (key,) in await node.contents("keys")]

    async def until_keys(self, *keys):
        async def arrived():
            return {*await self.keys()} >= {*keys}

        await until(arrived)

    async def findings(self, file=None):
        """Return the findings about disks and rosters.  A busy machine may cause others."""
        while True:
            statuses = await fetch_statuses(file or self.file)
            if all(isinstance(statuses[name], dict) for name in self._running):
                found = assess_health(statuses).findings
                return [one for one in found if "lost its" in one.text or "runs with" in one.text]

    async def until_refused(self):
        async def refuses():
            async with connect(SHARD, cluster=self.file.directory, wait=False) as node:
                return FIX in await node.why_not_ready()

        await until(refuses)

    async def use(self):
        """Start the cluster, and store a key whose message the client then forgets."""

        async def acknowledged():
            status = (await fetch_statuses(self.file))[CLIENT]
            return isinstance(status, dict) and not status["unacknowledged"]

        await self.start(SHARD, CLIENT)
        await self.insert(CLIENT, "want", 1)
        await self.until_keys(1)
        await until(acknowledged)


@async_test
async def test_a_guarded_node_takes_no_rows_until_the_loss_is_accepted(tmp_path):
    async with Nodes(tmp_path) as nodes:
        await nodes.use()
        assert await nodes.findings() == []
        assert not await accept_disk_loss(nodes.file, SHARD, print)
        await nodes.lose(SHARD)
        await nodes.start(SHARD)
        await nodes.insert(CLIENT, "want", 2)
        await nodes.until_refused()
        (problem,) = await nodes.findings()
        assert (problem.node, problem.is_warning) == (SHARD, False) and FIX in problem.fix

        # The node remembers the loss while its only witness is down.
        await nodes.stop(CLIENT, SHARD)
        await nodes.start(SHARD)
        with pytest.raises(RequestFailed, match=FIX):
            await nodes.insert(SHARD, "direct", 3)
        assert await nodes.keys() == []

        with pytest.raises(BloomishError, match=FIX):
            await add_member(nodes.file, RunningLog(None, "order.", print), SHARD, True, print)
        words = ["members", "replace", SHARD, "--empty", "--cluster", str(nodes.file.path)]
        assert await asyncio.to_thread(run, words) == 0
        await nodes.start(CLIENT)
        await nodes.until_keys(2)
        assert await nodes.findings() == []


@async_test
async def test_a_witness_that_returns_tells_the_node_and_the_old_disk_cures_it(tmp_path):
    async with Nodes(tmp_path) as nodes:
        await nodes.use()
        await nodes.stop(CLIENT)
        await nodes.lose(SHARD)
        await nodes.start(SHARD)  # it does not wait for the client
        await nodes.start(CLIENT)  # which has nothing to send
        await nodes.until_refused()
        await nodes.insert(CLIENT, "want", 2)
        await nodes.stop(SHARD)
        shutil.rmtree(tmp_path / SHARD)
        shutil.move(tmp_path / "old", tmp_path / SHARD)
        await nodes.start(SHARD)
        await nodes.until_keys(1, 2)
        assert await nodes.findings() == []


@async_test
async def test_the_handshake_alone_tells_a_node_of_its_loss(tmp_path, monkeypatch):
    async def nobody_answers(*_):
        return {}

    monkeypatch.setattr(disk_handshake, "ask_all_nodes", nobody_answers)
    async with Nodes(tmp_path) as nodes:
        await nodes.use()
        await nodes.lose(SHARD)
        await nodes.start(SHARD)
        assert [one.node for one in await nodes.findings()] == [SHARD]
        await nodes.insert(CLIENT, "want", 2)
        await nodes.until_refused()
        assert await nodes.keys() == []


@async_test
async def test_any_other_node_with_a_store_goes_on_with_a_warning(tmp_path):
    async with Nodes(tmp_path, queue="") as nodes:
        await nodes.use()
        await nodes.lose(SHARD)
        await nodes.start(SHARD)
        await nodes.insert(CLIENT, "want", 2)
        await nodes.until_keys(2)
        (warning,) = await nodes.findings()
        assert warning.is_warning and FIX in warning.fix
        await accept_disk_loss(nodes.file, SHARD, print, dry_run=True)
        assert await nodes.findings() == [warning]
        assert await accept_disk_loss(nodes.file, SHARD, print)
        assert await nodes.findings() == []


@async_test
async def test_on_request_an_empty_disk_waits_for_all_peers(tmp_path):
    async with Nodes(tmp_path) as nodes:
        _, made = nodes.launch(SHARD, waits_for_founding=True)
        async with connect(SHARD, cluster=nodes.file.directory, wait=False) as node:
            assert f"no answer from {CLIENT}" in await node.why_not_ready()
        assert not made[0].begun
        await nodes.start(CLIENT)
        await nodes.insert(CLIENT, "want", 1)
        await nodes.until_keys(1)


@async_test
async def test_a_roster_that_has_placed_rows_keeps_its_nodes(tmp_path):
    async with Nodes(tmp_path) as nodes:
        await nodes.use()
        grown = nodes.file_of(CLIENT, SHARD, SECOND)
        await nodes.stop(SHARD, CLIENT)
        for name in (SHARD, CLIENT):
            with pytest.raises(
                BloomishError, match=r"1 node of the role shard.*2 nodes(?s:.*)help"
            ):
                await nodes.start(name, file=grown)

        # An operator overrides that at one node only.
        (tmp_path / CLIENT / f"{CLIENT}.rosters").unlink()
        await nodes.start(CLIENT, file=grown)
        await nodes.start(SHARD)
        await nodes.insert(CLIENT, "want", 2)
        (problem,) = await nodes.findings(grown)
        assert "exchange no rows" in problem.text and not problem.is_warning
        assert await nodes.keys() == [1]

        await nodes.stop(SHARD)
        (tmp_path / SHARD / f"{SHARD}.rosters").unlink()
        await nodes.start(SHARD, SECOND, file=grown)
        await nodes.until_keys(1, 2)


@async_test
async def test_a_new_node_refuses_a_roster_that_running_nodes_lack(tmp_path, monkeypatch):
    monkeypatch.setattr("bloomish.runtime.node.replica.peer_requests.REACH", 60.0)
    async with Nodes(tmp_path) as nodes:
        await nodes.use()
        with pytest.raises(BloomishError, match="runs with 1 node of the role shard"):
            await nodes.start(SECOND, file=nodes.file_of(CLIENT, SHARD, SECOND))


@async_test
async def test_stores_without_names_start_and_are_guarded_from_then_on(tmp_path, monkeypatch):
    async with Nodes(tmp_path) as nodes:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(Store, "set_note", lambda *_: None)
            earlier_release.setattr(disk_handshake, "save_rosters", lambda *_: None)
            await nodes.use()
            await nodes.stop(SHARD, CLIENT)
        await nodes.start(SHARD, CLIENT)
        await nodes.insert(CLIENT, "want", 2)
        await nodes.until_keys(1, 2)
        assert await nodes.findings() == []
        await nodes.lose(SHARD)
        await nodes.start(SHARD)
        await nodes.until_refused()
        assert (tmp_path / CLIENT / f"{CLIENT}.rosters").exists()


@async_test
async def test_check_against_takes_the_coordination_from_the_cluster_file(tmp_path):
    async with Nodes(tmp_path) as nodes:
        plain = replace(nodes.file.spec, text="bloomish.programs.sharded_names")
        addresses = dict(zip((CLIENT, "registry-0"), nodes.file.nodes.values(), strict=True))
        nodes._ports["registry-0"] = nodes._ports[SHARD]
        file = ClusterFile(replace(plain, coordinate=True), addresses, "names")
        file.write(tmp_path / "names.toml")
        await nodes.start(*addresses, file=file)
        assert (
            await asyncio.to_thread(preview_upgrade, plain, str(tmp_path / "names.toml"))
        ).is_safe
