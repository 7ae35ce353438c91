"""The connection of a web application to its service."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import REPLY
from bloomish.notation.program import Service
from bloomish.runtime.client.client import RemoteNode, connect
from bloomish.runtime.client.connect_context_manager import Opening
from bloomish.runtime.operate.cluster.launch_entry import launch
from bloomish.targets.roles_and_nodes import service_roles

log = logging.getLogger("bloomish.api")


class ServiceConnection:
    """Opens a connection when it is first needed, and keeps it until `close`."""

    def __init__(self, opening: Callable[[], AbstractAsyncContextManager[RemoteNode]]) -> None:
        self._opening = opening
        self._holding: asyncio.Task[None] | None = None
        self._opened: asyncio.Future[RemoteNode]

    async def node(self) -> RemoteNode:
        """Return the connection.  If it cannot be opened, raise why; the next call tries again."""
        loop = asyncio.get_running_loop()
        if self._holding is None or self._holding.done() or self._holding.get_loop() is not loop:
            self._opened = loop.create_future()
            self._holding = loop.create_task(self._hold_connection(self._opened))
        holding = self._holding
        node = await asyncio.shield(self._opened)
        if node.closed and not holding.cancelling():
            holding.cancel()  # after a restore of the cluster, only a new connection works
        return node

    async def _hold_connection(self, opened: asyncio.Future[RemoteNode]) -> None:
        """Keep the connection in a task of its own, so that it ends with the event loop."""
        try:
            async with self._opening() as node:
                if REPLY not in node.collections:
                    raise _no_service_error(node.program)
                opened.set_result(node)
                await asyncio.Future()
        except Exception as fault:
            if opened.done():
                raise
            opened.set_exception(fault)
        finally:
            opened.cancel()

    async def close(self) -> None:
        """Close the connection, and stop the nodes that were started for it."""
        if self._holding is not None:
            self._holding.cancel()
            await asyncio.wait({self._holding})


def make_service_connection(service: object, data: str | Path | None) -> ServiceConnection:
    """Return the link for the first argument of `asgi`."""
    if isinstance(service, (str, Path)) and str(service).endswith(".toml"):
        service = connect(service)
    if isinstance(service, (Opening, RemoteNode)):
        if data is not None:
            raise BloomishError(
                "asgi: `data` is for nodes that the application launches",
                cure="leave it out; `join` has a `data` of its own",
            )
        opening = service if isinstance(service, Opening) else nullcontext(service)
        return ServiceConnection(lambda: opening)
    if isinstance(service, type) and issubclass(service, Service):
        service = f"{inspect.getfile(service)}:{service.__qualname__}"
    if not isinstance(service, (str, Path)):
        raise BloomishError(
            f"asgi cannot serve a {type(service).__name__}",
            cure='write `asgi("shop.py")`, `asgi("cluster.toml")` or `asgi(connect(...))`',
        )
    target = service

    @asynccontextmanager
    async def launched() -> AsyncIterator[RemoteNode]:
        async with launch(target, data=data, restart="on-failure") as cluster:
            if not (services := service_roles(cluster.roles)):
                raise _no_service_error(cluster.roles.name)
            role, *others = services
            if others:
                raise BloomishError(
                    f"{target} has several services",
                    cure="run the cluster, and write "
                    f"`asgi(connect({role.name!r}, cluster=...))` for each",
                )
            if data is None:
                log.warning("%s keeps its tables in memory only; `data=` keeps them", target)
            async with cluster.connect(role.name) as node:
                yield node

    return ServiceConnection(launched)


def _no_service_error(name: str) -> BloomishError:
    return BloomishError(
        f"{name} is no service, so it has no HTTP API",
        cure="derive the class from `Service`, and declare operations and queries",
    )
