"""Decides which inserts a node refuses because it has no room for their effects.

A *brake* names collections that must not grow, and says why.  It stops each input from which the
rules lead to one of them.  All other inputs pass.
"""

from collections import defaultdict
from collections.abc import Iterable, Set
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import Message, byte_size_text
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.limits import OUTBOX_VARIABLE, outbox_bytes
from bloomish.ir.walk import atoms_of
from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import Backlog
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance

DISK_RESERVE = 128 << 20
"""No outbox grows into the last so many bytes of a disk.  Delivering it takes room, too."""


class Brake(NamedTuple):
    """A reason to take no rows for some collections."""

    stopped: Set[str]
    """The collections that must not grow, and all that feed them."""
    why: str


class Admission:
    """The brakes of one node."""

    def __init__(
        self, program: ir.Program, core: Core, transport: NodeTransport, upkeep: StoreMaintenance
    ) -> None:
        self._program = program
        self._core = core
        self._transport = transport
        self._upkeep = upkeep
        self._outbox_bytes = outbox_bytes()
        self._known_feeders: dict[frozenset[str], frozenset[str]] = {}

    def refusal_of(self, input: str) -> str:
        """Return why the node takes no rows for an input now, or ""."""
        return next((brake.why for brake in self.refusals() if input in brake.stopped), "")

    def refusals(self) -> list[Brake]:
        """Return the brakes that refuse inserts now."""
        delivery = self._core.delivery
        if self._program.service is not None or not (delivery.sends and delivery.behind()):
            return []
        return [
            Brake(self._feeders_of_wires(backlog.spilled_channels), why)
            for receiver, backlog in delivery.backlogs().items()
            if backlog.spilled_channels and (why := self._why_full(receiver, backlog))
        ]

    def _why_full(self, receiver: str, backlog: Backlog) -> str:
        """Return why the outbox has no room for further messages to a receiver, or ""."""
        store = self._upkeep.store
        sender = self._transport.context.address
        what = f"{sender} takes no rows for {receiver}, which has not acknowledged "
        what += byte_size_text(backlog.size)
        fix = f"start {receiver}, or wait until it has caught up. "
        if backlog.size >= self._outbox_bytes:
            fix += f"For a larger outbox, start {sender} with a higher {OUTBOX_VARIABLE}"
            return str(Message(f"{what}; its outbox is full", fix))
        if store is not None and (free := store.free_disk_bytes) < DISK_RESERVE:
            what += f"; its disk has only {byte_size_text(free)} left"
            return str(Message(what, f"{fix}Or make room on the disk of {sender}"))
        return ""

    def _feeders_of_wires(self, wires: Set[str]) -> frozenset[str]:
        return self._feeders(
            collection.name
            for collection in self._program.collections
            if collection.kind == "channel" and (collection.wire or collection.name) in wires
        )

    def _feeders(self, collections: Iterable[str]) -> frozenset[str]:
        """Return some collections, and all whose rows can add rows to them."""
        key = frozenset(collections)
        if key not in self._known_feeders:
            self._known_feeders[key] = frozenset(reachable_from(key, self._sources.__getitem__))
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
