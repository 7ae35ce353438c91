"""Lets a backup copy the stores of all nodes in one state that a power failure could have left.

Each node opens a copy of its store.  From then on it holds back all frames and answers, until every
node has opened its copy.  So no copy has the effect of a message that was sent after another copy.
The node goes on ticking.  See `operate/cluster_backup.py` for the other side.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Protocol

from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.clients.store_copy_requests import StoreCopyServer
from bloomish.runtime.node.safety_checks.disk_handshake import DiskHandshake
from bloomish.runtime.node.step.commit_pipeline import CommitPipeline
from bloomish.runtime.node.step.commit_schedule import CommitSchedule

LONGEST = 1.9
"""A hold ends by itself after this many seconds."""


class PausableNode(Protocol):
    """The parts of a node that a hold needs."""

    stopped: str | None
    greetings: DiskHandshake | None
    gate: CommitPipeline
    commits: CommitSchedule
    clients: ClientRequests
    copies: StoreCopyServer

    @property
    def address(self) -> str:
        """The name of the node."""


class BackupBarriers:
    """The holds of one process.  `node` has the store."""

    def __init__(self, node: PausableNode) -> None:
        self._node = node
        self.speaker: Callable[[], PausableNode | None] = lambda: node
        """Returns the node whose messages are held.  In a group, only the primary has it."""
        self._held: tuple[str, PausableNode] | None = None
        """The name of the copy for which a node holds, and that node."""

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {"hold": self._handle_hold, "release": self._handle_release}

    def _handle_hold(self, client: ClientConnection, request: int) -> None:
        """Reply with an open copy, and hold.  Reply None if the store or the node is busy."""
        node = self._node
        running_node = self.speaker()
        if (
            running_node is None
            or running_node.stopped is not None
            or not node.commits.commit_for_clients()
        ):
            raise RequestError(f"{node.address} does not run its node now")
        if running_node.greetings is not None and (why := running_node.greetings.refusal_reason):
            raise RequestError(why)
        if self._held is None and (name := node.copies.open()) is not None:
            self._held = name, running_node
            running_node.gate.pause(True)
            asyncio.get_running_loop().call_later(LONGEST, self._end_hold, name)
            return send_reply(client, request, node.copies.describe_copy(name))
        return send_reply(client, request, None)

    def _handle_release(self, client: ClientConnection, request: int, name: str) -> None:
        """End a hold.  Reply whether it has lasted, in one incarnation and one primary term."""
        running_node = self._end_hold(name)
        if running_node is None or running_node.stopped is not None:
            return send_reply(client, request, False)
        return running_node.gate.send_after_commit(partial(send_reply, client, request, True))

    def _end_hold(self, name: str) -> PausableNode | None:
        if self._held is None or self._held[0] != name:
            return None
        (_, running_node), self._held = self._held, None
        if running_node.stopped is None:
            running_node.gate.pause(False)
            running_node.clients.congestion_changed()
        return running_node
