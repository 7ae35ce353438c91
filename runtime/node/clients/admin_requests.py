"""Answers the requests of operators and of other replicas: status, checksums, replays."""

import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from typing import Any, cast

from bloomish import ir
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError
from bloomish.ir.pipe_collection_names import ACCEPT_STALE_KEYS
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import pack
from bloomish.runtime.network.node_status import (
    GroupStatus,
    LogStatus,
    MemoryStatus,
    SinkStatus,
    SourceStatus,
    Status,
)
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.continuous_backup_requests import BackupFollowers
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import UPDATE_MAXIMUM, send_reply
from bloomish.runtime.node.clients.request_handlers import ClientRequests, RequestHost
from bloomish.runtime.node.recovery.status_keys import add_recovery_keys
from bloomish.runtime.node.replica.divergence_repair import RepairFiles
from bloomish.runtime.node.replica.learners import INVITE, KEEP
from bloomish.runtime.node.replica.peer_requests import why_unreachable
from bloomish.runtime.node.safety_checks.disk_handshake import WITHOUT_ROWS
from bloomish.runtime.node.status.clock_status import clock_status
from bloomish.runtime.node.status.folder_status import folder_status
from bloomish.runtime.node.status.output_dedup_status import accept_gaps, output_dedup_status
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.node.status.store_loading_progress import LoadingNotices
from bloomish.runtime.node.status.stream_frontiers import frontier_statuses, late_row_counts
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.status.web_certificates import WebCertificates
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance
from bloomish.runtime.node.step.tick_loop import TickLoop
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.version import __version__


class AdminRequests:
    """Answers an operator's requests to one node: status queries and commands."""

    def __init__(
        self,
        program: ir.Program,
        node: RequestHost,
        loop: TickLoop,
        commits: CommitSchedule,
        clients: ClientRequests,
        upkeep: StoreMaintenance,
        repair_files: RepairFiles,
        recorder: NodeTraceRecorder | None,
    ) -> None:
        self._started = time.monotonic()
        self.running_tasks = Counter[str]()
        """For each task of a service: how many calls of its function are running."""
        self.checksum_seconds = 0.0
        """The processor time that the node has spent on checksums."""
        self.sources: Callable[[], list[SourceStatus]] = list
        """Returns the state of each partition of the node's sources."""
        self.sinks: Callable[[], list[SinkStatus]] = list
        """Returns the state of each of the node's sinks."""
        self.group: Callable[[], GroupStatus] | None = None
        """At a member of a group: returns what it knows of the replicated node."""
        self._program = program
        self._node = node
        self._loop = loop
        self._commits = commits
        self._clients = clients
        self._upkeep = upkeep
        self._repair_files = repair_files
        self._recorder = recorder
        self.followers = BackupFollowers(node, upkeep.store.path if upkeep.store else None)
        self._notices = LoadingNotices()
        self._web_certificates = WebCertificates()

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {
            "status": self._handle_status,
            "traffic": self._handle_traffic,
            "checksums": self._handle_checksums,
            "pause_logs": self._pause_logs,
            "why_not_ready": self._handle_why_not_ready,
            "rejected_rows": self._handle_rejected_rows,
            "dropped_rows": self._dropped_rows,
            "skip_groups": self._handle_skip_groups,
            "skipped_groups": self._handle_skipped_groups,
            "replay": self._handle_replay,
            "discard_unreadable": self._handle_discard_unreadable,
            "accept_stale_keys": self._handle_accept_stale_keys,
            "introduce": self._handle_disk_introduction,
            "greet": self._handle_peer_greeting,
            "accept_loss": self._handle_accept_loss,
            "check_loss": partial(self._handle_accept_loss, dry_run=True),
            "beginning": self._handle_bootstrap,
            "origin": self._handle_origin,
            "reach": self._handle_reachability,
            "learning": self._handle_learning,
            "loading": self._notices.take,
            "web_certificate": self._web_certificates.take,
            "withheld": self._log_withheld_error,
            **self.followers.request_handlers,
        }

    def table_sizes(self) -> dict[str, int]:
        """Return the number of rows in each table."""
        count = self._node.core.evaluator.count
        return {
            collection.name: count(collection.name)
            for collection in self._program.collections
            if collection.kind == "table"
        }

    def status(self) -> Status:
        """Return counters and queues, and whether the node has work to do."""
        import psutil  # takes long to import, and a node starts without it

        core = self._node.core
        transport = self._node.transport
        store = self._upkeep.store
        context = transport.context
        evaluator = core.evaluator
        credentials = context.credentials
        service = self._program.service
        usage = self._node.memory.usage
        sources = self.sources()
        peers = [entry for entry in transport.outbound.items() if entry[0] not in context.departed]
        if self._recorder is not None:
            context.counters.trace_records_lost = self._recorder.file.lost
        status: Status = {
            "address": context.address,
            "program": self._program.name,
            "evaluator": evaluator.name,
            "incarnation": context.incarnation,
            "tick": core.tick_number,
            "counters": context.counters.as_dict(),
            "queues": {peer: [len(out.queue), out.queued_bytes] for peer, out in peers},
            "unreachable": [peer for peer, out in peers if out.unreachable],
            "outstanding": {peer: out.outstanding for peer, out in peers},
            "received": transport.peer_positions(),
            "unacknowledged": list(core.delivery.unacknowledged()),
            "pending": self._loop.is_tick_pending or self._clients.unanswered_inserts > 0,
            "settled": self._loop.settled,
            "unanswered_inserts": self._clients.unanswered_inserts,
            "idle_seconds": self._loop.idle_seconds,
            "rejected_rows": len(core.recovery.rejected_rows.rows),
            "clients": self._clients.connection_count,
            "why_not_ready": self._node.why_not_ready(),
            "logs": [cast(LogStatus, asdict(log)) for log in core.replica.logs.log_states()],
            "undecided_seconds": core.replica.logs.undecided_seconds(self._loop.now()),
            "frontiers": frontier_statuses(self._program, evaluator, sources),
            "late_rows": late_row_counts(self._program, evaluator),
            "snapshot": core.replica.snapshots.status(),
            "suspended": sorted(core.recovery.suspended.views),
            "checksums": core.replica.checksums.sums,
            "checksum_seconds": self.checksum_seconds,
            "differences": core.replica.checksums.differences,
            "outvoted": core.replica.checksums.is_outvoted,
            "repairs": self._repair_files.status(),
            "backup": self.followers.status(),
            "certificate_days": credentials.days_left() if credentials else None,
            "service": service_status(evaluator, self.running_tasks) if service else None,
            "identity": context.origin.name,
            "guards": self._node.greetings.status() if self._node.greetings else None,
            "clock": clock_status(self._program, evaluator, time.time()),
            "uptime_seconds": time.monotonic() - self._started,
            "memory_bytes": psutil.Process().memory_info().rss,
            "memory_usage": cast(MemoryStatus, usage._asdict()) if usage else None,
            "memory_refusal": self._node.admission.shortage,
            "store_bytes": store.size if store is not None else 0,
            "erasure_bytes": self._upkeep.erasure_bytes,
            "disk_free_bytes": store.free_disk_bytes if store is not None else None,
        }
        if sources:
            status["sources"] = sources
        self._add_optional_keys(status)
        return status

    def _add_optional_keys(self, status: Status) -> None:
        """Add the keys that a status has only if there is something to report."""
        core = self._node.core
        context = self._node.transport.context
        rejected = core.recovery.rejected_rows.rows
        if of_logs := sum(row.collection in core.replica.logs.repeated for row in rejected):
            status["rejected_log_rows"] = of_logs
        add_recovery_keys(status, self._program, core.evaluator, core.recovery)
        if catch_up := self._node.catch_up.status():
            status["catch_up"] = catch_up
            status["pending"] |= core.catch_up.is_busy
        if backlogs := core.delivery.backlogs():
            status["backlogs"] = {peer: backlog[:2] for peer, backlog in backlogs.items()}
        shortage = self._node.admission.shortage
        if refusals := [why for why in self._node.admission.refusals() if why != shortage]:
            status["refusals"] = refusals
        if unreadable := core.unreadable.status():
            status["unreadable_rows"] = unreadable
        if context.plan_conflicts:
            status["plan_conflict"] = str(min(context.plan_conflicts.values()))
        if context.kept_plan:
            status["kept_plan"] = context.kept_plan
        if context.errors:
            status["errors"] = context.errors
        status["release"] = __version__
        if context.adopted:
            status["adopted"] = True
        if self._node.generations and (why := self._node.generations.refused_group_0):
            status["refused_group_0"] = str(why)
        if voice := output_dedup_status(self._program, core.evaluator):
            status["voice"] = voice
        if sinks := self.sinks():
            status["sinks"] = sinks
        if loading := self._notices.status():
            status["loading"] = loading
        if expiring := self._web_certificates.status():
            status["web_certificate_days"] = expiring
        if self.group is not None:
            status["group"] = self.group()
        if isinstance(self._upkeep.store, Store):  # a replicated node has no folder of its own
            status["folder"] = folder_status(self._upkeep.store)
        if overdue := self._upkeep.overdue_erasure_reason:
            status["overdue_erasure"] = overdue

    # -- requests

    def _handle_status(self, client: ClientConnection, request: int) -> None:
        send_reply(client, request, self.status())

    def _handle_traffic(self, client: ClientConnection, request: int) -> None:
        send_reply(client, request, self._clients.traffic.report_counts())

    def _handle_why_not_ready(self, client: ClientConnection, request: int) -> None:
        send_reply(client, request, self._node.why_not_ready())

    def _handle_reachability(self, client: ClientConnection, request: int, other: str) -> None:
        """Reply why this node cannot connect to another one, or ""."""
        why = why_unreachable(self._node.transport.context, other)
        self._clients.replies.reply_later(client, request, why)

    def _handle_learning(
        self, client: ClientConnection, request: int, input: str, rows: Sequence[Row]
    ) -> None:
        """Insert rows for the rules of `learners.py`.  Reply whether the log has these rules."""
        evaluator = self._node.core.evaluator
        names = (collection.name for collection in evaluator.program.collections)
        is_known = input in (name for name in names if name.endswith((INVITE, KEEP)))
        if is_known:
            evaluator.insert(input, rows)
            self._loop.schedule_tick()
        send_reply(client, request, is_known)

    def _log_withheld_error(
        self, client: ClientConnection, request: int, call: str, caller: str, error: str
    ) -> None:
        """Log an error that the HTTP API has hidden from a caller, but only with `--log-rows`."""
        if (context := self._node.transport.context).log_rows:
            line = " ".join(f"{call} of the caller {caller!r} has ended with: {error}".split())
            context.log.warning("%s", escape_control_characters(line))
        send_reply(client, request, None)

    def _handle_checksums(self, client: ClientConnection, request: int) -> None:
        send_reply(client, request, self._node.core.replica.checksums.sums)

    def _pause_logs(
        self, client: ClientConnection, request: int, goal: Sequence[int] | None
    ) -> None:
        try:
            stops = self._node.core.replica.checksums.pause_logs(goal)
        except ValueError as fault:
            raise RequestError(str(fault)) from fault
        self._loop.schedule_tick()
        send_reply(client, request, stops)

    def _handle_rejected_rows(self, client: ClientConnection, request: int, after: int) -> None:
        """Reply with the next page: rejected rows with numbers above `after`."""
        page: list[list[object]] = []
        size = 0
        for entry in self._node.core.recovery.rejected_rows.rows:
            if entry.number > after and size < UPDATE_MAXIMUM // 4:
                page.append([entry.number, entry.collection, entry.row, entry.tick, entry.reason])
                size += len(pack(page[-1]))
        send_reply(client, request, page)

    def _dropped_rows(self, client: ClientConnection, request: int, after: int) -> None:
        """Reply with the next page of the other rows that the node has dropped, from its memory."""
        page: list[Row] = []
        size = 0
        for dropped in self._node.core.recovery.dropped_rows.in_memory:
            if dropped.serial > after and size < UPDATE_MAXIMUM // 4:
                page.append(dropped.table_entry)
                size += len(pack(page[-1]))
        send_reply(client, request, page)

    def _handle_skip_groups(
        self, client: ClientConnection, request: int, collection: str, is_for_all: bool
    ) -> None:
        """Let windows close without their failing groups.  Reply whether any window fails."""
        has_begun = self._node.core.recovery.windows.begin_skipping(collection, is_for_all)
        self._loop.schedule_tick()
        send_reply(client, request, has_begun)

    def _handle_skipped_groups(self, client: ClientConnection, request: int) -> None:
        send_reply(client, request, self._node.core.recovery.windows.skipping_outcome())

    def _handle_replay(
        self, session: ClientSession, request: int, numbers: Sequence[int] | None
    ) -> None:
        """Replay rejected rows: put them into the next tick."""
        recovery = self._node.core.recovery
        rows = recovery.replay(numbers)
        send_reply(session, request, len(rows))
        for entry in rows:
            self._loop.on_insert(entry.collection, [entry.row])
        self._loop.schedule_tick()
        if self._upkeep.store is not None:  # it keeps the rows until their replay is committed
            self._loop.tick_now()
            if self._commits.commit_for_clients():
                self._loop.run_or_stop(partial(recovery.dropped_rows.after_replay, rows))

    def _handle_discard_unreadable(self, client: ClientConnection, request: int) -> None:
        """Drop the durable rows that this program cannot read.  Reply with their status."""
        unreadable = self._node.core.unreadable.status()
        self._node.core.discard_unreadable()
        self._loop.schedule_tick()
        send_reply(client, request, unreadable)

    def _handle_accept_stale_keys(
        self, session: ClientSession, request: int, collection: str
    ) -> None:
        """Forget the stale keys of a collection.  Reply as for an insert."""
        evaluator = self._node.core.evaluator
        if not any(one.name == ACCEPT_STALE_KEYS for one in evaluator.program.collections):
            raise RequestError("this node gets no changes, so it has no stale keys")
        rows = [(collection,)]
        evaluator.insert(ACCEPT_STALE_KEYS, rows)
        self._clients.reply_after_insert_tick(session, request, ACCEPT_STALE_KEYS, rows)
        self._loop.schedule_tick()

    def _handle_disk_introduction(
        self, client: ClientConnection, request: int, replica: str, disk: str
    ) -> None:
        """Tell another replica the name of this node's disk, and note the name of its disk."""
        if self._node.founding is None:
            raise RequestError("this node keeps no log")
        send_reply(client, request, self._node.founding.record_peer_disk(replica, disk))

    def _handle_peer_greeting(
        self, client: ClientConnection, request: int, peer: str, greeting: Mapping[str, Any]
    ) -> None:
        """Shake hands with a peer that may have no rows to send."""
        context = self._node.transport.context
        if context.directory.knows(peer):  # any other node learns from the reply what differs
            context.on_handshake(peer, {**greeting, WITHOUT_ROWS: True})
        send_reply(client, request, context.handshake_fields(peer))

    def _handle_accept_loss(
        self, client: ClientConnection, request: int, *, dry_run: bool = False
    ) -> None:
        """Let the node go on without its lost disk.  Reply whether it had lost one."""
        greetings = self._node.greetings
        if greetings is None or self._node.founding is not None:
            raise RequestError(
                "this node is a replica, and gets its rows back from the log",
                fix="leave out `--empty`",
            )

        async def accept() -> bool:
            if dry_run:
                return False
            if has_gaps := accept_gaps(self._program, self._node.core.evaluator):
                self._loop.schedule_tick()
            try:
                return await greetings.accept_disk_loss() or has_gaps
            except StoreError as fault:
                raise RequestError(str(fault)) from fault

        self._clients.replies.reply_later(client, request, accept())

    def _handle_bootstrap(
        self, client: ClientConnection, request: int, order: str, *more: Any
    ) -> None:
        """Answer a request about the founding of a log, or about a restore.

        The order "state" gets the reply "waiting", "founding" or "begun".  A node without a log
        replies "", unless the order has the argument True.  "version" gets the version of the
        program.  Any other order calls a method in `bootstrap_wait.py`.
        """
        founding = self._node.founding
        waiting = self._node.waiting
        if waiting is None or (founding is None and order == "state" and not any(more)):
            return send_reply(client, request, "")
        if order == "state":
            has_begun = (founding or self._node).begun
            state = "begun" if has_begun else "waiting" if waiting.is_on else "founding"
            return send_reply(client, request, state)
        if order == "version":
            return send_reply(client, request, waiting.version)
        actions: dict[str, Callable[..., Awaitable[None]]] = {
            "found": waiting.found_log,
            "take": waiting.receive_store_piece,
            "keep": waiting.verify_and_sync_store,
            "start": waiting.start,
        }
        if order not in actions:
            raise RequestError(f"unknown order {order!r}")

        async def obey() -> None:
            try:
                await actions[order](*more)
            except (BloomishError, OSError, TypeError) as fault:
                raise RequestError(str(fault)) from fault

        return self._clients.replies.reply_later(client, request, obey())

    def _handle_origin(self, client: ClientConnection, request: int) -> None:
        """Reply with the node's `Origin`.

        The WELCOME message also has it, but may have been sent before the cluster had an identity.
        """
        send_reply(client, request, self._node.transport.context.origin._asdict())
