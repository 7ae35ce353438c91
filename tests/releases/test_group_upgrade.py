"""A group of release 0.8.0 is updated member by member, or rebuilt from one of its stores."""

import asyncio
import shutil
from contextlib import suppress
from functools import partial

import pytest

from benchmarks.embedded import free_ports
from bloomish import RequestFailed, connect
from bloomish.cli.main import run
from tests.releases.old_nursery import start_node
from tests.runtime.node.group.bank import eventually

DOOR = """
from bloomish import *

class Door(Program):
    scan = input(visitor=int)
    scans = table(visitor=int, durable=True)
    scans <= scan

cluster = Cluster(door=replicated(Door, 3))
"""
MEMBERS = [f"door-0-{number}" for number in range(3)]


@pytest.mark.slow
def test_a_group_fails_over_with_the_old_rules_and_with_the_new_ones(nodes_of, tmp_path):
    old = nodes_of("78deb7d6")
    file, processes, written = tmp_path / "cluster.toml", {}, []
    places = zip(MEMBERS, free_ports(3), strict=True)
    nodes = "".join(f'{name} = "127.0.0.1:{port}"\n' for name, port in places)
    file.write_text(f'program = "door.py"\n[nodes]\n{nodes}')
    (tmp_path / "door.py").write_text(DOOR)

    def start(name, start_node=start_node, data="state"):
        processes[name] = start_node(name, file, f"{data}/{name}")

    def kill(*names):
        for name in names:
            processes[name].kill()
            processes[name].wait()

    async def scans_after(visitor):
        with suppress(RequestFailed):  # a failover breaks the connection
            async with connect("door-0", cluster=file, timeout=120) as door:
                await door.insert("scan", [(visitor,)])
                return await door.contents("scans")

    async def write():
        written.append((len(written),))
        assert await eventually(partial(scans_after, len(written) - 1)) == written

    async def status(name):
        with suppress(RequestFailed):
            async with connect(name, cluster=file, timeout=120) as member:
                return await member.status()

    async def version(name):
        return (await eventually(partial(status, name)))["logs"][0]["version"]

    async def primary():
        return (await eventually(partial(status, MEMBERS[0])))["group"]["primary"]

    async def story():
        await write()
        first = await version(MEMBERS[0])
        for name in MEMBERS:
            assert await version(name) == first
            kill(name)
            if name == MEMBERS[1]:
                shutil.copytree(tmp_path / "state" / name, tmp_path / "survivor")
            await write()
            start(name)
            await version(name)

        async def has_switched():
            return first not in [await version(name) for name in MEMBERS]

        await eventually(has_switched)
        await write()
        kill(await primary())
        await write()

    try:
        for name in MEMBERS:
            start(name, old)
        asyncio.run(story())
        kill(*MEMBERS)
        store = tmp_path / "survivor" / f"{MEMBERS[1]}.sqlite"
        options = [f"--cluster={file}", f"--data={tmp_path}/new/{{node}}", "--accept-loss"]
        assert run(["restore", str(store), *options]) == 0
        for name in MEMBERS:
            start(name, data="new")
        assert asyncio.run(eventually(partial(scans_after, 9))) == [(0,), (1,), (9,)]
    finally:
        kill(*processes)
