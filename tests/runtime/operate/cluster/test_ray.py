"""`bloomish run --on ray`: machines of a Ray cluster fail while a client writes.

Ray alone takes half a minute to start and stop its machines.  So `make test` leaves these tests
out, and `.ci/run` has a step for them.
"""

import asyncio
import random
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from bloomish import Refused, launch
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from tests.runtime.node.support import async_test

pytestmark = pytest.mark.hosted

BANK = Path(__file__).parents[3] / "services" / "programs" / "two_groups.py"
ON_LOOPBACK = {
    "RAY_USAGE_STATS_ENABLED": "0",
    "RAY_USAGE_STATS_REPORT_URL": "",  # or Ray tells its makers that the statistics are off
    # Or Ray finds its own address by connecting a socket to a public name server.
    "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",
    "RAY_health_check_initial_delay_ms": "0",
    "RAY_health_check_period_ms": "500",
}


@pytest.fixture(scope="module")
def head() -> Iterator[Any]:
    """Start a Ray cluster without machines for nodes, which talks to nothing but itself."""
    # The name of the folder is short, because it holds Unix sockets.
    with TemporaryDirectory(prefix="ray") as home, pytest.MonkeyPatch.context() as patch:
        # Without this file, Ray asks the metadata services of three clouds where it runs.  It
        # does so even if it reports no statistics.
        Path(home, "ray_bootstrap_config.yaml").write_text("provider: {type: local}")
        for name, value in (ON_LOOPBACK | {"HOME": home, "RAY_TMPDIR": home}).items():
            patch.setenv(name, value)
        ray = pytest.importorskip("ray", reason="Ray is not installed: pip install '.[ray]'")
        from ray.cluster_utils import Cluster

        alone = {"num_cpus": 0, "include_dashboard": False, "no_monitor": True}
        cluster = Cluster(True, head_node_args=alone)
        patch.setenv("RAY_ADDRESS", cluster.address)
        yield cluster
        ray.shutdown()
        cluster.shutdown()


@pytest.fixture
def machines(head: Any) -> Any:
    """Return the Ray cluster with four machines.  One has the data of server-0."""
    there = {machine.node_ip_address for machine in head.worker_nodes}
    for host in ("127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"):
        if host not in there:
            head.add_node(
                node_ip_address=host, resources={"server-0": 1} if host == "127.0.0.2" else {}
            )
    return head


def fail(machines: Any, cluster: RunningCluster, name: str) -> str:
    """Kill the machine of a node, and return its address."""
    host, _ = cluster.directory.find(name)
    (machine,) = (one for one in machines.worker_nodes if one.node_ip_address == host)
    machines.remove_node(machine, allow_graceful=False)
    return host


def patiently(test: Any) -> Any:
    return async_test(test, patience=500)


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
            except NodeUnavailable, TimeoutError:
                continue

    async def progress(self) -> None:
        """Wait until more writes are acknowledged."""
        before = len(self.acknowledged)
        while len(self.acknowledged) < before + 20:
            await asyncio.sleep(0.01)


@patiently
async def test_acknowledged_writes_survive_the_loss_of_machines(
    machines: Any, tmp_path: Path
) -> None:
    from bloomish.runtime.operate.cluster.ray_launcher import RayMachines

    async with launch(
        "bloomish.programs.kvs",
        coordinate=False,
        data=tmp_path,
        restart="on-failure",
        launcher=RayMachines(),
    ) as cluster:
        writer = Writer(cluster)
        writing = asyncio.create_task(writer.write())
        await writer.progress()
        before = fail(machines, cluster, "client-0")
        await cluster.wait_for("dead", "client-0")
        await writer.progress()
        assert cluster.directory.find("client-0")[0] != before

        host = fail(machines, cluster, "server-0")
        await cluster.wait_for("dead", "server-0")
        machines.add_node(node_ip_address=host, resources={"server-0": 1})
        await writer.progress()
        writing.cancel()
        async with cluster.connect("server-0") as server:
            stored = {key for key, _ in await server.contents("store")}
        assert {str(number) for number in writer.acknowledged} <= stored

        fail(machines, cluster, "server-0")
        await cluster.wait_for("dead", "server-0")
        async with asyncio.timeout(20):  # although Ray looks for a machine with its data
            await cluster.stop()


@patiently
async def test_the_groups_of_a_bank_survive_the_loss_of_two_machines(machines: Any) -> None:
    from bloomish.runtime.operate.cluster.ray_launcher import RayMachines

    choices, accounts = random.Random(0), range(8)
    balances = dict.fromkeys(accounts, 100)
    transfers = 0

    async def transfer(bank: Any) -> None:
        nonlocal transfers
        while not enough.is_set():
            source, target = choices.sample(accounts, 2)
            with suppress(Refused):
                await bank.ask("transfer", source, target, 7, timeout=60)
                balances[source] -= 7
                balances[target] += 7
                transfers += 1

    async def votes(name: str) -> bool:
        status = await cluster.status_of(name)
        return status is not None and all(log["votes"] for log in status["logs"])

    def check_apart() -> None:
        for role in cluster.roles.roles:
            assert len({cluster.directory.find(name)[0] for name in role.nodes}) == 3

    async with (
        launch(BANK, restart="on-failure", launcher=RayMachines()) as cluster,
        cluster.connect(timeout=60) as bank,
    ):
        check_apart()
        for account in accounts:
            await bank.ask("deposit", account, 100, timeout=60)
        enough = asyncio.Event()
        async with asyncio.TaskGroup() as load:
            for _ in range(3):
                load.create_task(transfer(bank))
            # The second loss leaves a group without a majority, unless a moved replica votes.
            for name in cluster.roles.roles[0].nodes[:2]:
                host = fail(machines, cluster, name)
                for lost in [one for one, (at, _) in cluster.directory.nodes.items() if at == host]:
                    while cluster.directory.find(lost)[0] == host or not await votes(lost):
                        await asyncio.sleep(0.2)
                goal = transfers + 20
                while transfers < goal:
                    await asyncio.sleep(0.1)
                if len(machines.worker_nodes) >= 3:
                    check_apart()
            enough.set()
        for account, balance in balances.items():
            assert (await bank.ask("statement", account, timeout=60)).rows == [(balance,)]
