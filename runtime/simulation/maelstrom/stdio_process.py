"""Connects a member to standard input and standard output."""

import asyncio
import json
import os
import sys
import time
from collections.abc import Callable, Iterable

import psutil

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.maelstrom.maelstrom_node import MaelstromNode, Message
from bloomish.runtime.simulation.maelstrom.program_loading import load_program
from bloomish.targets.target_spec import TargetSpec

STDIN = 0
READY_WITHIN = 8.0
"""Seconds from the start of the process to the answer to `init`.  Maelstrom gives up after 10."""


async def serve_on_stdio(spec: TargetSpec, evaluator: str = "auto", seed: int = 0) -> int:
    """Run a node until standard input ends.  Return the exit status of its process."""
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[str] = loop.create_future()

    def end(reason: str = "") -> None:
        if not ended.done():
            ended.set_result(reason)

    output = _StdoutWriter(end)
    age = time.time() - psutil.Process().create_time()
    member = MaelstromNode(output.write, READY_WITHIN - age)
    _StdinReader(member.receive, ended).start()
    # In a thread, because `init` must be answered in time, however long this takes.
    compiled = await asyncio.to_thread(load_program, spec)
    running = loop.create_task(member.run(compiled, evaluator=evaluator, seed=seed, on_stop=end))
    await asyncio.wait((running, ended), return_when=asyncio.FIRST_COMPLETED)
    if running.done():
        running.result()  # raises what went wrong
    failure = await ended
    # Finish the open requests after the input has ended, as in `echo ... | bloomish maelstrom`.
    while member.has_waiting_client and not failure:
        await asyncio.sleep(0.01)
    output.flush()
    return 1 if failure else 0


class _StdinReader:
    """Reads messages from standard input. Messages that arrive together are passed on together."""

    def __init__(
        self, receive: Callable[[Iterable[Message]], None], ended: asyncio.Future[str]
    ) -> None:
        self._receive = receive
        self._ended = ended
        self._loop = asyncio.get_running_loop()
        self._rest = b""
        """The beginning of a line."""

    def start(self) -> None:
        """Begin to read standard input whenever it has data."""
        try:
            self._loop.add_reader(STDIN, self._read)
        except PermissionError:  # standard input is a file, which is always readable
            self._loop.call_soon(self._read_file)

    def _read_file(self) -> None:
        while self._read():
            continue

    def _read(self) -> bool:
        """Read the available data, and pass on its messages. Return whether more may come."""
        data = os.read(STDIN, 1 << 20)
        *lines, self._rest = (self._rest + (data or b"\n")).split(b"\n")
        try:
            self._receive([_parse_message(line) for line in lines if line.strip()])
        except Exception as fault:
            if not self._ended.done():
                self._ended.set_exception(fault)
        if not data:
            self._loop.remove_reader(STDIN)
            if not self._ended.done():
                self._ended.set_result("")
        return bool(data)


def _parse_message(line: bytes) -> Message:
    """Parse a message."""
    try:
        message = json.loads(line)
        message["src"], message["body"]["type"]
    except ValueError, LookupError, TypeError:
        raise BloomishError(
            f"not a message of Maelstrom: {line.decode(errors='replace').strip()[:200]}",
            fix='write {"src": "c1", "dest": "n1", "body": {"type": "read", "msg_id": 1}}',
        ) from None
    return message  # type: ignore[no-any-return]


class _StdoutWriter:
    """Writes messages to standard output, all of one iteration of the event loop together.

    Maelstrom accepts nothing else there.  So from now on, whatever a program prints goes to
    standard error.
    """

    def __init__(self, closed: Callable[[str], None]) -> None:
        self._closed = closed
        self._file = os.dup(sys.stdout.fileno())
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
        self._lines: list[str] = []

    def write(self, message: Message) -> None:
        """Write a message soon."""
        if not self._lines:
            asyncio.get_running_loop().call_soon(self.flush)
        self._lines.append(json.dumps(message, separators=(",", ":")) + "\n")

    def flush(self) -> None:
        """Write everything now."""
        data = "".join(self._lines).encode()
        self._lines = []
        try:
            while data:
                data = data[os.write(self._file, data) :]
        except BrokenPipeError:
            self._closed("nobody reads standard output")
