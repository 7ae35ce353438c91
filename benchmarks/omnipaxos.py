"""Builds and runs a small key-value store on the Rust crate OmniPaxos: see `peers/omnipaxos`."""

from __future__ import annotations

import asyncio
import subprocess
import tomllib
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from benchmarks.embedded import MEMBERS, ROOT, free_ports

SOURCE = ROOT / "benchmarks" / "peers" / "omnipaxos"
TARGET = ROOT / "build" / "peers" / "omnipaxos"
PROGRAM = TARGET / "release" / "omnipaxos-store"


def name() -> str:
    """Return the name of the crate, with its version."""
    packages = tomllib.loads((SOURCE / "Cargo.lock").read_text())["package"]
    return next(f"OmniPaxos {one['version']}" for one in packages if one["name"] == "omnipaxos")


def build() -> None:
    """Build the store, unless it is up to date."""
    command = ["cargo", "build", "--quiet", "--release", "--locked", "--target-dir", str(TARGET)]
    subprocess.run(command, cwd=SOURCE, check=True)


@asynccontextmanager
async def replicas() -> AsyncIterator[Callable[[int, float], Awaitable[float]]]:
    """Run three replicas.  Yield what runs sessions for some seconds, and returns their rate."""
    ports, processes = free_ports(MEMBERS), []

    async def start(*words: object) -> asyncio.StreamReader:
        process = await asyncio.create_subprocess_exec(
            PROGRAM, *map(str, words), stdout=PIPE, start_new_session=True
        )
        processes.append(process)
        assert process.stdout is not None
        return process.stdout

    async def rate(sessions: int, seconds: float) -> float:
        async with asyncio.timeout(seconds + 30):
            return float(await (await start("client", ports[0], sessions, seconds)).read())

    try:
        first, *_ = [await start("replica", n + 1, *ports) for n in range(MEMBERS)]
        async with asyncio.timeout(30):
            await first.readline()
        yield rate
    finally:
        for process in processes:
            if process.returncode is None:
                process.kill()
            await process.wait()
