"""The connections of a source or a sink to the nodes of a cluster.  They outlive any node."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from bloomish.ir.errors import BloomishError, Message
from bloomish.runtime.client.client import NodeUnavailable, RemoteNode, connect
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.storage_program import PROGRAM as HOSTED_PROGRAM
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout

Say = Callable[[str], None]
RETRY = 0.5
"""Seconds between two attempts."""
TIMEOUT = 3.0
"""Seconds for which a request waits for a connection that is lost."""


class WaitReporter:
    """Tells the user why something waits, without repeating itself."""

    def __init__(self, say: Say) -> None:
        self.say = say
        self.reasons: dict[object, str] = {}
        """Why each subject waits now."""
        self._said = set[object]()

    def report_once(self, subject: object, text: str) -> None:
        """Say something, unless that was done for this subject since it last went on."""
        if subject not in self._said:
            self._said.add(subject)
            self.say(text)

    def report_waiting(self, subject: object, why: object) -> None:
        """Say the first line of the reason why a subject waits, once."""
        self.reasons[subject] = Message.of(why).headline
        self.report_once(subject, f"waiting: {self.reasons[subject]}")

    def clear_waiting(self, subject: object) -> None:
        """Note that a subject no longer waits."""
        self._said.discard(subject)
        self.reasons.pop(subject, None)


class WorkerThread:
    """Calls the blocking methods of one source or sink."""

    def __init__(self) -> None:
        self.busy_since: float | None = None
        """When the call has begun that has not returned yet."""
        self._pool = ThreadPoolExecutor(1)

    async def __call__[T](self, function: Callable[..., T], *arguments: object) -> T:
        self.busy_since = time.monotonic()
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._pool, function, *arguments
            )
        finally:
            self.busy_since = None

    def end(self, close: Callable[[], object]) -> None:
        """Wait for the last call, and then call `close`."""
        try:
            self._pool.submit(close).result()
        finally:
            self._pool.shutdown()


class NodeConnections:
    """Connects to a node when it is first needed, and again if it has been replaced."""

    def __init__(self, file: ClusterFile, notes: WaitReporter) -> None:
        self.names = [*file.nodes]
        self._file = file
        self._notes = notes
        self._open: dict[str, RemoteNode] = {}
        self._opening = asyncio.Lock()

    async def get(self, name: str) -> RemoteNode:
        """Return the connection to a node, or raise NodeUnavailable."""
        if name in self._open and not self._open[name].closed:
            return self._open[name]  # without waiting for the connection to another node
        async with self._opening:
            if name not in self._open or self._open[name].closed:
                path = self._file.path
                self._open[name] = await connect(
                    name, cluster=path, timeout=node_timeout(TIMEOUT), wait=False
                )
        return self._open[name]

    async def ask(self, name: str, verb: str, *arguments: object) -> Any:
        """Return a node's reply to a request, or raise RequestFailed."""
        return await (await self.get(name))._session.request(verb, *arguments)

    async def retry_until_up[T](self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat something until its nodes are up."""
        while True:
            try:
                found = await attempt()
            except NodeUnavailable as fault:
                self._notes.report_waiting("nodes", fault)
                await asyncio.sleep(RETRY)
            else:
                self._notes.clear_waiting("nodes")
                return found

    async def _find_groups(self) -> None:
        """Put each replicated node into `names`, in place of its members."""
        for group in {role_name(name) for name in self.names if "-" in role_name(name)}:
            members = [name for name in self.names if role_name(name) == group]
            for name in members:
                try:
                    is_group = HOSTED_PROGRAM in (await self.get(name)).collections
                    break
                except NodeUnavailable:
                    if name == members[-1]:
                        raise
            if is_group:
                self.names = [
                    *dict.fromkeys(group if name in members else name for name in self.names)
                ]

    async def find_role_nodes(
        self, who: str, what: str, has: Callable[[RemoteNode], bool]
    ) -> list[str]:
        """Return the nodes of the one role that `has` something.  `who` names a node or a role."""
        await self.retry_until_up(self._find_groups)
        names = [name for name in self.names if who in ("", name, role_name(name))]
        if not names:
            raise BloomishError(
                f"{who} is not a node or a role of this cluster",
                fix=f"choose one of: {', '.join(self.names)}",
            )

        async def roles() -> list[str]:
            firsts = {role_name(name): name for name in reversed(names)}
            return sorted([role for role, name in firsts.items() if has(await self.get(name))])

        found = await self.retry_until_up(roles)
        if len(found) > 1:
            raise BloomishError(
                f"several roles have {what}", fix=f"put `{found[0]}:` or `{found[1]}:` before it"
            )
        return [name for name in names if role_name(name) in found]

    async def close(self) -> None:
        """Close all connections."""
        for node in self._open.values():
            await node.close()
