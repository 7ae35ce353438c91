"""Changing a running service: three replicas that sync to disk, and a million rows.

`bloomish load` runs as a command, so its figure includes the start and reading the CSV file.
PostgreSQL gets the same file, and has a synchronous standby.
"""

import asyncio
import logging
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import following, postgres, upgrades
from benchmarks.row import Row, at_least, beside
from bloomish import launch

log = logging.getLogger(__name__)
PROGRAM = Path(__file__).parent / "programs" / "orders.py"
CUSTOMERS = 10_000
SCHEMA = f"""
    CREATE TABLE customers (customer bigint PRIMARY KEY);
    CREATE TABLE orders (
        id bigint PRIMARY KEY, customer bigint NOT NULL REFERENCES customers, item text NOT NULL
    );
    INSERT INTO customers SELECT generate_series(0, {CUSTOMERS - 1});
"""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from asyncio.run(_loads(10**5 if quick else 10**6))
    yield from upgrades.figures(quick)
    yield from following.figures(quick)


async def _loads(rows: int) -> list[Row]:
    with TemporaryDirectory() as name:
        customers, orders = Path(name, "customers.csv"), Path(name, "orders.csv")
        customers.write_text("customer\n" + "".join(f"{n}\n" for n in range(CUSTOMERS)))
        lines = (f"{n},{n * 7919 % CUSTOMERS},item {n % 997}\n" for n in range(rows))
        orders.write_text("id,customer,item\n" + "".join(lines))
        log.info("load")
        ours = rows / await _load(customers, orders, rows)
        log.info("COPY")
        theirs = rows / await _copy(orders)
    name = f"`load` of {rows:,} rows, with one invariant"
    return [
        at_least(name, "rows/s", ours, 50_000),
        beside(name, "rows/s", ours, "PostgreSQL's COPY with a foreign key", theirs),
    ]


async def _load(customers: Path, orders: Path, rows: int) -> float:
    """Return the seconds of the command that loads the orders."""
    nodes = orders.parent / "cluster.toml"
    async with launch(
        str(PROGRAM), coordinate=False, data=orders.parent / "data", cluster_file=nodes
    ) as cluster:
        node = await cluster.connect(cluster.running[0])
        place = (f"--cluster={nodes}", f"--node={cluster.running[0]}")
        await node.decided()
        for file in (customers, orders):
            words = ("-m", "bloomish", "load", file.stem, file, *place)
            began = time.perf_counter()
            command = await asyncio.create_subprocess_exec(
                sys.executable, *words, stdout=asyncio.subprocess.DEVNULL
            )
            if await command.wait():
                raise RuntimeError(f"`bloomish load` has failed on {file.name}")
            seconds = time.perf_counter() - began
        if not await node.select("orders", {"id": rows - 1}):
            raise RuntimeError("the last row is missing")
        await node.close()
    return seconds


async def _copy(orders: Path) -> float:
    async with postgres.replicated(1) as (db,):
        await db.execute(SCHEMA)
        began = time.perf_counter()
        await db.copy_to_table("orders", source=orders, format="csv", header=True)
        return time.perf_counter() - began
