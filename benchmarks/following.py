"""What a continuous backup costs a service under full load, and how far it lags.

`python -m benchmarks change` runs this.  Two equal clusters take turns, and `bloomish backup
--follow` follows one of them.  The lag is the age of the newest moment that its folder can restore.
Processor time counts the replicas and that command, but not the clients.  After its turn, a cluster
finishes its background work, so that the backup does not slow down the other cluster.
"""

import asyncio
import logging
import subprocess
import sys
import time
from collections.abc import Iterable
from contextlib import AsyncExitStack
from itertools import count
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import psutil

from benchmarks.embedded import free_ports
from benchmarks.row import Row, at_most, beside
from benchmarks.turns import processor_seconds, settled
from bloomish import RemoteNode, connect
from bloomish.runtime.operate.continuous.backup_folder import INDEX, BackupFolder

log = logging.getLogger(__name__)
PROGRAM = f"{Path(__file__).parent / 'programs' / 'services.py'}:all_ordered"
NAMES, CLIENTS, TIMEOUT = ("feed-0", "feed-1", "feed-2"), 64, 60.0


def figures(quick: bool) -> Iterable[Row]:
    """Yield the lag, the throughput and the processor time."""
    log.info("a continuous backup")
    with TemporaryDirectory() as folder:
        yield from asyncio.run(_figures(Path(folder), *((2, 1.0) if quick else (7, 3.0))))


class _Cluster:
    def __init__(self, folder: Path, stack: AsyncExitStack) -> None:
        self.backups, self._folder, self._stack = folder / "backups", folder, stack
        self._processes: list[psutil.Process] = []
        self._numbers = count()
        self.rates: list[float] = []
        self.microseconds: list[float] = []
        self._leader: RemoteNode

    def run(self, *words: str) -> None:
        command = [sys.executable, "-m", "bloomish", *words, "--cluster", "cluster.toml"]
        with (self._folder / "log").open("a") as output:
            process = subprocess.Popen(command, cwd=self._folder, stdout=output, stderr=output)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        self._processes.append(psutil.Process(process.pid))

    async def start(self) -> None:
        pairs = zip(NAMES, free_ports(3), strict=True)
        nodes = "".join(f'{name} = "127.0.0.1:{port}"\n' for name, port in pairs)
        self._folder.mkdir()
        file = self._folder / "cluster.toml"
        file.write_text(f'program = "{PROGRAM}"\n[nodes]\n{nodes}')
        for name in NAMES:
            self.run("node", name, "--data", name)
        async with connect(NAMES[0], cluster=file, timeout=TIMEOUT) as node:
            await node.ask("sign_up", "ada", timeout=TIMEOUT)
            leader = (await node.status())["logs"][0]["leader"]
        self._leader = await self._stack.enter_async_context(connect(leader, cluster=file))

    def lag(self) -> float | None:
        index = BackupFolder.read(self.backups).index if (self.backups / INDEX).exists() else None
        return (
            time.time() - index.latest_restorable_time(index.copies[-1])
            if index and index.copies
            else None
        )

    async def turn(self, seconds: float) -> None:
        began, used, calls = time.perf_counter(), processor_seconds(*self._processes), 0

        async def client() -> None:
            nonlocal calls
            while time.perf_counter() - began < seconds:
                await self._leader.ask("sign_up", f"user {next(self._numbers)}", timeout=TIMEOUT)
                calls += 1

        await asyncio.gather(*(client() for _ in range(CLIENTS)))
        self.rates.append(calls / (time.perf_counter() - began))
        self.microseconds.append((processor_seconds(*self._processes) - used) / calls * 1e6)
        await settled(*self._processes)


async def _figures(folder: Path, turns: int, seconds: float) -> list[Row]:
    async with AsyncExitStack() as stack:
        plain, followed = (_Cluster(folder / name, stack) for name in ("plain", "followed"))
        await plain.start()
        await followed.start()
        followed.run("backup", "--follow", "backups")
        async with asyncio.timeout(TIMEOUT):
            while followed.lag() is None:
                await asyncio.sleep(0.1)
        lags = []

        async def watch() -> None:
            while True:
                await asyncio.sleep(0.05)
                lags.append(followed.lag() or 0.0)

        watching = asyncio.create_task(watch())
        for turn in range(turns + 1):  # the first turn warms up
            for cluster in (plain, followed)[:: 1 if turn % 2 else -1]:
                await cluster.turn(seconds)
        watching.cancel()
    rate, plain_rate = (median(one.rates[1:]) for one in (followed, plain))
    used, plain_used = (median(one.microseconds[1:]) for one in (followed, plain))
    name, without = f"{CLIENTS} clients with a continuous backup", "without it"
    ratios = [one / other for one, other in zip(followed.rates[1:], plain.rates[1:], strict=True)]
    spread = f"single turns: {min(ratios):.2f}x to {max(ratios):.2f}x"
    return [
        at_most("longest lag of a continuous backup, under full load", "s", max(lags), 2),
        beside(name, "calls/s", rate, without, plain_rate, at_least=0.9, note=spread),
        beside("processor time for each of these calls", "µs", used, without, plain_used),
    ]
