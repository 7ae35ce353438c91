"""How long calls pause when three replicas with many rows get a new version.

`python -m benchmarks change` runs this.  One client calls an ordered operation all the time.  The
pause is the longest time between two answers, from the restart of the last replica until some time
after the switch.  The replicas write their new tables in that time.
"""

import asyncio
import logging
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

import psutil

from benchmarks import postgres
from benchmarks.data import BLOOMISH
from benchmarks.embedded import free_ports
from benchmarks.row import Row, at_most, beside
from bloomish import RemoteNode, RequestFailed, connect
from bloomish.runtime.node.step.store_maintenance import TIDY_DELAY

log = logging.getLogger(__name__)
NAMES = ("hotel-0", "hotel-1", "hotel-2")
AT_ONCE, TIMEOUT = 10_000, 600.0
ROWS_PER_SECOND = 70_000
"""The replicas write their new tables faster than that."""
SOURCE = """
from bloomish import *
from bloomish import _
cents, n, numbers = variables("cents n numbers")
class Hotel(Service):
    bookings = table(n=Key(int), guest=str, cents={cents}{column})
    calls = counter(one=int)
    fill = operation(numbers=list[int], ordered=True)
    call = operation(ordered=True).returns(version=int)
    bookings(n, formatted("guest {{}}", n % 9000), n * {price}) <+ fill(numbers) & each(n, numbers)
    calls.add(0, 1) <+ call()
    call.answer({version}) <= call()
{more}
cluster = Cluster(hotel=Hotel * 3)
"""
MIGRATION = """
    euros = migration(bookings=table(n=Key(int), guest=str, cents=int, adults=int))
    bookings(n, numbers, cents / 100, 2) <+ euros.bookings(n, numbers, cents, _)
"""
BOOKING = """
    book = operation(numbers=list[int], ordered=True)
    bookings(n, "a family", 0, 4) <+- book(numbers) & each(n, numbers)
"""
FIRST = {"version": "0", "cents": "int", "price": "3", "column": "", "more": ""}
WIDER = FIRST | {"column": ", adults=Default(int, 2)", "more": BOOKING}
RULES, COLUMN, BACK = "changed rules", "a new column", "a rollback"
AGAIN, MIGRATED = "the release again", "a migration"
VERSIONS = {
    RULES: FIRST | {"version": "1"},
    COLUMN: WIDER | {"version": "2"},
    BACK: FIRST | {"version": "1"},
    AGAIN: WIDER | {"version": "2"},
    MIGRATED: WIDER | {"version": "3", "cents": "float", "price": "0.03", "more": MIGRATION},
}
WRITTEN = 100
"""The release with the new column fills that column in every 100th row."""
TURNS = 9
"""How often the column is added and rolled back.  Single pauses vary by up to 50 %."""


class _Switch(NamedTuple):
    """The pause at one switch, and the megabytes of a replica before and during the switch."""

    pause: float
    usual: float
    most: float


def figures(quick: bool) -> Iterable[Row]:
    """Yield the pauses, and the memory during a migration."""
    size, turns = (10**5, 1) if quick else (10**6, TURNS)
    titles = [RULES, *[COLUMN, BACK] * turns, AGAIN, MIGRATED]
    with TemporaryDirectory() as folder, ExitStack() as stack:
        found = asyncio.run(_Replicas(Path(folder), stack).upgrades(size, titles))
    pause = {title: median(one.pause for one in some) for title, some in found.items()}
    for title in (RULES, COLUMN):
        yield at_most(f"longest pause, {title}, {size:,} rows", "s", pause[title], 1)
    pairs = zip(found[BACK], found[COLUMN], strict=True)
    note = "turns: " + ", ".join(f"{back.pause:.2f} and {up.pause:.2f}" for back, up in pairs)
    name = f"longest pause, a rollback of that column, {size:,} rows"
    yield beside(name, "s", pause[BACK], "its upgrade", pause[COLUMN], at_most=1, note=note)
    name = f"longest pause when the hidden column comes back, {size:,} rows"
    yield beside(name, "s", pause[AGAIN], MIGRATED, pause[MIGRATED])
    log.info("PostgreSQL")
    name, altered = f"longest pause, a migration of {size:,} rows", asyncio.run(_altered(size))
    yield beside(name, "s", pause[MIGRATED], "PostgreSQL, ALTER TABLE", altered, at_most=5)
    ((_, usual, most),) = found[MIGRATED]
    yield beside("memory during that migration", "MB", most, "before it", usual, at_most=2)


class _Replicas:
    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack, self._file = folder, stack, folder / "cluster.toml"
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        pairs = zip(NAMES, free_ports(3), strict=True)
        nodes = "".join(f'{name} = "127.0.0.1:{port}"\n' for name, port in pairs)
        self._file.write_text(f'program = "hotel.py"\n[nodes]\n{nodes}')

    def _install(self, parts: dict[str, str]) -> None:
        (self._folder / "hotel.py").write_text(SOURCE.format(**parts))

    def _start(self, name: str) -> None:
        if name in self._processes:
            self._processes[name].terminate()
            self._processes[name].wait()
        command = [*BLOOMISH, "node", name, "--cluster", "cluster.toml", "--no-wait-for-founding"]
        with (self._folder / f"{name}.log").open("a") as output:
            process = subprocess.Popen([*command, "--data", name], cwd=self._folder, stderr=output)
        self._processes[name] = self._stack.enter_context(process)
        self._stack.callback(process.kill)

    async def _call(self, name: str) -> None:
        async with connect(name, cluster=self._file, timeout=TIMEOUT) as node:
            await _version(node)

    def _drop_hidden(self) -> None:
        """Drop what a rollback has hidden, so that the column is new to the next release."""
        words = ["drop-hidden", "bookings", "--cluster", self._file]
        subprocess.run([*BLOOMISH, *words], check=True, capture_output=True)

    async def upgrades(self, size: int, titles: Sequence[str]) -> dict[str, list[_Switch]]:
        """Install these VERSIONS one after another.  Return the switches to each."""
        self._install(FIRST)
        for name in NAMES:
            self._start(name)
        log.info("%s rows", f"{size:,}")
        async with connect(NAMES[0], cluster=self._file, timeout=TIMEOUT) as node:
            for first in range(0, size, AT_ONCE):
                await node.ask("fill", [*range(first, first + AT_ONCE)], timeout=60)
        found = defaultdict[str, list[_Switch]](list)
        for title in titles:
            log.info("%s", title)
            parts = VERSIONS[title]
            if title == COLUMN and COLUMN in found:
                self._drop_hidden()
            if title == BACK:
                async with connect(NAMES[0], cluster=self._file, timeout=TIMEOUT) as node:
                    await node.ask("book", [*range(0, size, WRITTEN)], timeout=60)
            self._install(parts)
            for name in NAMES[:2]:
                self._start(name)
                await self._call(name)
            after = TIDY_DELAY + size / ROWS_PER_SECOND
            found[title].append(await self._switch(int(parts["version"]), after))
            for name in NAMES:
                await self._call(name)
        return found

    async def _switch(self, version: int, after: float) -> _Switch:
        replica = psutil.Process(self._processes[NAMES[0]].pid)
        sizes, pause = [replica.memory_info().rss / 1e6], 0.0

        async def watch_memory() -> None:
            while True:
                await asyncio.sleep(0.02)
                sizes.append(replica.memory_info().rss / 1e6)

        async with connect(NAMES[0], cluster=self._file, timeout=TIMEOUT) as node:
            await asyncio.to_thread(self._start, NAMES[2])
            running, watching = await _version(node), asyncio.create_task(watch_memory())
            began = switched = time.monotonic()
            while began < switched + after:
                began, was, running = time.monotonic(), running, await _version(node)
                switched = switched if was == version else time.monotonic()
                pause = max(pause, time.monotonic() - began)
                await asyncio.sleep(0.01)
        watching.cancel()
        return _Switch(pause, sizes[0], max(sizes))


async def _version(node: RemoteNode) -> int:
    """Call until there is an answer.  Return the version that has given it."""
    async with asyncio.timeout(TIMEOUT):
        while True:
            with suppress(RequestFailed):
                return int((await node.ask("call", timeout=60)).rows[0].version)
            await asyncio.sleep(0.01)


async def _altered(size: int) -> float:
    async with postgres.replicated(1) as (connection,):
        await connection.execute(
            "CREATE TABLE bookings (n bigint PRIMARY KEY, guest text, cents bigint, adults bigint);"
            "INSERT INTO bookings SELECT n, 'guest ' || n % 9000, 3 * n, 2 "
            f"FROM generate_series(1, {size}) AS n"
        )
        began = time.monotonic()
        await connection.execute(
            "ALTER TABLE bookings ALTER cents TYPE double precision USING cents / 100.0"
        )
        return time.monotonic() - began
