"""Shards, a chain and backups on real processes, through kills, and without Multi-Paxos."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from bloomish import launch
from tests.runtime.node.support import async_test
from tests.waiting import until

pytestmark = pytest.mark.slow
CLIENTS = ("client-0", "client-1")
ROUNDS = 60


@asynccontextmanager
async def running(name, folder, mechanism=""):
    target = f"bloomish.programs.{name}"
    options = {"coordinate": True, "mechanism": mechanism, "data": folder, "report": lambda _: None}
    async with launch(target, **options) as cluster, AsyncExitStack() as stack:
        statuses = await cluster.status()
        assert not any(status["logs"] for status in statuses.values())
        yield cluster, [await stack.enter_async_context(cluster.connect(n)) for n in CLIENTS]


async def through_kills(cluster, insert):
    """Insert round after round, while each node but the clients is killed once."""
    victims = [name for name in cluster.members if name not in CLIENTS]
    for place, victim in enumerate(victims):
        numbers = range(ROUNDS * place // len(victims), ROUNDS * (place + 1) // len(victims))
        for number in numbers:
            await insert(number)
            if number == numbers[len(numbers) // 2]:
                cluster.kill(victim)
        await cluster.wait_for("dead", victim)
        await cluster.restart(victim)
    return victims


async def rows_of(cluster, name, table):
    async with cluster.connect(name) as node:
        return await node.contents(table)


@async_test
async def test_each_name_gets_one_owner(tmp_path):
    async with running("sharded_names", tmp_path) as (cluster, clients):

        async def claim(number):
            rows = [[(f"name {number}", f"user {n} {i}") for i in range(3)] for n in CLIENTS]
            await asyncio.gather(*map(lambda one, row: one.insert("want", row), clients, rows))

        async def all_are_told():
            return all([len(await one.contents("told")) >= ROUNDS for one in clients])

        shards = await through_kills(cluster, claim)
        await until(all_are_told)
        await cluster.quiet()
        owners = [await rows_of(cluster, name, "owners") for name in shards]
        assert all(owners) and len(Counter(name for rows in owners for name, _ in rows)) == ROUNDS
        for client in clients:
            assert sorted(await client.contents("told")) == sorted(sum(owners, []))


@pytest.mark.parametrize(("name", "mechanism"), [("chain", ""), ("backups", "fifo")])
@pytest.mark.sample("chain-")
@async_test
async def test_all_copies_end_equal(name, mechanism, tmp_path):
    async with running(name, tmp_path, mechanism) as (cluster, clients):

        async def write(number):
            rows = [
                [(3 * number + i, f"key {number // 6}", f"{n} {number} {i}") for i in range(3)]
                for n in CLIENTS
            ]
            await asyncio.gather(*map(lambda one, row: one.insert("put", row), clients, rows))

        async def all_are_done():
            return all([len(await one.contents("done")) == 3 * ROUNDS for one in clients])

        copies = await through_kills(cluster, write)
        await until(all_are_done)
        await cluster.quiet()
        first, *others = [sorted(await rows_of(cluster, one, "store")) for one in copies]
        assert len(first) == ROUNDS // 6 and others == [first] * len(others)
