"""A service that keeps its state with bloomish."""

import asyncio
import itertools
import json
import logging
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from benchmarks.embedded import PAUSE, System, say
from bloomish import join
from bloomish.runtime.client.state.map import Map

BLOOMISH = System("bloomish", __name__)


def cluster_file(folder: Path, number: int, ports: list[int]) -> Path:
    """Write a cluster file for one service. All services write the same."""
    nodes = [f'replica-{place} = "127.0.0.1:{port}"' for place, port in enumerate(ports)]
    path = folder / f"{number}.toml"
    path.write_text("\n".join(["[nodes]", *nodes]))
    return path


KEYS, VALUES = [f"key{n:05d}" for n in range(1000)], [f"val{n:05d}" for n in range(997)]
"""Both are ready-made, like etcd's requests.  Their lengths differ, so the values of a key vary."""


async def play(
    put: Callable[[str, str], Awaitable[object]], clients: int, seconds: float
) -> tuple[float, list[float]]:
    """Let every client write again as soon as its last write is acknowledged."""
    took: list[float] = []
    began = time.perf_counter()

    async def write(client: int) -> None:
        for number in itertools.count():
            at = time.perf_counter()
            await put(KEYS[(number + 7 * client) % len(KEYS)], VALUES[number % len(VALUES)])
            now = time.perf_counter()
            took.append(now - at)
            if now - began >= seconds:
                return

    await asyncio.gather(*map(write, range(clients)))
    return time.perf_counter() - began, took


async def begin(words: Map, name: str) -> None:
    """Write new keys until somebody kills this service."""
    for count in itertools.count():
        key = f"{name} {count}"
        await words.put(key, "")
        say(key if count else [key, list(await words.items())])
        await asyncio.sleep(PAUSE)


async def main() -> None:
    """Join the cluster, and answer requests."""
    logging.disable(logging.WARNING)  # each new cluster says that it waits for its members
    number, ports, folder, _ = json.loads(sys.argv[1])
    file = cluster_file(Path(folder), number, ports)
    async with join(file, name=f"replica-{number}", data=folder) as node:
        words = node.map("words")
        while line := await asyncio.to_thread(sys.stdin.readline):
            match json.loads(line):
                case ["leads"]:
                    status = await node.status()
                    say(any(log["leads"] for log in status["logs"]))
                case ["play", clients, seconds]:
                    say(await play(words.put, clients, seconds))
                case ["begin", name]:
                    await begin(words, name)


if __name__ == "__main__":
    asyncio.run(main())
