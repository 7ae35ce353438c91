"""Services that keep replicated state inside their own processes.

Each service is a module. It joins a cluster, and then answers requests. Each request is
a line with a JSON list:

- `["leads"]`: does this member lead the others?
- `["play", clients, seconds]`: clients write one value after the other. The answer has the seconds
  that passed, and the seconds that each write took.
- `["begin", name]`: write a key that begins with this name, and answer with this key and with all
  keys. From then on, write new keys until somebody kills the service, and print each one that has
  been acknowledged.
"""

import asyncio
import json
import os
import secrets
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parent.parent.parent
MEMBERS = 3
PAUSE = 0.02
"""Seconds between the writes of a service that has begun."""
LONGEST = 1 << 26
"""How many bytes an answer may have."""


def free_port() -> int:
    """Return a port that nobody uses, and that no other call returns for a minute.

    The system gives its own free ports to new connections, also while a server restarts.  So this
    one is below them.  It is left with a closed connection in TIME_WAIT, which does not hinder a
    server with SO_REUSEADDR.
    """
    for _ in range(1000):
        place = "127.0.0.1", secrets.choice(range(20_000, 32_000))
        with suppress(OSError):
            with socket.socket() as probe:
                probe.bind(place)
            with socket.create_server(place) as listener, socket.create_connection(place):
                listener.accept()[0].close()
            return place[1]
    raise OSError("no port of 127.0.0.1 is free")


def free_ports(count: int) -> list[int]:
    """Return different ports that nobody uses."""
    return [free_port() for _ in range(count)]


def say(answer: object) -> None:
    """Write an answer, or a key that has been acknowledged."""
    print(json.dumps(answer), flush=True)


@dataclass(frozen=True)
class System:
    """A way to replicate state, and a service that uses it."""

    name: str
    module: str
    """The service."""
    library: Path | None = None
    """A folder with the library, if it is not installed here."""
    settings: dict[str, object] = field(default_factory=dict)


class Service:
    """One running service."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    async def ask(self, *request: object) -> Any:
        """Return the answer to a request."""
        assert self.process.stdin is not None
        self.process.stdin.write(json.dumps(request).encode() + b"\n")
        answer = await self.read()
        if answer is None:
            raise ConnectionError(f"a service has ended instead of answering {request}")
        return answer

    async def read(self) -> Any:
        """Return the next line, or None if the service has ended."""
        assert self.process.stdout is not None
        line = await self.process.stdout.readline()
        return json.loads(line) if line.endswith(b"\n") else None


@asynccontextmanager
async def running(
    system: System, folder: Path, ports: Sequence[int]
) -> AsyncIterator[list[Service]]:
    """Run one service per port, and kill them all at once in the end."""
    paths = [str(path) for path in (system.library, ROOT) if path is not None]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}
    services = []
    try:
        for number in range(len(ports)):
            start = json.dumps([number, ports, str(folder), system.settings])
            process = await asyncio.create_subprocess_exec(
                sys.executable, "-m", system.module, start,
                env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, limit=LONGEST,
                start_new_session=True,
            )  # fmt: skip
            services.append(Service(process))
        yield services
    finally:
        for service in services:
            if service.process.returncode is None:
                service.process.kill()
        for service in services:
            await service.process.wait()
