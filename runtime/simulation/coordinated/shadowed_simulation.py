"""A simulated world in which each node of a coordinated program is judged by its original."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count

from bloomish import ir
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow, Row, Tick
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    ObservedNode,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.run_checks import (
    Judge,
    RunConditions,
    RunVerdict,
)
from bloomish.runtime.simulation.coordinated.liveness_checks import check_quiescence
from bloomish.runtime.simulation.coordinated.replica_equality import (
    skipped_events,
    unequal_replicas,
)
from bloomish.runtime.simulation.coordinated.seal_checks import SealedResults
from bloomish.runtime.simulation.coordinated.shadow_node import Rounds, ShadowNode
from bloomish.runtime.simulation.coordinated.window_checks import WindowChecker
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import Violation

DELIVERY_TIMEOUT = 20 * SECOND
"""How long a healed run may take to deliver what is missing."""
SHOWN = 3
"""How many broken guarantees a run reports.  The later ones often follow from the first."""
MOST_TICKS = 40_000
"""A run that needs more ticks than this within DELIVERY_TIMEOUT is not judged at quiescence."""


@dataclass
class JudgedWorld(ServiceWorld):
    """A world that is also judged by the original of its cluster, if there is one."""

    jumps_idle_time = True

    def __post_init__(self) -> None:
        super().__post_init__()
        self.shadows: dict[str, ShadowNode] = {}
        self.was_compared = False
        """Whether rows have passed through inserted coordination, and were judged."""
        self._inserted_wires: set[str] = set()
        self.doubts: list[str] = []
        """What may be wrong, depending on a line that the author has not written."""
        self.unjudged: list[str] = []
        """What could not be judged, each with its reason."""
        self._inserts: list[Insert] = []
        self._has_lost_disk = False
        self._numbers = count()
        self._healed_at = 0
        self._rounds: dict[str, Rounds] = defaultdict(dict)
        batch = self.cluster.batch
        original = self.cluster.original
        self._windows = batch and WindowChecker(self, batch, self._make_evaluator)
        if batch:
            self.unjudged.append(
                "single messages, because a program with windows or rounds is compared with a batch"
            )
        if original is None:
            return
        for name, role in original.roles.items():
            for node in self.cluster.rosters[name]:
                make = partial(self._make_evaluator, node)
                self.shadows[node] = ShadowNode(
                    self.nodes[node], original, role, self._rounds[name], make, self._numbers
                )
        for shadow in self.shadows.values():
            alike = (other for other in self.shadows.values() if other.role is shadow.role)
            shadow.peers = [other for other in alike if other is not shadow]
        self._observed = [self._observed_node(shadow) for shadow in self.shadows.values()]
        self._judge = Judge(self._observed, original.intent)

    def _observed_node(self, shadow: ShadowNode) -> ObservedNode:
        """Return all that the judge may know of a node."""
        name = shadow.node.name
        role = shadow.role
        return ObservedNode(
            name,
            role.name,
            role.before,
            role.lockstep_program,
            role.hidden_collections,
            lambda program: self._make_evaluator(name, program, role.externals),
            partial(self.rows, name),
            partial(self.outputs, name),
            shadow.observations,
            fetched_tables=shadow.fetched_tables,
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
        original = self.cluster.original
        if (
            original
            and collection in declared
            and wire_name(declared[collection]) in original.wires
        ):
            self._inserted_wires.add(wire_name(declared[collection]))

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
            self.shadows[node.name].on_lost_disk()
            self._has_lost_disk = True
        super()._restart(node, disk_lost)

    def heal(self) -> None:
        super().heal()
        self._healed_at = next(self._numbers)

    def _record_deviations(self, objections: list[Deviation]) -> None:
        """Record the objections as violations, and empty the list."""
        found = [Violation(*objection[:4], self.now, objection.text) for objection in objections]
        objections.clear()
        self.violations += found
        self.record_violations(found)

    # ------------------------------------------------------------------ at quiescence

    def fired_original_rules(self) -> frozenset[tuple[str, str]]:
        """Return the original rules that have derived something, each with its program's name."""
        return frozenset(
            (shadow.role.before.name, rule)
            for shadow in self.shadows.values()
            for rule in shadow.fired_rules()
        )

    def judge_so_far(self) -> None:
        """Record objections for the guarantees that are broken, whatever happens next."""
        if self.shadows and not self.violations:
            self._record_deviations([*self._ask_judge(is_healed=False).broken[:SHOWN]])

    def _ask_judge(self, is_healed: bool) -> RunVerdict:
        for observed in self._observed:
            shadow = self.shadows[observed.name]
            if shadow.role.has_own_log:
                observed.why_unobserved = "it embeds a log itself"
            elif shadow.has_lost_disk or not shadow.follows:
                observed.why_unobserved = "a node has suspended a view or lost its disk"
        conditions = RunConditions(
            self.now / SECOND,
            is_healed,
            self._healed_at,
            self._is_lossless,
            is_faultless=self._is_lossless and not self.planned,
            has_right_clocks=not any(node.clock_offset for node in self.nodes.values())
            and not any(fault.kind in ("skew", "jump") for fault in self.planned),
            inserted_wires=self._inserted_wires,
        )
        return self._judge.judge(conditions)

    @property
    def _is_lossless(self) -> bool:
        return not self.lost and all(node.incarnation == 1 for node in self.nodes.values())

    def judge_when_quiescent(self) -> None:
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
        verdict = self._lasting_verdict() if is_whole else self._ask_judge(is_healed=False)
        for shadow in self.shadows.values():
            shadow.finish()
            self._record_deviations([*shadow.objections, *skipped_events(shadow)])
            shadow.objections.clear()
            self.was_compared |= bool(shadow.passed)
        self._record_deviations([*verdict.broken[:SHOWN], *verdict.open])
        self.doubts = [*verdict.doubts]
        self.unjudged = [*verdict.unjudged]
        if is_whole and not self.violations and (original := self.cluster.original):
            self._record_deviations(check_quiescence(self, original, self._inserts))

    def _lasting_verdict(self) -> RunVerdict:
        """Run on for `DELIVERY_TIMEOUT`.  Objections must outlast its second half."""
        start = self.now
        last_tick = self.ticks + MOST_TICKS
        pause = SECOND // 8
        lasting: list[Deviation] = []
        while self.ticks < last_tick:
            verdict = self._ask_judge(is_healed=True)
            if verdict.broken or any(not shadow.follows for shadow in self._compared_shadows()):
                return verdict._replace(open=())
            found = [*verdict.open, *self._open_deviations()]
            if self.now - start <= DELIVERY_TIMEOUT // 2:
                lasting = found
            else:
                keys = {objection[:4] for objection in lasting}
                lasting = [objection for objection in found if objection[:4] in keys]
            if not lasting or self.now - start >= DELIVERY_TIMEOUT:
                return verdict._replace(open=lasting)
            self.run(self.now + pause, last_tick - self.ticks)
            # The odd maximum keeps the pauses from coinciding with the periods of timers.
            pause = min(2 * pause, 2 * SECOND + SECOND // 7)
        return self._ask_judge(is_healed=False)

    def _compared_shadows(self) -> Iterator[ShadowNode]:
        return (shadow for shadow in self.shadows.values() if not shadow.role.has_own_log)

    def _open_deviations(self) -> Iterator[Deviation]:
        """Yield what would be wrong with seals and verdicts if the run ended now."""
        sealed = SealedResults(self.shadows)
        self.was_compared |= sealed.has_rows
        yield from sealed.deviations(self.outputs)
        crashed = {shadow.role for shadow in self.shadows.values() if shadow.node.incarnation > 1}
        wires = {wire_name(channel) for role in crashed for channel, _ in role.sending_rules()}
        for role in self._rounds:
            shadows = [self.shadows[node] for node in self.cluster.rosters[role]]
            yield from unequal_replicas(shadows, self.outputs, self._is_lossless, wires)
