"""`bloomish run --on ray`: machines of a Ray cluster fail while a client writes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloomish import launch
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.cluster.cluster import RunningCluster
from tests.runtime.nodes.support import async_test

ray = pytest.importorskip("ray", reason="Ray is not installed: pip install ray")


@pytest.fixture
def machines(monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """Start a Ray cluster of three machines.  One has the data of server-0."""
    from ray.cluster_utils import Cluster

    cluster = Cluster(True, head_node_args={"num_cpus": 0, "include_dashboard": False})
    cluster.add_node(False, num_cpus=1, node_ip_address="127.0.0.2", resources={"server-0": 1})
    cluster.add_node(False, num_cpus=1, node_ip_address="127.0.0.3")
    cluster.add_node(False, num_cpus=1, node_ip_address="127.0.0.4")
    cluster.wait_for_nodes()
    monkeypatch.setenv("RAY_ADDRESS", cluster.address)
    yield cluster
    ray.shutdown()
    cluster.shutdown()


class Writer:
    """Writes one value after the other, and notes which are acknowledged."""

    def __init__(self, cluster: RunningCluster) -> None:
        self._cluster = cluster
        self._number = 0
        self.acknowledged: list[int] = []

    async def write(self) -> None:
        """Write for ever, and connect again when the node of this client has moved."""
        while True:
            await self._cluster.runs("client-0")
            try:
                async with self._cluster.connect("client-0") as node:
                    done = await node.watch("done")
                    while True:
                        self._number += 1
                        row = (self._number, str(self._number), "kept")
                        await node.insert("want", [row])
                        async with asyncio.timeout(1):  # a row may be lost with its machine
                            self.acknowledged += [one for (one,) in await done.take(1)]
            except (NodeUnavailable, TimeoutError):
                continue

    async def progress(self) -> None:
        """Wait until more writes are acknowledged."""
        before = len(self.acknowledged)
        while len(self.acknowledged) < before + 20:
            await asyncio.sleep(0.01)


@pytest.mark.campaign  # Ray alone takes half a minute to start and stop its machines
@async_test
async def test_acknowledged_writes_survive_the_loss_of_machines(
    machines: Any, tmp_path: Path
) -> None:
    from bloomish.runtime.cluster.on_ray import RayMachines

    async with launch(
        "bloomish.programs.kvs", data=tmp_path, restart="on-failure", launcher=RayMachines()
    ) as cluster:

        def fail(name: str) -> str:
            """Stop the machine of a node, and return its address."""
            host, _ = cluster.directory.find(name)
            (machine,) = (one for one in machines.worker_nodes if one.node_ip_address == host)
            machines.remove_node(machine, allow_graceful=False)
            return host

        writer = Writer(cluster)
        writing = asyncio.create_task(writer.write())
        await writer.progress()
        before = fail("client-0")
        await cluster.wait_for("dead", "client-0")
        await writer.progress()
        assert cluster.directory.find("client-0")[0] != before

        host = fail("server-0")
        await cluster.wait_for("dead", "server-0")
        machines.add_node(num_cpus=1, node_ip_address=host, resources={"server-0": 1})
        await writer.progress()
        writing.cancel()
        async with cluster.connect("server-0") as server:
            stored = {key for key, _ in await server.contents("store")}
        assert {str(number) for number in writer.acknowledged} <= stored

        fail("server-0")
        await cluster.wait_for("dead", "server-0")
        async with asyncio.timeout(20):  # although Ray looks for a machine with its data
            await cluster.stop()
