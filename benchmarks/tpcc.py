"""TPC-C on a service, beside PostgreSQL with one synchronous standby: a part of `services`.

Both run the same five transactions in the standard mix, serializable, and synced on two disks.
1 % of the items and 15 % of the payments belong to another warehouse.  1 % of the orders are
refused.  This is no audited run: clients do not think, there are fewer items and customers than the
standard has, no orders at first, and no names, addresses or taxes.  Each system is tried with
several numbers of clients, and keeps the best one.  Then the systems take turns.

Source: Transaction Processing Performance Council, "TPC Benchmark C", revision 5.11.
"""

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from itertools import product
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
TRIAL = 0.3
"""A number of clients is tried for this share of a turn."""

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
    seconds: float = 10.0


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


class Database:
    """One system with its clients, and what it has acknowledged."""

    def __init__(self, name: str, ask: Ask, size: Size) -> None:
        self.name, self._ask, self._size = name, ask, size
        self._done: Counter[tuple[str, int]] = Counter()
        numbers = range(max(size.clients))
        self._streams = [calls(size, n % size.warehouses, Random(n)) for n in numbers]
        self.clients = 0
        """The number of clients with the best rate."""

    async def prepare(self) -> None:
        """Add the first rows, warm up, and choose the number of clients."""
        log.info("%s: the first rows", self.name)
        size = self._size
        await asyncio.gather(*map(self._fill, range(size.warehouses)))
        await self.rate(size.clients[0], size.seconds * TRIAL)
        rates = [(await self.rate(one, size.seconds * TRIAL), one) for one in size.clients]
        self.clients = max(rates)[1]

    async def _fill(self, w: int) -> None:
        items, customers = range(self._size.items), set(range(self._size.customers))
        for first in items[::AT_ONCE]:
            await self._ask(w, "add_items", (w, set(items[first : first + AT_ONCE])))
        for d in range(DISTRICTS):
            await self._ask(w, "add_district", (w, d, customers))

    async def rate(self, clients: int, seconds: float) -> float:
        """Return the new orders per second."""
        started = time.perf_counter()
        orders = await asyncio.gather(*(self._client(n, started + seconds) for n in range(clients)))
        return sum(orders) / (time.perf_counter() - started)

    async def _client(self, number: int, end: float) -> int:
        orders = 0
        while time.perf_counter() < end:
            name, arguments = next(self._streams[number])
            if await self._ask(number, name, arguments) is not None:
                orders += name == "new_order"
                self._done[name, arguments[0]] += arguments[-1] if name == "payment" else 1
        return orders

    async def check(self) -> None:
        """Raise AssertionError unless the totals are those of the acknowledged calls."""
        for w in range(self._size.warehouses):
            for orders, paid in await self._ask(0, "totals", (w,)) or ():
                if (orders, paid) != (self._done["new_order", w], self._done["payment", w]):
                    raise AssertionError(f"{self.name}: warehouse {w} differs from its answers")


@asynccontextmanager
async def _on_postgres(size: Size) -> AsyncIterator[Database]:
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
        yield Database(name, ask, size)


@asynccontextmanager
async def _on_bloomish(name: str, size: Size) -> AsyncIterator[Database]:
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
            yield Database(name.replace("_", " "), ask, size)


async def new_orders(size: Size) -> list[Row]:
    """Return the rates of new orders: with warehouses as the keys of two groups, and on one log."""
    async with (
        _on_postgres(size) as peer,
        _on_bloomish("two_groups", size) as groups,
        _on_bloomish("one_log", size) as one_log,
    ):
        rates: dict[Database, list[float]] = {one: [] for one in (peer, one_log, groups)}
        for one in rates:
            await one.prepare()
        for turn, one in product(range(size.turns), rates):
            log.info("%s, turn %d of %d", one.name, turn + 1, size.turns)
            rates[one].append(await one.rate(one.clients, size.seconds))
        for one in rates:
            await one.check()
    rows, theirs = [], median(rates[peer])
    for one, goal in ((groups, 1), (one_log, 1.5)):
        title, ours = f"TPC-C, {size.warehouses} warehouses, {one.name}", median(rates[one])
        note = f"{one.clients} and {peer.clients} clients"
        rows.append(
            beside(title, "new-orders/s", ours, peer.name, theirs, at_least=goal, note=note)
        )
    return rows
