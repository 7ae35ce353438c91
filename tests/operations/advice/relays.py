"""Links between processes that can become silent, as in a partition."""

import asyncio
from contextlib import closing, suppress

from bloomish.runtime.client.blocking_proxy import BackgroundLoop


class Relays:
    def __init__(self):
        self._thread = BackgroundLoop()
        self._servers = []
        self._is_open = asyncio.Event()
        self._is_open.set()

    def add(self, port, passes=lambda: True):
        """Return a port that leads to another one.  A connection that `passes` not is silent."""

        async def pump(reader, writer):
            with suppress(OSError), closing(writer):
                while data := await reader.read(1 << 16):
                    await self._is_open.wait()
                    writer.write(data)

        async def serve(reader, writer):
            with suppress(OSError, asyncio.CancelledError), closing(writer):
                if not passes():
                    await reader.read()
                    return
                far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
                await asyncio.gather(pump(reader, far_writer), pump(far_reader, writer))

        self._servers.append(self._thread.start(asyncio.start_server(serve, "127.0.0.1")).result())
        return self._servers[-1].sockets[0].getsockname()[1]

    def cut(self):
        self._thread.loop.call_soon_threadsafe(self._is_open.clear)

    def heal(self):
        self._thread.loop.call_soon_threadsafe(self._is_open.set)

    def close(self):
        for server in self._servers:
            self._thread.loop.call_soon_threadsafe(server.close)
        self._thread.stop()
