"""Starts, supervises and stops the node processes of a running cluster.

Each process runs `bloomish node` with a cluster file that is written for it. `launch` returns when
all nodes answer. A process that dies is reported or restarted; no process outlives the cluster.

Every user of a machine can reach its ports. So a cluster without TLS gets a secret, which is only
in its cluster files.
"""

import asyncio
import logging
import math
import re
import secrets
import signal
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Literal

from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    missing_coordination_warning,
)
from bloomish.ir.errors import BloomishError
from bloomish.output_files import PRIVATE, replace_file, resolve_links
from bloomish.programs.log.interface import ADD, DISK
from bloomish.runtime.client.client import RemoteNode, RequestFailed, connect
from bloomish.runtime.network.cluster_file import ClusterFile, absolute_target
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.node.group.storage_program import LOG
from bloomish.runtime.node.plan_validation import load_validated_target, require_complete_plan
from bloomish.runtime.node.replica.cluster_mode import mode_of_stores, with_mode
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.plan_record import recorded_target
from bloomish.runtime.node.status.group_status import hosted_nodes, primary_by_node
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.runtime.operate.cluster.launcher import (
    Launcher,
    LocalProcesses,
    NodeProcess,
    NodeSlot,
)
from bloomish.runtime.operate.cluster.quiescence import QuiescenceDetector
from bloomish.runtime.operate.overwrite_guard import TRACE, file_prefix_test, require_replaceable
from bloomish.runtime.trace.table_changes import (
    column_names,
    generated_collections,
    replicated_tables,
    user_inputs,
)
from bloomish.runtime.trace.trace import RunRecord, TraceFile
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import Roles, target_roles
from bloomish.targets.target_spec import TargetSpec

log = logging.getLogger("bloomish.cluster")

State = Literal["starting", "running", "stopped", "dead"]
Restart = Literal["never", "on-failure"]
Routes = Callable[[str, Directory], Directory]
"""A function that takes a node's name and the cluster's directory, and returns the directory
through which that node reaches the others.
"""
PROGRESS_SECONDS = 10.0
"""Seconds between two progress reports of a slow start."""
BACKOFF_FIRST, BACKOFF_LAST = 0.1, 30.0
"""Seconds before a node that keeps dying is started again. The wait doubles each time."""
STABLE = 60.0
"""A node that has run for this many seconds is restarted at once when it dies."""
ASK_AGAIN = 0.5
"""Seconds between two requests to make a replica a member again after it has moved."""


@dataclass(frozen=True)
class LaunchSettings:
    """How to run a cluster; `launch` explains the fields."""

    evaluator: str = "auto"
    seed: int = 0
    data: Path | None = None
    trace: Path | None = None
    cluster_file: Path | None = None
    tls: Path | None = None
    restart: Restart = "never"
    limits: Mapping[str, float] = field(default_factory=dict)
    report: Callable[[str], None] = log.warning
    check: bool = True
    launcher: Launcher = field(default_factory=LocalProcesses)
    routes: Routes = lambda node, directory: directory
    log_rows: bool = False
    in_memory: bool = False


@dataclass
class Member:
    """One node of the cluster."""

    name: str
    place: NodeSlot
    state: State = "starting"
    process: NodeProcess | None = None
    client: RemoteNode | None = None
    """The supervisor's own connection to the node."""
    starts: int = 0
    """How many processes of this node have been started."""
    reason: str = ""
    """Why the node died."""
    has_moved: bool = False
    """Whether the node has ever changed its address."""
    returning: bool = False
    """Whether the node has died and is being restarted."""
    started: float = 0.0
    """When the node last began to run."""
    wait: float = 0.0
    """Seconds before the next restart."""


class RunningCluster:
    """Supervisor of the nodes' processes; `launch` creates it."""

    def __init__(self, declared: Roles, settings: LaunchSettings) -> None:
        self.roles = declared
        self.members: dict[str, Member] = {}
        secret = secrets.token_hex(24) if settings.tls is None else ""
        self.directory = Directory(f"{declared.name} {secrets.token_hex(8)}", secret=secret)
        self.deaths: list[str] = []
        self._settings = settings
        self._closing = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()
        self._changed = asyncio.Condition()
        self._told = b""
        """What this run has written into the cluster file for clients."""
        self._temporary: TemporaryDirectory[str] | None = None

    @property
    def data(self) -> Path | None:
        """The folder of the stores.  If it is None, the nodes keep all rows in memory."""
        return self._settings.data

    # -- starting

    async def start(self) -> None:
        """Start every node and wait until all answer."""
        if isinstance(self._settings.cluster_file, Path):
            require_generated_cluster_file(self._settings.cluster_file)
        names = self.roles.process_names
        if not (self.data and any(_has_store(self.data, name) for name in names)):
            require_complete_plan(self.roles.target, "a new cluster")
        self._start_trace()
        self._make_temporary_folder()
        data = self.data
        try:
            async with asyncio.TaskGroup() as group:
                for role in self.roles.roles:
                    is_durable = role.durable or bool(role.groups)
                    for name in role.process_names:
                        keeps_data = data is not None and (is_durable or _has_store(data, name))
                        group.create_task(self._place_node(name, keeps_data))
            for name in self.roles.process_names:
                self.directory.nodes[name] = self.members[name].place.address
            self._distribute_addresses()
            async with asyncio.TaskGroup() as group:
                for member in self.members.values():
                    group.create_task(self._start_process(member))
                # The check takes no longer than the processes take to start.
                if self._settings.check:
                    group.create_task(self._report_missing_coordination())
            if self._settings.data is not None or self.roles.groups:
                await self._wait_for_version_switch()
        except BaseExceptionGroup as faults:
            await self.stop()
            raise faults.exceptions[0] from None
        except BaseException:
            await self.stop()
            raise
        self._write_client_file()

    def _make_temporary_folder(self) -> None:
        """Let the nodes of this machine keep their rows if they are killed."""
        settings = self._settings
        is_wanted = settings.data is None and not settings.in_memory and self.roles.has_stores
        if is_wanted and isinstance(settings.launcher, LocalProcesses):
            self._temporary = TemporaryDirectory(prefix="bloomish-data-")
            self._settings = replace(settings, data=Path(self._temporary.name))

    async def _wait_for_version_switch(self) -> None:
        """Wait until the replicas of logs run this version of the program.

        They begin with the version that has written their data.  Also wait until each group has a
        primary.
        """
        progress_text = "the replicas still run the old version of the program"
        async with self._report_progress(
            lambda: progress_text + ", or a group has no primary" * bool(self.roles.groups)
        ):
            while not (
                _all_run_newest_version(statuses := await self.status())
                and self._have_all_answered(statuses)
            ):
                for member in self.members.values():
                    if member.state == "dead" and not member.returning:
                        raise StartFailed(f"{member.name} is gone: {member.reason}")
                await asyncio.sleep(0.1)

    def _have_all_answered(self, statuses: Mapping[str, object]) -> bool:
        """Return whether all running processes have answered, and each group that can run does."""
        up = {*self.running}
        groups = self.roles.groups.items()
        able = (
            node
            for node, processes in groups
            if 2 * len(up.intersection(processes)) > len(processes)
        )
        return statuses.keys() >= {*up, *able}

    @asynccontextmanager
    async def _report_progress(self, progress_text: Callable[[], str]) -> AsyncIterator[None]:
        """Report progress every few seconds while the block waits."""

        async def tell() -> None:
            while True:
                await asyncio.sleep(PROGRESS_SECONDS)
                self._settings.report(progress_text())

        telling = asyncio.get_running_loop().create_task(tell())
        try:
            yield
        finally:
            telling.cancel()

    def __repr__(self) -> str:
        nodes = ", ".join(f"{name} {member.state}" for name, member in self.members.items())
        return f"<cluster {self.roles.spec.text}: {nodes or 'not started'}>"

    async def _place_node(self, name: str, keeps_data: bool) -> None:
        place = await self._settings.launcher.place(name, keeps_data)
        self.members[name] = Member(name, place)

    async def _report_missing_coordination(self) -> None:
        if missing := await asyncio.to_thread(missing_coordination_warning, self.roles.target):
            self._settings.report(missing)

    def _start_trace(self) -> None:
        """Write the first line of the trace, replacing the content from an earlier run."""
        file = self._settings.trace
        if file is None:
            return
        try:
            require_replaceable(Path(file), "trace", file_prefix_test(TRACE))
            replace_file(file, b"", PRIVATE)
            trace = TraceFile(str(file), self._settings.report)
        except OSError as fault:
            raise StartFailed(f"the trace cannot be opened: {fault}") from fault
        members = [(node, role.program) for role in self.roles.roles for node in role.nodes]
        trace.write(
            RunRecord(
                str(self.roles.spec),
                self.roles.nodes,
                "processes",
                time.time(),
                self._settings.seed,
                self.roles.name,
                tuple(replicated_tables(members)),
                column_names(members),
                user_inputs(members),
                generated_collections(members),
            )
        )
        trace.close()

    @property
    def file(self) -> ClusterFile:
        """The cluster file for clients, even if it is not written to disk."""
        return self._cluster_file(self.directory)

    def _cluster_file(self, directory: Directory) -> ClusterFile:
        """Return the content of a cluster file with these addresses."""
        tls = self._settings.tls
        spec = self.roles.spec
        return ClusterFile(
            replace(spec, text=absolute_target(spec.text, Path.cwd())),
            directory.nodes,
            directory.cluster,
            str(tls) if tls is not None else None,
            self._settings.limits,
            secret=self.directory.secret,
        )

    def _distribute_addresses(self) -> None:
        """Tell every node where the others are."""
        for name in self.roles.process_names:
            seen = self._settings.routes(name, self.directory)
            self.members[name].place.write(self._cluster_file(seen))

    def _write_client_file(self) -> None:
        """Write the cluster file for clients."""
        path = self._settings.cluster_file
        if path is not None:
            self._cluster_file(self.directory).write(path)
        self._told = path.read_bytes() if path else b""

    async def _start_process(self, member: Member) -> None:
        """Start a process, and wait until its node answers.

        A node with many rows takes long to start.  So the wait has no time-out.
        """
        member.starts += 1
        member.process = await member.place.start(self._node_arguments(member))
        if member.place.address != self.directory.nodes[member.name]:
            member.has_moved = True  # also for the next start, if this one fails
            self.directory.nodes[member.name] = member.place.address
            self._distribute_addresses()
            self._write_client_file()
        if self._closing.is_set():  # `stop` did not see this process
            member.process.signal(signal.SIGKILL)
        # A replica closes its connections once if it is switching to another version right now.
        for may_switch in (True, False):
            try:
                async with self._report_progress(lambda: _slow_start_message(member)):
                    member.client = await self.connect(member.name, math.inf, wait=False)
                break
            except RequestFailed as fault:
                reason = await _why_ended(member.process)
                if reason or not may_switch:
                    raise StartFailed(f"{member.name} did not start: {reason or fault}") from fault
        member.process.ready()
        member.started = time.monotonic()
        member.returning = False
        await self._set_state(member, "running")
        self._supervise(self._monitor_process(member))
        if member.has_moved and self._settings.data is None:
            self._supervise(self._readmit_replica(member, member.client))

    async def _readmit_replica(self, member: Member, client: RemoteNode | None) -> None:
        """Let a replica that has moved vote again, as `bloomish members replace` does."""
        role = self.roles.role_of_node(node := self.roles.node_of_process(member.name))
        replicas = role.groups.get(node, role.nodes)
        logs = [LOG] if role.groups else log_prefixes(role.program)
        while client and client is member.client and not self._closing.is_set():
            with suppress(RequestFailed, TimeoutError):
                async with asyncio.timeout(PROGRESS_SECONDS):
                    if all(log["votes"] for log in (await client.status())["logs"]):
                        return
                    others = (
                        self.members[replica].client
                        for replica in replicas
                        if replica != member.name
                    )
                    for other, log in product(filter(None, others), logs):
                        ((disk,),) = await client.contents(log + DISK)
                        with suppress(RequestFailed):  # any other replica can add this one
                            await other.insert(log + ADD, [(member.name, disk)])
            await asyncio.sleep(ASK_AGAIN)

    def _node_arguments(self, member: Member) -> list[str]:
        """Return the arguments of `bloomish node`."""
        settings = self._settings
        options = {
            "--data": settings.data,
            "--evaluator": settings.evaluator,
            "--seed": settings.seed,
            "--trace": settings.trace,
        }
        given = [f"{name}={value}" for name, value in options.items() if value is not None]
        given += ["--log-rows"] if settings.log_rows else []
        given += ["--in-memory", "--insecure", "--no-wait-for-founding"]
        return ["--log-level=warning", *given]

    def _supervise(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _monitor_process(self, member: Member) -> None:
        """Wait until a node's process ends; then report its death or restart it."""
        client = member.client
        assert member.process is not None and client is not None
        status = await member.process.exit_status()
        reason = await client.gone()  # a node that fails tells its clients why
        await client.close()
        member.client = None
        if self._closing.is_set() or status == 0:
            await self._set_state(member, "stopped")
            return
        member.reason = reason if status == 1 else _exit_text(status)
        self.deaths.append(f"{member.name}: {member.reason}")
        member.returning = self._settings.restart != "never"
        await self._set_state(member, "dead")
        if member.returning:
            await self._restart_with_backoff(member)
        else:
            self._settings.report(f"{member.name} is gone: {member.reason}")

    async def _restart_with_backoff(self, member: Member) -> None:
        """Restart a node that died, less and less often while it keeps dying."""
        if time.monotonic() - member.started > STABLE:
            member.wait = 0.0
        while not self._closing.is_set():
            after = f" in {member.wait:g} s" if member.wait else ""
            self._settings.report(f"{member.name} is gone ({member.reason}): restarting it{after}")
            with suppress(TimeoutError):
                await asyncio.wait_for(self._closing.wait(), member.wait)
            member.wait = min(max(2 * member.wait, BACKOFF_FIRST), BACKOFF_LAST)
            try:
                if not self._closing.is_set():
                    await self.restart(member.name)
                return
            except StartFailed as fault:
                member.reason = str(fault)

    async def restart(self, name: str) -> None:
        """Start the process of a dead node again."""
        member = self.members[name]
        if member.state not in ("dead", "stopped"):
            raise StartFailed(f"{name} is {member.state}")
        member.state = "starting"
        try:
            await self._start_process(member)
        except StartFailed:
            member.state = "dead"
            raise

    # -- waiting

    async def _set_state(self, member: Member, state: State) -> None:
        member.state = state
        async with self._changed:
            self._changed.notify_all()

    async def wait_for(self, state: State, *names: str, timeout: float = 60.0) -> None:
        """Wait until these nodes are in a state.

        Raise StartFailed after `timeout` seconds. Also raise it if a node should run, but died and
        will not be restarted.
        """

        def reached() -> bool:
            members = [self.members[name] for name in names]
            for member in members:
                if (
                    state == "running"
                    and member.state == "dead"
                    and self._settings.restart == "never"
                ):
                    raise StartFailed(f"{member.name} did not start: {member.reason}")
            return all(member.state == state for member in members)

        async with self._changed:
            try:
                async with asyncio.timeout(timeout):
                    await self._changed.wait_for(reached)
            except TimeoutError:
                raise StartFailed(f"{', '.join(names)}: not {state} within {timeout:g} s") from None

    async def runs(self, name: str) -> None:
        """Wait until a node runs, or a member of its group; if it is dead, until its restart."""
        processes = self.roles.groups.get(name, (name,))
        async with self._changed:
            await self._changed.wait_for(lambda: not {*self.running}.isdisjoint(processes))

    async def primary_of(self, node: str) -> str:
        """Return the member that runs a replicated node.  Wait until there is one."""
        while node not in (found := primary_by_node(await self.status(1.0))):
            await asyncio.sleep(0.1)
        return found[node]

    async def all_gone(self) -> None:
        """Wait until no node runs and none is being restarted."""
        async with self._changed:
            await self._changed.wait_for(
                lambda: all(
                    member.state == "stopped" or (member.state == "dead" and not member.returning)
                    for member in self.members.values()
                )
            )

    @property
    def running(self) -> list[str]:
        """Names of the nodes that run."""
        return [name for name, member in self.members.items() if member.state == "running"]

    # -- clients

    def connect(self, name: str = "", timeout: float = 10.0, wait: bool = True) -> connect:
        """Connect to a node, or to any of a role: `async with cluster.connect("replica-0")`."""
        tls = self._settings.tls
        credentials = Credentials.from_folder(tls, "client") if tls is not None else None
        return connect(name, cluster=self.directory, tls=credentials, timeout=timeout, wait=wait)

    async def status(self, patience: float = 5.0) -> dict[str, Status]:
        """Return the status of every running node that answers within `patience` seconds.

        A replicated node has a status beside those of its members, while it has a primary.
        """
        names = self.running
        answers = await asyncio.gather(*(self.status_of(name, patience) for name in names))
        found = {
            name: status for name, status in zip(names, answers, strict=True) if status is not None
        }
        return found | hosted_nodes(found)

    async def status_of(self, name: str, patience: float = 5.0) -> Status | None:
        """Return the status of one node, or None if it does not answer in time."""
        member = self.members[name]
        with suppress(TimeoutError, RequestFailed):
            async with asyncio.timeout(patience):
                if member.client is not None:
                    return await member.client.status()
        return None

    async def quiet(self, window: float = 0.5, poll: float = 0.1) -> dict[str, Status]:
        """Wait until the cluster is quiescent, and return the statuses of its nodes.

        At quiescence, every row sent to a running node has been processed and no insert waits. For
        `window` seconds no tick has sent, stored or output anything; heartbeats and repeated sends
        of the same rows do not count.
        """
        loop = asyncio.get_running_loop()
        rest = QuiescenceDetector(window)
        while True:
            before = loop.time()
            statuses = await self.status()
            nodes = {name: status for name, status in statuses.items() if "group" not in status}
            if (
                all(member.state != "starting" for member in self.members.values())
                and self._have_all_answered(statuses)
                and rest.is_quiescent(nodes, before, loop.time())
            ):
                return statuses
            await asyncio.sleep(poll)

    def kill(self, name: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Send a signal to the process of a node."""
        process = self.members[name].process
        assert process is not None
        process.signal(number)

    # -- stopping

    async def stop(self, patience: float = 5.0) -> None:
        """Tell every node to stop, and kill any that still runs after `patience` seconds."""
        self._closing.set()
        members = self.members.values()
        await asyncio.gather(
            *(_stop_process(member.process, patience) for member in members if member.process)
        )
        for member in members:
            member.place.close()
        if self._tasks:
            await asyncio.wait(self._tasks)
        if self._temporary is not None:
            self._temporary.cleanup()
        with suppress(FileNotFoundError):
            # Another run, or the user, may have written the file since.
            path = self._settings.cluster_file
            if path and self._told and Path(path).read_bytes() == self._told:
                resolve_links(Path(path)).unlink()


def require_generated_cluster_file(cluster_file: Path) -> None:
    """Raise BloomishError if a run would replace a cluster file that no run has written."""

    def is_of_a_run(path: Path) -> bool:
        with path.open("rb") as file:  # a run adds a random token to the name of its cluster
            return bool(re.fullmatch(rb'name = ".* [0-9a-f]{16}"\n', file.readline(4096)))

    require_replaceable(cluster_file, "cluster file of an earlier run", is_of_a_run)


def _exit_text(status: int) -> str:
    if status < 0:
        return f"its process was killed by {signal.Signals(-status).name}"
    return f"its process ended with status {status}"


def _slow_start_message(member: Member) -> str:
    """Return the progress report of a slow start, with the last line that the process printed."""
    output = member.process.output if member.process is not None else ""
    return ": ".join([f"{member.name} is still starting", *output.splitlines()[-1:]])


async def _why_ended(process: NodeProcess) -> str:
    """Return what a process printed before it ended, or how it ended; "" if it still runs."""
    try:
        status = await asyncio.wait_for(process.exit_status(), 1.0)
    except TimeoutError:
        return ""
    return process.output.removeprefix("bloomish: ") or _exit_text(status)


async def _stop_process(process: NodeProcess, timeout: float) -> None:
    """Tell a process to stop; kill it after `timeout` seconds."""
    process.signal(signal.SIGTERM)
    try:
        await asyncio.wait_for(process.exit_status(), timeout)
    except TimeoutError:
        process.signal(signal.SIGKILL)
        await process.exit_status()


def _all_run_newest_version(statuses: Mapping[str, Status]) -> bool:
    return all(
        log["version"] == log["newest"] or name not in log["members"]
        for name, status in statuses.items()
        for log in status["logs"]
    )


def roles_to_launch(spec: TargetSpec, data: str | Path | None) -> Roles:
    """Load the roles of a target, with the coordination that its spec asks for.

    Stores keep their mode, and may have recorded the plan.  If a new plan is refused, each node
    with a store decides.
    """
    plain = load(spec.text)
    stored = None
    if spec.coordinate is None and data is not None:
        # A store may be damaged, which its node reports.  Or, in a reload, a node still uses it.
        with suppress(BloomishError):
            stored = mode_of_stores(Path(data).glob("*.sqlite"))
    spec = with_mode(ClusterFile(spec, {}), stored, plain).spec
    if data is not None and (recorded := recorded_target(plain, spec, Path(data))):
        return target_roles(recorded)
    try:
        return target_roles(load_validated_target(load_target(spec, plain=plain)))
    except CannotBeCoordinated:
        declared = target_roles(replace(plain, spec=spec))
        if data is None or not any(_has_store(Path(data), node) for node in declared.nodes):
            raise
        return declared


def _has_store(data: Path, node: str) -> bool:
    return (data / f"{node}.sqlite").exists()
