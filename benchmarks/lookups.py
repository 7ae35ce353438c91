"""What a call costs as its table grows: a lookup by a computed key, an unread count, a balance.

Two single replicas, one with many times the rows of the other, take turns.  They run inside this
process, so the figures are the processor time of node and client.
"""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from decimal import Decimal
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks.embedded import free_ports
from benchmarks.row import Row, beside
from benchmarks.turns import medians, settled
from bloomish import join

log = logging.getLogger(__name__)
CHAT, LEDGER = "benchmarks.programs.chat", "benchmarks.programs.ledger"
AMOUNT = Decimal("12.25")
CALLS, UNREAD = 200, 9
QUERIES = {
    "a lookup by a computed key": ("number_of", "User7@Example.org"),
    "an unread count": ("unread", "ada"),
}


def run(quick: bool) -> Iterator[Row]:
    """Yield the cost of each query with many rows, beside that with few."""
    yield from asyncio.run(_figures(2_000 if quick else 20_000))
    yield asyncio.run(_balances(1_000, 10_000 if quick else 100_000))


async def _figures(few: int) -> list[Row]:
    rows = []
    async with _filled(few) as small, _filled(10 * few) as large:
        await settled(psutil.Process())
        for name, call in QUERIES.items():
            ours, peer = await medians(
                CALLS, *(partial(_cost, one, call) for one in (large, small))
            )
            title = f"{name}, {10 * few:,} rows"
            rows.append(beside(title, "µs CPU", ours, f"{few:,} rows", peer, at_most=2))
    return rows


async def _balances(few: int, many: int) -> Row:
    """Measure a new expense together with the query that shows it.  Check each answer."""

    async def spend(node: Any, spent: list[int], count: int) -> float:
        numbers = range(sum(spent), sum(spent) + count)
        start = time.process_time()
        await node.ask("spend", list(numbers), AMOUNT, timeout=60)
        answer = await node.ask("balances", "flat", timeout=60)
        seconds = time.process_time() - start
        for number in numbers:
            spent[number % 3] += 1
        if answer.rows != [(user, AMOUNT * times) for user, times in enumerate(spent)]:
            raise RuntimeError(f"wrong balances after {sum(spent):,} expenses: {answer.rows}")
        return seconds * 1e6

    async with (
        single_replica(LEDGER, "replica-0") as large,
        single_replica(LEDGER, "replica-0") as small,
    ):
        sides = [partial(spend, node, [0, 0, 0]) for node in (large, small)]
        for side, rows in zip(sides, (many, few), strict=True):
            for _ in range(rows // 1_000):
                await side(1_000)
        await settled(psutil.Process())
        ours, peer = await medians(CALLS, *(partial(side, 1) for side in sides))
    title = f"an expense and the new balances, {many:,} rows"
    return beside(title, "µs CPU", ours, f"{few:,} rows", peer, at_most=2)


@asynccontextmanager
async def single_replica(target: str, name: str) -> AsyncIterator[Any]:
    """Run the only replica of a service inside this process."""
    with TemporaryDirectory() as folder:
        file, (port,) = Path(folder, "cluster.toml"), free_ports(1)
        file.write_text(f'program = "{target}"\n[nodes]\n{name} = "127.0.0.1:{port}"\n')
        async with join(file, name=name, data=folder) as node:
            yield node


@asynccontextmanager
async def _filled(rows: int) -> AsyncIterator[Any]:
    """Run a replica whose tables have so many rows."""
    log.info("%s rows", f"{rows:,}")
    async with single_replica(CHAT, "chat-0") as node:
        for start in range(0, rows, 2_000):
            await node.ask("fill", list(range(start, start + 2_000)), timeout=60)
        await node.ask("mark", "ada", rows - 1.0 - UNREAD, timeout=60)
        assert (await node.ask("unread", "ada")).rows == [("general", UNREAD)]
        yield node


async def _cost(node: Any, call: tuple[str, str]) -> float:
    start = time.process_time()
    assert (await node.ask(*call, timeout=60)).rows
    return (time.process_time() - start) * 1e6
