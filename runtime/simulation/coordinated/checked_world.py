"""A simulated world in which each node of a coordinated program is judged by its original."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count

from bloomish import ir
from bloomish.ir.externals import Externals
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow, Row, Tick
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.coordinated.delivery_ledger import DeliveryLedger
from bloomish.runtime.simulation.coordinated.intent_checks import IntentChecker
from bloomish.runtime.simulation.coordinated.liveness_checks import check_quiescence
from bloomish.runtime.simulation.coordinated.message_history import Deviation, arrived_message
from bloomish.runtime.simulation.coordinated.original_program import wire_name
from bloomish.runtime.simulation.coordinated.replica_equality import (
    skipped_events,
    unequal_replicas,
)
from bloomish.runtime.simulation.coordinated.sealed_results import SealedResults
from bloomish.runtime.simulation.coordinated.shadow_node import Rounds, ShadowNode
from bloomish.runtime.simulation.coordinated.window_checks import WindowChecker
from bloomish.runtime.simulation.services.world import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import Violation

DELIVERY_TIMEOUT = 20 * SECOND
"""How long a healed run may take to deliver what is missing."""
MOST_TICKS = 40_000
"""A run that needs more ticks than this within PATIENCE is not judged at rest."""


@dataclass
class JudgedWorld(ServiceWorld):
    """A world that is also judged by the original of its cluster, if there is one."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.shadows: dict[str, ShadowNode] = {}
        self.was_compared = False
        """Whether rows have passed through inserted coordination, and were judged."""
        self._inserted: set[tuple[str, object]] = set()
        self.doubts: list[str] = []
        """What may be wrong, depending on a line that the author has not written."""
        self._inserts: list[Insert] = []
        self._has_lost_disk = False
        self._rounds: dict[str, Rounds] = defaultdict(dict)
        batch = self.cluster.batch
        original = self.cluster.original
        self._windows = batch and WindowChecker(self, batch, self._make_evaluator)
        if original is None:
            return
        numbers = count()
        for name, role in original.roles.items():
            for node in self.cluster.rosters[name]:
                make = partial(self._make_evaluator, node)
                self.shadows[node] = ShadowNode(
                    self.nodes[node], original, role, self._rounds[name], make, numbers
                )

    def _make_evaluator(self, node: str, program: ir.Program, externals: Externals) -> Evaluator:
        cluster = self.cluster
        return make_evaluator(
            program,
            externals,
            node=node,
            rosters=cluster.rosters,
            seed=self.seed,
            which=self.evaluator,
            plans=cluster.plans,
        )

    # ------------------------------------------------------------------ during the run

    def insert(self, node: str, collection: str, rows: Iterable[Row]) -> None:
        rows = list(rows)
        super().insert(node, collection, rows)
        declared = self.shadows[node].role.declared if self.shadows else {}
        if collection in declared:
            self._inserts.append(Insert(self.now, node, collection, tuple(rows)))
        if collection in declared and (channel := declared[collection]).kind == "channel":
            self._inserted |= {
                (wire_name(channel), arrived_message(node, channel, row).values) for row in rows
            }

    def _on_tick(self, node: SimulatedNode, tick: Tick, rejected: Sequence[RejectedRow]) -> None:
        super()._on_tick(node, tick, rejected)
        if self._windows:
            self._record_deviations(self._windows.on_tick(node.name, rejected))
        if (shadow := self.shadows.get(node.name)) and shadow.follows:
            shadow.on_tick(tick, rejected, node.clock(self.now))
            if shadow.objections:
                self._record_deviations(shadow.objections)

    def _receive(self, node: SimulatedNode, sender: str, frame: bytes) -> None:
        super()._receive(node, sender, frame)
        if shadow := self.shadows.get(node.name):
            shadow.on_sync()

    def _restart(self, node: SimulatedNode, disk_lost: bool) -> None:
        if disk_lost and not node.up:
            self._windows = None
        if disk_lost and not node.up and node.name in self.shadows:
            self.shadows[node.name].follows = False
            self._has_lost_disk = True
        super()._restart(node, disk_lost)

    def _record_deviations(self, objections: list[Deviation]) -> None:
        """Record the objections as violations, and empty the list."""
        found = [Violation(*objection[:4], self.now, objection.text) for objection in objections]
        objections.clear()
        self.violations += found
        self.record_violations(found)

    # ------------------------------------------------------------------ at rest

    def judge_at_rest(self) -> None:
        """Run a healed world until nothing is missing.  Record objections for rows that never come.

        A lost disk or a node that never returns may lose anything, also in the original.
        """
        if self._windows:
            self._record_deviations(self._windows.check_at_quiescence())
            self.was_compared |= self._windows.was_compared
        if not self.shadows:
            return
        nodes = self.nodes.values()
        is_whole = not self._has_lost_disk and all(node.up and not node.stopped for node in nodes)
        lasting = self._persistent_deviations() if is_whole else []
        for shadow in self.shadows.values():
            shadow.finish()
            self._record_deviations([*shadow.objections, *skipped_events(shadow)])
            self._record_deviations([*shadow.firings.too_many(self.now / SECOND)])
            shadow.objections.clear()
            self.was_compared |= bool(shadow.passed)
        self._record_deviations(lasting)
        if is_whole and not self.violations and (original := self.cluster.original):
            self._record_deviations(check_quiescence(self, original, self._inserts))
            meaning = IntentChecker(self.shadows)
            self._record_deviations(meaning.objections[:1])
            self.doubts = [*dict.fromkeys(map(_intent_hint, meaning.diverging_tables("")))]

    def _persistent_deviations(self) -> list[Deviation]:
        """Run on for `DELIVERY_TIMEOUT`, and return the objections that outlast its second half."""
        start = self.now
        last_tick = self.ticks + MOST_TICKS
        pause = SECOND // 8
        lasting: list[Deviation] = []
        while self.ticks < last_tick:
            found = list(self._open_deviations())
            if not found or any(not shadow.follows for shadow in self._compared_shadows()):
                return []
            if self.now - start <= DELIVERY_TIMEOUT // 2:
                lasting = found
            else:
                keys = {objection[:4] for objection in lasting}
                lasting = [objection for objection in found if objection[:4] in keys]
            if self.now - start >= DELIVERY_TIMEOUT:
                return lasting
            self.run(self.now + pause, last_tick - self.ticks)
            # The odd maximum keeps the pauses from coinciding with the periods of timers.
            pause = min(2 * pause, 2 * SECOND + SECOND // 7)
        return []

    def _compared_shadows(self) -> Iterator[ShadowNode]:
        return (shadow for shadow in self.shadows.values() if not shadow.role.has_own_log)

    def _open_deviations(self) -> Iterator[Deviation]:
        """Yield what would be wrong if the run ended now."""
        is_calm = not self.lost and all(node.incarnation == 1 for node in self.nodes.values())
        sealed = SealedResults(self.shadows)
        self.was_compared |= sealed.has_rows
        ledger = DeliveryLedger(self.shadows, self._inserted, sealed.sent, is_calm)
        yield from ledger.missing_deliveries()
        yield from ledger.excess_deliveries()
        if not any(fault.kind in ("skew", "jump") for fault in self.planned):
            yield from ledger.wrong_agreed_times()
        yield from sealed.deviations(self.outputs)
        for shadow in self._compared_shadows():
            yield from shadow.firings.too_few(is_faultless=is_calm and not self.planned)
        for role, rounds in self._rounds.items():
            shadows = [self.shadows[node] for node in self.cluster.rosters[role]]
            yield from _lagging_replicas(shadows, rounds)
            yield from unequal_replicas(shadows, self.outputs, is_calm)
        if any(shadow.role.before.intents for shadow in self.shadows.values()):
            yield from IntentChecker(self.shadows).diverging_tables("copies")


def _intent_hint(difference: Deviation) -> str:
    table = difference.collection
    return (
        f"nodes that got the same messages differ in {table}: write "
        f'`assume("copies", {table})` if they must agree, or else `assume("varies", {table})`'
    )


def _lagging_replicas(shadows: Sequence[ShadowNode], rounds: Rounds) -> Iterator[Deviation]:
    """Yield an objection for each replica that lacks a round that another replica has applied."""
    for shadow in shadows:
        for log, position in rounds:
            if shadow.applied.get(log, -1) < position:
                text = "it never applies a round of the log that another replica has applied"
                yield Deviation("lost:", shadow.node.name, log.rstrip("."), (position,), text)
                break
