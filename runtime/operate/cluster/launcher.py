"""Launchers decide where nodes run, and start their processes there.

`LocalProcesses` starts them on this machine, and `ray_launcher.py` on the machines of a Ray
cluster. Rows flow directly between the nodes.
"""

import asyncio
import os
import socket
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from signal import Signals
from typing import Protocol

from bloomish import version
from bloomish.analysis.plan_gaps import IS_LAUNCHED
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import HostPort
from bloomish.runtime.network.transport import BACKLOG
from bloomish.runtime.operate.cluster.forked_nodes import ForkedProcess, ForkServer, can_fork

OUTPUT_TAIL_BYTES = 4096
"""How many characters of a node's last output explain why it did not start."""


class NodeProcess(Protocol):
    """The process of a node."""

    @property
    def pid(self) -> int:
        """The process ID."""

    def signal(self, number: Signals) -> None:
        """Send a signal, unless the process has ended."""

    def ready(self) -> None:
        """From now on, forward the output of the process."""

    async def exit_status(self) -> int:
        """Wait until the process has ended; a signal counts as a negative status."""

    @property
    def output(self) -> str:
        """The output of the process that has not been forwarded."""


class NodeSlot(Protocol):
    """Where a node runs.  The place holds the node's address while no process runs there."""

    @property
    def address(self) -> HostPort:
        """Host and port of the node; they may change when a process is started."""

    def write(self, file: ClusterFile) -> None:
        """Replace the node's cluster file. A running node reads it when it reconnects."""

    async def start(self, arguments: Sequence[str]) -> NodeProcess:
        """Run `bloomish node` with these arguments, the cluster file and the address."""

    def close(self) -> None:
        """Give up the address."""


class Launcher(Protocol):
    """Decides where nodes run."""

    async def place(self, node: str, durable: bool) -> NodeSlot:
        """Find a place for a node. A durable node must find its data there when it restarts."""


class LocalProcess:
    """A node's process on this machine.

    Its output is held back until the node is ready.  If the node fails to start, that output
    appears in the exception as the reason.
    """

    def __init__(self, process: asyncio.subprocess.Process | ForkedProcess, output: int) -> None:
        self._process = process
        self._output = output
        self._ready = False
        self._held = bytearray()
        self._forwarding = asyncio.get_running_loop().create_task(self._forward_output())

    @property
    def pid(self) -> int:
        """The process ID."""
        return self._process.pid

    def signal(self, number: Signals) -> None:
        """Send a signal, unless the process has ended."""
        if self._process.returncode is None:
            try:
                # Use `os.kill`, because asyncio's own method may consume the exit status that
                # `exit_status` waits for.
                os.kill(self._process.pid, number)
            except ProcessLookupError:
                return

    def ready(self) -> None:
        """From now on, forward the output of the process."""
        self._ready = True
        os.write(self._output, self._held)
        self._held.clear()

    async def exit_status(self) -> int:
        """Wait until the process has ended; a signal counts as a negative status."""
        status = await self._process.wait()
        await asyncio.shield(self._forwarding)
        return status

    @property
    def output(self) -> str:
        """The output of the process that has not been forwarded."""
        return self._held[-OUTPUT_TAIL_BYTES:].decode(errors="replace").strip()

    async def _forward_output(self) -> None:
        assert self._process.stdout is not None
        while data := await self._process.stdout.read(1 << 16):
            if self._ready:
                os.write(self._output, data)
            else:
                self._held += data


class LocalProcesses:
    """Starts nodes as processes of this machine.

    Each process gets a session of its own. So Ctrl-C in a terminal reaches the supervisor alone,
    which then stops the nodes in order. `output` is the file descriptor that nodes print to:
    standard error by default.

    Nodes that start together share their imports: see `forked_nodes.py`.
    """

    command: Sequence[str] = ("-m", "bloomish", "node")

    def __init__(self, output: int = 2, host: str = "127.0.0.1") -> None:
        self.output = output
        self.host = host
        self._starting = 0
        self._server: ForkServer | None = None

    async def place(self, node: str, durable: bool = False) -> LocalNodeSlot:
        """Reserve a port for a node."""
        return LocalNodeSlot(self, node)

    async def start(self, arguments: Sequence[str], listener: int) -> LocalProcess:
        """Run `bloomish node` with these arguments.  It listens on the file `listener`."""
        # With `-P`, a file in the current folder cannot replace a module of ours.
        command = [sys.executable, "-P", *self.command, *arguments]
        process = await self._fork(command, listener) or await asyncio.create_subprocess_exec(
            *command,
            f"--listen=fd:{listener}",
            pass_fds=(listener,),
            stdin=asyncio.subprocess.PIPE,
            # The output of a user's function must not mix with watched rows.
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            start_new_session=True,
            env=_child_environment(),
        )
        return LocalProcess(process, self.output)

    async def _fork(self, command: Sequence[str], listener: int) -> ForkedProcess | None:
        """Return the process of a node, or None if no fork would save time, or can be made."""
        if self.command != LocalProcesses.command:
            return None
        self._starting += 1
        try:
            await asyncio.sleep(0)  # the nodes that start together with this one get here, too
            if self._server is None and self._starting > 1 and can_fork():
                self._server = ForkServer(_child_environment())
            return await self._server.fork(command, listener) if self._server else None
        finally:
            self._starting -= 1
            if self._server and not self._starting:
                self._server.close()
                self._server = None


class LocalNodeSlot:
    """A port and a cluster file on this machine."""

    def __init__(self, launcher: LocalProcesses, node: str) -> None:
        self._launcher = launcher
        self._node = node
        self._port = _bound_socket(launcher.host)
        self._temporary = tempfile.TemporaryDirectory(prefix="bloomish-run-")
        self.folder = Path(self._temporary.name)
        self._listener: socket.socket | None = self._listen()
        """A listening socket, so that others can connect before the first process is ready."""

    @property
    def address(self) -> HostPort:
        """Host and port of the node."""
        host, port = self._port.getsockname()[:2]
        return host, port

    def write(self, file: ClusterFile) -> None:
        """Replace the node's cluster file."""
        file.write(self._file)

    @property
    def _file(self) -> Path:
        return self.folder / "cluster.toml"

    def _listen(self) -> socket.socket:
        listener = _bound_socket(*self.address)
        listener.listen(BACKLOG)
        return listener

    async def start(self, arguments: Sequence[str]) -> LocalProcess:
        """Run `bloomish node` with these arguments, the cluster file and the address."""
        listener = self._listener or self._listen()
        self._listener = None
        with listener:
            own = [self._node, f"--cluster={self._file}", "--end-with-stdin"]
            return await self._launcher.start([*own, *arguments], listener.fileno())

    def close(self) -> None:
        """Give up the port, and remove the cluster file."""
        self._port.close()
        if self._listener is not None:
            self._listener.close()
        self._temporary.cleanup()


def _bound_socket(host: str, port: int = 0) -> socket.socket:
    """Return a bound socket that shares its address with other sockets of this user."""
    bound = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    bound.bind((host, port))
    return bound


def _child_environment() -> dict[str, str]:
    """Return our environment, with the folder that `bloomish` was imported from on the path."""
    root = str(Path(version.__file__).resolve().parent.parent)
    path = os.environ.get("PYTHONPATH", "")
    path = os.pathsep.join([root, path]) if path else root
    return os.environ | {"PYTHONPATH": path, IS_LAUNCHED: "1"}
