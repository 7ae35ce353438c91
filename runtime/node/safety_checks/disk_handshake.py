"""Lets two nodes compare their disks and their rosters before they exchange rows.

Suppose that a shard starts again with an empty disk.  It would give away the names that it has
given away before.  It cannot know that by itself, but its peers can:

- Each store of a node without a log gets a random name.  Replicas have `replica/log_bootstrap.py`.
- A *handshake* has the name of its sender's disk, and the name that the sender knows for the
  receiver's disk.  HELLO and WELCOME carry the handshake.
- A node remembers the first disk that it hears of for each peer.
- A node that is greeted with another disk than its own has *lost* that disk, and writes this down.
- An operator may accept the loss.  The node's handshakes then say which disks it *replaces*.
- A node that shares tables renames its disk at each start, and replaces the earlier names.  A copy
  from before that start lacks the new name, so it counts as a lost disk.
- A node that counts on from a table also notes the origin of its folder.  So it knows a *copy* of
  any age without a peer.  It catches up as after a lost disk, but the copy may well be complete.

A node with a queue, a commit or a window is *guarded*.  While its disk is lost, it exchanges no
rows with peers and takes none from clients.  Any other node goes on, with a warning.  A
client accepts its loss by itself.  A node with *own entries*, as in a counter, exchanges rows only
within its role until it has caught up: a message of another role may raise an entry like an input.

A node that is guarded, or has own entries or rosters to compare, greets all peers when it starts:
they may never send it a row.  With an empty disk or own entries, it does so before its first tick,
but does not wait for peers that are down.  A replicated node greets all peers, too, so that they
learn of its new primary.

A restore or a migration gives all disks a new *history*.  Disks of different histories exchange no
rows.  `group/rebuilt_peers.py` has the part of a handshake that is about rebuilt groups.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping, Sequence
from secrets import token_hex
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.connection_context import ConnectionContext, Primary
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import GuardsStatus
from bloomish.runtime.node.group.rebuilt_peers import RebuiltPeers, retired_disk_message
from bloomish.runtime.node.replica.bootstrap_wait import BootstrapWait
from bloomish.runtime.node.replica.folder_origin import folder_origin
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import Rosters
from bloomish.runtime.node.safety_checks.stored_rosters import (
    SAME_NODES,
    roster_difference,
    save_rosters,
)
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

NOTE = "greetings"
"""The name under which a store keeps its own name, and those of the peers' disks."""
ORIGIN = "origin"
"""The field of that note which has the origin of the data folder: see `folder_origin.py`."""
CHOICES = "choices"
"""The field of a WELCOME and of a handshake that has a node's plan: see `plan_handshake.py`."""
WITHOUT_ROWS = "without_rows"
"""A node sets this field of a handshake that has come as a request, and not before rows."""
RETRY = 1.0
"""Seconds until a peer that has not answered is greeted again."""
FORMER_NAMES = 1000
"""How many earlier names a renamed disk keeps.  A peer that knows none of them reports a loss."""
ONE_HISTORY = (
    "stop the nodes of the old cluster, and start all nodes with the stores of one restore or "
    "migration"
)


class SafetyRequirements(NamedTuple):
    """What a node relies on: see `disk_and_roster_requirements.py`."""

    is_guarded: bool
    rosters: Rosters
    groups: frozenset[str] = frozenset()
    """The replicated nodes of the cluster."""
    is_client: bool = False
    dispensable: frozenset[str] = frozenset()
    """The peers that this node's inserts need not reach."""
    closed: Mapping[str, list[str]] = {}
    """The roster that must not grow, as `stored_rosters.py` keeps it."""
    other_programs: tuple[ir.Program, ...] = ()
    """The programs of the other roles, whose broadcasts may fill this node's tables."""
    has_own_entries: bool = False
    """See `checks/own_entries.py`."""
    shares_tables: bool = False
    counts: bool = False
    """Whether the node counts on from a table, even from one that it can merge."""


def disk_loss_text(witnesses: Sequence[str], is_guarded: bool) -> str:
    """Return what is wrong with a node whose earlier disk is known to these peers."""
    effect = "so it takes no rows" if is_guarded else "so it may lack rows that it has acknowledged"
    met = ", ".join(witnesses)
    return f"has lost its disk: it had another or a newer one when it met {met}, {effect}"


def history_mismatch_text(first: str, second: str) -> str:
    """Return what is wrong with two nodes whose disks have different histories."""
    return (
        f"the disks of {first} and {second} are not from the same restore or migration, so they "
        "exchange no rows"
    )


def disk_loss_fix(name: str) -> str:
    """Return the fix for a node without a log that runs with another disk."""
    return (
        f"start {name} with its own data folder. If that is gone, accept the loss of its rows: "
        f"`bloomish members replace {name} --empty`"
    )


class DiskHandshake:
    """What one node knows about its own disk and those of its peers.

    With `waits`, a node with an empty disk begins only when all peers have answered, and no replica
    waits for its founding.  Until then, it takes the store of a restore that has the same `version`
    of the program.
    """

    def __init__(
        self,
        context: ConnectionContext,
        store: Store | None,
        needs: SafetyRequirements,
        has_log: bool,
        waits: bool,
        version: str,
    ) -> None:
        self._context = context
        self._store = store
        self._rosters = needs.rosters
        self._stored_rosters = {**needs.rosters, **needs.closed}
        self.on_loss: Callable[[], None] = lambda: None
        """Called when a guarded node learns that it has lost its disk, or a peer is rebuilt."""
        self.on_retired: Callable[[str], None] = lambda why: None
        """Called when a node learns that its group has been rebuilt without it."""
        self.on_primary: Callable[[str, Primary], None] = lambda peer, primary: None
        """Called when a replicated peer says which member runs it."""
        kept = json.loads(store.notes().get(NOTE, "{}")) if store else {}
        self.rebuilds = RebuiltPeers(kept, context.log.warning)
        self._known: dict[str, str] = kept.get("known", {})
        """The disk of each peer."""
        self._lost: dict[str, str] = {} if has_log else kept.get("lost", {})
        """For each peer that knows another disk of this node: the name of that disk."""
        self._has_caught_up: bool = kept.get("caught_up", False)
        self.is_late_loss: bool = kept.get("late_loss", False)
        """Whether the node may have counted on before it learned that it had lost its disk."""
        self.has_taken_inputs = store is not None and not store.is_new
        self._counts = needs.counts
        self._replaces: list[str] = kept.get("replaces", [])
        self._disk: str = "" if has_log else kept.get("disk", "")
        self._first_name: str = kept.get("first_name", "")
        """The name of a renamed disk before its first renaming.  Backups know it by that."""
        is_open = store is None or store.is_new or has_log
        self._history: str | None = kept.get("history") or (None if is_open else "")
        """The restore that this disk comes from, or "".  A new disk takes its first peer's."""
        renames = needs.shares_tables and not (self._lost or context.primary)
        self._origin = self._complete_origin = kept.get(ORIGIN, "")
        """The origins of this folder, and of the last one that is known to have lacked no row."""
        if store is not None and not has_log and (renames or needs.counts or not self._disk):
            if renames or not self._disk:
                self._replaces = [*self._replaces, *filter(None, [self._disk])][-FORMER_NAMES:]
                self._first_name = self._first_name or self._disk
                self._disk = token_hex(8)
            try:
                if needs.counts:
                    self._origin = folder_origin(store.path)
                    self._complete_origin = self._complete_origin or self._origin
                self._save_known_disks()
            except StoreError as fault:
                store.close()
                raise BloomishError(str(fault)) from fault
        self._has_log = has_log
        self._is_client = needs.is_client
        self._is_guarded = needs.is_guarded and not has_log
        self._is_empty = store is not None and store.is_new and not has_log
        self._waits = waits and self._is_empty
        path = store.path if store and self._waits and not context.primary else None
        self.waiting = BootstrapWait(context, (), (), path, path is not None, version)
        self._has_own_entries = needs.has_own_entries
        must_know = self._is_guarded or self._has_own_entries or bool(needs.rosters or needs.closed)
        greets = store is not None and not has_log and must_know
        self._silent = self._peers if greets or self._waits or context.primary else []
        """The peers that this node has yet to greet."""
        self._unfounded: set[str] = set()
        """Those of them that have answered, but wait for the founding of their log."""
        self._other_rosters = ""
        """How the rosters of a peer have differed from this node's."""

    @property
    def _peers(self) -> list[str]:
        return [
            address
            for address in self._context.directory.addresses
            if address != self._context.address
        ]

    def _save_known_disks(self) -> None:
        """Write down what the node knows.  Raise StoreError if that fails."""
        if self._store is not None:
            own = {"disk": self._disk, "lost": self._lost, "replaces": self._replaces}
            more = {"known": self._known, **({"history": self._history} if self._history else {})}
            more |= {"first_name": self._first_name} if self._first_name else {}
            more |= {ORIGIN: self._complete_origin} if self._complete_origin else {}
            marks = {"caught_up": self._has_caught_up, "late_loss": self.is_late_loss}
            marks = {name: True for name, is_set in marks.items() if is_set}
            self._store.set_note(NOTE, json.dumps(own | more | marks | self.rebuilds.note()))

    # -- what others are told

    @property
    def refusal_reason(self) -> str:
        """Why this node takes no rows, or ""."""
        return self._disk_loss_message() if self._is_guarded and self._lost else ""

    @property
    def is_copy(self) -> bool:
        """Whether the data folder is a copy, and has not caught up with all peers since."""
        return bool(self._origin != self._complete_origin)

    @property
    def lacks_own_rows(self) -> bool:
        """Whether the peers may have rows that this node wrote to another disk."""
        return self.is_copy or (bool(self._lost) and not self._has_caught_up)

    def note_caught_up(self) -> None:
        """Note that the disk has the rows of all peers, so that no later start waits for them."""
        self._has_caught_up = True
        self._complete_origin = self._origin
        self._save_after_handshake(self._context.address)

    def _disk_loss_message(self) -> str:
        name = self._context.address
        text = disk_loss_text(sorted(self._lost), self._is_guarded)
        return f"{name} {text}\n  help: {disk_loss_fix(name)}"

    def why_not_ready(self) -> str:
        """Return why this node should get no requests now, or ""."""
        if self._waits and not self._lost:
            if not (silent := [peer for peer in self._silent if peer not in self._unfounded]):
                return f"this node has an empty disk, and waits with {', '.join(self._silent)}"
            return (
                f"this node has an empty disk, and has no answer from {', '.join(silent)}\n"
                "  help: start all nodes; they may know an earlier disk of this one"
            )
        return self.refusal_reason

    def status(self) -> GuardsStatus:
        """Return what `health.py` needs to compare this node with the others."""
        found = self._own_handshake_fields() | {
            "witnesses": sorted(self._lost),
            "known": self._known,
            "rebuilt_peers": self.rebuilds.unaccepted_gaps(),
        }
        return cast(GuardsStatus, found)

    def _own_handshake_fields(self) -> dict[str, Any]:
        return {
            "disk": self._disk,
            "replaces": self._replaces,
            "guarded": self._is_guarded,
            "rosters": self._rosters,
            "history": self._history,
        }

    # -- handshakes

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this node's part of the handshake with a peer."""
        more = {"lost": bool(self._lost), "yours": self._known.get(peer, "")}
        more |= self.rebuilds.handshake_fields(peer)
        if (
            self.waiting.is_receiving_store or self.waiting.restored
        ):  # no peer may remember this disk
            more["disk"] = ""
        return self._own_handshake_fields() | more | {"primary": self._context.primary}

    def on_handshake(self, peer: str, greeting: Mapping[str, Any] | None) -> str:
        """Take note of a peer's handshake.  Return why no rows may flow between the two, or "".

        A peer may send no such fields.  Raise ValueError, TypeError or LookupError if the
        handshake is malformed.
        """
        if greeting is None:
            return self.refusal_reason
        disk = str(greeting["disk"])
        yours = str(greeting["yours"])
        before = dict(self._known), dict(self._lost), self._history, self._replaces
        if why := self._record_peer_history(peer, greeting.get("history")):
            return why
        if self.waiting.is_on:
            self.waiting.adopt_restored_store([self._history])
        if self.waiting.restored:
            return f"{self._context.address} is about to start with the store of a restore"
        if why := self._check_rebuilds(peer, greeting):
            return why
        if primary := greeting.get("primary"):
            self.on_primary(peer, Primary(int(primary[0]), str(primary[1])))
        # Otherwise the peer knows an earlier rebuild of this disk, and is about to retire it.
        if not (self.rebuilds.is_rebuilt and {*greeting.get("retired", ())} & {*self._replaces}):
            self._check_own_disk(peer, yours)
        is_other = self._record_peer_disk(peer, disk, greeting["replaces"], greeting["lost"])
        if before != (self._known, self._lost, self._history, self._replaces):
            self._save_after_handshake(peer)
        rosters = {role: [*map(str, nodes)] for role, nodes in dict(greeting["rosters"]).items()}
        if found := roster_difference(rosters, self._rosters):
            self._other_rosters = (
                f"{peer} runs with {found[0]}, but {self._context.address} with {found[1]}. The "
                f"rules place rows or close windows by these nodes\n  help: {SAME_NODES}"
            )
            return self._other_rosters
        if greeting["guarded"] and (is_other or greeting["lost"]):
            return f"{peer} has lost its disk, so it gets no rows\n  help: {disk_loss_fix(peer)}"
        own = self._context.address
        if self._has_own_entries and self.lacks_own_rows and role_name(peer) != role_name(own):
            return f"{own} has another disk, and has yet to catch up\n  help: {disk_loss_fix(own)}"
        return self.refusal_reason

    def _save_after_handshake(self, peer: str) -> None:
        try:
            self._save_known_disks()
        except StoreError as fault:  # the next commit stops the node, if the fault stays
            self._context.warn("greeting", f"cannot write down the disk of {peer}: {fault}")

    def _check_rebuilds(self, peer: str, greeting: Mapping[str, Any]) -> str:
        """Take note of a rebuild of either node.  Return why no rows may flow, or ""."""
        if self._disk in greeting.get("retired", ()):
            why = retired_disk_message(self._context.address)
            self.on_retired(why)
            return why
        before = json.dumps(self.rebuilds.note())
        if self.rebuilds.on_handshake(peer, greeting, self._known.get(peer)):
            self._known[peer] = str(greeting["disk"])
            self._context.primaries.pop(peer, None)  # the new group counts its terms from 1
            self.on_loss()
        if before != json.dumps(self.rebuilds.note()):
            self._save_after_handshake(peer)
        is_retired = greeting["disk"] in self.rebuilds.retired_disks(peer)
        return retired_disk_message(peer) if is_retired else ""

    def _record_peer_history(self, peer: str, history: str | None) -> str:
        """Take note of the history of a peer's disk.  Return why no rows may flow, or ""."""
        if self._history is None and self._disk and history is not None:
            self._history = str(history)
        if None in (history, self._history) or history == self._history:
            return ""
        return f"{history_mismatch_text(peer, self._context.address)}\n  help: {ONE_HISTORY}"

    def _check_own_disk(self, peer: str, known: str) -> None:
        """Take note of the disk that a peer knows for this node."""
        if self._has_log or known in ("", self._disk, *self._replaces):
            return
        if self._is_client:
            self._replaces = sorted([*self._replaces, known])
            self._context.log.warning(
                "%s had another disk when it met %s. Messages that only that disk had are lost",
                self._context.address,
                peer,
            )
            return
        is_first = not self._lost
        self._lost[peer] = known
        self._has_caught_up &= not is_first
        self.is_late_loss |= (
            is_first and self._counts and self.has_taken_inputs and not self.is_copy
        )
        if is_first and self._is_guarded:
            self._context.log.error("%s", self._disk_loss_message())
            self.on_loss()
        elif is_first:
            self._context.log.warning("%s", self._disk_loss_message())

    def _record_peer_disk(self, peer: str, disk: str, replaces: Sequence[str], lost: bool) -> bool:
        """Take note of a peer's disk.  Return whether this node knows another one."""
        known = self._known.get(peer, disk)
        if known != disk and known not in replaces:
            return True
        if disk and not lost:
            self._known[peer] = disk
        else:  # the peer may yet come back with its earlier disk
            self._known.pop(peer, None)
        return False

    async def _shake_hands_with(self, peers: Sequence[str]) -> list[str]:
        """Shake hands with some peers.  Return those that must be asked again."""
        if not peers:
            return []
        from bloomish.runtime.client.store_download import (  # takes long to import
            request_if_supported,
        )

        async def exchange(node: RemoteNode) -> bool:
            own = self._context.address
            peer = node.address
            fields = self.handshake_fields(peer)
            self.on_handshake(peer, await request_if_supported(node, "greet", own, fields))
            # A restore of its log needs this disk empty, too.
            return self.waiting.is_on and (
                await request_if_supported(node, "beginning", "state") == "waiting"
            )

        is_waiting = await ask_all_nodes(self._context, peers, exchange)
        self._unfounded = {peer for peer, waits in is_waiting.items() if waits}
        return [peer for peer in peers if is_waiting.get(peer, True)]

    # -- the life cycle of a node

    async def before_first_tick(self) -> None:
        """Ask the peers about this disk.  Raise BloomishError if the node must not begin."""
        if self._is_empty:
            self._silent = await self._shake_hands_with(self._silent)
            while self._waits and self._silent and not (self._lost or self.waiting.restored):
                self._context.warn("founding", self.why_not_ready())
                await asyncio.sleep(RETRY)
                self._silent = await self._shake_hands_with(self._silent)
            self.waiting.end()
            if self.waiting.restored:
                return
            self._waits = False
            if self._lost:  # the peers that have just met this disk must forget it
                await self._shake_hands_with(self._peers)
            if self._other_rosters:
                raise BloomishError(self._other_rosters)
        elif self._has_own_entries:  # its disk may be an older copy
            self._silent = await self._shake_hands_with(self._silent)
        if self._store is not None and not self._context.primary:  # the storage node has done that
            save_rosters(self._store.path, self._stored_rosters)

    async def handshake_with_remaining_peers(self) -> None:
        """Greet the peers that have not answered yet, until all have."""
        if self._context.primary:
            self._silent = await self._shake_hands_with(self._silent)
        while self._silent:
            await asyncio.sleep(RETRY)
            self._silent = await self._shake_hands_with(self._silent)

    async def accept_disk_loss(self) -> bool:
        """Let this disk replace the earlier ones.  Return False if no peer knows an earlier one.

        Raise StoreError if that cannot be written down.
        """
        if is_rebuilt := self.rebuilds.is_rebuilt:
            self.rebuilds.accept_gaps()
            self._save_known_disks()
        await self._shake_hands_with(self._peers)
        if not (self._lost or self.is_copy):
            return is_rebuilt
        self._complete_origin = self._origin
        self._replaces = [*dict.fromkeys((*self._replaces, *self._lost.values()))]
        self._lost, self.is_late_loss = {}, False
        self._save_known_disks()
        self._context.log.warning("an operator has accepted the loss of this node's earlier disk")
        await self._shake_hands_with(self._peers)
        return True
