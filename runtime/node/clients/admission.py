"""Decides which inserts wait or are refused, because there is no room for their effects.

A *brake* names collections that must not grow.  It stops each input from which the rules lead to
one of them.  All other inputs pass.

A relay has no clients to stop.  So a node reports its brakes to the peers that send it rows, with
the channels that feed them.  Those peers brake too, and report further.  No node holds back a
message for this, so nodes that send to each other cannot block each other.  A report names the
nodes that it has passed, and so it cannot keep itself alive in a cycle.

A service has only the brakes for memory, and reports them to the members of its log.  Its rules
turn the calls away, because a repeated call must still get its result: see
`replica/admission_control.py`.

Only a node that is about to run out of memory also leaves durable messages with their senders.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Sequence, Set
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from bloomish import ir
from bloomish.checks.local_queues import bypassed, local_queues
from bloomish.ir.errors import Message, byte_size_text
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.limits import OUTBOX_VARIABLE, outbox_bytes
from bloomish.ir.pipe_collection_names import UNREADABLE
from bloomish.ir.service_structure import SERVING
from bloomish.ir.walk import atoms_of
from bloomish.programs.log.interface import ADD, GIVE_UP, REMOVE, REPAIR_FROM
from bloomish.runtime.network.connection_context import ClientConnection, NodeTransport
from bloomish.runtime.network.framing import (
    MessageKind,
    channels_in_frame,
    frame_of_rows,
    unpack_message,
)
from bloomish.runtime.node.catch_up.needless_backlogs import NeedlessBacklogs
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.replica.admission_control import CRITICAL_SHORTAGE, SHORTAGE
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

DISK_RESERVE = 128 << 20
"""No outbox grows into the last so many bytes of a disk.  Delivering it takes room, too."""
LONG_QUEUE = 8_192
"""Inserts wait while an inserted queue has more rounds than this."""
LOOK = 0.05
"""Seconds between two checks of the brakes, while there are any."""
TELL = 1.0
"""Seconds after which a node reports the same brakes again."""
BELIEVED = 5.0
"""Seconds for which its peers believe a report."""

Report = Sequence[tuple[Sequence[str], str, Sequence[str]]]
"""For each brake: the wire names of the channels that feed it, its `why`, and its `path`."""


class Brake(NamedTuple):
    """A reason to take no rows for some collections."""

    stopped: Set[str]
    """The collections whose rows would make it worse."""
    why: str = ""
    """Why their rows are refused.  Without a reason, inserts only wait."""
    path: Sequence[str] = ()
    """The nodes that have reported it."""


class Admission:
    """The brakes of one node."""

    def __init__(
        self,
        program: ir.Program,
        core: Core,
        transport: NodeTransport,
        upkeep: StoreMaintenance,
        needless: NeedlessBacklogs,
        schedule_tick: Callable[[], None],
    ) -> None:
        self._schedule_tick = schedule_tick
        self._needless = needless
        # A queue stores all inputs alike for a moment.  Those that delete must not seem to add.
        self._program = bypassed(program) or program
        declared = {one.name for one in core.evaluator.program.collections}
        self._queues = {
            path: {
                atom.collection
                for rule in program.rules
                if rule.head == f"{path}.submit"
                for atom in atoms_of(rule)
            }
            for path in local_queues(program)
            if {f"{path}.queue", f"{path}.busy"} <= declared
        }
        """For each inserted queue: the collections whose rows enter it."""
        self._core = core
        self._transport = transport
        self._upkeep = upkeep
        self._outbox_bytes = outbox_bytes()
        self._wires = {
            collection.name: collection.wire or collection.name
            for collection in program.collections
            if collection.kind == "channel"
        }
        levels = (f"{SERVING}.{level}" for level in (SHORTAGE, CRITICAL_SHORTAGE))
        self._told_rules = {level: "" for level in levels if level in declared}
        """For each input that tells a service's rules of a shortage: what it has last told them."""
        if program.service is not None:  # its brakes name these inputs in place of channels
            self._wires = {level: level for level in self._told_rules}
        self.orders = orders = (
            UNREADABLE,
            *membership_inputs(program, ADD, REMOVE, GIVE_UP, REPAIR_FROM),
        )
        inputs = (one.name for one in program.collections if one.kind == "input")
        self._inputs = set() if program.service else {*inputs} - {*orders}
        """The inputs that a brake can stop.  The orders of an operator may be the way out."""
        self._known_feeders: dict[frozenset[str], frozenset[str]] = {}
        self._heard: dict[str, tuple[float, list[Brake]]] = {}
        """For each peer: when it has last reported, and its brakes."""
        self._shortages: list[Brake] = []
        self._unaffordable: Set[str] = frozenset()
        """The wire names of the channels for whose rows the node has no memory."""
        self._reporting: asyncio.Task[None] | None = None
        self._is_closed = False

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {"brakes": self._handle_report}

    def refusal_of(self, input: str) -> str:
        """Return why the node takes no rows for an input now, or ""."""
        return self._first_reason(input) if input in self._inputs else ""

    def _first_reason(self, name: str) -> str:
        return next((one.why for one in self._brakes() if one.why and name in one.stopped), "")

    @property
    def shortage(self) -> str:
        """Why the node refuses what only adds rows, for lack of memory, or ""."""
        own = (one.why for one in self._shortages)
        return next(iter(self._told_rules.values()), "") or next(own, "")

    def refusals(self) -> list[str]:
        """Return why the node refuses some of its inputs now."""
        reasons = (one.why for one in self._brakes() if one.why and one.stopped & self._inputs)
        return [*dict.fromkeys(reasons)]

    @property
    def has_queues(self) -> bool:
        """Whether a brake may be needed although the node sends nothing."""
        return bool(self._queues)

    @property
    def waits_for_slow_node(self) -> bool:
        """Whether inserts must wait because this node, or one behind some peer, is too slow."""
        brakes = (*self._queue_brakes(), *self._heard_brakes())
        return any(not one.why and one.stopped & self._inputs for one in brakes)

    @property
    def waits_for_witness(self) -> bool:
        """Whether inserts must wait until a node has the rows of a full outbox, which then goes."""
        delivery = self._core.delivery
        return any(
            self._needless.witnesses_for(receiver)
            and self._why_full(receiver, delivery.backlogs()[receiver].size)
            for receiver in delivery.behind()
        )

    def _brakes(self) -> list[Brake]:
        backlogs = () if self._program.service else self._backlog_brakes()
        return [*self._shortages, *backlogs, *self._queue_brakes(), *self._heard_brakes()]

    # -- memory

    def set_shortages(self, short: str, critical: str) -> None:
        """Take the reasons to refuse the inputs that only add rows, and those that also delete."""
        if self._program.service is None:
            brakes = self._shortages_of_inputs(short, critical)
        else:
            levels = zip(self._told_rules, (short, critical), strict=False)
            brakes = [Brake({level}, why) for level, why in levels]
        self._shortages = [brake for brake in brakes if brake.why]
        self._on_change()

    def _on_change(self) -> None:
        """Let the rules of a service and the waiting inserts follow the brakes."""
        for level, told in self._told_rules.items():
            if bool(why := self._first_reason(level)) != bool(told):
                self._told_rules[level] = why
                self._core.evaluator.insert(level, [(why,)])
                self._schedule_tick()
        self._transport.context.clients.congestion_changed()

    def _shortages_of_inputs(self, short: str, critical: str) -> list[Brake]:
        spills = self._core.config.resident is not None
        adding = self._feeders(
            one.name
            for one in self._program.collections
            if one.kind == "table" or (one.durable and not spills)
        )
        deletions = (rule for rule in self._program.rules if rule.op == "<-")
        triggers = {
            atom.collection
            for rule in deletions
            for atom in atoms_of(rule)
            if atom.collection != rule.head
        }
        only_adding = adding - triggers - self._feeders(triggers)
        self._unaffordable = {
            wire for name, wire in self._wires.items() if critical and name in adding
        }
        return [Brake(only_adding, short), Brake(adding, critical)]

    @property
    def checks_each_row(self) -> bool:
        """Whether some rows are refused now, so that no shortcut may take any."""
        return bool(self._unaffordable or self.refusals())

    def lacks_memory_for(self, body: bytes) -> bool:
        """Return whether a message of a durable channel would add to a critical shortage."""
        if not self._unaffordable or (message := unpack_message(body))[0] != MessageKind.KEPT:
            return False
        return not self._unaffordable.isdisjoint(channels_in_frame(frame_of_rows("", message[-1])))

    # -- slow and dead receivers

    def _queue_brakes(self) -> Iterator[Brake]:
        """Yield a brake for each long queue.  It has acknowledged its rows, so no outbox grows."""
        count = self._core.evaluator.count
        for path, sources in self._queues.items():
            # A busy queue may wait for other rows.
            if count(f"{path}.queue") > LONG_QUEUE and not count(f"{path}.busy"):
                yield Brake(sources | self._feeders(sources))

    def _backlog_brakes(self) -> Iterator[Brake]:
        delivery = self._core.delivery
        is_slow = self._transport.congested
        for receiver, backlog in delivery.backlogs().items() if delivery.behind() else ():
            if self._needless.witnesses_for(receiver):
                continue  # see `waits_for_witness`
            if backlog.spilled_channels and (why := self._why_full(receiver, backlog.size)):
                yield Brake(self._feeders_of_wires(backlog.spilled_channels), why)
            elif (
                backlog.messages >= durable_delivery.RESIDENT
                or backlog.size >= durable_delivery.RESIDENT_BYTES
            ):
                outbound = self._transport.outbound.get(receiver)
                is_slow |= outbound is not None and outbound.is_responsive()
        if is_slow:
            yield Brake(self._feeders(self._wires))

    def _why_full(self, receiver: str, size: int) -> str:
        """Return why the outbox has no room for further messages to a receiver, or ""."""
        store = self._upkeep.store
        sender = self._transport.context.address
        what = f"{sender} takes no rows for {receiver}, which has not acknowledged "
        what += byte_size_text(size)
        fix = f"start {receiver} if it is down, and wait until it has caught up. "
        if size >= self._outbox_bytes:
            fix += f"For a larger outbox, start {sender} with a higher {OUTBOX_VARIABLE}"
            return str(Message(f"{what}; its outbox is full", fix))
        if store is not None and (free := store.free_disk_bytes) < DISK_RESERVE:
            what += f"; its disk has only {byte_size_text(free)} left"
            return str(Message(what, f"{fix}Or make room on the disk of {sender}"))
        return ""

    # -- reports

    def _heard_brakes(self) -> Iterator[Brake]:
        for told, brakes in self._heard.values():
            if time.monotonic() - told < BELIEVED:
                yield from brakes

    def _handle_report(
        self, client: ClientConnection, request: int, peer: str, report: Report
    ) -> None:
        context = self._transport.context
        is_member = peer in self._core.replica.members
        if is_member if self._program.service else context.directory.knows(peer):
            brakes = [
                Brake(self._feeders_of_wires(wires), str(why), (*map(str, path), peer))
                for wires, why, path in report
                if context.address not in path
            ]
            self._heard[peer] = time.monotonic(), brakes
            self._on_change()
        send_reply(client, request, None)

    def review(self) -> None:
        """Drop needless backlogs.  Begin to report, if the node has brakes now."""
        self._needless.drop()
        if self._reporting is None and not self._is_closed and self._brakes():
            self._reporting = asyncio.create_task(self._report_while_braking())

    async def _report_while_braking(self) -> None:
        told: Report = []
        told_at = 0.0
        try:
            while brakes := self._brakes():
                report = self._report(brakes)
                if report != told or (report and time.monotonic() - told_at > TELL):
                    told, told_at = report, time.monotonic()
                    await self._tell_senders(report)
                await asyncio.sleep(LOOK)
                self._on_change()  # a report may have expired
            if told:
                await self._tell_senders([])
        finally:
            self._reporting = None
        self._on_change()

    def _report(self, brakes: Iterable[Brake]) -> Report:
        """Return the brakes that channels feed.  Of equal ones, keep the nearest."""
        paths: dict[tuple[tuple[str, ...], str], Sequence[str]] = {}
        for brake in sorted(brakes, key=lambda brake: len(brake.path)):
            if wires := sorted(wire for name, wire in self._wires.items() if name in brake.stopped):
                paths.setdefault((tuple(wires), brake.why), brake.path)
        return [(wires, why, path) for (wires, why), path in paths.items()]

    async def _tell_senders(self, report: Report) -> None:
        from bloomish.runtime.client.store_download import (
            request_if_supported,  # takes long to import
        )

        async def tell(sender: RemoteNode) -> object:
            return await request_if_supported(sender, "brakes", context.address, report)

        context = self._transport.context
        members = self._core.replica.members - {context.address}
        peers = members if self._program.service else self._transport.peer_positions()
        await ask_all_nodes(context, sorted(peers), tell)

    def close(self) -> None:
        """Stop reporting."""
        self._is_closed = True
        if self._reporting is not None:
            self._reporting.cancel()

    # -- which rows lead where

    def _feeders_of_wires(self, wires: Container[str]) -> frozenset[str]:
        names = frozenset(name for name, wire in self._wires.items() if wire in wires)
        return names if self._program.service else self._feeders(names)

    def _feeders(self, collections: Iterable[str]) -> frozenset[str]:
        """Return the collections whose rows can add rows to some others, at this node."""
        key = frozenset(collections)
        if key not in self._known_feeders:
            direct = (source for name in key for source in self._sources[name])
            self._known_feeders[key] = frozenset(reachable_from(direct, self._sources.__getitem__))
        return self._known_feeders[key]

    @cached_property
    def _sources(self) -> defaultdict[str, set[str]]:
        """For each collection: those whose rows its rules turn into new rows."""
        sources = defaultdict[str, set[str]](set)
        for rule in self._program.rules:
            if rule.op != "<-":
                sources[rule.head] |= {
                    atom.collection for atom in atoms_of(rule) if not atom.negated
                }
        return sources
