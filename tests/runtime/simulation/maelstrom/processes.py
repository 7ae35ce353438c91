"""Nodes as processes, which Maelstrom starts in the same way."""

import asyncio
import json
import sys
import tempfile
from collections.abc import Sequence
from types import TracebackType
from typing import Any


class Processes:
    """The processes of some nodes, and one client that asks them."""

    def __init__(self, command: Sequence[str], nodes: int) -> None:
        self.nodes = [f"n{number}" for number in range(nodes)]
        self._command = command
        self._processes: dict[str, asyncio.subprocess.Process] = {}
        self._answers: dict[int, asyncio.Future[Any]] = {}
        self._readers: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Processes:
        for node in self.nodes:
            self._processes[node] = await asyncio.create_subprocess_exec(
                sys.executable,
                "-m",
                "bloomish",
                "maelstrom",
                *self._command,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                cwd=tempfile.gettempdir(),
                limit=1 << 24,
            )
        self._readers = [asyncio.create_task(self._read(node)) for node in self.nodes]
        inits = [self.ask(n, type="init", node_id=n, node_ids=self.nodes) for n in self.nodes]
        for answer in await asyncio.gather(*inits):
            assert answer["type"] == "init_ok"
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for process in self._processes.values():
            assert process.returncode is None, "a node has ended by itself"
            process.kill()
            await process.wait()
        await asyncio.gather(*self._readers)

    async def ask(self, node: str, **body: Any) -> Any:
        """Return the answer of a node.  If there is none within a second, ask again.

        A node that is still loading its program on a slow machine answers too late.
        """
        while True:
            number = len(self._answers) + 1
            answer = self._answers[number] = asyncio.get_running_loop().create_future()
            self._write({"src": "c1", "dest": node, "body": {**body, "msg_id": number}})
            await asyncio.wait([answer], timeout=None if body["type"] == "init" else 1.0)
            if answer.done():
                return answer.result()

    def _write(self, message: Any) -> None:
        stdin = self._processes[message["dest"]].stdin
        assert stdin is not None
        stdin.write(json.dumps(message).encode() + b"\n")

    async def _read(self, node: str) -> None:
        stdout = self._processes[node].stdout
        assert stdout is not None
        async for line in stdout:
            message = json.loads(line)
            assert message["src"] == node
            if message["dest"] == "c1":
                self._answers[message["body"]["in_reply_to"]].set_result(message["body"])
            else:
                self._write(message)
