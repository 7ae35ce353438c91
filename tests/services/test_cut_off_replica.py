"""A real replica is restarted alone: in its own folder, in a copy, and with a new version."""

import asyncio
import shutil
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, Refused, join
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.cluster.status_polling import pending_upgrades
from bloomish.runtime.store.export_import import export_rows
from tests.services.programs import kiosk
from tests.waiting import until

NAMES = ("kiosk-0", "kiosk-1", "kiosk-2")
PATIENCE = 60


def write_cluster_file(folder, program, ports):
    nodes = "".join(
        f'{name} = "127.0.0.1:{port}"\n' for name, port in zip(NAMES, ports, strict=True)
    )
    file = folder / "cluster.toml"
    file.write_text(f'program = "{program}"\n[nodes]\n{nodes}')
    return file


@pytest.mark.slow
def test_a_replica_that_restarts_alone(tmp_path):
    asyncio.run(restart_alone(tmp_path))


async def restart_alone(folder):
    ports = free_ports(3)
    file = write_cluster_file(folder, kiosk.__name__, ports)

    def replica(name, data=None):
        return join(file, name=name, data=folder / (data or name))

    async with AsyncExitStack() as stack:
        nodes = [await stack.enter_async_context(replica(name)) for name in NAMES]
        await nodes[0].ask("hire", "ada", timeout=PATIENCE)
        await until(lambda: nodes[0].contents("serving.stored_time"))
        assert not any(pending_upgrades({"kiosk-0": await nodes[0].status()}))
    shutil.copytree(folder / "kiosk-0", folder / "copy")
    assert "stored_time" not in "".join(export_rows(folder / "copy" / "kiosk-0.sqlite", TABLES))

    async with replica("kiosk-0") as node:
        ada = node.acting_as("ada")
        await ada.ask("sell", 1, timeout=PATIENCE)
        with pytest.raises(Refused, match="not positive"):
            await ada.ask("sell", 0, timeout=PATIENCE)
        assert (await ada.ask("sold", timeout=PATIENCE)).rows == [(1,)]

    async with replica("kiosk-0", "copy") as node:
        assert await node.contents("serving.stored_time")
        with pytest.raises(NodeUnavailable, match="whether its stale tables are current"):
            await node.acting_as("ada").ask("sold", timeout=1)

    newer = folder / "newer.py"
    newer.write_text(Path(kiosk.__file__).read_text().replace("12 %", "24 %"))
    write_cluster_file(folder, newer, ports)
    async with replica("kiosk-0") as node:

        async def warnings():
            statuses = {"kiosk-0": await node.status(), "kiosk-1": "down", "kiosk-2": "down"}
            return [line for line in pending_upgrades(statuses) if "majority" in line]

        assert await until(warnings) == [
            "upgrade: free calls at kiosk-0 now need a majority, until all replicas have switched"
        ]
        assert (await node.acting_as("ada").ask("sold", timeout=PATIENCE)).rows == [(1,)]
