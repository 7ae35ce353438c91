"""Starts several nodes as forks of one process, which imports bloomish once for all of them.

That *fork server* is `bloomish/cli/fork_server.py`.  It lives only while the nodes start.  It forks
twice, so each node is an orphan, which this process adopts.  From then on, nothing tells the node
from one that `subprocess` has started.  With `multiprocessing`, it would stay a child of a server
that keeps the environment and the modules of its first use.

Only Linux lets a process adopt others.  If anything fails, the caller starts the node as usual.
"""

import asyncio
import json
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from io import FileIO

from bloomish.operating_system import adopting_orphans

SERVER = "bloomish.cli.fork_server"
READY = b"ready"
"""What the server says whenever it can take a request."""
LONGEST_MESSAGE = 1 << 16
_ROOM_FOR_COMMAND = " " * 1024
"""An argument of the server.  Each fork writes its own command line over it."""
_UNKNOWN_STATUS = 255
"""As in asyncio: the status of a process for which other code has waited."""


class ForkedProcess:
    """An adopted child.  It has what `LocalProcess` needs of asyncio's processes."""

    def __init__(self, pid: int, stdin: FileIO, stdout: FileIO) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self.stdout = asyncio.StreamReader()
        self._stdin = stdin
        self._ended = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        threading.Thread(target=self._wait_in_thread, daemon=True).start()
        os.set_blocking(stdout.fileno(), False)
        self._loop.add_reader(stdout, self._read, stdout)

    def _read(self, stdout: FileIO) -> None:
        if data := stdout.read(LONGEST_MESSAGE):
            self.stdout.feed_data(data)
        elif data is not None:
            self._loop.remove_reader(stdout)
            stdout.close()
            self.stdout.feed_eof()

    def _wait_in_thread(self) -> None:
        try:
            self.returncode = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        except ChildProcessError:
            self.returncode = _UNKNOWN_STATUS
        self._stdin.close()
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._ended.set)

    async def wait(self) -> int:
        """Wait until the process has ended, and return its status."""
        await self._ended.wait()
        assert self.returncode is not None
        return self.returncode


def can_fork() -> bool:
    """Return whether this process can adopt others."""
    with suppress(OSError), adopting_orphans():
        return True
    return False


class ForkServer:
    """The process of a fork server, and the connection to it."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._connection, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            # Whatever the server prints comes in place of `READY`.  Then each node prints it.
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", SERVER, _ROOM_FOR_COMMAND],
                stdin=theirs.fileno(),
                stdout=theirs.fileno(),
                stderr=theirs.fileno(),
                start_new_session=True,
                env=environment,
            )
        self._has_spoken = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._connection, self._has_spoken.set)

    async def fork(self, command: Sequence[str], listener: int) -> ForkedProcess | None:
        """Start the command of a node, which listens on the file `listener`, or return None."""
        await self._has_spoken.wait()
        if self._process.returncode is None:
            with suppress(OSError, ValueError):
                return self._request(command, listener)
            self.close()
        return None

    def _request(self, command: Sequence[str], listener: int) -> ForkedProcess:
        """Wait for the fork without an `await`, so that no cancellation can lose it."""
        self._expect_ready(0)
        with ExitStack() as on_failure, adopting_orphans():
            their_input, stdin = map(on_failure.enter_context, _pipe())
            stdout, their_output = map(on_failure.enter_context, _pipe())
            with their_input, their_output:
                files = [their_input.fileno(), their_output.fileno(), listener]
                socket.send_fds(self._connection, [json.dumps(command).encode()], files)
            pid = int(self._connection.recv(LONGEST_MESSAGE))
            self._expect_ready(socket.MSG_PEEK)  # by then, the fork is an orphan
            process = ForkedProcess(pid, stdin, stdout)
            on_failure.pop_all()
        return process

    def _expect_ready(self, flags: int) -> None:
        if self._connection.recv(LONGEST_MESSAGE, flags) != READY:
            raise OSError("the fork server has failed")

    def close(self) -> None:
        """End the server.  Its forks go on."""
        if self._process.returncode is None:
            self._loop.remove_reader(self._connection)
            self._connection.close()
            self._process.kill()
            self._process.wait()


def _pipe() -> tuple[FileIO, FileIO]:
    reading, writing = os.pipe()
    return FileIO(reading), FileIO(writing, "w")
