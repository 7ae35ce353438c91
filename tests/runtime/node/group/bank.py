"""Customers of the sharded bank, who know what each account must hold."""

import asyncio
import random
from collections import Counter
from contextlib import asynccontextmanager
from pathlib import Path

from benchmarks.programs import sharded
from tests.waiting import until

TARGET = sharded.__file__
ACCOUNTS, START = 12, 100


def with_durable_receipts():
    """Return the text of the bank in groups.  A failover could lose a plain receipt."""
    text = Path(TARGET).read_text().partition("single =")[0]
    text = text.replace("request=str, word=str)", "request=str, word=str, durable=True)", 1)
    return f"{text}cluster = Cluster(shard=replicated(Shard, 3) * 2, teller=Teller)\n"


async def balances(connect):
    found = {}
    for shard in ("shard-0", "shard-1"):
        async with connect(shard, timeout=60) as node:
            found |= dict(await node.contents("balances"))
    return found


class Customers:
    def __init__(self, teller):
        self.teller, self.chance = teller, random.Random(0)
        self.expected, self.answers = Counter(), 0

    async def open_accounts(self):
        for account in range(ACCOUNTS):
            assert (await self.teller.ask("pay_in", account, START, timeout=120)).word == "ok"
            self.expected[account] = START

    async def transfer(self):
        payer, payee = self.chance.sample(range(ACCOUNTS), 2)
        amount = self.chance.randint(1, 60)
        if (await self.teller.ask("transfer", payer, payee, amount, timeout=120)).word == "ok":
            self.expected.update({payer: -amount, payee: amount})
        self.answers += 1

    @asynccontextmanager
    async def busy(self):
        """Make transfers during the block.  Each of them must get an answer."""
        goes_on = True

        async def customer():
            while goes_on:
                await self.transfer()
                await asyncio.sleep(0.05)

        async with asyncio.TaskGroup() as group:
            for _ in range(4):
                group.create_task(customer())
            yield
            await self.go_on()
            goes_on = False

    async def go_on(self):
        goal = self.answers + 12

        async def has_answers():
            return self.answers >= goal

        await until(has_answers)

    async def check(self, connect):
        async def is_right():
            return await balances(connect) == dict(self.expected)

        await until(is_right, 30)
