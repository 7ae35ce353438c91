"""What a member does beside its storage node: it claims terms, and runs the hosted node."""

from __future__ import annotations

import asyncio
import json
import traceback
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from secrets import token_hex
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.connection_context import NOT_PRIMARY
from bloomish.runtime.network.inbound_connections import Inbound
from bloomish.runtime.network.node_status import GroupStatus
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.group.fenced_commits import GroupCommits
from bloomish.runtime.node.group.frame_batching import FrameBatcher
from bloomish.runtime.node.group.initial_store import (
    find_initial_store,
    read_initial_store,
    retire_initial_store,
    retired_identity,
)
from bloomish.runtime.node.group.replicated_disk import BEGUN, GroupDisk, tables_for_version
from bloomish.runtime.node.group.row_encoding import decode_cells
from bloomish.runtime.node.group.standalone_store import read_member_store
from bloomish.runtime.node.group.storage_program import (
    ACCEPT,
    CLAIM,
    COMMIT,
    DECIDE,
    HOSTING,
    STORED,
    SUSPECT,
    VACANCY,
    LogHead,
    hosted_program_text,
    machine_independent_text,
    machine_independent_version_name,
)
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.recorded_choices import choices_note
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.schema_compatibility import UpgradeRefused
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import CHOICES, check_upgrade, saved_program

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

LOOK = 0.1
"""Seconds between two looks at the storage node."""
STEP_DOWN = 30
"""A primary steps down if its log has taken none of its commands for this many looks."""
START_BEATS = 20
"""A new primary may need this many beats to start its node."""
ROWS_PER_BEAT = 2_000
"""A new primary may need one more beat for this many rows."""


@dataclass(frozen=True)
class HostingCallbacks:
    """How a member runs the hosted node."""

    node: str
    members: tuple[str, ...]
    version: Version
    data: Path | None
    make: Callable[[GroupDisk, Callable[[str], None]], Node]
    """Returns the node with a disk.  The function is called when the node stops."""
    run: Callable[[Node, asyncio.Event, Callable[[], None]], Awaitable[None]]
    """Runs a node until the event is set.  The function is called when the node has begun."""


def require_compatible_rows(store: Path, hosted: Version) -> None:
    """Raise BloomishError unless a new version of the hosted program can follow the stored one.

    Call this before the member offers that version, because the log switches without asking.
    """
    try:
        saved = saved_program(store) if store.exists() else None
        if saved is None or hosted_program_text(saved) in (
            "",
            machine_independent_text(hosted.program),
        ):
            return
        stored = read_member_store(store)
        # After a switch that has failed, the rows are still those of the version before it.
        if machine_independent_text(hosted.program) != stored.notes.get(PROGRAM):
            check_upgrade(parse_stored_program(hosted_program_text(saved)), hosted.program, store)
        tables_for_version(hosted, stored, store)
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault


class GroupMember:
    """One member of a group, for as long as one node runs its storage node."""

    def __init__(self, keeper: Node, hosting: HostingCallbacks) -> None:
        self._storage_node = keeper
        self._hosting = hosting
        self._claim = (0, "")
        """The term that this member has claimed last, and the name of that claim."""
        self._node: Node | None = None
        self._disk: GroupDisk | None = None
        self._news = asyncio.Event()
        """Set when a claim or the first commit may have taken effect, or a term has ended."""
        self._has_ended = asyncio.Event()
        self._seed = find_initial_store(hosting.data, hosting.node)
        if self._seed is not None and keeper.founding is not None and not keeper.founding.begun:
            keeper.founding.retired_identity = retired_identity(self._seed)
        keeper.transport.context.hosted = self._hosted_inbound
        keeper.administration.group = self._group_status
        keeper.holds.speaker = self._running_node

    def _running_node(self) -> Node | None:
        node = self._node
        return node if node is not None and node.begun and node.stopped is None else None

    def _hosted_inbound(self) -> Inbound | str:
        """Return what accepts the connections to the hosted node, or why nothing does."""
        if self._node is None or self._node.stopped is not None:
            return f"{self._storage_node.address} {NOT_PRIMARY} {self._hosting.node}"
        assert isinstance(self._node.transport, Transport)
        return self._node.transport.inbound

    def _group_status(self) -> GroupStatus:
        head = LogHead.from_storage_node(self._storage_node.evaluator)
        node = self._running_node()
        hosted = node.administration.status() if node else None
        if node and hosted and node.gate.is_syncing:
            hosted["idle_seconds"] = 0.0  # messages may wait for that commit
        return {
            "node": self._hosting.node,
            "reign": head.term,
            "primary": head.holder,
            "hosted": hosted,
            "has_seed": self._seed is not None,
        }

    def _insert(self, collection: str, row: Row) -> None:
        self._storage_node.evaluator.insert(collection, [row])
        self._storage_node.loop.schedule_tick()

    async def _wait_for_news(self) -> None:
        """Wait for a change of the log, or for a moment."""
        timer = asyncio.get_running_loop().call_later(LOOK, self._news.set)
        await self._news.wait()
        timer.cancel()
        self._news.clear()

    # -- claims

    async def run(self) -> None:
        """Claim each term that is due.  Stop the storage node if the hosted node fails."""
        try:
            while True:
                await self._wait_for_news()
                head = LogHead.from_storage_node(self._storage_node.evaluator)
                if (head.term, head.life) == self._claim and head.life:
                    await self._run_as_primary(head.term)
                    self._claim = (head.term, "")
                elif self._claim[0] <= head.term:
                    self._claim_if_due(head)
                if self._seed is not None and head.number and self._has_rows():
                    retire_initial_store(self._seed)
                    self._seed = None
        except (BloomishError, StoreError, UpgradeRefused, OSError) as fault:
            self._storage_node.stop(f"cannot run {self._hosting.node}: {fault}")
        except Exception:
            self._storage_node.stop(
                f"a primary term ended in a bug of bloomish:\n{traceback.format_exc()}"
            )

    def _has_rows(self) -> bool:
        return BEGUN in decode_cells(self._storage_node.evaluator.contents(STORED)).notes

    def _claim_if_due(self, head: LogHead) -> None:
        keeper = self._storage_node
        keeper.loop.on_changes = None
        is_vacant = (head.term + 1,) in keeper.evaluator.contents(VACANCY)
        if is_vacant or head.holder == keeper.address:  # then an earlier term has ended
            self._claim = (head.term + 1, token_hex(8))
            start_beats = START_BEATS + keeper.evaluator.count(STORED) // ROWS_PER_BEAT
            keeper.loop.on_changes = self._make_head_callback
            self._insert(CLAIM, (*self._claim, start_beats))

    def _make_head_callback(self) -> Callable[[], None]:
        return partial(
            self._on_log_applied, LogHead.from_storage_node(self._storage_node.evaluator)
        )

    def _on_log_applied(self, head: LogHead) -> None:
        """Take note of a head that is on this member's disk."""
        node = self._node
        disk = self._disk
        if disk is not None and head.term > disk.term:
            self._has_ended.set()
        if node is not None:
            assert isinstance(node.gate, GroupCommits)
            node.gate.on_log_applied(head)
        elif disk is None or disk.on_log_applied(head):
            self._news.set()

    # -- a term

    async def _run_as_primary(self, term: int) -> None:
        """Run the hosted node until this member is deposed, or loses touch with its group."""
        keeper = self._storage_node
        hosting = self._hosting
        self._has_ended = asyncio.Event()
        wires = {collection.name: collection.wire for collection in keeper.program.collections}
        bundles = FrameBatcher(keeper.address, wires[ACCEPT], wires[DECIDE], self._send_frames)
        keeper.sender.bundles = bundles
        watching = asyncio.create_task(self._step_down_on_commit_timeout(bundles))
        try:
            self._disk = disk = await self._prepare_disk_for_term(term)
            disk.start_commit()
            while disk.is_committing and not self._has_ended.is_set():
                await self._wait_for_news()
            if self._has_ended.is_set() or LogHead.from_storage_node(keeper.evaluator).term != term:
                return
            if self._seed is not None and not disk.is_new:
                retire_initial_store(self._seed)
            self._seed = None
            keeper.log.info("this member is the primary of %s, in term %s", hosting.node, term)
            self._node = node = hosting.make(disk, lambda _: self._has_ended.set())
            await hosting.run(node, self._has_ended, partial(self._insert, HOSTING, (term,)))
            if node.stopped:
                keeper.stop(f"{hosting.node} has failed: {node.stopped}")
        finally:
            watching.cancel()
            bundles.choose_spare_followers(0, ())
            keeper.sender.bundles = None
            ended = self._node
            self._node = None
            self._disk = None
            if keeper.stopped is None:
                self._insert(HOSTING, (0,))
            if ended is not None:
                keeper.log.info("this member is no longer the primary of %s", hosting.node)
                ended.gate.close()
                await ended.close(0.0)

    async def _prepare_disk_for_term(self, term: int) -> GroupDisk:
        """Return the disk of a term, with the changes that must be committed before it begins."""
        keeper = self._storage_node
        hosting = self._hosting
        path = (hosting.data or Path()) / f"{keeper.address}.sqlite"
        stored = decode_cells(keeper.evaluator.contents(STORED))
        disk = GroupDisk(hosting.version, stored, term, partial(self._insert, COMMIT), path)
        disk.find_cells = self._find_cells
        if disk.is_new and self._seed is None:
            await self._require_no_initial_store()
        elif (
            disk.is_new and self._seed and (seed := read_initial_store(self._seed, hosting.version))
        ):
            disk.load_initial_store(seed)
        if NOTE not in disk.notes():  # peers must not hear of a name that the group may forget
            disk.set_note(NOTE, json.dumps({"disk": token_hex(8)}))
        choices = choices_note(hosting.version, machine_independent_version_name(hosting.version))
        if json.dumps(choices) != disk.notes().get(CHOICES, "{}"):
            disk.set_note(CHOICES, json.dumps(choices))
        return disk

    def _find_cells(self, keys: Iterable[bytes]) -> list[Row]:
        wanted = [Selection(STORED, (Comparison(0, "==", key),)) for key in keys]
        found = self._storage_node.evaluator.select(wanted)
        return [cell for steps in found for step in steps for cell in step]

    async def _require_no_initial_store(self) -> None:
        """Raise BloomishError if this member would begin empty, and another one has the rows."""

        async def has_seed(other: RemoteNode) -> bool:
            group = (await other.status())["group"]
            return group is not None and group["has_seed"]

        name = self._storage_node.address
        node = self._hosting.node
        others = [member for member in self._hosting.members if member != name]
        answers = await ask_all_nodes(self._storage_node.transport.context, others, has_seed)
        for other in filter(answers.get, answers):
            raise BloomishError(
                f"{other} has the file {node}.sqlite with the first rows of the group, and {name} "
                "has not",
                fix="start this member again when another one is the primary",
            )

    def _send_frames(self, peer: str, bodies: Sequence[bytes]) -> None:
        assert isinstance(self._storage_node.transport, Transport)
        self._storage_node.transport.outbound_to(peer).send_all(bodies)

    def _trusted_followers(self) -> list[str]:
        """Return the other members, or none if one of them is suspected."""
        keeper = self._storage_node
        others = sorted(keeper.core.replica.members - {keeper.address})
        return [] if keeper.evaluator.count(SUSPECT) else others

    async def _step_down_on_commit_timeout(self, bundles: FrameBatcher) -> None:
        """End the term if a command waits for too long.  Clients then look for another primary.

        This counts looks, so that the time in which the process was busy or paused does not count.
        At each look, it also tells the `bundles` how many commits have got through.
        """
        waiting = None
        looks = 0
        commits = 0
        while looks < STEP_DOWN:
            await asyncio.sleep(LOOK)
            before, commits = commits, self._disk.last_commit if self._disk else 0
            bundles.choose_spare_followers(commits - before, self._trusted_followers())
            command = self._disk.commands if self._disk and self._disk.is_committing else None
            looks = looks + 1 if command is not None and command == waiting else 0
            waiting = command
        self._storage_node.log.warning("the group takes no commit, so this member steps down")
        self._has_ended.set()
