"""Clusters that release 0.8.0 has coordinated go on, and gain the corrections to their timers."""

import asyncio
import subprocess
import sys
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import pytest

from bloomish import connect, join
from tests.releases.record import check_out
from tests.releases.test_data import cluster_file, eventually, run_newest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
PATIENCE = 180
METERS = """
from bloomish import *
name, number = variables("name number")
class Meter(Program):
    reset = channel(to=Address, name=str)
    step = periodic(0.5)
    counts = table(name=Key(str), number=int, durable=True)
    assume("copies", counts)
    counts <= [("steps", 0)]
    counts(name, 0) <+- reset(_, name)
    counts(name, number + 1) <+- step(_) & counts(name, number)
cluster = Cluster(meter=Meter * 3)
"""


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    try:
        return check_out("78deb7d6", tmp_path_factory.mktemp("released"))
    except (OSError, subprocess.CalledProcessError):
        pytest.skip("this copy has no git history, from which the release is taken")


def file_for(source, names, folder):
    program = folder / f"{folder.name}.py"
    program.write_text(source)
    scenario = SimpleNamespace(target=program, coordinate=True, shards=1, nodes=names)
    return cluster_file(scenario, folder)


@asynccontextmanager
async def old_node(file, name, environment):
    """Run a node with the old release, and kill it in the end."""
    command = [sys.executable, "-m", "bloomish", "node", name, f"--cluster={file}", "--data=."]
    with subprocess.Popen(command, cwd=file.parent, env=environment) as process:
        try:
            node = await connect(name, cluster=file, timeout=PATIENCE)
            yield node
            await node.close()
        finally:
            process.kill()


async def new_nodes(stack, file, names):
    joining = {name: join(file, name=name, data=file.parent) for name in names}
    return {name: await stack.enter_async_context(joining[name]) for name in names}


async def steps_from(node, least):
    """Wait until a node has counted so many steps, and return its count."""

    async def steps():
        ((_, number),) = await node.contents("counts")
        assert number >= least
        return number

    return await eventually(steps, PATIENCE)


def test_a_stored_log_is_replayed_and_then_fires_once(released, tmp_path):
    asyncio.run(update_meters(released, tmp_path))


async def update_meters(released, tmp_path):
    names = ["meter-0", "meter-1", "meter-2"]
    file = file_for(METERS, names, tmp_path)
    async with old_node(file, names[0], released) as first, old_node(file, names[1], released):
        async with old_node(file, names[2], released) as last:
            await steps_from(last, 3)
        stored = await steps_from(first, await steps_from(first, 0) + 10)  # meter-2 lacks these

    async with AsyncExitStack() as stack:
        nodes = await new_nodes(stack, file, names)
        await eventually(lambda: run_newest(nodes), PATIENCE)

        async def uncounted_steps():
            """Return the steps that the old rules have taken: equal at all replicas."""
            found = set()
            for node in nodes.values():
                firings = await node.contents("firings_step")
                steps = await steps_from(node, stored)
                assert firings and firings == await node.contents("firings_step")
                found.add(steps - firings[0][1])
            assert len(found) == 1
            return found.pop()

        old_steps = await eventually(uncounted_steps, PATIENCE)
        assert old_steps >= stored
        for node in nodes.values():
            assert "kept_plan" not in await node.status()
        await steps_from(nodes["meter-2"], await steps_from(nodes["meter-2"], 0) + 4)
        assert await eventually(uncounted_steps, PATIENCE) == old_steps
