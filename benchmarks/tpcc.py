"""TPC-C on a service, beside PostgreSQL with one synchronous standby: a part of `services`.

Both run the same five transactions in the standard mix, serializable, and synced on two disks.
1 % of the items and 15 % of the payments belong to another warehouse.  1 % of the orders are
refused.  This is no audited run: clients do not think, there are fewer items and customers than the
standard has, no orders at first, and no names, addresses or taxes.  Each system is tried with
several numbers of clients, and the best counts.

Source: Transaction Processing Performance Council, "TPC Benchmark C", revision 5.11.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks import postgres
from benchmarks.row import Row, beside
from bloomish import Refused, launch

log = logging.getLogger(__name__)
PROGRAM = Path(__file__).parent / "programs" / "tpcc.py"
MIX = {"new_order": 45, "payment": 43, "order_status": 4, "delivery": 4, "stock_level": 4}
QUERIES = ("order_status", "stock_level", "totals")
DISTRICTS = 10
AT_ONCE = 2000
"""How many items one call adds."""

Ask = Callable[[int, str, Sequence[Any]], Awaitable[Sequence[Any] | None]]
"""Makes a call for the client with this number.  Returns the rows, or None if it is refused."""


@dataclass(frozen=True)
class Size:
    """The size of the database, and of the measurement."""

    warehouses: int = 16
    items: int = 5000
    customers: int = 300
    clients: tuple[int, ...] = (16, 64)
    turns: int = 3
    seconds: float = 1.5


QUICK = Size(warehouses=4, items=200, customers=10, clients=(4,), turns=1, seconds=1.0)


def _skewed(random: Random, mask: int, count: int) -> int:
    """Return a number below `count`, as the standard's NURand does."""
    return (random.randint(0, mask) | random.randrange(count)) % count


def calls(size: Size, w: int, random: Random) -> Iterator[tuple[str, Sequence[Any]]]:
    """Yield the calls of a client of the warehouse `w`."""

    def warehouse(remote: float) -> int:
        is_remote = random.random() < remote
        return (w + random.randrange(1, size.warehouses)) % size.warehouses if is_remote else w

    while True:
        (name,) = random.choices(list(MIX), list(MIX.values()))
        d, c = random.randrange(DISTRICTS), _skewed(random, 1023, size.customers)
        if name == "new_order":
            items = [_skewed(random, 8191, size.items) for _ in range(random.randint(5, 15))]
            if random.random() < 0.01:
                items[-1] = size.items
            yield name, (w, d, c, {(i, warehouse(0.01)): random.randint(1, 10) for i in items})
        elif name == "payment":
            home = warehouse(0.15)
            district = d if home == w else random.randrange(DISTRICTS)
            yield name, (w, d, home, district, c, random.randint(100, 500_000))
        elif name == "delivery":
            yield name, (w, random.randint(1, 10))
        else:
            yield name, (w, d, c if name == "order_status" else random.randint(10, 20))


async def _measure(system: str, ask: Ask, size: Size) -> tuple[float, int]:
    """Fill a database.  Return its best rate of new orders, and the clients that reach it."""
    done: Counter[tuple[str, int]] = Counter()
    streams = [calls(size, n % size.warehouses, Random(n)) for n in range(max(size.clients))]

    async def fill(w: int) -> None:
        for first in range(0, size.items, AT_ONCE):
            await ask(w, "add_items", (w, set(range(first, min(size.items, first + AT_ONCE)))))
        for d in range(DISTRICTS):
            await ask(w, "add_district", (w, d, set(range(size.customers))))

    async def client(number: int, end: float) -> int:
        orders = 0
        while time.perf_counter() < end:
            name, arguments = next(streams[number])
            if await ask(number, name, arguments) is not None:
                orders += name == "new_order"
                done[name, arguments[0]] += arguments[-1] if name == "payment" else 1
        return orders

    async def rate(clients: int) -> float:
        started = time.perf_counter()
        orders = await asyncio.gather(*(client(n, started + size.seconds) for n in range(clients)))
        return sum(orders) / (time.perf_counter() - started)

    log.info("%s: the first rows", system)
    await asyncio.gather(*map(fill, range(size.warehouses)))
    await rate(size.clients[0])  # warms up
    rates: dict[int, list[float]] = {clients: [] for clients in size.clients}
    for turn in range(size.turns):
        log.info("%s, turn %d of %d", system, turn + 1, size.turns)
        for clients, seen in rates.items():
            seen.append(await rate(clients))
    for w in range(size.warehouses):
        for orders, paid in await ask(0, "totals", (w,)) or ():
            if (orders, paid) != (done["new_order", w], done["payment", w]):
                raise AssertionError(f"{system}: warehouse {w} differs from what was acknowledged")
    return max((median(seen), clients) for clients, seen in rates.items())


async def _on_postgres(size: Size) -> tuple[str, float, int]:
    import asyncpg

    def plain(value: Any) -> Any:
        if isinstance(value, dict):
            return [[*line, qty] for line, qty in sorted(value.items())]
        return sorted(value) if isinstance(value, set) else value

    async def ask(client: int, name: str, arguments: Sequence[Any]) -> Sequence[Any] | None:
        places = ", ".join(f"${n + 1}" for n in range(len(arguments)))
        text, values = f"SELECT * FROM {name}({places})", [plain(one) for one in arguments]
        with suppress(asyncpg.RaiseError):
            while True:
                with suppress(asyncpg.SerializationError, asyncpg.DeadlockDetectedError):
                    return list(await connections[client].fetch(text, *values))
        return None

    async with postgres.replicated(max(size.warehouses, *size.clients)) as connections:
        await connections[0].execute(PROGRAM.with_suffix(".sql").read_text())
        name = f"PostgreSQL {connections[0].get_server_version().major}"
        return name, *await _measure(name, ask, size)


async def _on_bloomish(name: str, size: Size) -> tuple[float, int]:
    async def ask(client: int, name: str, arguments: Sequence[Any]) -> Sequence[Any] | None:
        latest = {"latest": True} if name in QUERIES else {}
        with suppress(Refused):
            return list((await node.ask(name, *arguments, timeout=60, **latest)).rows)
        return None

    with TemporaryDirectory() as folder:
        async with (
            launch(f"{PROGRAM}:{name}", data=folder) as cluster,
            cluster.connect(cluster.roles.nodes[0]) as node,
        ):
            return await _measure(name.replace("_", " "), ask, size)


async def new_orders(size: Size) -> list[Row]:
    """Return the rates of new orders: with warehouses as the keys of two groups, and on one log."""
    peer, theirs, their_clients = await _on_postgres(size)
    rows = []
    for name, goal in (("two_groups", 1), ("one_log", 1.5)):
        ours, clients = await _on_bloomish(name, size)
        title = f"TPC-C, {size.warehouses} warehouses, {name.replace('_', ' ')}"
        note = f"{clients} and {their_clients} clients"
        rows.append(beside(title, "new-orders/s", ours, peer, theirs, at_least=goal, note=note))
    return rows
