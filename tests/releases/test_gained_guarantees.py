"""The channels of a cluster of release 0.9.0 gain their guarantees, one node after the other."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import queue_scopes
from bloomish.runtime.store.upgrade import saved_program
from tests.releases.test_data import eventually
from tests.releases.test_stored_plans import PATIENCE, file_for, new_nodes, processes

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

DESK = """
from bloomish import *
item, n, node, request, sender = variables("item n node request sender")
class Wire(Program):
    wanted = channel(to=Address, sender=Address, request=str)
    reply = channel(to=Address, request=str, number=int)
    beat = channel(to=Address, n=int)
class Front(Wire):
    servers = roster("server")
    draw = input(request=str)
    answer = output(request=str, number=int)
    timer = periodic(0.05)
    level = input(n=int)
    current = table(one=Key(int), n=int)
    Wire.wanted(node, here, request) <~ draw(request) & servers(node)
    answer(request, n) <= Wire.reply(_, request, n)
    current(0, n) <+- level(n)
    Wire.beat(node, n) <~ timer(_) & current(_, n) & servers(node)
class Server(Wire):
    drawn = table(one=Key(int), number=int, durable=True)
    latest = table(one=Key(int), n=int)
    drawn <= [(0, 0)]
    drawn(0, n + 1) <+- Wire.wanted(_, _, _) & drawn(0, n)
    Wire.reply(sender, request, n + 1) <~ Wire.wanted(_, sender, request) & drawn(0, n)
    latest(0, n) <+- Wire.beat(_, n)
cluster = Cluster(front=Front, server=Server)
"""
NAMES = FRONT, SERVER = "front-0", "server-0"


@pytest.fixture(scope="module")
def released(nodes_of):
    return nodes_of("27b28356")


@pytest.mark.parametrize("first", NAMES)
def test_requests_replies_and_heartbeats_pass_between_both_releases(released, tmp_path, first):
    asyncio.run(update(released, tmp_path, first))


async def update(released, tmp_path, first):
    file = file_for(DESK, NAMES, tmp_path)
    (second,) = {*NAMES} - {first}

    async def work(nodes, number):
        async def has_level():
            assert await nodes[SERVER].contents("latest") == [(0, number)]

        await nodes[FRONT].insert("level", [(number,)])
        await eventually(has_level, PATIENCE)
        assert await nodes[FRONT].ask("draw", timeout=PATIENCE) == (number,)

    async with AsyncExitStack() as stack:
        async with processes(file, [second], released) as nodes:
            async with processes(file, [first], released) as old:
                await work(nodes | old, 1)
            updated = await new_nodes(stack, file, [first])
            await work(nodes | updated, 2)
        updated |= await new_nodes(stack, file, [second])
        await work(updated, 3)
        for node in updated.values():
            assert "kept_plan" not in await node.status()
    program = saved_program(tmp_path / f"{SERVER}.sqlite")
    assert queue_scopes(program) == {"turn"}
    assert [one.fifo for one in program.collections if one.name == "reply"] == [True]
