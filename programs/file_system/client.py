"""A client of the file system.  Names go through a gateway, and bytes go to the data nodes."""

import asyncio
import uuid
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from bloomish import RequestFailed, connect

CHUNK_BYTES = 16 * 1024
DATA_NODE_SECONDS = 5.0


class FileSystemError(Exception):
    """The name nodes have refused a request, or no data node has taken or given a chunk."""


class FileSystemClient:
    """Reads and writes whole files.  `call` makes any other request, such as "mkdir"."""

    def __init__(self, cluster_file: str | Path, gateway: str = "gateway-0") -> None:
        self._cluster_file = cluster_file
        self._gateway = gateway
        self._holder = uuid.uuid4().hex
        self._nodes: dict[str, Any] = {}

    async def close(self) -> None:
        await asyncio.gather(*(node.close() for node in self._nodes.values()))

    async def call(self, request: str, *values: object) -> Any:
        """Return the reply of the name nodes.  Raise FileSystemError if they refuse."""
        answer = await (await self._node(self._gateway)).ask(request, *values)
        if answer.collection == "answer" and answer.word not in ("ok", "empty"):
            raise FileSystemError(answer.word)
        return answer

    async def write(self, path: str, data: bytes) -> None:
        """Replace the content of an existing file."""
        await self.call("lock", path, self._holder)
        chunks = []
        for start in range(0, len(data), CHUNK_BYTES):
            targets = await self.call("add_chunk", path, self._holder)
            piece = data[start : start + CHUNK_BYTES]
            puts = (self._ask(node, "put", targets.chunk, piece) for node in targets.nodes)
            if not any(await asyncio.gather(*puts)):
                raise FileSystemError(f"no data node has taken a chunk of {path}")
            chunks.append(targets.chunk)
        await self.call("commit", path, self._holder, chunks)

    async def read(self, path: str) -> bytes:
        found = await self.call("find", path)
        if found.collection == "answer":
            return b""
        return b"".join([await self._fetch(chunk, found.copies) for chunk in found.chunks])

    async def _fetch(self, chunk: str, copies: Iterable[tuple[str, str]]) -> bytes:
        for node in (node for held, node in copies if held == chunk):
            answer = await self._ask(node, "get", chunk)
            if answer and answer.collection == "got":
                return bytes(answer.data)
        raise FileSystemError(f"no data node has given the chunk {chunk}")

    async def _ask(self, name: str, request: str, *values: object) -> Any:
        """Return the reply of a data node, or None if it gives none in time."""
        try:
            node = await self._node(name)
            return await node.ask(request, *values, timeout=DATA_NODE_SECONDS, repeatable=True)
        except RequestFailed:
            return None

    async def _node(self, name: str) -> Any:
        if name not in self._nodes:
            self._nodes[name] = await connect(name, cluster=self._cluster_file, wait=False)
        return self._nodes[name]
