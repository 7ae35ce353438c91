"""Replicas that fetch rows work together with replicas that send them all again."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from tests.releases.test_data import eventually
from tests.releases.test_stored_plans import PATIENCE, file_for, new_nodes, processes

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

FIRST, SECOND = "replica-0", "replica-1"
SOURCE = """
from bloomish import *
from bloomish import _

item, items, node = variables("item items node")

class Replica(Program):
    replicas = roster("replica")
    add = input(item=int)
    bag = table(items=SetUnion(int), durable=True)
    share = channel(to=Address, items=SetUnion(int))
    bag({item}) <= add(item)
    share(node, items) <~ bag(items) & replicas(node) & (node != here)
    bag(items) <= share(_, items)

cluster = Cluster(replica=Replica * 2)
"""


def test_rows_reach_both_sides_of_a_rolling_update(nodes_of, tmp_path):
    asyncio.run(update(nodes_of("2dbb6fac"), file_for(SOURCE, [FIRST, SECOND], tmp_path)))


async def update(released, file):
    async def all_have(nodes, items):
        async def bags():
            for node in nodes.values():
                assert await node.contents("bag") == [(frozenset(items),)]

        await eventually(bags, PATIENCE)

    async with processes(file, [FIRST], released) as old:
        await old[FIRST].insert("add", [(1,)])
    async with processes(file, [SECOND], released) as old:
        await old[SECOND].insert("add", [(2,)])
    async with AsyncExitStack() as stack:
        nodes = await new_nodes(stack, file, [FIRST])
        await nodes[FIRST].insert("add", [(3,)])
        async with processes(file, [SECOND], released) as old:
            await all_have(nodes | old, {1, 2, 3})
            await nodes[FIRST].insert("add", [(4,)])
            await all_have(nodes | old, {1, 2, 3, 4})
            assert not (await old[SECOND].status())["counters"]["frames_refused"]
        await nodes[FIRST].insert("add", [(5,)])
        nodes |= await new_nodes(stack, file, [SECOND])
        await all_have(nodes, {1, 2, 3, 4, 5})
