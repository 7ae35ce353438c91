"""One torture run: a cluster of real processes works for clients, while faults happen.

Faults happen in the first part of a run.  Then they all end, the lasting cuts last of all.  Every
client must get at least one more answer before the run is over.  Each section of the `.ops` file
gives one history, which is checked for linearizability.
"""

import asyncio
import io
import itertools
import random
import shutil
import tempfile
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from bloomish.output_files import replace_file
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.runtime.operate.overwrite_guard import file_prefix_test, require_replaceable
from bloomish.runtime.simulation.linearizability.history import (
    History,
    HistoryEvent,
    HistoryFile,
    HistoryHeader,
    pair_events,
)
from bloomish.runtime.simulation.linearizability.linearizable import HistoryJudgement, linearizable
from bloomish.runtime.simulation.linearizability.models import InvalidOperation, find_model
from bloomish.runtime.simulation.torture import process_faults
from bloomish.runtime.simulation.torture.clients import (
    HistoryRecorder,
    SharedConnection,
    TortureClient,
)
from bloomish.runtime.simulation.torture.lasting_cuts import (
    LASTING,
    draw_lasting_cuts,
    judge_lasting_cuts,
)
from bloomish.runtime.simulation.torture.load_generator import LoadGenerator
from bloomish.runtime.simulation.torture.ops_file import OperationsSection
from bloomish.runtime.simulation.torture.process_faults import (
    FaultableCluster,
    launch_behind_proxies,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND, FaultSchedule, format_schedule
from bloomish.targets.roles_and_nodes import NoSuchRole, Roles, TargetRole

UNDER_FAULTS = 0.75
"""The share of a run in which faults happen."""
LOOK = 0.1
"""Seconds between two looks at the clients, while they wait behind a lasting cut."""


@dataclass(frozen=True)
class TortureSettings:
    """What all runs of one command have in common."""

    declared: Roles
    sections: tuple[OperationsSection, ...]
    seconds: float = 10.0
    kinds: Sequence[str] = process_faults.KINDS
    schedule: FaultSchedule | None = None
    """The faults of every run, instead of random ones."""
    clients: int = 4
    """Clients for each section."""
    keys: int = 3
    """Keys of each section that are in use at a time."""
    per_key: int = 150
    """The number of operations after which a key is replaced by a new one."""
    timeout: float = 1.0
    """Seconds after which the outcome of an operation is unknown."""
    recovery: float = 30.0
    """Every client must get an answer within this many seconds after the last fault."""
    evaluator: str = "auto"
    data: Path | None = None
    """The folder for durable tables during a run; by default, the one for temporary files.

    In memory (/dev/shm) the nodes do more operations.  SIGKILL does not destroy such files either.
    """
    folder: Path | None = None
    """The folder for histories and the output of the nodes.

    If it is None, only the files of failed runs are kept, in a temporary folder.
    """


@dataclass
class TortureResult:
    """The result of a run."""

    seed: int
    schedule: FaultSchedule
    judgements: dict[str, HistoryJudgement] = field(default_factory=dict)
    """The judgement on the history of each model."""
    counts: dict[str, int] = field(default_factory=dict)
    """The number of operations that ended with ok, fail and info."""
    untested: list[str] = field(default_factory=list)
    """The operations that no client has completed, so the history says nothing about them."""
    undecided: list[str] = field(default_factory=list)
    """Why a service could not be judged in full."""
    problems: list[str] = field(default_factory=list)
    """Everything else that went wrong."""
    histories: dict[str, Path] = field(default_factory=dict)
    seconds: float = 0.0
    recovered: float | None = None
    """Seconds from the end of the last fault until every client had an answer."""

    @property
    def status(self) -> int:
        """The exit status: 0 if all is well, 1 if something is wrong, 3 if nobody can say."""
        verdicts = {judgement.verdict for judgement in self.judgements.values()}
        if "no" in verdicts or self.problems:
            return 1
        return 3 if "unknown" in verdicts or self.untested or self.undecided else 0


def resize_cluster(declared: Roles, sizes: Mapping[str, int]) -> Roles:
    """Return the same cluster with other numbers of nodes."""
    for name in sizes:
        if name not in declared.rosters:
            known = ", ".join(role.name for role in declared.roles)
            raise NoSuchRole(f"{declared.name} has no role {name!r}; it has: {known}")

    def with_size(role: TargetRole) -> TargetRole:
        nodes = tuple(
            f"{role.name}-{number}" for number in range(sizes.get(role.name, len(role.nodes)))
        )
        members = range(max(map(len, role.groups.values()), default=0))
        groups = {
            node: tuple(f"{node}-{number}" for number in members) for node in nodes if members
        }
        return replace(role, nodes=nodes, groups=groups)

    made = tuple(map(with_size, declared.roles))
    rosters = dict(declared.rosters) | {role.name: role.nodes for role in made}
    return replace(declared, roles=made, rosters=rosters)


def fault_targets(settings: TortureSettings) -> tuple[str, ...]:
    """Return the nodes that may be killed and paused.

    Prefer nodes that no client is connected to, so that clients can go on.  They also go on at a
    replicated node.
    """
    asked = {section.role.name for section in settings.sections if not section.role.groups}
    others = [role for role in settings.declared.roles if role.name not in asked]
    return tuple(node for role in others or settings.declared.roles for node in role.nodes)


def planned_faults(settings: TortureSettings, seed: int) -> FaultSchedule:
    """Return the faults of the run with this seed."""
    if settings.schedule is not None:
        return settings.schedule
    until = settings.seconds * UNDER_FAULTS
    faults = process_faults.draw_process_faults(
        seed,
        fault_targets(settings),
        settings.declared.nodes,
        until,
        [kind for kind in settings.kinds if kind != LASTING],
        bool(settings.declared.groups),
    )
    if LASTING in settings.kinds:
        faults += draw_lasting_cuts(seed, settings.declared, round(until * SECOND))
    return faults


Work = Callable[[TortureResult, FaultableCluster], Awaitable[None]]
"""Lets clients work while it injects the faults."""


async def run_torture(
    settings: TortureSettings, seed: int, work: Work | None = None
) -> TortureResult:
    """Run the cluster under faults, and judge what its clients saw.

    `work` replaces the clients of the sections.
    """
    outcome = TortureResult(seed, planned_faults(settings, seed))
    recorders = [HistoryRecorder() for _ in settings.sections]
    artifact_folder = settings.folder or Path(tempfile.mkdtemp(prefix="bloomish-torture-"))
    artifact_folder.mkdir(parents=True, exist_ok=True)
    log = _artifact_path(artifact_folder, settings, seed, "nodes", "log")
    histories = [
        _artifact_path(artifact_folder, settings, seed, section.model, "jsonl")
        for section in settings.sections
    ]
    for path in histories:
        require_replaceable(path, "history", file_prefix_test(b'{"type": "history"'))
    if any(path.exists() for path in histories):  # any other log is kept, and gets more lines
        log.unlink(missing_ok=True)
    try:
        with tempfile.TemporaryDirectory(prefix="bloomish-data-", dir=settings.data) as data:
            work = work or partial(_run_clients, settings, seed, recorders)
            await _run(settings, seed, outcome, work, data, log)
    except BaseException:  # the run was interrupted, so its files are of no use
        if settings.folder is None:
            shutil.rmtree(artifact_folder)
        raise
    started = time.monotonic()
    for section, recorder in zip(settings.sections, recorders, strict=True):
        _check_history(settings, section, recorder, outcome)
    outcome.seconds += time.monotonic() - started
    _save_artifacts(settings, outcome, recorders, artifact_folder)
    return outcome


async def _run(
    settings: TortureSettings, seed: int, outcome: TortureResult, work: Work, data: str, log: Path
) -> None:
    try:
        async with launch_behind_proxies(
            settings.declared, log, evaluator=settings.evaluator, seed=seed, data=data
        ) as cluster:
            await work(outcome, cluster)
            await _check_nodes(outcome, cluster)
    except* StartFailed as fault:
        outcome.problems.append(str(fault.exceptions[0]))


async def _run_clients(
    settings: TortureSettings,
    seed: int,
    recorders: Sequence[HistoryRecorder],
    outcome: TortureResult,
    cluster: FaultableCluster,
) -> None:
    """Let clients work while faults happen, and until each has an answer after the last fault."""
    loop = asyncio.get_running_loop()
    begun = loop.time()
    stopped = asyncio.Event()
    waiting: set[int] = set()
    healed = 0
    all_answered = asyncio.Event()
    last_answered: dict[str, int] = {}

    async def any_answered(healthy: Set[str]) -> None:
        since = time.monotonic_ns()
        nodes = [
            node
            for node in {client.connection.node for client in clients}
            if node in healthy or node in settings.declared.groups
        ]
        while nodes and all(last_answered.get(node, 0) < since for node in nodes):
            await asyncio.sleep(LOOK)

    def on_answer(client: TortureClient, invoked: int) -> None:
        last_answered[client.connection.node] = invoked
        if healed and invoked >= healed:
            waiting.discard(id(client))
            if not waiting:
                all_answered.set()

    def note(text: str) -> None:
        for recorder in recorders:
            recorder.add_note(text)

    clients, connections = _make_clients(settings, seed, recorders, cluster.processes, on_answer)
    staying = [asyncio.ensure_future(connection.keep_connected()) for connection in connections]
    working = [asyncio.ensure_future(client.run(stopped)) for client in clients]
    try:
        await process_faults.inject_faults(outcome.schedule, cluster, note)
        outcome.problems += await judge_lasting_cuts(cluster, any_answered, settings.recovery)
        note("no more faults")
        waiting |= {id(client) for client in clients}
        healed = time.monotonic_ns()
        over = loop.time()
        try:
            await asyncio.wait_for(all_answered.wait(), settings.recovery)
            outcome.recovered = loop.time() - over
        except TimeoutError:
            outcome.problems.append(
                f"{len(waiting)} of {len(clients)} clients had no answer within "
                f"{settings.recovery:g} s after the last fault"
            )
        await asyncio.sleep(begun + settings.seconds - loop.time())
        stopped.set()
        await asyncio.wait(working, timeout=settings.timeout + 1)
    finally:
        for task in (*working, *staying):
            task.cancel()
        ended = await asyncio.gather(*working, *staying, return_exceptions=True)
        outcome.seconds = loop.time() - begun
    for result in ended:
        if isinstance(result, Exception):
            raise result


def _make_clients(
    settings: TortureSettings,
    seed: int,
    recorders: Sequence[HistoryRecorder],
    cluster: RunningCluster,
    answered: Callable[[TortureClient, int], None],
) -> tuple[list[TortureClient], list[SharedConnection]]:
    """Return the clients of all sections, spread over the nodes of their roles."""
    numbers = itertools.count()
    ids = itertools.count(1)
    outputs: dict[str, dict[str, None]] = {}
    for section in settings.sections:
        for node in section.role.nodes:
            outputs.setdefault(node, {}).update(dict.fromkeys(section.answer_outputs))
    connections = {
        node: SharedConnection(cluster, node, tuple(names)) for node, names in outputs.items()
    }
    clients = []
    for section, recorder in zip(settings.sections, recorders, strict=True):
        chance = random.Random(f"load/{seed}/{section.model}")
        load = LoadGenerator(section, chance, settings.keys, settings.per_key)
        for number in range(settings.clients):
            node = section.role.nodes[number % len(section.role.nodes)]
            clients.append(
                TortureClient(
                    load,
                    connections[node],
                    recorder,
                    numbers,
                    ids,
                    settings.timeout,
                    answered,
                )
            )
    return clients, list(connections.values())


async def _check_nodes(outcome: TortureResult, cluster: FaultableCluster) -> None:
    """Add the problems that the nodes have counted, and deaths that were not intended."""
    for name, status in (await cluster.processes.status()).items():
        for what in ("violations", "rows_rejected", "rows_refused", "frames_refused"):
            count = status["counters"][what]
            if count:
                outcome.problems.append(f"{name}: {count} {what.replace('_', ' ')}")
    outcome.problems += cluster.unintended_deaths


def _check_history(
    settings: TortureSettings,
    section: OperationsSection,
    recorder: HistoryRecorder,
    outcome: TortureResult,
) -> None:
    events = [
        (number, line)
        for number, line in enumerate(recorder.lines, start=2)  # the first line is the header
        if isinstance(line, HistoryEvent)
    ]
    for _, event in events:
        if event.type != "invoke":
            outcome.counts[event.type] = outcome.counts.get(event.type, 0) + 1
    completed = {event.f for _, event in events if event.type in ("ok", "fail")}
    outcome.untested += (
        f"{function_name} of {section.model}"
        for function_name in section.mappings
        if function_name not in completed
    )
    history = History(tuple(pair_events(events)))
    try:
        outcome.judgements[section.model] = linearizable(
            history, find_model(section.model), section.initial
        )
    except InvalidOperation as fault:
        outcome.problems.append(f"history of the {section.model}, {fault}")


def _save_artifacts(
    settings: TortureSettings,
    outcome: TortureResult,
    recorders: Sequence[HistoryRecorder],
    artifact_folder: Path,
) -> None:
    """Write the files of the run; without a folder, only if something went wrong."""
    log = _artifact_path(artifact_folder, settings, outcome.seed, "nodes", "log")
    if settings.folder is None and not outcome.status:
        log.unlink()
        artifact_folder.rmdir()
        return
    for section, recorder in zip(settings.sections, recorders, strict=True):
        about = {
            "target": str(settings.declared.spec),
            "nodes": list(settings.declared.nodes),
            "seed": outcome.seed,
            "faults": format_schedule(outcome.schedule),
        }
        path = _artifact_path(artifact_folder, settings, outcome.seed, section.model, "jsonl")
        text = io.StringIO()
        file = HistoryFile(text, HistoryHeader(section.model, section.initial, about))
        for line in recorder.lines:
            file.write(line)
        replace_file(path, text.getvalue().encode())  # a part of a history could pass its check
        outcome.histories[section.model] = path


def _artifact_path(
    folder: Path, settings: TortureSettings, seed: int, what: str, kind: str
) -> Path:
    return folder / f"{len(settings.declared.nodes)}-nodes-seed-{seed}-{what}.{kind}"
