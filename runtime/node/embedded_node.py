"""The node that `join` runs inside a Python program, with the methods of a client."""

import asyncio
import os
import socket
from dataclasses import replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.blocking_proxy import BackgroundLoop
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.connection import NodeConnection, Receiver
from bloomish.runtime.client.dialer import Dialer
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.local_connection import local_connection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.cluster_mode import with_mode_of_node
from bloomish.runtime.node.replica.node_plan import load_for_start
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.startup import NodeOptions, run_until_stopped
from bloomish.runtime.node.step.event_loop import EventLoop
from bloomish.targets.roles_and_nodes import Roles


class JoinedNode(RemoteNode):
    """The node that runs in this program.  `close` stops it."""

    def __init__(
        self, file: ClusterFile, name: str, options: NodeOptions, listener: socket.socket
    ) -> None:
        super().__init__(self._open_connection, 10.0)
        self._listener = listener
        self._process = os.getpid()
        self._file = file
        self._name = name
        self._told_to_stop = asyncio.Event()
        self._node: Node | None = None
        self._starts = asyncio.Event()
        self._thread = BackgroundLoop(EventLoop)
        self._running = asyncio.create_task(self._run(options))

    async def _run(self, options: NodeOptions) -> str:
        """Run the node until it stops, or until the event loop of the program ends."""
        loop = asyncio.get_running_loop()

        def on_start(node: Node) -> None:
            loop.call_soon_threadsafe(self._on_started, node)

        self._file = await with_mode_of_node(self._file, self._name, options.data)
        # Load the program in this thread, because the user's file may set signal handlers, or this
        # thread may be in the middle of importing it.
        program = await self._load_program(options)
        if (group := program[0].node_of_process(self._name)) != self._name:
            raise BloomishError(
                f"{self._name} is a member of the group {group}, which may run its node elsewhere",
                fix=f"start it with `bloomish node {self._name} --cluster FILE --data DIR`, and "
                f"use `connect({group!r}, cluster=...)`",
            )
        options = replace(options, task_loop=loop)
        told = self._told_to_stop
        node = run_until_stopped(
            self._file, self._name, options, self._listener, told, on_start, program
        )
        running = asyncio.wrap_future(self._thread.start(node))
        # The program may go on after its node has failed.  With an open port, peers and operators
        # would take the node for busy, and wait for it.
        running.add_done_callback(lambda _: self._listener.close())
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            await self._stop(running)
            raise

    async def _load_program(self, options: NodeOptions) -> tuple[Roles, Version]:
        return await load_for_start(self._file, self._name, options.data)

    async def _stop(self, running: asyncio.Future[str]) -> None:
        """Stop the node, and free its thread and its address even if this task is cancelled."""
        if not self._thread.loop.is_closed():
            self._thread.loop.call_soon_threadsafe(self._told_to_stop.set)
        running.add_done_callback(self._release_resources)
        await asyncio.wait({running})

    def _release_resources(self, _: object) -> None:
        if not self._thread.loop.is_closed():
            self._thread.stop()
        self._listener.close()

    def _on_started(self, node: Node) -> None:
        self._node = node
        self._starts.set()

    async def _open_connection(self, receiver: Receiver) -> NodeConnection:
        """Connect to the node over a pair of sockets.  A fork connects to the node's address."""
        if self._process != os.getpid():
            tls = Credentials.from_folder(self._file.tls, self._name) if self._file.tls else None
            return await Dialer(self._name, self._file.directory, tls, 10.0)(receiver)
        if self._node is not None and self._node.stopped is not None:
            self._starts.clear()  # the node may start again, with another version of the program
        starting = asyncio.ensure_future(self._starts.wait())
        try:
            await asyncio.wait({starting, self._running}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            starting.cancel()
        if self._running.done():
            raise NodeUnavailable(f"the node has stopped: {self._running.result()}")
        node = self._node
        assert node is not None and isinstance(node.transport, Transport)
        try:
            return await local_connection(node.transport, receiver, self._thread.loop)
        except NodeUnavailable:
            if node.stopped is None:
                raise
        return await self._open_connection(receiver)  # it may start again, with its peers' plan

    async def open(self) -> None:
        """Start the node.  If other nodes must start first, return at once, and let requests wait.

        Waiting here would block Ctrl-C, which web servers ignore until their application has
        started.
        """
        try:
            await super().open()
            await self._wait_until_ready()
        except NodeUnavailable:
            if self._node is None or not self._node.stopped:
                raise
        if self._running.done() or (self._node is not None and self._node.stopped):
            raise BloomishError(f"the node has stopped: {await asyncio.shield(self._running)}")

    async def _wait_until_ready(self) -> None:
        assert self._node is not None
        if self._node.founding is not None and not self._node.founding.begun:
            return
        ready = asyncio.ensure_future(self.status())
        ready.add_done_callback(lambda done: done.cancelled() or done.exception())
        try:
            await asyncio.wait({ready, self._running}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            ready.cancel()

    async def close(self) -> None:
        """Stop the node.  A fork only closes its connection."""
        try:
            await super().close()
        finally:
            if self._process == os.getpid():
                await self._stop(self._running)
