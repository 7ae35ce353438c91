"""The peer of the echo: two processes that use bare asyncio.Protocols.

    python -m benchmarks.bare_echo PAYLOAD ROUNDS

starts the other process, plays ROUNDS rounds with PAYLOAD bytes, and prints the seconds. Each
process has its own session, as our nodes have, because Linux divides a busy machine between
sessions (autogroup). So the comparison is fair on a busy machine too.
"""

import asyncio
import sys
import time
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


class Echo(asyncio.Protocol):
    """Sends everything back."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.transport.write(data)


class Player(asyncio.Protocol):
    """Sends a message, and returns each answer until the last round."""

    def __init__(self, payload: bytes, rounds: int) -> None:
        self.payload = payload
        self.left = rounds
        self.seconds: asyncio.Future[float] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.started = time.perf_counter()
        transport.write(self.payload)

    def data_received(self, data: bytes) -> None:
        self.left -= 1
        if self.left:
            self.transport.write(data)
        else:
            self.seconds.set_result(time.perf_counter() - self.started)
            self.transport.close()


async def other() -> None:
    """Run the process that echoes. It ends when its standard input closes."""
    loop = asyncio.get_running_loop()
    server = await loop.create_server(Echo, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await asyncio.to_thread(sys.stdin.read)


@asynccontextmanager
async def _process(*arguments: str) -> AsyncIterator[Process]:
    """Run this module as a process that ends with the block."""
    command = [sys.executable, "-m", "benchmarks.bare_echo", *arguments]
    process = await asyncio.create_subprocess_exec(
        *command, stdin=PIPE, stdout=PIPE, start_new_session=True
    )
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


@asynccontextmanager
async def echoing() -> AsyncIterator[int]:
    """Return the port of another process that echoes."""
    async with _process() as process:
        assert process.stdout is not None
        yield int(await process.stdout.readline())


async def play(payload: int, rounds: int) -> float:
    """Return how many seconds the rounds took."""
    async with echoing() as port:
        _, player = await asyncio.get_running_loop().create_connection(
            lambda: Player(b"x" * payload, rounds), "127.0.0.1", port
        )
        return await player.seconds


async def played(payload: int, rounds: int) -> float:
    """Return how many seconds the rounds took in a process of their own."""
    async with _process(str(payload), str(rounds)) as process:
        out, _ = await process.communicate()
        return float(out)


def main() -> None:
    """Run what the module's text describes."""
    if len(sys.argv) == 1:
        asyncio.run(other())
    else:
        print(asyncio.run(play(int(sys.argv[1]), int(sys.argv[2]))))


if __name__ == "__main__":
    main()
