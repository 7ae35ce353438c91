"""Puts a distance between the nodes of a launched cluster: proxies that hold all bytes back."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from bloomish.runtime.network.node_directory import Directory

HOST = "127.0.0.1"


async def _pass_on(source: asyncio.StreamReader, to: asyncio.StreamWriter, seconds: float) -> None:
    loop = asyncio.get_running_loop()
    with suppress(OSError):
        while data := await source.read(1 << 16):
            loop.call_later(seconds, lambda data=data: to.is_closing() or to.write(data))
    loop.call_later(seconds, to.close)


@asynccontextmanager
async def delayed(
    nodes: Sequence[str], seconds: float
) -> AsyncIterator[Callable[[str, Directory], Directory]]:
    """Yield the `routes` of a launch in which each message between nodes takes this long."""
    real = Directory()

    async def serve(node: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.CancelledError):
            answers, onward = await asyncio.open_connection(*real.find(node))
            await asyncio.gather(
                _pass_on(reader, onward, seconds), _pass_on(answers, writer, seconds)
            )
        writer.close()

    servers = {node: await asyncio.start_server(partial(serve, node), HOST, 0) for node in nodes}

    def routes(own: str, directory: Directory) -> Directory:
        nonlocal real
        real = directory
        places = {node: (HOST, one.sockets[0].getsockname()[1]) for node, one in servers.items()}
        return Directory(directory.cluster, places | {own: directory.find(own)})

    try:
        yield routes
    finally:
        for server in servers.values():
            server.close()
