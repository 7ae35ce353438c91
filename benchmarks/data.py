"""A large table: `load`, a backup, a restore and a new replica, beside PostgreSQL.

Each row has 280 bytes and a `datetime`.  The times of both systems are the processor time of the
command and of the server.  Everything is measured twice, the first time at a tenth of the size.

The node takes most of the time of `load`.  It writes each row four times: twice to its journal, and
then to SQLite's write-ahead log and file.

The longest call during a backup is a single event, so it differs much between runs.  It can be
longer when the backup replaces an earlier one, because deleting a large file holds up other commits
on the same disk.

For the bytes per hour, the replica erases deleted rows ten times sooner than usual.  So if it
rewrote its store without need, the rewrite would fall within the measurement.
"""

import asyncio
import logging
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import psutil

from benchmarks import postgres
from benchmarks.embedded import free_ports
from benchmarks.row import Row, at_most, beside
from bloomish import connect

log = logging.getLogger(__name__)
PROGRAM = Path(__file__).parent / "programs" / "shelf.py"
BLOOMISH = [sys.executable, "-m", "bloomish"]
TABLE = "CREATE TABLE notes (id bigint PRIMARY KEY, name text, text text, made timestamptz)"
TIMEOUT, MB = 1800, 1e6
TRICKLE = 180
"""The seconds in which a replica gets one row a second.  Its answers expire after 120 seconds."""
HASTY = [
    sys.executable,
    "-c",
    "from bloomish.runtime.node.step import store_maintenance as m; m.ERASE_DELAY /= 10\n"
    "from bloomish.cli.main import main; main()",
]
"""`bloomish` with a tenth of the usual delay of erasures.  An erasure would begin within 33 s."""
SECTOR = 512


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    for rows in (3_000,) if quick else (300_000, 3_000_000):
        yield from measure(rows, 2 if quick else TRICKLE)


def notes(rows: int) -> Iterator[str]:
    """Yield the rows as lines of CSV."""
    chance = Random(0)
    for n in range(rows):
        made = f"2025-01-01T00:00:{n % 60:02}.{1 + n % 999_999:06}+00:00"
        yield f"{n},name of {n},{chance.randbytes(115).hex()},{made}\n"


def write_notes(path: Path, rows: int) -> None:
    """Write them to a file with a header."""
    with path.open("w") as file:
        file.write("id,name,text,made\n")
        file.writelines(notes(rows))


def measure(rows: int, trickle: int) -> Iterator[Row]:
    """Yield the figures for one size."""
    with TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        write_notes(folder / "notes.csv", rows)
        log.info("PostgreSQL, %d rows", rows)
        copy, dump, restore = asyncio.run(_postgres(folder))
        log.info("bloomish, %d rows", rows)
        site, of = Site(folder, stack), f", {rows:,} rows"
        site.start("replica-0")
        seconds, peak = site.cost("load", "notes", folder / "notes.csv")
        yield beside(f"load{of}", "s CPU", seconds, "COPY", copy, at_most=1.5)
        yield Row(f"load: memory of the command{of}", "MB", peak / MB)
        yield from _backup(site, dump, of)
        site.list(3)
        seconds, _ = site.cost("restore", folder / "backup", "--data", folder / "new" / "{node}")
        yield beside(f"restore, three replicas{of}", "s CPU", seconds, "one", restore, at_most=2)
        yield from _written(site, trickle, of)
        yield from _new_replica(site, of)
        yield _deletion(site, rows, of)


def _backup(site: Site, dump: float, of: str) -> Iterator[Row]:
    node, (_, idle) = site.nodes["replica-0"], site.cost("status")
    before = _new_peak(node)
    seconds, peak = site.cost("backup", site.folder / "backup")
    yield beside(f"backup{of}", "s CPU", seconds, "pg_dump", dump, at_most=2)
    yield at_most(f"backup: extra memory of the node{of}", "MB", (peak_of(node) - before) / MB, 100)
    yield at_most(f"backup: extra memory of the command{of}", "MB", (peak - idle) / MB, 100)
    for title, file in (("longest call", "second"), ("the same if it replaces a file", "backup")):
        with site.calls() as waits:
            site.cost("backup", site.folder / file)
        yield at_most(f"backup: {title}{of}", "s", max(waits), 0.3)


def _new_replica(site: Site, of: str) -> Iterator[Row]:
    site.list(2)
    site.stop("replica-0")
    began = time.monotonic()
    site.start("replica-0")
    restart, restarted = time.monotonic() - began, peak_of(site.nodes["replica-0"])
    site.start("replica-1", waits=False)
    with site.calls() as waits:
        began = time.monotonic()
        site.cost("members", "add", "replica-1", "--timeout", TIMEOUT)
        site.put("replica-1")
        seconds = time.monotonic() - began
    peak = peak_of(site.nodes["replica-1"])
    yield beside(f"new replica: votes after{of}", "s", seconds, "restart", restart, at_most=3)
    yield beside(
        f"new replica: memory{of}", "MB", peak / MB, "restart", restarted / MB, at_most=1.3
    )
    yield Row(f"new replica: longest call{of}", "s", max(waits))


def _written(site: Site, seconds: int, of: str) -> Iterator[Row]:
    """Yield the bytes that reach the disk while one replica gets rows, scaled to an hour.

    The figure includes the file system's own writes, and those of other processes.
    """
    log.info("one insert a second, for %d s", seconds)
    site.list(1)
    site.stop("replica-0")
    site.start("replica-0", command=HASTY)
    node = site.nodes["replica-0"]
    os.sync()
    before = _sent_to_disk(site.folder, node), node.io_counters().write_chars, time.monotonic()
    with site.calls(pause=1.0):
        time.sleep(seconds)
    os.sync()
    scale = 3600 / (time.monotonic() - before[2]) / MB
    on_disk = (_sent_to_disk(site.folder, node) - before[0]) * scale
    yield at_most(f"written per hour at one insert a second{of}", "MB", on_disk, 1000)
    in_files = (node.io_counters().write_chars - before[1]) * scale
    yield Row(f"of these, what the replica passes to its files{of}", "MB", in_files)


def _sent_to_disk(folder: Path, node: psutil.Process) -> int:
    """Return how many bytes the block device of a folder has written so far.

    Without a device, as in a container, return the node's `write_bytes`.  That count is many times
    too high, because Linux adds a whole folio of up to 2 MB when one block of it becomes dirty.
    """
    device = folder.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if not counters.exists():
        return int(node.io_counters().write_bytes)
    return SECTOR * int(counters.read_text().split()[6])


def _deletion(site: Site, rows: int, of: str) -> Row:
    node, deleted = site.nodes["replica-0"], rows // 4
    before = _new_peak(node)
    with connect("replica-0", cluster=site.file) as replica:
        replica.ask("drop_from", rows - deleted, timeout=60)
    extra = (peak_of(node) - before) / deleted
    return Row(f"one call deletes a quarter: extra memory per deleted row{of}", "bytes", extra)


def _new_peak(process: psutil.Process) -> int:
    """Let the peak of a process's memory begin anew, and return it."""
    Path(f"/proc/{process.pid}/clear_refs").write_text("5")
    return peak_of(process)


def peak_of(process: psutil.Process) -> int:
    """Return the most memory that a process has had."""
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    return 1024 * int(next(line for line in lines if line.startswith("VmHWM")).split()[1])


def _seconds(processes: Iterable[psutil.Process]) -> float:
    """Return the processor time of some processes, and of their children that have ended."""
    return sum(sum(one.cpu_times()[:4]) for one in processes)


def _cost(words: Iterable[object], environment: dict[str, str] | None = None) -> tuple[float, int]:
    """Run a command.  Return its processor time and its most memory."""
    command = [*map(str, words)]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment)
    _, process.returncode, used = os.wait4(process.pid, 0)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    return used.ru_utime + used.ru_stime, 1024 * used.ru_maxrss


class Site:
    """Replicas as processes, and the commands of an operator."""

    program = PROGRAM

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self.file, self._ports = folder, folder / "cluster.toml", free_ports(3)
        self.nodes: dict[str, psutil.Popen] = {}
        self._ids = count(-1, -1)
        """The keys of the rows that calls add.  A replaced row would be erased."""
        stack.callback(lambda: [*map(self.stop, [*self.nodes])])
        self.list(1)

    def list(self, replicas: int) -> None:
        """Write a cluster file with so many replicas."""
        lines = (f'replica-{n} = "127.0.0.1:{self._ports[n]}"\n' for n in range(replicas))
        self.file.write_text(f'program = "{self.program}"\n[nodes]\n{"".join(lines)}')

    def start(self, name: str, waits: bool = True, command: Iterable[str] = BLOOMISH) -> None:
        words = ["node", name, "--cluster", self.file, "--data", self.folder / name]
        words += ["--no-wait-for-founding"]
        self.nodes[name] = psutil.Popen([*command, *words], stderr=subprocess.DEVNULL)
        if waits:
            self.put(name)

    def stop(self, name: str) -> None:
        (node := self.nodes.pop(name)).terminate()
        node.wait()

    def put(self, name: str) -> None:
        with connect(name, cluster=self.file, timeout=TIMEOUT) as node:
            node.ask("put", next(self._ids), "", "", datetime.now(UTC), timeout=60)

    def cost(self, *words: object) -> tuple[float, int]:
        """Run a command.  Return its processor time with that of the nodes, and its most memory."""
        before = _seconds(self.nodes.values())
        seconds, peak = _cost([*BLOOMISH, *words, "--cluster", self.file])
        return seconds + _seconds(self.nodes.values()) - before, peak

    @contextmanager
    def calls(self, pause: float = 0.02) -> Iterator[list[float]]:
        """Call the first replica again and again during a block.  Yield how long each call took."""
        waits, ended = list[float](), threading.Event()

        def call() -> None:
            while not waits or not ended.wait(pause):
                began = time.monotonic()
                node.ask("put", next(self._ids), "", "", datetime.now(UTC), timeout=60)
                waits.append(time.monotonic() - began)

        with connect("replica-0", cluster=self.file) as node:
            (thread := threading.Thread(target=call)).start()
            try:
                yield waits
            finally:
                ended.set()
                thread.join()


async def _postgres(folder: Path) -> tuple[float, float, float]:
    """Return the processor time of COPY, of `pg_dump` and of its restore, without compression."""
    tools = postgres.programs()
    async with postgres.servers(1, standby=False) as (environment, (db,)):
        server = psutil.Process(await db.fetchval("SELECT pg_backend_pid()")).parent()
        assert server is not None

        def cost(tool: str, *words: object) -> float:
            before = _seconds([server, *server.children()])
            seconds, _ = _cost([tools / tool, *words], environment)
            time.sleep(0.5)  # until the server has counted the process of that connection
            return seconds + _seconds([server, *server.children()]) - before

        await db.execute(TABLE)
        copy = cost("psql", "-c", f"\\copy notes FROM '{folder / 'notes.csv'}' CSV HEADER")
        dump = cost("pg_dump", "--file", folder / "dump.sql")
        await db.execute("DROP TABLE notes")
        return copy, dump, cost("psql", "-v", "ON_ERROR_STOP=1", "--file", folder / "dump.sql")
