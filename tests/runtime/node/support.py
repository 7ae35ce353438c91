"""Helpers for tests of nodes: async tests, waiting, and peers that misbehave."""

import asyncio
import functools
import os
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any
from unittest.mock import patch

from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import (
    LENGTH,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
    unpack_message,
)
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.simulation.maelstrom.virtual_time import run_in_virtual_time
from bloomish.runtime.store.store import Store
from tests.waiting import until

HERE = Path(__file__).parent
WEATHER = str(HERE / "weather.py")
PATIENCE = 60.0
NAPS = int(os.environ.get("BLOOMISH_TEST_NAPS", "0"))
"""The most naps of 10 ms that a test may take; 0 means no limit.  Load makes naps longer."""


def commit(store: Store, tick: Tick) -> None:
    """Commit one tick."""
    store.apply(pack_changes(tick.durable))
    store.commit()


def spelt(value: object) -> str:
    """Return a value as text that shows its types.

    Unlike `repr`, it does not depend on the order in which a set was filled.
    """
    if isinstance(value, tuple):
        return f"({', '.join(map(spelt, value))})"
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(map(spelt, value)))}}}"
    return repr(value)


def async_test(
    test: Callable[..., Coroutine[Any, Any, None]],
    runner: Callable[[Coroutine[Any, Any, None]], None] = asyncio.run,
    patience: float = PATIENCE,
) -> Callable[..., None]:
    """Run an async test.  It fails after `patience` seconds, and if a callback of the loop does."""

    @functools.wraps(test)
    def run(*args: Any, **kwargs: Any) -> None:
        async def limited() -> None:
            failures: list[dict[str, Any]] = []
            loop = asyncio.get_running_loop()
            loop.set_exception_handler(lambda _loop, context: failures.append(context))
            async with asyncio.timeout(patience) as timeout:
                if NAPS and runner is not run_in_virtual_time:
                    _nap(NAPS, timeout)
                await test(*args, **kwargs)
            assert not failures, failures

        # Tests count turns of the loop, so a busy machine must not move syncs to another thread.
        with patch("bloomish.runtime.store.store.SLOW_SYNC", 1e6):
            runner(limited())

    return run


def _nap(left: int, timeout: asyncio.Timeout) -> None:
    """End a test after some naps, because many a mutant lets it wait for ever."""
    if left:
        asyncio.get_running_loop().call_later(0.01, _nap, left - 1, timeout)
    else:
        timeout.reschedule(0)


def in_virtual_time(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Run an async test whose clock jumps from timer to timer.  It must not use real sockets."""
    return async_test(test, run_in_virtual_time)


def now() -> float:
    """Return the time of the event loop, without the errors of rounding."""
    return round(asyncio.get_running_loop().time(), 6)


async def counter(cluster: RunningCluster, node: str, name: str) -> int:
    """Return the current value of a node's counter."""
    status = await cluster.status_of(node, PATIENCE)
    assert status is not None
    return int(status["counters"][name])


async def counted(cluster: RunningCluster, node: str, name: str, at_least: int = 1) -> None:
    """Wait until a node's counter has reached a value."""

    async def there() -> bool:
        return await counter(cluster, node, name) >= at_least

    await until(there)


async def until_started(cluster: RunningCluster, node: str, times: int) -> None:
    """Wait until a node runs that has been started so often."""

    async def there() -> bool:
        member = cluster.members[node]
        return member.starts == times and member.state == "running"

    await until(there)


class Peer:
    """A connection to a node that can send anything, valid or not."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    @staticmethod
    async def to(cluster: RunningCluster | ConnectionContext, node: str) -> Peer:
        """Connect without sending anything."""
        host, port = cluster.directory.find(node)
        return Peer(*await asyncio.open_connection(host, port))

    @staticmethod
    async def as_node(
        cluster: RunningCluster | ConnectionContext, me: str, node: str, incarnation: int = 99
    ) -> Peer:
        """Connect and pretend to be a node of the cluster."""
        peer = await Peer.to(cluster, node)
        peer.hello(cluster, me, node, incarnation)
        welcome = await peer.receive()
        assert welcome[0] == MessageKind.WELCOME, welcome
        peer.send(MessageKind.START, 1)
        return peer

    def hello(
        self, cluster: RunningCluster | ConnectionContext, me: str, node: str, incarnation: int = 99
    ) -> None:
        """Claim to be a node of the cluster."""
        directory = cluster.directory
        hello = hello_message(directory.cluster, me, node, incarnation, secret=directory.secret)
        self.write(add_length_prefix(hello))

    def write(self, data: bytes) -> None:
        """Send bytes."""
        self.writer.write(data)

    def send(self, *message: object) -> None:
        """Send a message."""
        self.write(add_length_prefix(pack(message)))

    def rows(self, me: str, **channels: list[list[object]]) -> None:
        """Send rows for the channels of Post."""
        self.send(MessageKind.ROWS, me, {f"Post.{name}": rows for name, rows in channels.items()})

    async def receive(self) -> tuple[Any, ...]:
        """Return the next message."""
        (size,) = LENGTH.unpack(await self.reader.readexactly(4))
        return unpack_message(await self.reader.readexactly(size))

    async def closed(self) -> None:
        """Wait until the node has closed the connection."""
        try:
            while await self.reader.read(1 << 16):
                pass
        except ConnectionError:
            return

    def close(self) -> None:
        """Close the connection."""
        self.writer.close()


def first_acknowledgement(node: Any) -> bytes:
    """Return the frame that acknowledges the first durable message of a node."""
    return pack([MessageKind.COMMITTED, node.core.config.stream, 1, ()])
