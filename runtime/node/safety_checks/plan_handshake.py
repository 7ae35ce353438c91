"""Gives the nodes of a coordinated cluster one plan.

A node with a store may keep choices that a new cluster would not make: see
`replica/stored_plan.py`.  A node with an empty disk cannot know these.  It would, for example, send
rows on a channel that its peers read only from their log.

So each node tells its choices in its WELCOME and in its handshakes.  A node with an empty disk asks
all peers before its first tick, and starts again with their choices if these differ.  It does not
wait for peers that are down.  If it meets such a peer later, and their choices conflict, the two
exchange no rows.

Even without such choices, a later planner or other options may give other steps for the same source
than the peers have recorded.  The node with the empty disk then fetches their record, and takes it.
It prefers a peer of its own role, whose record has the rules themselves if no steps give them.

The coordinator of a commit runs transactions at once if a participant has confirmed its row locks.
It remembers that until it stops.  So it exchanges no rows with a participant that has since
started again with other locks.

A replica runs its old rules until its log switches.  These would drop a command of a new operation.
So until then, it exchanges no rows with a node that already has that operation.

A member of a group does all that for the node that it hosts, even while it is not the primary.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from bloomish.analysis.coordination.plan.mechanism_names import names_of
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.whole_channels import whole_channels
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.replica.inserted_mechanisms import (
    commit_paths,
    is_lock_keeper,
    is_users,
    lock_editions,
    read_channels,
    stored_mechanisms,
)
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.replica.plan_record import PlanRecord, record_of
from bloomish.runtime.node.replica.planned_edits import EDIT, edit_text
from bloomish.runtime.node.replica.program_versions import EARLY_SEALS, NEW_SEALS, Version
from bloomish.runtime.node.safety_checks.disk_handshake import (
    CHOICES,
    WITHOUT_ROWS,
    DiskHandshake,
)
from bloomish.runtime.store.errors import MIGRATE

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

RETRY = 1.0
"""Seconds between two attempts to ask a peer that is down."""
LOCKS = "lock_editions"
RECORD = "plan_record"
"""The request for the record of a node's plan."""


@dataclass(frozen=True)
class NodeChoices:
    """The coordination that one node takes part in."""

    role: str
    plan: StoredPlan
    is_kept: bool
    """Whether a new cluster would get another plan."""
    closed: frozenset[str]
    """The channels whose rows the node takes only through a log or a commit."""
    direct: frozenset[str]
    """The channels on which the node sends rows that it gives to no log and no commit."""
    lock_editions: Mapping[str, int] = field(default_factory=dict)
    """Tell apart the row locks of each inserted commit: see `programs/protocols/row_locks.py`."""
    seals: str = ""
    """See `Version.seals`."""
    whole: frozenset[str] = frozenset()
    """The channels on which the node packs or unpacks the rows of one tick."""
    read: frozenset[str] = frozenset()
    """The channels that the node's rules read."""
    digests: tuple[str, ...] = ("", "")
    """See `PlanRecord.digests`."""
    commits: Mapping[str, str] = field(default_factory=dict)
    """The path of the commit that takes the parts with each label."""

    @classmethod
    def of(cls, version: Version, node: str) -> NodeChoices:
        program = version.program
        plan = stored_mechanisms(program, node)
        carried = plan.commands | plan.parts
        heads = {rule.head for rule in program.rules if rule.op == "<~"}
        sent = {collection.wire for collection in program.collections if collection.name in heads}
        is_receiver = role_name(node) in plan.logs or bool(plan.parts)
        closed = carried - read_channels(program) if is_receiver else frozenset[str]()
        kept = replace(version.kept, unvoted=frozenset())
        # All roles have the same names, so the record of any of them serves an empty disk.
        is_kept = version.has_own_rules or not version.kept.has_only_names
        direct = frozenset(sent - carried)
        seals = version.seals * plan.has_seal
        locks = lock_editions(program)
        own = cls(role_name(node), plan | kept, is_kept, closed, direct, locks, seals)
        read = frozenset(read_channels(program))
        return replace(own, whole=whole_channels(program), read=read, commits=commit_paths(program))

    def as_data(self) -> dict[str, Any]:
        channels = {"closed": sorted(self.closed), "direct": sorted(self.direct)}
        return {
            "plan": self.plan.as_data(),
            "kept": self.is_kept,
            **channels,
            LOCKS: dict(self.lock_editions),
            "seals": self.seals,
            "whole": sorted(self.whole),
            "read": sorted(self.read),
            "digests": [*self.digests],
            "commits": dict(self.commits),
        }

    @classmethod
    def from_data(cls, node: str, data: Any) -> NodeChoices:
        """Return what a node has told.  Choices that only a later release knows are left out."""
        known = {name: value for name, value in data["plan"].items() if StoredPlan.is_known(name)}
        closed, direct = (frozenset(map(str, data[name])) for name in ("closed", "direct"))
        # A node of release 0.11.0 tells no digests.
        plan = StoredPlan.from_data(known) | StoredPlan(is_numbered="digests" not in data)
        locks, seals = data[LOCKS], str(data["seals"])
        whole, read = (frozenset(map(str, data[name])) for name in ("whole", "read"))
        is_kept = bool(data["kept"])
        told = cls(role_name(node), plan, is_kept, closed, direct, locks, seals, whole, read)
        source, steps = map(str, data.get("digests", told.digests))
        return replace(told, digests=(source, steps), commits=dict(data.get("commits", {})))

    def packed_unlike(self, other: NodeChoices) -> frozenset[str]:
        """Return the channels whose rows this node packs, and another takes or sends singly."""
        return self.whole & (other.plan.commands | other.direct | other.read) - other.whole

    def committed_unlike(self, other: NodeChoices) -> set[str]:
        """Return the parts that two nodes give to different commits."""
        return {
            part for part, path in self.commits.items() if other.commits.get(part, path) != path
        }

    def has_other_steps(self, other: NodeChoices) -> bool:
        """Return whether another node has taken other steps for the same source."""
        return self.digests[0] == other.digests[0] and self.digests != other.digests

    def should_adopt(self, other: NodeChoices) -> bool:
        """Return whether this node, if its disk is empty, must plan with the choices of another."""
        is_renamed = other.plan.is_numbered and any("_" in path for path in self.commits.values())
        return other.is_kept or is_renamed or bool(self.conflict_with(other))

    def conflict_with(self, other: NodeChoices) -> str:
        """Return why two nodes cannot work together, or ""."""
        if {self.seals, other.seals} == {EARLY_SEALS, NEW_SEALS}:
            return "only one keeps seals with a known fault"
        if parts := self.committed_unlike(other):
            return f"they give {', '.join(sorted(parts))} to different commits"
        for one, two in ((self, other), (other, self)):
            for role, path in one.plan.logs.items():
                if two.plan.logs.get(role, None if role == two.role else path) != path:
                    return f"they disagree about the log of {role}"
            if channels := one.closed & two.direct:
                return f"only one sends {', '.join(sorted(channels))} through a log or a commit"
            if channels := one.packed_unlike(two):
                return f"only one keeps the messages of {', '.join(sorted(channels))} whole"
        return ""


async def _fetch_record(node: RemoteNode) -> PlanRecord:
    from bloomish.runtime.client.store_download import request_if_supported  # takes long to import

    return PlanRecord.from_data(json.loads(await request_if_supported(node, RECORD)))


class OtherChoices(BloomishError):
    """The peers of a node with an empty disk may run another plan than the node."""

    def __init__(self, peers: Mapping[str, NodeChoices], record: PlanRecord | None = None) -> None:
        super().__init__(f"{', '.join(peers)} run another plan")
        self.peers = peers
        self.record = record
        """The record of that plan, if it is right for this node."""


class PlanHandshake:
    """Adds the comparison of choices to the handshake of a node.

    With `asks`, the node has an empty disk, and has not taken the choices of its peers yet.
    `offered` is the version to which its log will switch.  With `has_default_mode`, the node is
    coordinated although nobody has asked for that.  It then refuses a peer that runs as written,
    because no operator is changing the cluster's mode.
    """

    def __init__(
        self,
        context: ConnectionContext,
        disks: DiskHandshake,
        version: Version,
        asks: bool,
        offered: Version | None = None,
        has_default_mode: bool = False,
    ) -> None:
        self._has_default_mode = has_default_mode
        self._context = context
        self._disks = disks
        self._node_of = context.directory.address_of
        self._record = record_of(version)
        own = NodeChoices.of(version, self._node_of(context.address))
        if record := self._record:
            names = StoredPlan() if record.has_own_rules else names_of(record.steps)
            own = replace(own, plan=own.plan | names, digests=record.digests)
        self._own = own
        self._unasked = [
            process for process in context.directory.nodes if asks and process != context.address
        ]
        """The peers whose choices this node does not know yet."""
        self._peers = tuple(self._unasked)
        self._may_adopt = asks
        """Whether this node has not begun, and may still take the choices of its peers."""
        nodes = map(self._node_of, context.directory.nodes)
        first = min((node for node in nodes if role_name(node) == self._own.role), default="")
        is_first = first == self._node_of(context.address)
        self._coordinates = is_first and is_lock_keeper(version.program)
        self._same_locks: set[tuple[str, str]] = set()
        """At the coordinator: each peer that has had its row locks of a commit since it started."""
        self._offered = offered or version
        switched = version if self._offered.hosted else self._offered
        coming = stored_mechanisms(switched.program, self._node_of(context.address))
        self._new_commands = {*filter(is_users, coming.commands - self._own.plan.commands)}
        context.choices = self._own.as_data()

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {
            RECORD: lambda client, request: send_reply(client, request, self._record_text()),
            EDIT: lambda client, request: send_reply(client, request, edit_text(self._offered)),
        }

    def _record_text(self) -> str:
        return json.dumps(self._record and self._record.as_data())

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this node's part of the handshake with a peer."""
        return self._disks.handshake_fields(peer) | {CHOICES: self._context.choices}

    def on_handshake(self, peer: str, greeting: Mapping[str, Any] | None) -> str:
        """Take note of a peer's handshake.  Return why no rows may flow between the two, or ""."""
        if greeting and greeting.get(WITHOUT_ROWS):  # it is about disks, and may lack the choices
            return self._disks.on_handshake(peer, greeting)
        self._context.plan_conflicts.pop(peer, None)
        if self._coordinates and (why := self._compare_locks(peer, greeting or {})):
            return why
        if greeting and greeting.get(CHOICES):
            theirs = NodeChoices.from_data(self._node_of(peer), greeting[CHOICES])
            if why := self._compare(peer, theirs):
                return why
            if theirs.role != self._own.role and (new := theirs.plan.commands & self._new_commands):
                return (
                    f"its log takes {', '.join(sorted(new))} once all replicas have the new rules"
                )
        elif greeting and self._has_default_mode:
            own = self._context.address
            refusal = self._context.plan_conflicts[peer] = Message(
                f"{own} runs coordinated, and {peer} as written. So they exchange no rows",
                f"{MIGRATE}, and keeps the rows that {own} has taken. Only if it has taken none, "
                f"you can instead move its store away, and start it again while {peer} runs",
            )
            return refusal
        return self._disks.on_handshake(peer, greeting)

    def _compare_locks(self, peer: str, greeting: Mapping[str, Any]) -> str:
        """Return why the coordinator must send a participant no transaction, or ""."""
        told, editions = greeting.get(CHOICES) or {}, self._own.lock_editions
        theirs = told.get(LOCKS, {})
        same = {(peer, path) for path in editions if theirs.get(path) == editions[path]}
        self._same_locks |= same
        if any((peer, path) in self._same_locks - same for path in editions):
            own = self._context.address
            refusal = self._context.plan_conflicts[peer] = Message(
                f"{peer} now locks other rows than {own}, the coordinator of its transactions, "
                "expects. So they exchange no rows",
                f"restart {own}; the transactions then go on",
            )
            return refusal
        return ""

    def _compare(self, peer: str, theirs: NodeChoices) -> str:
        """Report a conflict with the choices of a peer.  Return why no rows may flow, or ""."""
        if not (why := self._own.conflict_with(theirs)):
            return ""
        own = self._context.address
        is_kept, is_theirs_kept = self._own.is_kept, theirs.is_kept
        if self._may_adopt and is_theirs_kept:
            return f"{own} has an empty disk, and is about to take the plan of {peer}"
        problem = f"{own} and {peer} run different plans: {why}"
        packed = self._own.packed_unlike(theirs) or theirs.packed_unlike(self._own)
        would_lose_rows = packed or self._own.committed_unlike(theirs)
        if is_theirs_kept == is_kept and not would_lose_rows:  # an update is under way
            fix = "give all nodes the same program and the same release"
            self._context.warn(f"plan of {peer}", Message(problem, fix))
            return ""
        new, old = (own, peer) if is_theirs_kept else (peer, own)
        refusal = Message(
            f"{problem}. So they exchange no rows",
            f"if {new} has begun with an empty disk, stop it, move its store away, and start it "
            f"again while {old} runs. Otherwise give both the same program",
        )
        if is_theirs_kept == is_kept:
            refusal = Message(f"{problem}. So they exchange no rows", "give both the same program")
        if is_theirs_kept or not is_kept:
            self._context.plan_conflicts[peer] = refusal
        return refusal

    async def ask_peers(self) -> None:
        """Raise OtherChoices if a node with an empty disk should take the choices of its peers."""
        found = await self._ask(self._peers)
        others = [peer for peer, one in found.items() if self._own.has_other_steps(one)]
        if any(one.is_kept for one in found.values()):  # each has kept only what its role needs
            others = [peer for peer in others if found[peer].role == self._own.role]
        for record in (await ask_all_nodes(self._context, others, _fetch_record)).values():
            raise OtherChoices(found, record)
        if any(map(self._own.should_adopt, found.values())):
            raise OtherChoices(found)

    async def compare_with_late_peers(self) -> None:
        """Report a conflict with a peer that was down, before this node has a row for it."""
        self._may_adopt = False
        while self._unasked:
            await asyncio.sleep(RETRY)
            for peer, theirs in (await self._ask(self._unasked)).items():
                self._compare(peer, theirs)

    async def _ask(self, peers: Sequence[str]) -> dict[str, NodeChoices]:
        answers = await ask_all_nodes(self._context, peers, self._choices_of)
        self._unasked = [peer for peer in self._unasked if peer not in answers]
        return {peer: choices for peer, choices in answers.items() if choices is not None}

    async def _choices_of(self, node: RemoteNode) -> NodeChoices | None:
        if node.plan_choices is not None:
            with suppress(ValueError, TypeError, LookupError):  # the handshake will report it
                return NodeChoices.from_data(self._node_of(node.address), node.plan_choices)
        return None
