"""Runs a small key-value store on the Rust crate OmniPaxos: see `peers/omnipaxos`."""

import asyncio
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from benchmarks.crates import OMNIPAXOS
from benchmarks.embedded import MEMBERS, free_ports


@asynccontextmanager
async def replicas() -> AsyncIterator[Callable[[int, float], Awaitable[float]]]:
    """Run three replicas.  Yield what runs sessions for some seconds, and returns their rate."""
    ports, processes = free_ports(MEMBERS), []

    async def start(*words: object) -> asyncio.StreamReader:
        process = await asyncio.create_subprocess_exec(
            OMNIPAXOS.program, *map(str, words), stdout=PIPE, start_new_session=True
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
