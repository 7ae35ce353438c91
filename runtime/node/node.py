"""One running node: puts its parts together, and begins, stops and closes them.

`tick_loop.py` takes rows in and ticks, and `native_loop.py` lets the engine do that without Python.
`commit_schedule.py` and `commit_pipeline.py` write to the disk, and `frame_sender.py` and
`retransmission.py` send to the peers.  `event_reporter.py` logs what is unusual, and
`trace_recorder.py` writes the trace.  `clients/request_handlers.py` answers the requests of
applications, and `admin_requests.py` those of operators.  `store_maintenance.py` keeps the store
small.
"""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from secrets import token_hex
from typing import cast

from bloomish import ir
from bloomish.checks.ephemeral_collections import has_standing_sends
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import STALL
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.catch_up.driver import CatchUpDriver
from bloomish.runtime.node.catch_up.merge_rules import Sharing
from bloomish.runtime.node.catch_up.needless_backlogs import NeedlessBacklogs
from bloomish.runtime.node.clients.admin_requests import AdminRequests
from bloomish.runtime.node.clients.admission import Admission
from bloomish.runtime.node.clients.backup_barrier import BackupBarriers
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.clients.store_copy_requests import StoreCopyServer
from bloomish.runtime.node.group.fenced_commits import GroupCommits
from bloomish.runtime.node.group.rebuilt_peers import DeliveryTables, Progress, progress_with
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.pipes.sink_requests import SinkRequests
from bloomish.runtime.node.pipes.source_requests import SourceRequests
from bloomish.runtime.node.recovery.node_recovery import RecoveryRules
from bloomish.runtime.node.recovery.saved_rows import SavedRows
from bloomish.runtime.node.replica.divergence_repair import RepairFiles
from bloomish.runtime.node.replica.inserted_mechanisms import read_channels
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.node.replica.log_discovery import log_collections_named
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.stalled_commands import open_marker_file
from bloomish.runtime.node.safety_checks.disk_handshake import DiskHandshake
from bloomish.runtime.node.safety_checks.group_generations import GroupGenerations
from bloomish.runtime.node.status.event_reporter import EventReporter
from bloomish.runtime.node.status.latency_histograms import Latencies
from bloomish.runtime.node.status.memory_monitor import MemoryMonitor
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.status.traffic_counters import TrafficCounters
from bloomish.runtime.node.step.absorbing_peers import AbsorbingPeers
from bloomish.runtime.node.step.commit_pipeline import CommitPipeline
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.durable_delivery import OUTBOX, SENT, TAKEN, Frames, usual_room
from bloomish.runtime.node.step.event_loop import EventLoop
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.retransmission import Retransmitter
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance
from bloomish.runtime.node.step.tick_loop import TickLoop
from bloomish.runtime.node.step.timers import PeriodicTimer
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace.trace import TraceFile

INDEXED_IN_ADVANCE = 1 << 15
"""A table or view with this many rows gets its indexes before a rule reads them.  With fewer rows,
an index takes some milliseconds."""


class Node:
    """A running node.  It starts with `begin`, in a running event loop.

    `transport` carries rows to peers and from them, and has the node's name.
    """

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        transport: NodeTransport,
        *,
        values: Values,
        store: Store | GroupDisk | None = None,
        founding: LogBootstrap | None = None,
        greetings: DiskHandshake | None = None,
        generations: GroupGenerations | None = None,
        recovery_rules: RecoveryRules | None = None,
        trial: MigrationDryRun | None = None,
        sharing: Sharing | None = None,
        trace: TraceFile | None = None,
        may_defer: bool = False,
        on_stop: Callable[[str], None] = lambda reason: None,
    ) -> None:
        context = transport.context
        disk = store if isinstance(store, GroupDisk) else None
        store = cast("Store | None", store)  # a `GroupDisk` has all that the parts use of a store
        self.program = program
        self.evaluator = evaluator
        self.transport = transport
        self.address = context.address
        self.log = context.log
        self.counters = context.counters
        self.founding = founding
        self.greetings = greetings
        self.generations = generations
        beginner = founding or greetings
        self.waiting = beginner.waiting if beginner else None
        """Takes the store of a restore, while the node waits with an empty disk."""
        self.latencies = latencies = Latencies()
        self.begun = False
        self.stopped: str | None = None
        """Why the node has stopped: "" if it was told to, None while it runs."""
        self.next_version = ""
        """The node has stopped because its log demands this version of the program."""
        self._on_stop = on_stop
        # A replica that stalls is suspected.  Other nodes, such as the workers of a stream, would
        # pay for indexes that their views may never read.
        evaluator.index_in_advance(INDEXED_IN_ADVANCE, founding is not None or disk is not None)

        # These functions break a dependency cycle.  Three parts of the node call a part that is
        # created after them.
        def send_early(frames: Frames) -> None:
            sender.send(frames)

        def on_synced() -> None:
            self.commits.on_disk_synced()

        def to_self(body: bytes) -> None:
            self.loop.own_rows_arrived(body)

        config = CoreConfig(
            context.directory,
            token_hex(4),
            has_disk=store is not None,
            send_early=send_early,
            resident=usual_room() if store is not None and disk is None else None,
            timer=time.monotonic,
            stepwise=trace is not None,  # the trace has a record for every tick
            recovery_rules=recovery_rules or RecoveryRules(),
            trial=trial,
            sharing=sharing or Sharing(),
            is_lent=evaluator.name == "engine",
            may_defer=may_defer,
            note=open_marker_file(store.path)
            if store and log_collections_named(program, STALL)
            else None,
        )
        self.core = core = Core(program, evaluator, config)
        recorder = (
            NodeTraceRecorder(trace, program, evaluator, context) if trace is not None else None
        )
        repair_files = RepairFiles(context.address, store.path if store else None)
        traffic = TrafficCounters(program, latencies)
        if disk is None:
            commits = CommitPipeline(core, store, context.counters, latencies.commit, on_synced)
        else:
            commits = GroupCommits(disk, core, context.counters, latencies.commit, on_synced)
            context.gate = commits.send_after_commit
        self.gate = commits
        """Holds back what the node says until it may leave."""
        self.sender = sender = FrameSender(transport, commits, traffic, recorder, to_self)
        self.upkeep = upkeep = StoreMaintenance(self, store, program.service, core.replica.erasures)
        self.commits = schedule = CommitSchedule(
            self, commits, sender, upkeep, context.counters, always_waits=trace is not None
        )
        self._repeats = Retransmitter(
            core, transport, sender, recorder, has_standing_sends(program), schedule
        )
        context.has_messages_in_memory = bool(core.delivery.settings.in_memory)
        self.observer = EventReporter(
            program, context, core, recorder, repair_files, self._switch_version
        )
        core.unreadable.on_new = self.observer.report_refused_rows
        if store is not None:
            core.recovery.dropped_rows.resume(SavedRows(store))
        self.loop = loop = TickLoop(
            self, context, core, schedule, sender, self._repeats, self.observer, latencies.tick
        )
        if isinstance(commits, GroupCommits):
            commits.loop = loop
        sender.on_undeliverable = loop.drop_undeliverable
        self.catch_up = CatchUpDriver(self, core, transport, (loop, schedule, sender), greetings)
        loop.on_comparison = self.catch_up.on_frame
        absorbing = AbsorbingPeers(
            self, evaluator, transport, sender, self._repeats.on_send, self.catch_up, bool(recorder)
        )
        loop.on_rejected = absorbing.withdraw
        context.kept = config.sharing.kept
        self._backlogs = NeedlessBacklogs(program, core, transport, schedule, self._repeats)
        self.admission = Admission(
            program, core, transport, upkeep, self._backlogs, loop.schedule_tick
        )
        loop.lacks_memory_for = self.admission.lacks_memory_for
        self.clients = clients = ClientRequests(
            program, values, self, loop, schedule, traffic, self.observer
        )
        self.administration = AdminRequests(
            program, self, loop, schedule, clients, upkeep, repair_files, recorder
        )
        sources = SourceRequests(program, evaluator, clients)
        sinks = SinkRequests(program, core, clients)
        core.recovery.dropped_rows.origin_of = sources.origin_of
        self.administration.sources = sources.status
        self.administration.sinks = sinks.status
        clients.verbs |= sources.verbs | sinks.verbs | self.admission.request_handlers
        self.copies = StoreCopyServer(context.address, upkeep)
        self.memory = MemoryMonitor(program, self, core, context, loop, self.admission)
        self.holds = BackupBarriers(self)
        clients.verbs |= self.administration.request_handlers
        if disk is None:  # otherwise the storage node has the store
            clients.verbs |= self.copies.request_handlers | self.holds.request_handlers
        context.loop = loop
        context.clients = loop.audience = clients
        if greetings is not None:
            greetings.rebuilds.progress_with = partial(self._delivery_progress, disk)
            greetings.on_retired = self.stop
        if generations is not None:
            generations.on_superseded = self.stop
            clients.verbs |= generations.request_handlers
        self._periodics = [
            PeriodicTimer(
                collection.period,
                partial(loop.on_timer, collection.name),
                partial(self.catch_up.holds_timer, collection.name),
            )
            for collection in program.collections
            if collection.kind == "periodic"
        ]

    def begin(self) -> None:
        """Load the durable tables and take the first tick, which inserts the program's facts."""
        self.begun = True
        if self.upkeep.store is not None:
            rows = self.upkeep.store.rows()
            if rows is not None:
                self.core.load(rows, self.loop.now(), self.upkeep.store)
            if self.core.config.resident is not None:
                self._backlogs.begin(self.upkeep.store)
        self.clients.hide_unread_outputs()
        transport = self.transport
        is_own_loop = isinstance(asyncio.get_running_loop(), EventLoop)
        if (
            is_own_loop
            and isinstance(transport, Transport)
            and len(transport.context.directory.nodes) > 1
        ):
            self.loop.busy.start(transport.inbound.welcomed)
        self.observer.trace_event("start")
        for periodic in self._periodics:
            periodic.start()
        self.catch_up.take_first_tick()
        self.administration.followers.resume_log_retention()
        if self.founding is not None:
            self.founding.begun = True
        self.clients.take_early_requests()
        if self.stopped is None:
            self._repeats.send_loaded_messages()

    def _delivery_progress(self, disk: GroupDisk | None, peer: str) -> Progress:
        """Return how far the durable channels have come with a peer.  Only the store can tell."""
        store = self.upkeep.store
        tables: DeliveryTables = {}
        oldest = self.core.delivery.unacknowledged().get(peer)
        if disk is not None:
            tables = disk.find_rows((SENT.name, TAKEN.name), peer)
        elif store is not None and (not self.begun or self.commits.commit_for_clients()):
            try:
                store.empty_journals()
                if not self.begun:
                    oldest, _ = next(store.queue_after(OUTBOX.name, peer, 0), (None, b""))
            except StoreError as fault:
                self.stop(f"cannot commit: {fault}")
            else:
                tables = store.lazy_rows()
        if self.begun or disk is None:  # `oldest` says all about the outbox
            tables = {name: rows for name, rows in tables.items() if name != OUTBOX.name}
        progress = progress_with(peer, tables, oldest)
        settings = self.core.delivery.settings
        takes_stored = read_channels(self.program) & settings.channels.keys() - settings.in_memory
        return progress if takes_stored else progress._replace(taken=0)

    def why_not_ready(self) -> str:
        """Return why this node should get no requests now, or ""."""
        if self.founding is not None and not self.founding.begun:
            return self.founding.waiting_reason()
        if self.greetings is not None and (why := self.greetings.why_not_ready()):
            return why
        if conflicts := self.transport.context.plan_conflicts:
            return min(conflicts.values())
        if self.core.replica.checksums.is_outvoted:
            return "this replica holds other rows than a majority; see `bloomish status`"
        return (
            self.core.replica.logs.why_not_ready(self.loop.now()) or self.catch_up.why_not_ready()
        )

    def stop(self, reason: str = "", logs_reason: bool = True) -> None:
        """Take no more ticks.  A reason means that the node has failed."""
        if self.stopped is None:
            self.commits.commit_before_stop(has_failed=bool(reason))
        if self.stopped is not None:  # also true if the commit above has failed
            return
        self.stopped = reason
        for periodic in self._periodics:
            periodic.stop()
        self._repeats.stop()
        self.catch_up.stop()
        self.loop.busy.stop()
        self.admission.close()
        if reason and logs_reason:
            self.log.error("%s", reason)
        self.observer.trace_event("stop", reason)
        self.clients.announce_stop(reason or f"{self.address} has been stopped")
        self._on_stop(reason)

    def _switch_version(self, version: str) -> None:
        self.next_version = version
        self.stop()

    async def close(self, timeout: float = 1.0, keep_store: bool = False) -> None:
        """Stop, wait up to `timeout` seconds until queued rows are sent, and close everything.

        With `keep_store`, whoever has given the node its store must close it.
        """
        self.stop()
        await self.transport.close(timeout)
        self.commits.close()
        self.upkeep.close(keep_store)
        self.evaluator.stopwatch.detach()
        if self.observer.recorder is not None:
            self.observer.recorder.file.close()
