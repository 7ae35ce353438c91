"""A replica without a data folder gets its vote back after it has moved to another address."""

import asyncio
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.runtime.operate.cluster.launcher import LocalNodeSlot, LocalProcesses
from tests.runtime.node.support import async_test

BANK = Path(__file__).parents[3] / "services" / "programs" / "two_groups.py"


class MovingSlot(LocalNodeSlot):
    """Moves at its second start.  That process ends at once, and the third one runs."""

    starts = 0

    def write(self, file):
        self.file = file
        super().write(file)

    async def start(self, arguments):
        self.starts += 1
        if self.starts != 2:
            return await super().start(arguments)
        self.close()
        LocalNodeSlot.__init__(self, self._launcher, self._node)
        self.write(self.file)
        return await super().start([*arguments, "--no-such-flag"])


class Moving(LocalProcesses):
    async def place(self, node, durable=False):
        return MovingSlot(self, node)


@pytest.mark.slow
@async_test
async def test_a_moved_replica_gets_its_vote_although_its_first_start_fails():
    async with launch(BANK, restart="on-failure", launcher=Moving(), in_memory=True) as cluster:
        async with cluster.connect(timeout=60) as bank:
            await bank.ask("deposit", 1, 100)
        before = cluster.directory.nodes["bank0-1"]
        cluster.kill("bank0-1")
        while cluster.members["bank0-1"].starts < 3 or not (
            (status := await cluster.status_of("bank0-1")) and status["logs"][0]["votes"]
        ):
            await asyncio.sleep(0.1)
        assert cluster.directory.nodes["bank0-1"] != before
