"""Runs the oracle of a program on real processes, and kills some of them meanwhile."""

import asyncio
from collections import defaultdict
from contextlib import AsyncExitStack

from bloomish import launch


class Processes:
    """Offers what a simulated run does.  Every second `go` kills the next victim, and restarts it.

    The oracle runs in a thread of its own, because it does not await.
    """

    def __init__(self, cluster, victims):
        self.victims = [*victims]
        self._cluster, self._loop = cluster, asyncio.get_running_loop()
        self._shown, self._pauses = defaultdict(list), 0

    def _wait(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(120)

    async def _at(self, node, act):
        async with self._cluster.connect(node) as client:
            return await act(client)

    async def collect(self, node, output, rows):
        async for row in rows:
            self._shown[node, output].append(tuple(row))

    def insert(self, node, collection, *rows):
        self._wait(self._at(node, lambda client: client.insert(collection, rows)))

    def rows(self, node, table):
        return [*map(tuple, self._wait(self._at(node, lambda client: client.contents(table))))]

    def outputs(self, node, output):
        return self._shown[node, output]

    def quiet(self):
        self._wait(self._cluster.quiet(window=1.5))

    def go(self, seconds):
        self._pauses += 1
        if self.victims and self._pauses % 2 == 0:
            self._wait(self._killed(self.victims.pop(0)))
        self._wait(asyncio.sleep(seconds))

    async def _killed(self, victim):
        self._cluster.kill(victim)
        await self._cluster.wait_for("dead", victim)
        await self._cluster.restart(victim)


async def played(target, play, victims, folder):
    """Play an oracle against a coordinated target.  All victims must have been killed."""
    options = {"coordinate": True, "data": folder, "report": lambda _: None}
    async with launch(target, **options) as cluster, AsyncExitStack() as stack:
        run = Processes(cluster, victims)
        for node in (name for name in cluster.members if name not in victims):
            client = await stack.enter_async_context(cluster.connect(node))
            for name, declared in client.collections.items():
                if declared.kind == "output" and "." not in name:
                    rows = await client.watch(name)
                    stack.callback(asyncio.create_task(run.collect(node, name, rows)).cancel)
        await asyncio.to_thread(play, run)
        assert not run.victims
