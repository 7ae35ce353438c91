"""What a release has stored opens, whole, and takes more writes."""

import asyncio
import json
import socket
import tarfile
from contextlib import AsyncExitStack, ExitStack

import pytest

from bloomish import join
from tests.releases.record import RELEASES
from tests.releases.scenarios import ENDS, SCENARIOS

LATER = 1000
"""The number of a write that no release has made."""


def store_format(release):
    return json.loads((release / "release.json").read_text())["store_format"]


def unpacked(release, name, tmp_path):
    with tarfile.open(release / "data.tar.xz") as archive:
        members = [one for one in archive if one.name.split("/")[0] == name]
        archive.extractall(tmp_path, members, filter="data")
    return tmp_path / name


def cluster_file(scenario, folder, target=None):
    lines = [f"program = {json.dumps(str(target or scenario.target))}"]
    if scenario.coordinate and not target:
        lines += ["coordinate = true", f"shards = {scenario.shards}"]
    lines.append("[nodes]")
    with ExitStack() as taken:
        for name in sorted(scenario.nodes):
            port = taken.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
            lines.append(f'{name} = "127.0.0.1:{port}"')
    (folder / "cluster.toml").write_text("\n".join(lines))
    return folder / "cluster.toml"


async def eventually(check, seconds=30):
    """Repeat a check while replicas catch up."""
    end = asyncio.get_running_loop().time() + seconds
    while True:
        try:
            return await check()
        except AssertionError:
            if asyncio.get_running_loop().time() > end:
                raise
        await asyncio.sleep(0.1)


async def run_newest(nodes):
    for node in nodes.values():
        assert all(log["version"] == log["newest"] for log in (await node.status())["logs"])


async def open_and_write(scenario, folder, acknowledged, sent, target=None):
    """Run the nodes on a data folder.  They must hold what was acknowledged, and take more."""
    file = cluster_file(scenario, folder, target)
    async with AsyncExitStack() as stack:
        nodes = {
            name: await stack.enter_async_context(join(file, name=name, data=folder))
            for name in scenario.nodes
        }
        await eventually(lambda: run_newest(nodes))
        running = scenario(nodes)
        stack.push_async_callback(running.close)
        new = {LATER, LATER + 1}
        async with asyncio.timeout(40):
            await asyncio.gather(*map(running.write, new))

        async def whole():
            found = await running.found()
            assert {*acknowledged, *new} <= found <= {*sent, *new}
            return found

        found = await eventually(whole)
        if hasattr(running, "finish"):
            await asyncio.wait_for(running.finish(found), 40)


@pytest.mark.parametrize(
    ("release", "name", "end"),
    [
        pytest.param(release, name, end, id=f"{release.name}-{name}-{end}")
        for release in RELEASES
        for name, scenario in SCENARIOS.items()
        for end in ENDS
        if scenario.since_format <= store_format(release)
    ],
)
def test_a_data_folder_opens_and_takes_writes(release, name, end, tmp_path):
    folder = unpacked(release, f"{name}-{end}", tmp_path)
    writes = json.loads((folder / "writes.json").read_text())
    assert writes["acknowledged"]
    asyncio.run(open_and_write(SCENARIOS[name], folder, **writes))
