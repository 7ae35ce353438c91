"""Starts a node from a cluster file, and runs it until it stops.

`bloomish node` does this in a process of its own, and `join` inside another program.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import resource
import signal
import socket
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from secrets import token_hex
from typing import TYPE_CHECKING, cast

from bloomish import ir
from bloomish.earlier_releases.copied_tables import copied_own_tables, lost_rows_warning
from bloomish.ir.errors import BloomishError
from bloomish.ir.inserted_waits import ORDER, inserted_paths
from bloomish.ir.kept_state import is_stored
from bloomish.ir.memoization import once_per_program
from bloomish.ir.service_structure import DRAWN_KEY, FOLDER_ORIGIN
from bloomish.programs.log.interface import (
    ADOPTED,
    FOUNDED,
    IDENTITY,
    NEW_DISK,
    OFFERS,
    RUNS,
    SUGGESTED,
)
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import make_evaluator, why_engine_is_unused
from bloomish.runtime.evaluate.garbage_collection import collect_regularly
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits, Primary
from bloomish.runtime.network.node_directory import HostPort
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.catch_up.merge_rules import Sharing, add_merge_rules, sharing_of
from bloomish.runtime.node.error_refusal import note_errors, tolerated_errors
from bloomish.runtime.node.group.initial_store import find_initial_store, require_no_group
from bloomish.runtime.node.group.member import (
    GroupMember,
    HostingCallbacks,
    require_compatible_rows,
)
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.group.storage_program import (
    ROLE,
    hosted_program,
    hosted_program_text,
    machine_independent_version_name,
)
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.plan_validation import require_plan_or_cluster, warn_of_gaps
from bloomish.runtime.node.recovery.node_recovery import RecoveryRules
from bloomish.runtime.node.replica.adopted_plan import adopt_choices
from bloomish.runtime.node.replica.backup_log_buffer import LogTail
from bloomish.runtime.node.replica.checksum_exchange import compare_periodically
from bloomish.runtime.node.replica.cluster_mode import unstated_race_remark, with_mode_of_node
from bloomish.runtime.node.replica.folder_origin import folder_origin
from bloomish.runtime.node.replica.inserted_mechanisms import mechanism_lines
from bloomish.runtime.node.replica.log_bootstrap import RETRY, LogBootstrap
from bloomish.runtime.node.replica.log_discovery import (
    log_collections_named,
    log_prefixes,
    membership_inputs,
    needs_founding,
)
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.node_plan import (
    load_for_start,
    load_node_program,
    load_with_kept_calls,
    replay,
)
from bloomish.runtime.node.replica.peer_requests import context_before_start
from bloomish.runtime.node.replica.plan_record import record_plan
from bloomish.runtime.node.replica.program_versions import (
    Version,
    open_version,
    switch_store,
)
from bloomish.runtime.node.replica.recorded_choices import record_choices
from bloomish.runtime.node.replica.sender_sessions import insert_start_rows
from bloomish.runtime.node.replica.snapshot_transfer import SnapshotTransfers
from bloomish.runtime.node.safety_checks.data_folder import require_own_folder
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import (
    clients_of,
    depends_on_own_disk,
    dispensable_receivers,
    fixed_rosters,
    needs_folder,
)
from bloomish.runtime.node.safety_checks.disk_handshake import DiskHandshake, SafetyRequirements
from bloomish.runtime.node.safety_checks.group_generations import GroupGenerations
from bloomish.runtime.node.safety_checks.plan_handshake import OtherChoices, PlanHandshake
from bloomish.runtime.node.safety_checks.stored_rosters import NO_GROWTH, check_rosters
from bloomish.runtime.node.status import store_loading_progress
from bloomish.runtime.node.status.clock_monitor import ClockMonitor, reference_clock_nodes
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.node.step.superseded_frames import superseded_channels
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.online_copy import ENDINGS
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace.secret_key_redaction import new_key, redact_log_record
from bloomish.runtime.trace.trace import TraceFile
from bloomish.targets.roles_and_nodes import Roles

if TYPE_CHECKING:
    from bloomish.runtime.node.status.http_endpoints import HttpServer

LINGER = 3.0
"""For how many seconds a process that has run tasks may outlive its node."""
LAST_WORDS = 0.1
"""For how many seconds a replica tries to send its queued rows before it switches versions."""
NEVER = 1e9
"""The period of a stopped timer, in seconds."""
DESCRIPTORS = 1 << 15
"""How many open files the process of a node asks for."""


@dataclass(frozen=True)
class NodeOptions:
    """The options of a node.  Everything else is in the cluster file."""

    data: Path | None = None
    """Folder of the durable tables."""
    version: str = ""
    """The version of the program that the log demands."""
    in_memory: bool = False
    """Durable tables may be lost when the node stops."""
    evaluator: str = "auto"
    seed: int = 0
    trace: str | None = None
    log_rows: bool = False
    """The log may show rows."""
    http: HostPort | None = None
    """Where to answer /health, /ready and /metrics."""
    task_loop: asyncio.AbstractEventLoop | None = None
    """Where the tasks of a service run, if not in the node's own event loop."""
    waits_for_founding: bool | None = False
    """Replicas with empty disks begin a log only when an operator says so.  Any other node with
    an empty disk begins only when all its peers have answered.  None lets the role decide."""
    has_cluster_plan: bool = False
    """Whether the node has taken the choices of its peers already."""
    is_drained: bool = False
    """Whether the node only finishes its work, for `bloomish migrate`.  The user's timers then
    never fire, and nobody looks for errors in its stored rules."""


Loaded = tuple[dict[str, tuple[str, ...]], Version]
"""The nodes of each role, and the program of a node with its Python functions."""


@dataclass
class UpgradeHandover:
    """What a replica prepares for the version that it offers, so that the switch is short."""

    old: tuple[ir.Program, Evaluator] | None = None
    """The running version.  The next version takes its rows from this one's memory."""
    store: Store | None = None
    """The store stays open across the switch.  So it is not checked again, and only changed tables
    are written."""
    trial: MigrationDryRun | None = None
    evaluator: tuple[Evaluator, RecoveryRules] | None = None
    """The evaluator of the new version, before its first tick."""
    transfers: SnapshotTransfers | None = None
    """The snapshots that the running node gives and takes as files."""
    tail: LogTail | None = None
    """The log entries that the previous version has kept for a backup."""
    has_installed: bool = False
    """Whether the previous node of this process stopped to install a snapshot."""
    running: Version | None = None
    """The version that the newest node of this process runs."""


def make_node(
    file: ClusterFile,
    name: str,
    options: NodeOptions,
    loaded: Loaded,
    on_stop: Callable[[str], None] = lambda reason: None,
    logs: Sequence[tuple[str, ...]] = (),
    handover: UpgradeHandover | None = None,
    needs: SafetyRequirements | None = None,
    disk: GroupDisk | None = None,
) -> Node:
    """Return a node of a cluster, ready to begin.  Raise BloomishError if that is impossible.

    `logs` has the replicas of each role that keeps a log.  `handover` brings what the previous node
    of this process has prepared, and receives what this node prepares for the next one.  With
    `needs`, the node compares its disk and its rosters with those of its peers.  A replicated node
    runs on the `disk` of its group.
    """
    declared, newest = loaded
    restarts = handover is not None
    handover = handover or UpgradeHandover()
    prepared = None
    if disk is not None:
        version = newest
        store = cast("Store | None", disk)
    elif handover.store is None:
        version, store = _open_store(newest, name, options, bool(file.spec.coordinate))
    else:
        version = newest
        prepared = handover.evaluator
        store = _take_over_store(handover, newest)
    program = version.program
    handover.running = version
    process = name if disk is None else disk.path.stem
    context = ConnectionContext(
        name,
        replace(file.directory, groups=needs.groups if needs else frozenset()),
        time.time_ns() // 1_000_000,
        ConnectionLimits(**file.limits),  # type: ignore[arg-type]
        Credentials.from_folder(file.tls, process) if file.tls else None,
        log_rows=options.log_rows,
    )
    context.kept_plan = newest.remark
    context.dispensable = needs.dispensable if needs else frozenset()
    if disk is not None:
        context.primary = Primary(disk.term, process)

    def sharing_in(rules_version: Version) -> Sharing:
        others = needs.other_programs if needs else ()
        return sharing_of(rules_version.program, name, declared, others, disk is not None)

    def evaluator_of(rules_version: Version) -> tuple[Evaluator, RecoveryRules]:
        with_rules = partial(add_runtime_rules, folds=False) if options.trace else _shared_rules
        rules, recovery_rules = with_rules(rules_version.program)
        shared = sharing_in(rules_version)
        variant = [table.label for table in shared.tables] + ["traced"] * bool(options.trace)
        made = make_evaluator(
            add_merge_rules(rules, shared),
            rules_version.externals,
            node=name,
            rosters=declared,
            seed=options.seed,
            which=options.evaluator,
            plans=PlanCache(declared, " ".join([rules_version.name, *variant])),
        )
        return made, recovery_rules

    evaluator, recovery_rules = prepared or evaluator_of(version)
    handover.trial = trial = MigrationDryRun.for_upgrade(version, newest, evaluator)
    if version is not newest:
        handover.old = (program, evaluator)
        handover.store = store
        handover.evaluator = evaluator_of(newest)
    # A service keeps reporting its changes even without a store, because watched queries need them.
    # So does a storage node, whose member waits for its commits.
    if store is None and program.service is None and not hosted_program_text(program):
        evaluator.keep_to_itself()
    is_empty = store is None or store.is_new
    insert_start_rows(program, evaluator, time.time(), token_hex(8) if is_empty else "")
    if any(collection.name == DRAWN_KEY for collection in program.collections):
        evaluator.insert(DRAWN_KEY, [(new_key(),)])
        context.log.addFilter(redact_log_record)
    if store and any(collection.name == FOLDER_ORIGIN for collection in program.collections):
        evaluator.insert(FOLDER_ORIGIN, [(folder_origin(store.path),)])
    if ORDER in inserted_paths(program):
        from bloomish.analysis.streams.time_order_fold import why_not_folded

        if why := why_not_folded(program):
            context.log.info("the order of time takes a tick for each row of a key: %s", why)
    if version is not newest:
        context.log.info(
            "this replica goes on with the old rules until all replicas have the new version (%s)",
            newest.name,
        )
    if (copied := copied_own_tables(program)) and not is_empty:
        context.log.warning("%s\n  help: %s", *lost_rows_warning(copied))
    for input, offered in ((RUNS, version), (OFFERS, newest)):
        for collection in membership_inputs(program, input):
            evaluator.insert(collection, [(offered.name,)])
    replicas = next(names for names in declared.values() if name in names)
    founding = None
    greetings = None
    generations = None
    waits = bool(options.waits_for_founding)
    if membership_inputs(program, NEW_DISK):
        founding = LogBootstrap(context, replicas, store, version.name, logs, waits)
    transport = Transport(context)
    if needs is not None:
        has_log = founding is not None
        expected = machine_independent_version_name(version) if waits else ""
        context.greeter = greetings = DiskHandshake(context, store, needs, has_log, waits, expected)
        greetings.on_loss = transport.disconnect_peers
        greetings.on_primary = transport.follow_primary
        if founding is not None and (service := program.service) and service.partition:
            generations = GroupGenerations(context, store, service, evaluator, founding, waits)
            generations.on_raised = transport.disconnect_role
            context.greeter = generations
        elif file.spec.coordinate and (newest.hosted or version).program.service is None:
            asks = is_empty and disk is None and not options.has_cluster_plan
            planned = hosted_program(version, newest.hosted) if newest.hosted else version
            planned = replace(planned, kept=newest.kept, seals=newest.seals)
            context.greeter = PlanHandshake(
                context, greetings, planned, asks, newest, file.has_default_mode
            )
    is_coordinated = bool(file.spec.coordinate and program.service is None and not newest.hosted)
    node = Node(
        _for_a_drain(program) if options.is_drained else program,
        evaluator,
        transport,
        values=version.values,
        store=store,
        founding=founding,
        greetings=greetings,
        generations=generations,
        recovery_rules=recovery_rules,
        trial=trial,
        sharing=sharing_in(version),
        trace=TraceFile(options.trace, context.log.error) if options.trace else None,
        may_defer=is_coordinated and disk is None,
        on_stop=on_stop,
    )
    if isinstance(context.greeter, PlanHandshake):
        node.clients.verbs |= context.greeter.request_handlers
    if is_coordinated:
        node.sender.superseded = superseded_channels(program)
    handover.tail = node.core.replica.tail = handover.tail or node.core.replica.tail
    if restarts:
        handover.transfers = SnapshotTransfers.enable(node, version.values, handover.has_installed)
        handover.has_installed = False
    return node


def _for_a_drain(program: ir.Program) -> ir.Program:
    """Return a program in which only the timers of protocols fire, and backlogs arrive in order.

    Otherwise a whole backlog would share one tick, and its rows would race with each other.
    """
    protocols = tuple(f"{guard.scope}." for guard in program.guards)

    def calmed(collection: ir.Collection) -> ir.Collection:
        if collection.kind == "channel" and collection.durable:
            return replace(collection, fifo=True)
        is_users = collection.kind == "periodic" and not collection.name.startswith(protocols)
        return replace(collection, period=NEVER) if is_users else collection

    return replace(program, collections=tuple(map(calmed, program.collections)))


def _take_over_store(handover: UpgradeHandover, newest: Version) -> Store:
    """Return the store of the previous version, with its tables converted to the newest one."""
    old = handover.old
    store = handover.store
    migrate = (handover.trial or newest).switched
    assert old is not None and store is not None
    handover.old = handover.store = handover.evaluator = handover.trial = None
    try:
        switch_store(store, *old, newest, migrate)
    except StoreError as fault:
        store.close()
        raise BloomishError(str(fault)) from fault
    return store


_shared_rules = once_per_program(add_runtime_rules)
"""Cached, so that the nodes of one process get the same rules, and therefore share one plan."""


def _open_store(
    newest: Version, name: str, options: NodeOptions, is_coordinated: bool
) -> tuple[Version, Store | None]:
    """Return the version of the program that the node runs, and the store of its durable tables.

    A plan may give a node durable channels and a serial queue.  It still starts without a folder.
    """
    program = newest.program
    if not any(collection.durable for collection in program.collections):
        return newest, None
    if options.data is not None:
        path = options.data / f"{name}.sqlite"
        try:
            running, store = open_version(path, name, newest, options.version)
            record_choices(store, running, newest)
            record_plan(store, newest)
            return running, store
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
    if options.in_memory or not any(map(is_stored, program.collections)):
        return newest, None
    if is_coordinated and not needs_folder(program):
        logging.getLogger("bloomish.coordination").warning(
            "%s keeps its unsent messages in memory, so a crash may lose them\n"
            "  help: add `--data DIR` (`data=` in Python)",
            name,
        )
        return newest, None
    raise BloomishError(
        f"{name} has durable tables, and no folder to keep them in",
        fix="add `--data DIR` (`data=` in Python), or `--in-memory` (`in_memory=True`) if they "
        "may be lost",
    )


async def start_node(node: Node, clocks: ClockMonitor | None = None) -> None:
    """Let a node take its first tick.  A new replica first finds out whether it founds its log.

    The node must already be listening, because the other replicas ask it the same question.
    """
    plans = node.transport.context.greeter
    if isinstance(plans, PlanHandshake):
        await plans.ask_peers()
    if node.founding is not None and not node.founding.begun:
        explaining = asyncio.create_task(node.founding.log_waiting_reason())
        try:
            await _found_or_join(node, node.founding)
        finally:
            explaining.cancel()
        if isinstance(plans, PlanHandshake) and not node.founding.founds_log:
            await plans.ask_peers()  # a replica of the log may have started only now
    if node.greetings is not None:
        await node.greetings.before_first_tick()
        await _stop_if_restored(node)
    if clocks is not None:
        await clocks.before_first_tick()
    if node.generations is not None:
        await node.generations.before_first_tick()
        node.clients.serves_only_own_process = node.generations.checks_commits
    try:
        node.begin()
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    _read_identity(node)
    if node.generations is not None and node.generations.checks_commits:
        assert isinstance(node.transport, Transport)
        await node.generations.require_all_commits(node.transport)
        node.clients.serves_only_own_process = False
        node.clients.take_early_requests()


async def _stop_if_restored(node: Node) -> None:
    if node.waiting is not None and node.waiting.restored:
        node.stop()
        await asyncio.Future()  # wait until cancelled: a new node starts with the restored store


async def _found_or_join(node: Node, founding: LogBootstrap) -> None:
    """Find out whether a replica with an empty disk founds or joins its log; tell the rules."""
    await founding.waiting.wait()
    await _stop_if_restored(node)
    if await founding.is_founder():
        for name in log_collections_named(node.program, FOUNDED):
            node.evaluator.insert(name, [(node.transport.context.identity, founding.salt)])
        return
    from bloomish.runtime.node.status import health  # takes long to import

    for name in log_collections_named(node.program, NEW_DISK):
        node.evaluator.insert(name, [(founding.disk,)])
    fix = health.lost_disk_fix if founding.is_member else health.non_member_fix
    node.log.warning(
        "this replica has an empty disk, so it has no vote until it is a member of the log"
        "\n  help: %s",
        fix(node.address),
    )


def _read_identity(node: Node) -> None:
    """Take the identity from the first log, and close the connections of other clusters."""

    def stored(table: str) -> str:
        names = log_collections_named(node.program, table)
        rows = node.evaluator.contents(names[0]) if names else []
        return str(rows[0][0]) if rows else ""

    context = node.transport.context
    if context.identity == "":  # also after `data import`, which brings only the tables
        context.identity = stored(IDENTITY)
        context.adopted = stored(ADOPTED)
    if isinstance(node.transport, Transport):
        node.transport.close_foreign_connections()


async def _adopt_identity(node: Node) -> None:
    """Let a cluster that has begun without an identity take one through its log."""
    founding = node.founding
    context = node.transport.context
    inputs = log_collections_named(node.program, SUGGESTED)
    if founding is None or not (founding.may_adopt and inputs) or context.origin.name != "":
        return
    node.evaluator.insert(inputs[0], [(await founding.identity_to_adopt(),)])
    node.loop.schedule_tick()
    while not context.origin.name:
        await asyncio.sleep(RETRY)
        _read_identity(node)


async def serve_node(
    file: ClusterFile, name: str, options: NodeOptions, open_listener: Callable[[], socket.socket]
) -> int:
    """Run a node until SIGTERM, Ctrl-C or a failure.  Return the exit status of its process."""
    loop = asyncio.get_running_loop()
    told_to_stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, told_to_stop.set)
    _raise_open_file_limit()
    collect_regularly()
    running_tasks: list[Counter[str]] = []

    def on_start(node: Node) -> None:
        running_tasks.append(node.administration.running_tasks)
        _freeze_gc_objects(node)

    with open_listener() as listener:
        gc.disable()  # almost everything that is made here stays as long as the node
        file = await with_mode_of_node(file, name, options.data)
        reason = await run_until_stopped(file, name, options, listener, told_to_stop, on_start)
        status = 1 if reason else 0
    if any(running_tasks):
        _end_process_soon(status)
    return status


def _end_process_soon(status: int) -> None:
    """End the process after `LINGER` seconds, even if threads or coroutines of tasks still run."""
    timer = threading.Timer(LINGER, os._exit, (status,))
    timer.daemon = True
    timer.start()


def _raise_open_file_limit() -> None:
    """Raise the limit of open files, which most systems set to 1,024, as far as is allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(ValueError, OSError):
        most = DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, DESCRIPTORS)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, most), hard))


def _freeze_gc_objects(node: Node) -> None:
    """Exempt all objects that exist so far from garbage collection."""
    gc.freeze()
    gc.enable()


class _MonitoringEndpoint:
    """The HTTP server of a node, if it has one.  Its port stays open while the node restarts."""

    def __init__(self, address: HostPort | None) -> None:
        self._address = address
        self._server: HttpServer | None = None

    @contextmanager
    def serving(self, node: Node) -> Iterator[None]:
        """Answer for a node while it runs."""
        if self._server is not None:
            self._server.attach_node(node)
        elif self._address is not None:
            from bloomish.runtime.node.status import (
                http_endpoints,  # takes long to import, and few need it
            )

            self._server = http_endpoints.HttpServer(node, *self._address)
        yield
        if self._server is not None:
            self._server.pause()

    def close(self) -> None:
        """Close the port."""
        if self._server is not None:
            self._server.close()


async def run_until_stopped(
    file: ClusterFile,
    name: str,
    options: NodeOptions,
    listener: socket.socket,
    told_to_stop: asyncio.Event,
    starts: Callable[[Node], None],
    program: tuple[Roles, Version] | None = None,
) -> str:
    """Run a node until it stops, and return why: "" if it was told to.

    If the log demands another version of the program, the node starts again with it.  It also does
    that with a snapshot that has come as a file.  Each time, `starts` gets the node before it
    begins.  The caller may have loaded the `program` already.
    """
    # Load the program only once, because somebody may replace its files while the node runs.
    declared, newest = program or await load_for_start(file, name, options.data)
    if not options.has_cluster_plan:
        await require_plan_or_cluster(file, name, options.data, declared, newest)
        warn_of_gaps(name, newest.gaps or ())
        for line in mechanism_lines([(newest.hosted or newest).program]):
            logging.getLogger("bloomish.coordination").info("%s", line)
    if remark := unstated_race_remark(declared.target):
        logging.getLogger("bloomish.coordination").warning("%s %s", name, remark)
        newest = replace(newest, remark=remark)
    loaded = dict(declared.rosters), newest
    logs = [
        tuple(role.nodes) for role in declared.roles if role.nodes and log_prefixes(role.program)
    ]
    role = declared.role_of_node(group := declared.node_of_process(name))
    if options.waits_for_founding is None:
        waits_by_default = options.data is not None and needs_founding(declared, role)
        options = replace(options, waits_for_founding=waits_by_default)
    running = newest.hosted or newest  # a store may keep more coordination than `role` has
    others = tuple(other.program for other in declared.roles if other is not role)
    sharing = sharing_of(running.program, group, declared.rosters, others, bool(role.groups))
    # A log grows without a restart, so `members add` refuses a new replica instead.
    is_closed = sharing.stranded and not log_prefixes(running.program)
    needs = SafetyRequirements(
        depends_on_own_disk(role.program) or depends_on_own_disk(running.program),
        fixed_rosters(declared, role),
        frozenset(declared.groups),
        name in clients_of(declared) and not needs_folder(running.program),
        frozenset() if running.kept.commands else dispensable_receivers(declared, role),
        {NO_GROWTH + role.name: sorted(role.nodes)} if is_closed else {},
        others,
        bool(sharing.own_entries),
        bool(sharing.tables or sharing.stranded or sharing.own_entries),
        bool(sharing.counts_at),
    )
    if role.groups:
        loaded = ({ROLE: role.groups[group]}, newest)
        logs = [role.groups[group]]
    if options.data is not None:
        require_own_folder(options.data, name, declared.process_names)
        stored = {**needs.rosters, **needs.closed}
        check_rosters(store := options.data / f"{name}.sqlite", stored, sharing.stranded)
        if newest.hosted:
            check_rosters(options.data / f"{group}.sqlite", stored, sharing.stranded)
            if not options.has_cluster_plan:  # a node takes that plan only with an empty store
                require_compatible_rows(store, newest.hosted)
        else:
            require_no_group(options.data, name, declared.process_names)
    own_store = options.data and options.data / f"{name}.sqlite"
    errors = [] if options.is_drained else tolerated_errors(declared, role, own_store)
    load_kept = cache(partial(load_with_kept_calls, file, name, newest))

    def can_load(version: str) -> bool:
        kept = load_kept() if version != newest.name else None
        return kept is not None and kept[1].name == version

    handover = UpgradeHandover()
    stopped = asyncio.Event()
    begun: Callable[[], object] = tuple
    with closing(_MonitoringEndpoint(options.http)) as watching:
        while True:
            stopped.clear()
            own = options
            if role.groups:  # members are not traced, and a seed shows that a group is not empty
                waits = (
                    options.waits_for_founding and find_initial_store(options.data, group) is None
                )
                own = replace(options, trace=None, waits_for_founding=waits)
            if options.data is not None and handover.store is None:
                await _announce_loading(file, name, options.data)
            node = make_node(
                file, name, own, loaded, lambda _: stopped.set(), logs, handover, needs
            )
            node.transport.context.errors = [f"{one}\n{one.how_to_ignore}" for one in errors]
            if isinstance(node.upkeep.store, Store):
                note_errors(node.upkeep.store, errors)
            node.observer.can_load = can_load
            empty = node.evaluator.snapshot()
            starts(node)
            member = None
            if newest.hosted and handover.running:
                hosted = hosted_program(handover.running, newest.hosted)
                hosting = _hosting_callbacks(file, declared, group, options, hosted, needs)
                member = GroupMember(node, hosting)
            with watching.serving(node):
                ends = (told_to_stop, stopped)
                try:
                    await _run_node(node, declared, newest, options, listener, ends, begun, member)
                except OtherChoices as found:
                    node.stop("", logs_reason=False)
                    await node.close()
                    if found.record:
                        program = replay(found.record, declared.target.as_written(), file, name)
                    else:
                        program = adopt_choices(file, name, (declared, newest), found.peers)
                    break
                except BloomishError as refusal:  # it must not begin, and its process may go on
                    node.stop(str(refusal), logs_reason=False)  # the caller reports it
                    await node.close()
                    raise
            if (transfers := handover.transfers) is not None:
                transfers.cancel()
            if node.waiting and node.waiting.restored and not told_to_stop.is_set():
                await node.close(LAST_WORDS)
                node.waiting.install_restored_store(group)
                node.log.info("this node starts with the store of a restore")
                if newest.planned or newest.program.service:  # that store may keep other rules
                    if file.has_default_mode:
                        unstated = replace(file, spec=replace(file.spec, coordinate=None))
                        file = await with_mode_of_node(unstated, name, options.data)
                    program = load_node_program(file, name, options.data)
                    is_same = program[1].name == newest.name and program[1].kept == newest.kept
                    if not (is_same and (file.spec.coordinate or newest.program.service)):
                        break
                handover = UpgradeHandover()
                continue
            if transfers is not None and transfers.arrived is not None:
                await node.close(LAST_WORDS, keep_store=True)
                transfers.install_received_store()
                if node.stopped or told_to_stop.is_set():
                    return node.stopped or ""
                # Free the old rows, or both states would be in memory.
                node.evaluator.restore(empty)
                options = replace(options, version="")
                handover = UpgradeHandover(has_installed=True)
                begun = tuple
                continue
            goes_on = bool(node.next_version) and not told_to_stop.is_set()
            keeps_store = goes_on and node.next_version == newest.name
            await node.close(
                LAST_WORDS if goes_on else 1.0, keeps_store and handover.store is not None
            )
            if not goes_on:
                return node.stopped or ""
            if can_load(node.next_version):
                node.log.info("this replica keeps the free calls of its service, like the others")
                program = load_kept()
                break
            node.log.info("all replicas switch to another version of the program")
            options = replace(options, version=node.next_version)
            handover = handover if keeps_store else UpgradeHandover(tail=handover.tail)
            # Pending timers keep the node alive for a while.  This frees its rows at once.
            begun = partial(node.evaluator.restore, empty)
    options = replace(options, has_cluster_plan=True)
    return await run_until_stopped(file, name, options, listener, told_to_stop, starts, program)


async def _announce_loading(file: ClusterFile, name: str, data: Path) -> None:
    """Tell the other nodes that this one will be silent while it checks and loads its store."""
    size = 0
    for ending in ENDINGS:
        with suppress(OSError):  # opening the store will report it
            size += (data / f"{name}{ending}").stat().st_size
    if size >= store_loading_progress.LARGE:
        context = context_before_start(file, name)
        await store_loading_progress.announce_loading(context, store_loading_progress.STORE, size)


def _hosting_callbacks(
    file: ClusterFile,
    declared: Roles,
    name: str,
    options: NodeOptions,
    version: Version,
    needs: SafetyRequirements,
) -> HostingCallbacks:
    """Return how a member runs a version of the replicated node `name`."""
    role = declared.role_of_node(name)
    loaded = dict(declared.rosters), version

    def make(disk: GroupDisk, on_stop: Callable[[str], None]) -> Node:
        return make_node(file, name, options, loaded, on_stop, needs=needs, disk=disk)

    async def run(node: Node, ended: asyncio.Event, begun: Callable[[], None]) -> None:
        await _run_node(node, declared, version, options, None, (ended,), begun)

    return HostingCallbacks(name, role.groups[name], version, options.data, make, run)


async def _run_node(
    node: Node,
    declared: Roles,
    newest: Version,
    options: NodeOptions,
    listener: socket.socket | None,
    events: Sequence[asyncio.Event],
    begun: Callable[[], object],
    member: GroupMember | None = None,
) -> None:
    """Run a node until one of the `events` is set.

    The listener stays open, so a restart refuses no client.  A hosted node has none, and gets its
    connections from the storage node.  A storage node has a `member`.
    """
    loop = asyncio.get_running_loop()
    assert isinstance(node.transport, Transport)
    if listener is not None:
        await node.transport.listen(listener.dup())
    ends = [loop.create_task(event.wait()) for event in events]
    clocks = ClockMonitor(node, [] if member else reference_clock_nodes(declared, node.address))
    working = [loop.create_task(clocks.run()), loop.create_task(node.memory.run())]
    beginning = loop.create_task(start_node(node, clocks))
    try:
        await asyncio.wait([beginning, *ends], return_when=asyncio.FIRST_COMPLETED)
        if beginning.done():
            beginning.result()  # raises what went wrong
            begun()
            if listener is not None:
                if why := why_engine_is_unused(options.evaluator):
                    node.log.info("%s", why)
                node.log.info("ready on %s:%s", *listener.getsockname()[:2])
                if (store := node.upkeep.store) is not None:
                    done = store_loading_progress.announce_loading(
                        node.transport.context, store_loading_progress.DONE, store.size
                    )
                    working.append(loop.create_task(done))
            working += [loop.create_task(member.run())] if member else []
        else:
            beginning.cancel()
        working += [
            *_start_tasks(node, newest, options.task_loop),
            loop.create_task(_adopt_identity(node)),
        ]
        working.append(loop.create_task(compare_periodically(node)))
        if node.greetings is not None:
            working.append(loop.create_task(node.greetings.handshake_with_remaining_peers()))
        if isinstance(plans := node.transport.context.greeter, PlanHandshake):
            working.append(loop.create_task(plans.compare_with_late_peers()))
        if node.generations is not None:
            working.append(loop.create_task(node.generations.greet_periodically()))
        if node.generations is not None and node.generations.checks_commits:
            guarding = node.generations.stop_if_commits_are_forgotten(node.transport)
            working.append(loop.create_task(guarding))
        try:
            with nullcontext() if listener is None else _native_steps(node):
                await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        except Exception:  # under `join`, the node would go on, and nobody would see the error
            node.stop(f"the native loop ended in a bug of bloomish:\n{traceback.format_exc()}")
    finally:
        for task in (beginning, *ends, *working):
            task.cancel()
        await asyncio.gather(*working, return_exceptions=True)


def _native_steps(node: Node) -> AbstractContextManager[None]:
    if node.evaluator.name != "engine" or not node.begun:
        return nullcontext()
    from bloomish.runtime.node.step.native_loop import native_steps  # needs the engine

    return native_steps(node)


def _start_tasks(
    node: Node, newest: Version, loop: asyncio.AbstractEventLoop | None
) -> list[asyncio.Task[None]]:
    """Begin to run the tasks of a service, if it has any."""
    service = node.program.service
    if service is None or all(operation.kind != "task" for operation in service.operations):
        return []
    # These take long to import, and few need them.
    from bloomish.runtime.client.local_connection import local_connection, run_in_loop
    from bloomish.runtime.client.service.task_runner import run_tasks

    assert isinstance(node.transport, Transport)
    functions = newest.externals.functions
    running = node.administration.running_tasks
    dial = partial(local_connection, node.transport, loop=loop and asyncio.get_running_loop())
    tasks = run_tasks(dial, service, functions, running, node.log, node.transport.context.log_rows)
    return [asyncio.create_task(run_in_loop(loop, tasks))]
