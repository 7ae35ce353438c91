"""One simulated run: the nodes of a cluster in one process, under virtual time.

A bug that needs an unlucky order of messages shows up once in a thousand runs on real machines, and
never again.  Here every run follows from a seed, so a failure can be repeated and studied.

The simulation is a queue of events, sorted by virtual time: a message arrives, a timer fires, a
node ticks, a node crashes.  `World.run` takes the next event from the queue, sets the clock to its
time, and lets it happen.  An event may put more events into the queue.

Nodes tick when real nodes do: after something has arrived, when a timer fires, or when the last
tick asks for another one.  Everything that arrives before a tick is part of that tick.  All random
decisions are drawn from the seed.  So the same seed and the same fault schedule give the same run,
on every machine and with every hash seed.

Each node runs the `Core` of a real node, with all rules that a real node adds.  So it gives
snapshots, compares checksums, takes repairs and suspends views as a real one does.

Tests and rehearsals leave out the heartbeats of an idle log: see `idle_time.py`.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from hashlib import blake2b
from heapq import heappop, heappush
from typing import Any, ClassVar

from bloomish.ir.errors import Message
from bloomish.ir.text import row_text
from bloomish.programs.log.interface import NEW_DISK, NEWEST, OFFERS, RUNS, SWITCH, session_of
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, RejectedRow, Row, Tick
from bloomish.runtime.evaluate.reference.tick_series import SERIES_TICKS
from bloomish.runtime.network.framing import START_OF_COMPARISON, START_OF_DURABLE, START_OF_ROWS
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.node.recovery.view_remedy import RETRY
from bloomish.runtime.node.replica.divergence_checksums import differences_text
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.replica.log_state import demanded_version
from bloomish.runtime.node.replica.sender_sessions import (
    FIRST_TRANSACTION,
    NEW_SESSION,
    session_tables,
    transaction_counters,
)
from bloomish.runtime.node.step.durable_delivery import usual_room
from bloomish.runtime.simulation.claims.claim_checker import State
from bloomish.runtime.simulation.claims.recording_evaluator import (
    ObservedCrash,
    ObservedTick,
    observed_ticks,
)
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.absorbing_links import AbsorbingLinks
from bloomish.runtime.simulation.world.catch_up_rounds import CatchUpRounds, WorldActions
from bloomish.runtime.simulation.world.checksum_exchange import POLL, ChecksumExchange
from bloomish.runtime.simulation.world.dedalus_node import named_ticks
from bloomish.runtime.simulation.world.fault_schedule import (
    OVERLOAD,
    SECOND,
    FaultSchedule,
    LinkFault,
    NodeFault,
    ScheduledFault,
)
from bloomish.runtime.simulation.world.idle_time import NEVER, IdleTime
from bloomish.runtime.simulation.world.overload import (
    LITTLE_ROOM,
    RECOVERY,
    SLOW_STEP,
    overfull_outboxes,
    undrained_outboxes,
)
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH, SimulatedCluster
from bloomish.runtime.simulation.world.simulated_group import (
    FAILOVER,
    SimulatedGroup,
    survives_a_fault,
)
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.virtual_network import VirtualMessage, VirtualNetwork
from bloomish.runtime.simulation.world.work_limit import within_limit

TICK_DELAY = SECOND // 2_000
"""The longest time from an arrival to the node's next tick."""
RESEND_FIRST, RESEND_LAST = SECOND // 10, 2 * SECOND
"""The shortest and the longest pause between two repetitions of a standing send."""
DEDALUS_TICK = SECOND
"""The time between two ticks of a Dedalus node."""


RowsOfAll = dict[str, dict[Row, None]]
"""The rows of each collection, of all nodes together."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A property that does not hold.

    It is one of these: a row of an `invariant`, an `eventually` that is still empty at the end, a
    node that had to stop, a function with two results for the same arguments, or replicas with
    different checksums.
    """

    kind: str
    node: str
    """The node where it does not hold, or "" if it is about all nodes together."""
    collection: str
    row: Row | None
    time: int
    text: str = ""

    @property
    def what(self) -> str:
        """The violation as text, without the node and the time."""
        return self._text("")

    @property
    def property(self) -> tuple[str, str]:
        """Identifies the violated property, independently of the node, the row and the time."""
        return self.kind, self.collection

    def __str__(self) -> str:
        of = f" of {self.node}" if self.node else ""
        return self._text(f"{of} at {self.time / SECOND:.6f} s")

    def _text(self, place: str) -> str:
        shown = self.collection if self.row is None else row_text(self.collection, self.row)
        return f"{self.kind} {shown}{place}" + (f": {self.text}" if self.text else "")


@dataclass
class World:
    """A running simulation: call `run` to let time pass, and `heal` to end all faults."""

    cluster: SimulatedCluster
    seed: int = 0
    rates: FaultRates = field(default_factory=FaultRates)
    planned: Sequence[ScheduledFault] = ()
    evaluator: str = "auto"
    recorder: TraceRecorder | None = None
    epoch: float = field(default=EPOCH, kw_only=True)
    """What the clocks show at virtual time zero, in seconds since 1970."""
    jumps_idle_time: ClassVar[bool] = False
    """Whether to leave out the beats of inserted protocols while they change nothing."""

    def __post_init__(self) -> None:
        self.now = 0
        self.ticks = 0
        self.messages = 0
        self.lost = 0
        self.rejected_rows = 0
        self.unknown_addresses: dict[str, tuple[str, bytes]] = {}
        """For each address that no node has: the first frame of rows to it, after its sender."""
        self.violations: list[Violation] = []
        self.cluster.function_results.begin_run()
        self.network = VirtualNetwork(self.seed, self.rates, self.planned)
        storage_world = partial(World, seed=self.seed, evaluator=self.evaluator)
        self._is_overloaded = any(fault.kind in OVERLOAD for fault in self.planned)
        self._bursts: dict[str, list[tuple[str, list[Row]]]] = {}
        """For each node before a burst: the inserts that will arrive in it."""
        self.nodes = {
            member.node: SimulatedNode(
                member,
                self.cluster.make_evaluator(member, self.seed, self.evaluator, as_node=True),
                self.cluster.nodes,
                self.cluster.recovery_rules(member),
                SimulatedGroup(member, self.seed, storage_world)
                if survives_a_fault(member)
                else None,
                self.epoch,
                room=LITTLE_ROOM if self._is_overloaded else usual_room(),
                sharing=self.cluster.sharing[member.node],
            )
            for member in self.cluster.members
        }
        self._chance = random.Random(f"world/{self.seed}")
        self._queue: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._events = 0
        self._digest = blake2b(digest_size=16)
        self._outputs: dict[tuple[str, str], list[Row]] = {}
        self._resend_pause: dict[str, int] = {}
        self._last_resent: dict[str, object] = {}
        actions = self._reachable_nodes, self._send_frames, self._merge_fetched_rows, self._deliver
        self._catch_up = CatchUpRounds(
            self, WorldActions(*actions), self.cluster.original is not None
        )
        self._absorbing = AbsorbingLinks(self.nodes, self._catch_up)
        self._joining = set[str]()
        """The nodes that are no part of the cluster yet."""
        self._retrying: set[tuple[str, int]] = set()
        """The nodes, with their incarnations, that will soon try their suspended views again."""
        self.remembered: dict[int, RowsOfAll] = {}
        """What the nodes of a Dedalus program held at the ticks that its rules name."""
        if self.cluster.database is not None:
            self.remembered = {at: {} for at in named_ticks(self.cluster.database)}
        if self.recorder is not None:
            self.recorder.write_run_record(self.cluster, self.seed)
        self._idle = IdleTime.of(self) if self.jumps_idle_time else None
        self._claimed: State | None = None
        self._test_claims([None])
        for node in self.nodes.values():
            self._boot_node(node)
        for fault in self.planned:
            if isinstance(fault, NodeFault):
                self._schedule_fault(fault)
            elif isinstance(fault, LinkFault):
                self.at(fault.start, self._record_partition, fault, "partition")
                self.at(fault.end, self._record_partition, fault, "heal")

    # ------------------------------------------------------------- the queue

    def at(self, time: int, event: Callable[..., None], *args: Any) -> None:
        """Call `event` with `args` at a virtual time, in microseconds."""
        self._events += 1
        # The number keeps events of the same time in the order in which they were added.
        heappush(self._queue, (time, self._events, event, args))

    def run(self, until: int | None = None, ticks: int | None = None) -> None:
        """Let events happen until a virtual time, or until the nodes have ticked `ticks` times."""
        queue = self._queue
        last = None if ticks is None else self.ticks + ticks
        if self._idle:
            self._idle.on_run(until)
        while queue and (until is None or queue[0][0] <= until):
            if last is not None and self.ticks >= last:
                return
            self.now, _, event, args = heappop(queue)
            event(*args)
        if until is not None:
            self.now = max(self.now, until)

    def next_disturbance(self) -> int:
        """Return the time of the next fault, input or other event that the nodes do not cause."""
        routine = self._routine_events()
        times = [time for time, _, event, _ in self._queue if event not in routine]
        cuts = (edge for cut in self.network.partitions for edge in (cut.start, cut.end))
        return min([NEVER, *times, *(time for time in cuts if time > self.now)])

    def _routine_events(self) -> list[Callable[..., None]]:
        """Return the events that affect the nodes only through a tick."""
        assert self._idle is not None
        return [
            self._fire_timer,
            self._resend,
            self._compare_checksums,
            self._catch_up.step,
            self._on_message_arrival,
            self._tick_now,
            self._idle.end_period,
            self._idle.on_alarm,
        ]

    def _note_disturbance(self) -> None:
        if self._idle:
            self._idle.disturb()

    def messages_under_way(self) -> list[VirtualMessage]:
        """Return the messages that are sent, and have yet to arrive."""
        return [args[0] for _, _, event, args in self._queue if event == self._on_message_arrival]

    def stop_timers(self) -> None:
        """Cancel all timers, repetitions, inserts and faults.  Only messages and ticks go on."""
        self._note_disturbance()
        kept = (self._on_message_arrival, self._tick_now)
        self._queue[:] = sorted(entry for entry in self._queue if entry[2] in kept)

    # ----------------------------------------------------------------- nodes
    #
    # Events carry the incarnation of their node.  A node gets a new one when it restarts, so timers
    # and ticks from before the crash are recognised and ignored.

    def _boot_node(self, node: SimulatedNode) -> None:
        incarnation = node.incarnation
        for collection in node.member.program.collections:
            if collection.kind == "periodic":
                period = max(1, round(collection.period * SECOND))
                first = self.now + period
                self.at(first, self._fire_timer, node, incarnation, collection.name, 1, period)
        if self.cluster.is_synchronous:
            self.at(self.now + DEDALUS_TICK, self._tick_synchronously, node, incarnation)
            return
        if node.repeats_messages:
            self._absorbing.on_start(node)
            self._resend_pause[node.name] = RESEND_FIRST
            self.at(self.now + RESEND_FIRST, self._resend, node, incarnation)
        if node.core.replica.logs.prefixes:
            comparing = ChecksumExchange(
                node, partial(self._reachable_nodes, node), self._tick_soon, self.at
            )
            self.at(self.now + POLL, self._compare_checksums, node, incarnation, comparing)
        self._tick_at(node, self.now)

    def _fire_timer(
        self, node: SimulatedNode, incarnation: int, timer: str, number: int, period: int
    ) -> None:
        if node.incarnation != incarnation or not node.up:
            return
        if self._idle and self._idle.is_idle and timer in self._idle.beats[node.name]:
            self._idle.hold(period, self._fire_timer, node, incarnation, timer, number, period)
            return
        # As in a real process, a timer fires only once for all the periods of a pause.
        is_waiting = any(collection == timer for collection, _ in node.waiting_rows)
        if not (is_waiting or self._catch_up.holds_timer(node, timer)):
            self._deliver(node, timer, [(number,)])
            number += 1
        self.at(self.now + period, self._fire_timer, node, incarnation, timer, number, period)

    def _resend(self, node: SimulatedNode, incarnation: int) -> None:
        """Repeat messages that may be lost; wait longer and longer while they stay the same."""
        if node.incarnation != incarnation or not node.up or node.stopped:
            return
        pause = RESEND_FIRST
        anew = 0 if node.paused else self._absorbing.begin_anew(node, self.now)
        if frames := [] if node.paused else node.messages_to_resend(anew):
            for text in overfull_outboxes(node, frames) if self._is_overloaded else ():
                self._record_violation("unbounded queue", node, "", None, text)
            is_in_doubt = self._absorbing.awaits_arrivals(node.name)
            if frames == self._last_resent.get(node.name) and not is_in_doubt:
                pause = min(2 * self._resend_pause[node.name], RESEND_LAST)
            self._last_resent[node.name] = frames
            frames = node.with_numbered_lossy_rows(frames)
            self._absorbing.on_send(node.name, frames, self.now)
            self._send_frames(node, frames, resend=True)
        self._resend_pause[node.name] = pause
        is_done = not (frames or self._absorbing.awaits_arrivals(node.name))
        if self._idle and self._idle.is_idle and is_done:
            self._idle.hold(pause, self._resend, node, incarnation)
        else:
            self.at(self.now + pause, self._resend, node, incarnation)

    def _compare_checksums(
        self, node: SimulatedNode, incarnation: int, comparing: ChecksumExchange
    ) -> None:
        """Let a replica sum and compare its tables.

        Simulated memory is never damaged.  So a difference is a violation, even if it is repaired.
        """
        if node.incarnation != incarnation or not node.up or node.stopped:
            return
        if self._idle and self._idle.has_compared_checksums:
            self._idle.hold(POLL, self._compare_checksums, node, incarnation, comparing)
            return
        self.at(self.now + POLL, self._compare_checksums, node, incarnation, comparing)
        if node.paused:
            return
        before = dict(node.core.replica.checksums.differences)
        comparing.compare_if_due(self.now)
        differences = node.core.replica.checksums.differences
        if differences.keys() - before.keys():
            table = min(map(min, differences.values()))
            text = f"this replica {differences_text(differences)}"
            self._record_violation("checksums differ:", node, table, None, text)

    def _reachable_nodes(self, asking: SimulatedNode, names: Iterable[str]) -> list[SimulatedNode]:
        """Return the nodes among `names` that would answer a question of the node `asking` now."""
        passes = self.network.is_link_up
        named_nodes = [self.nodes[name] for name in names if name in self.nodes]
        return [
            node
            for node in named_nodes
            if node.up and not (node.paused or node.stopped)
            if passes(asking.name, node.name, self.now) and passes(node.name, asking.name, self.now)
        ]

    def _retry_suspended(self, node: SimulatedNode, incarnation: int) -> None:
        self._retrying.remove((node.name, incarnation))
        if node.incarnation == incarnation and node.up and not (node.paused or node.stopped):
            node.core.recovery.suspended.resume_working_views(node.clock(self.now))
            self._tick_soon(node)

    def _schedule_view_retry(self, node: SimulatedNode) -> None:
        """Schedule a retry of a node's suspended views.

        A suspended invariant counts as a violation, because it could hide real ones.
        """
        if (node.name, node.incarnation) not in self._retrying:
            self._retrying.add((node.name, node.incarnation))
            self.at(self.now + round(RETRY * SECOND), self._retry_suspended, node, node.incarnation)
        for name in node.invariants:
            is_known = any(
                violation.property == ("suspended:", name) for violation in self.violations
            )
            if not is_known and (why := node.core.recovery.suspended.suspension_reason(name)):
                self._record_violation("suspended:", node, name, None, Message.of(why).headline)

    def _tick_synchronously(self, node: SimulatedNode, incarnation: int) -> None:
        """Tick a Dedalus node, whether or not something has arrived."""
        if node.incarnation != incarnation or not node.up or node.stopped:
            return
        self.at(self.now + DEDALUS_TICK, self._tick_synchronously, node, incarnation)
        if not node.paused:
            self._tick(node)

    def insert(self, node: str, collection: str, rows: Iterable[Row]) -> None:
        """Insert rows now, as a client would (or, on a channel, a sender outside the cluster)."""
        self._note_disturbance()
        if node in self._bursts:
            self._bursts[node].append((collection, list(rows)))
        else:
            self._deliver(self.nodes[node], collection, list(rows))

    def _deliver(self, node: SimulatedNode, collection: str, rows: Sequence[Row]) -> None:
        if not node.up or node.stopped or self._catch_up.hold(node, collection, rows):
            return
        if node.paused:
            node.waiting_rows.append((collection, rows))
            return
        node.evaluator.insert(collection, rows)
        if self.recorder is not None:
            self.recorder.record_insert(node.name, collection, rows)
        self._tick_soon(node)

    def _on_message_arrival(self, message: VirtualMessage) -> None:
        node = self.nodes[message.receiver]
        passes = self.network.is_link_up(message.sender, message.receiver, self.now)
        if not passes or not node.up or node.stopped:
            self._record_loss(message)
            return
        self._absorbing.on_arrival(message.sender, message.receiver, message.body)
        if self.recorder is not None:
            self.recorder.record_receive(message)
        if node.paused:
            node.waiting_frames.append((message.sender, message.body))
        else:
            self._receive(node, message.sender, message.body)

    def _receive(self, node: SimulatedNode, sender: str, frame: bytes) -> None:
        if frame.startswith(START_OF_COMPARISON):
            return self._catch_up.receive(node, sender, frame)
        self._send_frames(node, node.receive(sender, frame))
        if node.delivery.waiting or not frame.startswith(START_OF_DURABLE):
            self._tick_soon(node)

    def _merge_fetched_rows(self, node: SimulatedNode) -> None:
        """Take a tick with the rows that a node has fetched from a peer."""
        piece = node.core.catch_up.piece
        assert piece is not None
        if self.recorder is not None:
            self.recorder.record_receive(VirtualMessage(piece.peer, node.name, 0, piece.frame))
        node.core.catch_up.merge_piece(is_alone=node.next_tick < 0 and not node.delivery.waiting)
        self._tick(node)

    def _record_loss(self, message: VirtualMessage) -> None:
        self.lost += 1
        if self.recorder is not None:
            self.recorder.record_loss(message, self.now)

    def _tick_soon(self, node: SimulatedNode) -> None:
        if node.next_tick < 0 and not self.cluster.is_synchronous:
            self._tick_at(node, self.now + int(self._chance.random() * TICK_DELAY))

    def _tick_at(self, node: SimulatedNode, time: int) -> None:
        node.next_tick = time
        self.at(time, self._tick_now, node, node.incarnation)

    def _tick_now(self, node: SimulatedNode, incarnation: int) -> None:
        if node.incarnation != incarnation or not node.up or node.stopped:
            return
        node.next_tick = -1
        if not node.paused:
            self._tick(node)

    def _tick(self, node: SimulatedNode) -> None:
        """Take a tick, and all further ticks that are committed together with it."""
        for count in range(1, 2 * SERIES_TICKS + 1):
            again = self._take_tick(node)
            if not (again and node.commits_series):
                break
            if count >= SERIES_TICKS and not node.is_amid_command():
                break
        if (
            (again or node.delivery.waiting)
            and node.next_tick < 0
            and not self.cluster.is_synchronous
        ):
            self._tick_at(node, self.now + TICK_DELAY)

    def _take_tick(self, node: SimulatedNode) -> bool:
        """Take one tick, and return whether the node wants another one."""
        try:
            tick, rejected, frames = within_limit(
                node.evaluator, node.tick, self.now, self.cluster.is_synchronous
            )
        except UnrecoverableTick as stuck:
            node.stopped = str(stuck)
            self._record_violation("node stopped", node, "", None, node.stopped)
            return False
        self.ticks += 1
        self.rejected_rows += len(rejected)
        if node.core.recovery.suspended.views:
            self._schedule_view_retry(node)
        for function, example in self.cluster.function_results.take_violations().items():
            self._record_violation("two results:", node, function, None, example)
        self._test_claims(observed_ticks(node.evaluator))
        if tick.number in self.remembered:
            self._gather_rows(node, self.remembered[tick.number])
        self._digest.update(f"{self.now} {node.name} {tick.number}".encode())
        if tick.events or tick.added:
            self._digest.update(repr((tick.events, tick.added)).encode())
            self._collect_outputs(node, tick)
            switches = membership_inputs(node.member.program, SWITCH)
            version, possible = demanded_version(switches, [tick], node.evaluator)
            if possible:
                self.at(self.now, self._switch_version, node, node.incarnation, version)
        if self.recorder is not None:
            self.recorder.record_tick(node.name, tick, self.now)
            for rejected_row in rejected:
                text = f"{rejected_row.collection}{rejected_row.row!r}: {rejected_row.reason}"
                self.recorder.record_event("rejected", node.name, self.now, text)
        is_spared = bool(self._idle and self._idle.on_tick(node, bool(frames)))
        if frames:
            self._absorbing.on_send(node.name, frames, self.now)
            self.network.is_sparing = is_spared
            self._send_frames(node, frames)
            self.network.is_sparing = False
        if self.recorder is not None:
            self.recorder.end_tick(node.name, node.evaluator, node.clock(self.now))
        self._on_tick(node, tick, rejected)
        return tick.again

    def _on_tick(self, node: SimulatedNode, tick: Tick, rejected: Sequence[RejectedRow]) -> None:
        """Let a subclass look at a node after each of its ticks."""

    def _collect_outputs(self, node: SimulatedNode, tick: Tick) -> None:
        """Keep the rows that the tick handed over, and note the violated invariants."""
        for rows_by_name in (tick.events, tick.added):
            for name, rows in rows_by_name.items():
                self._outputs.setdefault((node.name, name), []).extend(rows)
                if name in node.invariants:
                    for row in rows:
                        self._record_violation("invariant violated:", node, name, row)

    def _test_claims(self, steps: Sequence[ObservedTick | ObservedCrash | None]) -> None:
        """Note the claims about the cluster that these steps violate.  None is the start."""
        if self.cluster.judge is not None:
            self._claimed, found = self.cluster.judge.check_steps(self._claimed, steps)
            violations = [
                Violation("claim violated:", "", *violation, self.now) for violation in found
            ]
            self.violations += violations
            self.record_violations(violations)

    def _record_violation(
        self, kind: str, node: SimulatedNode, collection: str, row: Row | None, text: str = ""
    ) -> None:
        self.violations.append(Violation(kind, node.name, collection, row, self.now, text))
        self.record_violations(self.violations[-1:])

    def record_violations(self, violations: Iterable[Violation]) -> None:
        """Write violations into the trace, if there is one."""
        if self.recorder is not None:
            for violation in violations:
                node = violation.node if violation.node in self.nodes else ""
                self.recorder.record_event("violated", node, violation.time, violation.what)

    def _send_frames(
        self, node: SimulatedNode, frames: Sequence[tuple[str, bytes]], resend: bool = False
    ) -> None:
        """Send each frame as one message."""
        for receiver, body in frames:
            self._digest.update(body)
            if receiver not in self.nodes and body.startswith(START_OF_ROWS):
                self.unknown_addresses.setdefault(receiver, (node.name, body))
            if receiver not in self.nodes or len(body) > FRAME_MAXIMUM:
                continue  # as a node does: see `Sender._check_frame_deliverable`
            self.messages += 1
            message, arrivals = self.network.send(self.now, node.name, receiver, body)
            if self.recorder is not None:
                self.recorder.record_sent_message(message, resend, self.now)
            if not arrivals or not self.network.is_link_up(node.name, receiver, self.now):
                self._record_loss(message)
                continue
            for time, arriving in arrivals:
                self.at(time, self._on_message_arrival, arriving)

    # ---------------------------------------------------------------- faults

    def _schedule_fault(self, fault: NodeFault) -> None:
        node = self.nodes[fault.node]
        is_short = fault.kind == "pause" and fault.end < fault.start + FAILOVER
        if (
            node.group is not None
            and fault.kind not in ("skew", "jump", *OVERLOAD)
            and not is_short
        ):
            # The fault hits only the primary, and a failover is a restart.
            fault = NodeFault("restart", fault.node, fault.start, fault.start + FAILOVER)
        if fault.kind == "skew":
            node.clock_offset += fault.amount
        elif fault.kind == "jump":
            self.at(fault.start, self._jump_clock, node, fault.amount)
        elif fault.kind == "pause":
            self.at(fault.start, self._pause_node, node)
            self.at(fault.end, self._resume_node, node)
        elif fault.kind == "slow":
            for start in range(fault.start, fault.end, SLOW_STEP + 2 * TICK_DELAY):
                self.at(start, self._pause_node, node)
                self.at(min(start + SLOW_STEP, fault.end), self._resume_node, node)
        elif fault.kind == "join":
            self._joining.add(node.name)
            self._crash_node(node, for_good=False)
            self.at(fault.start, self._join, node)
        elif fault.kind == "burst":
            self.at(fault.start, self._gather_burst, node)
            self.at(fault.end, self._deliver_burst, node)
        else:
            self.at(fault.start, self._crash_node, node, fault.kind == "crash")
            if fault.kind != "crash":
                self.at(fault.end, self._restart, node, fault.kind == "losedisk")

    def _record_partition(self, fault: LinkFault, change: str) -> None:
        """Write a partition into the trace; the network itself looks at the fault's times."""
        if self.recorder is not None and not self.network.healed:
            self.recorder.record_event(change, fault.left[0], self.now, fault.groups)

    def _jump_clock(self, node: SimulatedNode, amount: int) -> None:
        node.clock_offset += amount
        self._record_event("jump", node, f"{amount / SECOND:+g} s")

    def _pause_node(self, node: SimulatedNode) -> None:
        if node.up and not self.network.healed:
            node.paused = True
            self._record_event("paused", node)

    def _resume_node(self, node: SimulatedNode) -> None:
        if not node.paused:
            return
        node.paused = False
        self._record_event("resumed", node)
        for collection, rows in node.waiting_rows:
            self._deliver(node, collection, rows)
        frames = node.waiting_frames
        node.waiting_rows = []
        node.waiting_frames = []
        for sender, frame in frames:
            self._receive(node, sender, frame)
        self._tick_soon(node)

    def _gather_burst(self, node: SimulatedNode) -> None:
        if not self.network.healed:
            self._bursts.setdefault(node.name, [])

    def _deliver_burst(self, node: SimulatedNode) -> None:
        for collection, rows in self._bursts.pop(node.name, ()):
            self._deliver(node, collection, rows)
            if not self.cluster.is_synchronous:
                self._tick_now(node, node.incarnation)

    def _check_recovery(self, node: SimulatedNode, last: Mapping[str, int]) -> None:
        for text in undrained_outboxes(node, last, self.nodes):
            self._record_violation("no recovery", node, "", None, text)

    def _crash_node(self, node: SimulatedNode, for_good: bool) -> None:
        if not node.up or self.network.healed:
            return
        node.crash()
        self._test_claims([ObservedCrash(node.name)])
        node.paused = False
        node.never_returns = for_good
        self._last_resent.pop(node.name, None)
        self._record_event("crashed", node, "for good" if for_good else "")

    def _join(self, node: SimulatedNode) -> None:
        """Start a new node.  Nobody has sent it anything so far."""
        if node.name in self._joining:
            self._joining.remove(node.name)
            for sender in self.nodes.values():
                sender.forget_messages_to(node.name)
            self._restart(node, disk_lost=True)
            self._catch_up.on_join(node)

    def _restart(self, node: SimulatedNode, disk_lost: bool) -> None:
        if node.up or node.never_returns or node.name in self._joining:
            return
        node.restart(self.now, disk_lost)
        self._test_claims([ObservedCrash(node.name, disk_lost)] if disk_lost else [])
        if disk_lost:
            for name in membership_inputs(node.member.program, NEW_DISK):
                node.evaluator.insert(name, [(f"disk of {self.now}",)])
        if disk_lost and session_tables(node.member.program):
            node.evaluator.insert(NEW_SESSION, [(session_of(node.name, str(self.now)),)])
        if disk_lost and transaction_counters(node.member.program):
            node.evaluator.insert(FIRST_TRANSACTION, [(self.now * 1_000_000,)])
        self._record_event("restarted", node, "with an empty disk" if disk_lost else "")
        self._boot_node(node)
        self._catch_up.on_start(node, disk_lost)

    def _switch_version(self, node: SimulatedNode, incarnation: int, version: str) -> None:
        """Restart a replica with the program version that its log names.

        In a simulation, all versions have the same rules.
        """
        if node.incarnation == incarnation and node.up and not node.paused:
            program = node.member.program
            node.crash()
            node.restart(self.now, disk_lost=False)
            # Read this after the restart, because only the disk has what the last tick installed.
            newest = [self.rows(node.name, name) for name in membership_inputs(program, NEWEST)]
            for name in membership_inputs(program, RUNS):
                node.evaluator.insert(name, [(version,)])
            for name, rows in zip(membership_inputs(program, OFFERS), newest, strict=True):
                node.evaluator.insert(name, [row[1:] for row in rows])
            self._record_event("restarted", node, f"with version {version}")
            self._boot_node(node)
            self._catch_up.on_start(node, has_lost_disk=False)

    def _record_event(self, what: str, node: SimulatedNode, text: str = "") -> None:
        self._digest.update(f"{what} {node.name} {self.now}".encode())
        if self.recorder is not None:
            self.recorder.record_event(what, node.name, self.now, text)

    def heal(self) -> None:
        """End all faults: partitions heal, paused nodes go on, crashed nodes restart.

        Only nodes that crashed for good stay down.
        """
        for fault in self.planned:
            if isinstance(fault, LinkFault) and fault.start <= self.now < fault.end:
                self._record_partition(fault, "heal")
        self.network.healed = True
        for node in self.nodes.values():
            self._resume_node(node)
            self._join(node)
            self._restart(node, disk_lost=False)
            self._deliver_burst(node)
            if self._is_overloaded:
                last = node.delivery.last_numbers()
                self.at(self.now + RECOVERY, self._check_recovery, node, last)

    # ------------------------------------------------------------- inspection

    def rows(self, node: str, collection: str) -> list[Row]:
        """Return the rows that a collection held in the node's last tick."""
        return self.nodes[node].evaluator.contents(collection)

    def all_rows(self) -> RowsOfAll:
        """Return the rows that the nodes that are up held in their last ticks, as one database."""
        rows: RowsOfAll = {}
        for node in self.nodes.values():
            if node.up:
                self._gather_rows(node, rows)
        return rows

    @staticmethod
    def _gather_rows(node: SimulatedNode, rows: RowsOfAll) -> None:
        for collection in node.member.program.collections:
            held = node.evaluator.contents(collection.name)
            rows.setdefault(collection.name, {}).update(dict.fromkeys(held))

    def outputs(self, node: str, output: str) -> list[Row]:
        """Return all rows that an output (or an invariant) has handed over so far."""
        return self._outputs.get((node, output), [])

    def fingerprint(self) -> tuple[bytes, ...]:
        """Return a hash of the state of each node that is up."""
        return tuple(node.evaluator.fingerprint() for node in self.nodes.values() if node.up)

    def trace_hash(self) -> str:
        """Return a hash of everything that happened; equal runs have equal hashes."""
        return self._digest.hexdigest()

    def schedule(self) -> FaultSchedule:
        """Return the faults of this run, as a schedule that repeats them."""
        happened = self.network.happened
        messages = set(map(str, happened))
        others = [fault for fault in self.planned if str(fault) not in messages]
        return (*others, *happened)
