"""Overload: the memory of a sender whose receiver is down, and nodes under too many requests."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks.row import Row, at_least, at_most, beside
from bloomish import NodeUnavailable, asgi, launch
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.web.api.routes import Api

log = logging.getLogger(__name__)
PROGRAMS = Path(__file__).parent / "programs" / "overload.py"
CAP = 600 << 20
"""The bytes by which the address space of the sender and of the replica may grow."""
ROWS = 100
"""An insert has this many rows of 10 kB, which is 1 MB."""
SMALL_BACKLOG = 20
OVERLOAD = 10
CALLERS = 8
"""So many callers, each waiting for its answer, measure the capacity."""
NORMAL = 0.1
"""All is normal again when a call of the greedy client takes no more seconds than this."""

Client = Callable[[int], Awaitable[bool]]
"""Makes a call, and returns whether it was answered."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from asyncio.run(_backlog(200 if quick else 2_000))
    for is_http in (False, True):
        yield from asyncio.run(_too_many_calls(10.0 if quick else 20.0, is_http))
    yield asyncio.run(_too_many_inserts(1_000 if quick else 4_000))


def _capped(cluster: RunningCluster, name: str) -> psutil.Process:
    started = cluster.members[name].process
    assert started is not None
    process = psutil.Process(started.pid)
    limit = process.memory_info().vms + CAP
    process.rlimit(psutil.RLIMIT_AS, (limit, limit))
    return process


async def _backlog(megabytes: int) -> list[Row]:
    """Fill an outbox while the receiver is down, restart the sender, and deliver everything."""
    with TemporaryDirectory() as folder:
        async with launch(f"{PROGRAMS}:backlog", coordinate=False, data=folder) as cluster:
            process = _capped(cluster, "sender-0")
            sender = await cluster.connect("sender-0", timeout=120)
            cluster.kill("receiver-0")
            for first in range(0, megabytes * ROWS, ROWS):
                await sender.insert(
                    "put", [(key, f"{key:010000}") for key in range(first, first + ROWS)]
                )
                if first == (SMALL_BACKLOG - 1) * ROWS:
                    small = process.memory_info().rss / 2**20
            large = process.memory_info().rss / 2**20
            log.info("the sender restarts")
            cluster.kill("sender-0")
            await cluster.wait_for("dead", "sender-0")
            began = time.monotonic()
            await cluster.restart("sender-0")
            await sender.status()
            start = time.monotonic() - began
            restarted = _capped(cluster, "sender-0").memory_info().rss / 2**20
            log.info("the receiver catches up")
            began = time.monotonic()
            await cluster.restart("receiver-0")
            while (await sender.status())["unacknowledged"]:
                await asyncio.sleep(0.1)
            rate = megabytes / (time.monotonic() - began)
            receiver = await cluster.connect("receiver-0")
            assert len(await receiver.contents("got")) == megabytes * ROWS, "rows were lost"
    name = f"memory with a backlog of {megabytes:,} MB"
    peer = f"{SMALL_BACKLOG} MB"
    return [
        beside(name, "MiB", large, peer, small, at_most=1.5),
        beside(f"{name}, restarted", "MiB", restarted, peer, small, at_most=1.5),
        Row("restart with that backlog", "s", start),
        Row("delivery of that backlog", "MB/s", rate),
    ]


async def _ask(node: RemoteNode, key: int) -> bool:
    try:
        await node.ask("put", key)
    except NodeUnavailable:
        return False
    return True


async def _post(api: Api, host: str, key: int) -> bool:
    """Give an application a request as a web server would.  Return whether it was answered."""
    scope = {"type": "http", "method": "POST", "path": "/put", "query_string": b""}
    headers = [(b"host", b"localhost"), (b"content-type", b"application/json")]
    sent: list[Any] = []

    async def receive() -> dict[str, object]:
        return {"type": "http.request", "body": b'{"key": %d}' % key}

    async def send(message: object) -> None:
        sent.append(message)

    await api({**scope, "headers": headers, "client": (host, 1)}, receive, send)
    assert sent[0]["status"] in (200, 503), sent
    return bool(sent[0]["status"] == 200)


async def _too_many_calls(seconds: float, is_http: bool) -> list[Row]:
    """Let one client offer ten times the capacity, while another one calls now and then."""
    keys = count()
    answered: list[float] = []

    async def call(client: Client) -> float:
        """Return how long a call has taken.  One that is turned away takes for ever."""
        began = time.monotonic()
        if not await client(next(keys)):
            return float("inf")
        answered.append(time.monotonic())
        return answered[-1] - began

    async def keep_calling(client: Client, end: float, pause: float = 0.0) -> list[float]:
        waits = []
        while time.monotonic() < end:
            waits.append(await call(client))
            await asyncio.sleep(pause)
        return waits

    with TemporaryDirectory() as folder:
        async with launch(f"{PROGRAMS}:shop", data=folder) as cluster:
            _capped(cluster, "shop-0")
            greedy: Client
            other: Client
            if is_http:
                api = asgi(await cluster.connect("shop-0"))
                greedy, other = (partial(_post, api, host) for host in ("127.0.0.1", "127.0.0.2"))
            else:
                greedy, other = [partial(_ask, await cluster.connect("shop-0")) for _ in range(2)]
            await call(other)
            began = time.monotonic()
            await asyncio.gather(*(keep_calling(greedy, began + 3) for _ in range(CALLERS)))
            capacity = (len(answered) - 1) / (time.monotonic() - began)
            log.info("the service takes %.0f calls a second", capacity)
            answered.clear()
            began = time.monotonic()
            modest = asyncio.create_task(keep_calling(other, began + seconds, 0.2))
            calls: list[asyncio.Task[float]] = []
            while (passed := time.monotonic() - began) < seconds:
                due = int(passed * OVERLOAD * capacity) - len(calls)
                calls += (asyncio.create_task(call(greedy)) for _ in range(due))
                await asyncio.sleep(0.01)
            ended = time.monotonic()
            share = len(answered) / (ended - began) / capacity
            while await call(greedy) > NORMAL:
                await asyncio.sleep(NORMAL)
            recovery = time.monotonic() - ended
            await asyncio.gather(*calls)
            waits = await modest
    note = f"of {capacity:.0f} calls/s"
    way = "HTTP" if is_http else "Python"
    return [
        at_least(
            f"{way}: answered at {OVERLOAD} times the capacity", "%", 100 * share, 70, note=note
        ),
        at_most(f"{way}: longest wait of another client", "s", max(waits), 1),
        at_most(f"{way}: until all is normal again", "s", recovery, 5),
    ]


async def _too_many_inserts(rows: int) -> Row:
    """Let one client send a burst of slow inserts, while another one inserts now and then."""
    async with launch(f"{PROGRAMS}:mill") as cluster:
        greedy, other = [await cluster.connect("mill-0", timeout=120) for _ in range(2)]
        burst = asyncio.gather(*(greedy.insert("put", [(key,)]) for key in range(rows)))
        waits: list[float] = []
        while not burst.done():
            await asyncio.sleep(0.2)
            began = time.monotonic()
            await other.insert("put", [(rows + len(waits),)])
            waits.append(time.monotonic() - began)
        await burst
        assert len(await other.contents("rows")) == rows + len(waits), "rows were lost"
    return at_most(
        f"a burst of {rows:,} inserts: longest wait of another client", "s", max(waits), 1
    )
