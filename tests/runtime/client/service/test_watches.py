"""A watch runs its query again after each write that changes the answer, and not while idle."""

import asyncio
import random

import pytest

from benchmarks.embedded import free_ports
from bloomish import join
from bloomish.runtime.client.service.service_caller import ServiceCaller
from tests.services.programs import board

QUERIES = [("card", 1), ("cards_of", "a"), ("votes_of", [0, 2]), ("all_cards",)]


@pytest.fixture
def runs(monkeypatch):
    """Return the queries that watches run, and let them run without a pause."""
    found, ask = [], ServiceCaller.ask

    def noted(self, name, values, named, timeout):
        found.extend([name] * (timeout == 60))
        return ask(self, name, values, named, timeout)

    monkeypatch.setattr(ServiceCaller, "ask", noted)
    monkeypatch.setattr("bloomish.runtime.client.service.service_caller.PAUSE", 0.001)
    return found


def joined(folder, **options):
    file, (port,) = folder / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{board.__name__}"\n[nodes]\nboard-0 = "127.0.0.1:{port}"\n')
    return join(file, name="board-0", **options)


async def following(node, shown, question):
    async for answer in node.watch(*question):
        shown[question[0]] = answer.rows


async def caught_up(node, shown, questions):
    async with asyncio.timeout(30):
        for question in questions:
            wanted = (await node.ask(*question)).rows
            while shown.get(question[0]) != wanted:
                await asyncio.sleep(0.002)


@pytest.mark.slow
@pytest.mark.parametrize("in_memory", [False, True])
def test_watches_follow_random_writes_and_rest_otherwise(tmp_path, runs, in_memory):
    async def main():
        chance, shown = random.Random(1), {}
        async with joined(tmp_path, data=None if in_memory else tmp_path, in_memory=True) as node:
            tasks = [asyncio.create_task(following(node, shown, one)) for one in QUERIES]
            for _turn in range(60):
                name = chance.choice(["give", "move", "drop", "vote"])
                owners = [chance.choice("ab")] * (name in ("give", "move"))
                await node.ask(name, chance.randrange(3), *owners)
                await caught_up(node, shown, QUERIES)
            await node.decided()
            await asyncio.sleep(0.3)
            runs.clear()
            await node.ask("vote", 1)
            await node.ask("move", 7, "z")
            await caught_up(node, shown, QUERIES)
            await asyncio.sleep(0.1)
            assert runs == ["all_cards"]
            for task in tasks:
                task.cancel()

    asyncio.run(main())


def test_a_query_that_reads_the_clock_is_polled(tmp_path, runs):
    async def main():
        async with joined(tmp_path, in_memory=True) as node, asyncio.timeout(30):
            watch = aiter(node.watch("seconds"))
            return [(await anext(watch)).rows for _turn in range(3)]

    times = asyncio.run(main())
    assert times[0] < times[1] < times[2]
