"""The connection of a web application to its service."""

import asyncio
import inspect
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import (
    AbstractAsyncContextManager,
    AsyncExitStack,
    asynccontextmanager,
    nullcontext,
    suppress,
)
from pathlib import Path

from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.service_structure import REPLY
from bloomish.notation.program import Service
from bloomish.runtime.client.client import RemoteNode, connect, is_hopeless, without_retries
from bloomish.runtime.client.connect_context_manager import Opening
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.operate.cluster.cluster import roles_to_launch
from bloomish.runtime.operate.cluster.default_folder import default_folder, prepare_folder
from bloomish.runtime.operate.cluster.launch_entry import launch
from bloomish.targets.roles_and_nodes import service_roles
from bloomish.targets.target_spec import TargetSpec

log = logging.getLogger("bloomish.api")

OPEN_TIMEOUT = 2.0
"""For how many seconds a request waits for the connection, once an attempt has found no replica."""
RETRY = 0.25
"""Seconds between two attempts to reach a replica."""
READINESS_TIMEOUT = 5.0
"""Seconds that a replica may take to show that it answers."""
NOT_BEGUN = "a new cluster begins when all its replicas have been started"


class ServiceConnection:
    """Opens a connection when it is first needed, and keeps it until `close`.

    While no replica answers, it keeps trying.  It gives up at an error that waiting cannot fix.
    """

    def __init__(self, opening: Callable[[], AbstractAsyncContextManager[RemoteNode]]) -> None:
        self._opening = opening
        self._holding: asyncio.Task[None] | None = None
        self._opened: asyncio.Future[RemoteNode]
        self._has_tried: asyncio.Event
        """Set when the first attempt has ended, with or without a connection."""
        self._obstacle = ""
        """Why the last attempt has found no replica."""

    async def start(self) -> None:
        """Begin to connect, and wait for the first attempt.  Raise what waiting cannot fix."""
        loop = asyncio.get_running_loop()
        if self._holding is None or self._holding.done() or self._holding.get_loop() is not loop:
            self._opened = loop.create_future()
            self._has_tried = asyncio.Event()
            self._holding = loop.create_task(self._hold_connection(self._opened))
        opened = self._opened
        await self._has_tried.wait()
        if opened.done():
            opened.result()

    async def node(self) -> RemoteNode:
        """Return the connection.  If it cannot be opened, raise why; the next call tries again."""
        await self.start()
        holding = self._holding
        opened = self._opened
        if not opened.done():
            await asyncio.wait({opened}, timeout=OPEN_TIMEOUT)
        if not opened.done():
            raise NodeUnavailable(
                f"the API waits for its replicas: {self._obstacle}",
                fix="start the replicas, or correct their addresses",
            )
        node = opened.result()
        if node.closed and holding is not None and not holding.cancelling():
            holding.cancel()  # after a restore of the cluster, only a new connection works
        return node

    async def reaches_a_replica(self) -> bool:
        """Return whether a replica answers.

        That replica need not reach the log: without a majority it still answers queries and free
        calls.
        """
        with suppress(BloomishError, TimeoutError):
            async with asyncio.timeout(READINESS_TIMEOUT):
                await self.start()
                if not self._opened.done():
                    return False
                await (await self.node()).status()
                return True
        return False

    async def _hold_connection(self, opened: asyncio.Future[RemoteNode]) -> None:
        """Keep the connection in a task of its own, so that it ends with the event loop."""
        has_tried = self._has_tried
        try:
            async with AsyncExitStack() as stack:
                node = await self._open_when_reachable(stack)
                if REPLY not in node.collections:
                    raise _no_service_error(node.program)
                await self._wait_until_begun(node)
                if self._obstacle:
                    log.warning("the API has reached the replica %s", node.address)
                    self._obstacle = ""
                opened.set_result(node)
                has_tried.set()
                await asyncio.Future()
        except Exception as fault:
            if opened.done():
                raise
            opened.set_exception(fault)
            if has_tried.is_set():  # perhaps no request waits, so nobody else would report it
                log.error("the API cannot use its service: %s", opened.exception())
        finally:
            opened.cancel()
            has_tried.set()

    async def _open_when_reachable(self, stack: AsyncExitStack) -> RemoteNode:
        while True:
            opening = self._opening()
            if not isinstance(opening, connect):
                return await stack.enter_async_context(opening)
            try:
                return await stack.enter_async_context(without_retries(opening))
            except NodeUnavailable as fault:
                if is_hopeless(opening):
                    raise
                self._note_obstacle(Message.of(fault).what)
            await asyncio.sleep(RETRY)

    async def _wait_until_begun(self, node: RemoteNode) -> None:
        """Wait until the log of a new replica has begun.  Until then, it would hold each call."""
        while node.was_founding and not node.closed:
            try:
                if await node.why_not_ready():
                    self._note_obstacle(NOT_BEGUN)
                await node.status()  # a replica that has not begun gives no status
                return
            except NodeUnavailable as fault:
                self._note_obstacle(Message.of(fault).what)
            await asyncio.sleep(RETRY)

    def _note_obstacle(self, obstacle: str) -> None:
        if obstacle != self._obstacle:
            log.warning("the API waits for its replicas, and is not ready: %s", obstacle)
        self._obstacle = obstacle
        self._has_tried.set()

    async def close(self) -> None:
        """Close the connection, and stop the nodes that were started for it."""
        if self._holding is not None:
            self._holding.cancel()
            await asyncio.wait({self._holding})


def make_service_connection(
    service: object, data: str | Path | None, in_memory: bool
) -> ServiceConnection:
    """Return the link for the first argument of `asgi`."""
    if isinstance(service, (str, Path)) and str(service).endswith(".toml"):
        service = connect(service)
    if isinstance(service, (Opening, RemoteNode)):
        if data is not None or in_memory:
            raise BloomishError(
                f"asgi: `{'in_memory' if in_memory else 'data'}` is for nodes that the application "
                "launches",
                fix="leave it out; `join` has such an argument of its own",
            )
        opening = service if isinstance(service, Opening) else nullcontext(service)
        return ServiceConnection(lambda: opening)
    if isinstance(service, type) and issubclass(service, Service):
        service = f"{inspect.getfile(service)}:{service.__qualname__}"
    if not isinstance(service, (str, Path)):
        raise BloomishError(
            f"asgi cannot serve a {type(service).__name__}",
            fix='write `asgi("shop.py")`, `asgi("cluster.toml")` or `asgi(connect(...))`',
        )
    target = service

    @asynccontextmanager
    async def launched() -> AsyncIterator[RemoteNode]:
        declared = roles_to_launch(TargetSpec(str(target), None), data)
        if not (services := service_roles(declared)):
            raise _no_service_error(declared.name)
        role, *others = services
        if others:
            raise BloomishError(
                f"{target} has several services",
                fix="run the cluster, and write "
                f"`asgi(connect({role.name!r}, cluster=...))` for each",
            )
        folder = data
        if folder is None and not in_memory:
            prepare_folder(folder := default_folder(str(target)), declared)
            log.warning("%s keeps its data in %s; `data=` names another folder", target, folder)
        async with (
            launch(declared, data=folder, in_memory=in_memory, restart="on-failure") as cluster,
            cluster.connect(role.name) as node,
        ):
            yield node

    return ServiceConnection(launched)


def _no_service_error(name: str) -> BloomishError:
    return BloomishError(
        f"{name} is no service, so it has no HTTP API",
        fix="derive the class from `Service`, and declare operations and queries",
    )
