"""How thirty everyday calls grow with their tables, beside SQLite with natural indexes.

Each figure is the processor time of a call on large tables, divided by that on small ones.
"""

import asyncio
import logging
import sqlite3
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from functools import partial
from typing import Any

import psutil

from benchmarks.everyday_sql import CALLS, filled_database
from benchmarks.lookups import single_replica
from benchmarks.row import Row, at_most, beside
from benchmarks.turns import medians, settled

log = logging.getLogger(__name__)
BATCH = 500
TURNS = 31
GROWN = 2
"""A call grows if it takes more than this many times as long with ten times the rows."""


def run(quick: bool) -> Iterator[Row]:
    """Yield the growth of each call, and the number of calls that grow only here."""
    rows = asyncio.run(_growth(1_000 if quick else 10_000))
    yield from rows
    behind = [row.name for row in rows if row.peer and row.peer <= GROWN < row.ours]
    title = "calls that grow where SQLite's do not"
    yield at_most(title, "calls", len(behind), 0, note=", ".join(behind))


async def _growth(few: int) -> list[Row]:
    rows = []
    peer = f"SQLite {sqlite3.sqlite_version}"
    async with _filled(few) as small, _filled(10 * few) as large:
        await settled(psutil.Process())
        for name, (args, statement) in CALLS.items():
            for node, database in (small, large):
                answer = await node.ask(name, *args, timeout=60)
                if {*answer.rows} != {*database.execute(statement, args)}:
                    raise RuntimeError(f"{name} differs from SQLite: {answer.rows}")
            # Each system takes its own turns, because the other would leave its caches cold.
            calls = (partial(_call, node, name) for node, _ in (small, large))
            our_small, our_large = await medians(TURNS, *calls)
            statements = (partial(_execute, database, name) for _, database in (small, large))
            peer_small, peer_large = await medians(TURNS, *statements)
            note = f"{10 * few:,} rows: {our_large:,.0f} µs, SQLite {peer_large:,.0f} µs"
            rows.append(
                beside(
                    name, "times", our_large / our_small, peer, peer_large / peer_small, note=note
                )
            )
    return rows


@asynccontextmanager
async def _filled(rows: int) -> AsyncIterator[tuple[Any, sqlite3.Connection]]:
    """Run a replica and a database whose tables have so many rows."""
    log.info("%s rows", f"{rows:,}")
    async with single_replica("benchmarks.programs.everyday", "app-0") as node:
        for start in range(0, rows, BATCH):
            await node.ask("fill", list(range(start, start + BATCH)), timeout=60)
        with closing(filled_database(rows)) as database:
            yield node, database


async def _call(node: Any, name: str) -> float:
    args, _ = CALLS[name]
    start = time.process_time()
    await node.ask(name, *args, timeout=60)
    return (time.process_time() - start) * 1e6


async def _execute(database: sqlite3.Connection, name: str) -> float:
    args, statement = CALLS[name]
    start = time.process_time()
    database.execute(statement, args).fetchall()
    return (time.process_time() - start) * 1e6
