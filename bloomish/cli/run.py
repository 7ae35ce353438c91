"""`bloomish run`: the nodes of a target as processes, with rows in and rows out."""

from __future__ import annotations

import asyncio
import re
import signal
import sys
import time
from collections import Counter
from collections.abc import Container, Mapping, Sequence
from contextlib import AsyncExitStack, nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from functools import partial
from itertools import starmap
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

import click

from bloomish.cli.encoding_option import ENCODING
from bloomish.cli.interactive_input import (
    input_hint_lines,
    is_terminal_foreground,
    parse_input_line,
    read_terminal_lines,
    user_inputs,
)
from bloomish.cli.options import (
    EVALUATOR,
    FEEDS,
    FORMAT,
    SEED,
    TARGET,
    IntegerType,
    SecondsType,
    coordination_options,
)
from bloomish.cli.progress import ProgressLine, showing_progress
from bloomish.cli.run_output import RunPrinter
from bloomish.cli.time_zone_and_unit_options import TIME_UNIT, TIME_ZONE
from bloomish.cli.web_options import API, api_options, web_listener, web_server
from bloomish.ir.errors import BloomishError
from bloomish.programs.log.interface import SWITCH
from bloomish.runtime.client.client import Change, NodeUnavailable, RemoteNode, RequestFailed, Watch
from bloomish.runtime.input.end_of_input import EndOfInput, is_beyond_any_watermark
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.cluster_file import absolute_target
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.network.tls import Credentials, CredentialsMissing
from bloomish.runtime.node.error_refusal import tolerated_errors
from bloomish.runtime.node.reload_environment import is_reloading
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.status.dropped_rows_text import drop_counts, drop_text
from bloomish.runtime.operate.cluster.cluster import Restart, RunningCluster, roles_to_launch
from bloomish.runtime.operate.cluster.default_folder import (
    accept_edit,
    default_folder,
    keep_old_folder,
    prepare_folder,
)
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.runtime.operate.cluster.launch_entry import launch
from bloomish.runtime.operate.cluster.launcher import Launcher, LocalProcesses
from bloomish.runtime.operate.file_input import (
    BadOption,
    CollectionTarget,
    Feed,
    insert_rows,
    parse_collection_target,
    parse_feed,
    run_feed,
)
from bloomish.runtime.operate.file_input_duplicates import equal_row_finder, refuse_equal_rows
from bloomish.runtime.operate.file_input_outliers import InputOutlierFilter
from bloomish.runtime.operate.file_input_watermarks import InputWatermarks
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import (
    Roles,
    service_roles,
    target_roles,
    unfilled_roster_warnings,
)
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.runtime.web.api.server import WebServer

WATCHABLE = ("output", "invariant")
FIRST_STATUS = 60.0
"""Seconds that a node may take to answer just after its start."""
LAST_WORK = 10.0
"""Seconds for which a run waits for quiescence after Ctrl-D."""


class _RunCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Give `--api` its default address unless the next word is `[HOST:]PORT`.

        Otherwise `--api` would take the TARGET as its value.
        """
        words = [
            f"--api={API}" if word == "--api" and not re.fullmatch(r"(.*:)?\d+", after) else word
            for word, after in zip(args, [*args[1:], ""], strict=False)
        ]
        ctx.meta["arguments"] = [word for word in words if word != "--reload"]
        return super().parse_args(ctx, words)


@click.command(cls=_RunCommand)
@TARGET
@FEEDS
@click.option(
    "--lateness",
    type=SecondsType(),
    metavar="NUMBER",
    help="Let --feed insert watermarks, this far behind the latest time of its rows: in the unit "
    "of that column, or in seconds for dates. A row that is further behind an earlier row of its "
    "file is late. Without this option, windows close when the files end.",
)
@click.option(
    "--max-jump",
    type=SecondsType(),
    metavar="NUMBER",
    help="Hold back a row of --feed whose time jumps ahead by more than this, in the unit of "
    "--lateness. Reject the row if the next 100 rows stay behind it.",
)
@click.option(
    "--keep-open",
    is_flag=True,
    help="Do not end the input when the files end, so that a later run with --data can go on.",
)
@TIME_ZONE
@TIME_UNIT
@ENCODING
@click.option(
    "--watch",
    "watches",
    multiple=True,
    metavar="[WHO:]OUTPUT",
    help="Print the rows of this output; by default the rows of all outputs are printed.",
)
@click.option("--no-watch", is_flag=True, help="Print no outputs, only violations of invariants.")
@click.option("--for", "seconds", type=SecondsType(), help="Stop after this many seconds.")
@click.option(
    "--until-quiet",
    is_flag=True,
    help="Stop when all file inputs have been read and the cluster is quiescent.",
)
@click.option(
    "--reload",
    is_flag=True,
    help="Start the new version whenever a file of the program is saved, and keep the data.",
)
@click.option(
    "--replicas",
    type=IntegerType(1),
    metavar="N",
    help="Run each service on N replicas, whatever its cluster says. One replica reloads fastest.",
)
@FORMAT
@click.option(
    "--log-rows",
    is_flag=True,
    help="Let the errors of a service's calls and tasks show rows. By default, they show none.",
)
@click.option("--trace", metavar="FILE", help="Write a trace of all ticks to this file.")
@EVALUATOR
@SEED
@click.option(
    "--data",
    metavar="DIR",
    help="Keep durable tables in this folder. The default is bloomish-data/NAME beside the "
    "program. With --for, --until-quiet, --feed, --reload or --replicas, it is a temporary folder.",
)
@click.option("--fresh", is_flag=True, help="Rename the default folder, and begin without data.")
@click.option(
    "--in-memory", is_flag=True, help="Use no folder, so a node that stops loses its rows."
)
@click.option(
    "--cluster",
    "cluster_file",
    metavar="FILE",
    help="Write a cluster file with the addresses and the secret of the nodes, for "
    "bloomish.connect().",
)
@click.option(
    "--tls",
    metavar="DIR",
    help="Encrypt connections with the certificates in this folder: ca.pem, and NAME.pem and "
    "NAME.key for each node and for `client`.",
)
@click.option(
    "--restart",
    type=click.Choice(get_args(Restart)),
    default="never",
    show_default=True,
    help="When to restart a node that has died.",
)
@click.option(
    "--on",
    type=click.Choice(["ray"]),
    help="Run the nodes on the machines of a Ray cluster. A durable node runs where Ray has a "
    "resource of its name.",
)
@click.option("--insecure", is_flag=True, help="With --on: allow connections without TLS.")
@click.option(
    "--api",
    metavar="[[HOST:]PORT]",
    help=f"Serve the console, and each service over HTTP; by default on {API}. "
    "Outside loopback, this needs --api-cert, and --api-authorize or --api-caller.",
)
@api_options
@click.option(
    "--web-authorize",
    metavar="FILE.py:FUNCTION",
    help="Open the console for the requests for which this function returns True. Without it, "
    "the console needs the secret that this command prints.",
)
@coordination_options
def run(
    target: TargetSpec,
    feeds: Sequence[str],
    lateness: float | None,
    max_jump: float | None,
    keep_open: bool,
    time_zone: tzinfo | None,
    time_unit: str | None,
    encoding: str | None,
    watches: Sequence[str],
    no_watch: bool,
    seconds: float | None,
    until_quiet: bool,
    reload: bool,
    replicas: int | None,
    form: str,
    log_rows: bool,
    trace: str | None,
    evaluator: str,
    seed: int,
    data: str | None,
    fresh: bool,
    in_memory: bool,
    cluster_file: str | None,
    tls: str | None,
    restart: Restart,
    on: str | None,
    insecure: bool,
    api: str | None,
    api_cert: str | None,
    api_cert_key: str | None,
    api_authorize: str | None,
    api_caller: str | None,
    origins: Sequence[str],
    api_error_details: bool,
    web_authorize: str | None,
) -> int:
    """Run a cluster on this machine, each node as a process.

    \b
    Examples:
        bloomish run programs/kvs.py --feed client-0:want=puts.csv --until-quiet
        echo '[1, "key", "value"]' | bloomish run programs/kvs.py --feed client:want=- --for 2
        bloomish run programs/services/shop.py --api --reload --replicas 1

    The cluster runs until Ctrl-C, unless --for or --until-quiet ends it. With - as its file, --feed
    reads standard input. Otherwise you can type rows at a terminal, as in `want(1, "key", "value")`
    or `client-1: want(...)`. Enter shows the counters, and Ctrl-D ends the input and the run.

    Exit status: 0 if all went well, 1 if a node died, rows were late or otherwise dropped, or an
    invariant was violated.
    """
    is_trial = seconds is not None or until_quiet or feeds or reload or replicas is not None
    home = None if is_trial or on or in_memory or data is not None else default_folder(target.text)
    if in_memory and (data is not None or reload):
        raise BadOption("--in-memory cannot go with --data or --reload", fix="leave out one")
    if fresh and home is None:
        raise BadOption("--fresh renames the default folder, which this run does not use")
    if reload or is_reloading():
        # The nodes load this spelling.  With another one, each version would be compiled twice.
        target = replace(target, text=absolute_target(target.text, Path.cwd()))
    if reload:
        if on or any(text.endswith("=-") for text in feeds):
            raise BadOption("--reload needs nodes on this machine, and files for --feed")
        from bloomish.cli.hot_reload import run_with_hot_reload

        arguments = click.get_current_context().meta["arguments"]
        is_protected = bool(api_cert and (api_authorize or api_caller))
        with nullcontext() if api is None else web_listener("--api", api, is_protected) as listener:
            return run_with_hot_reload(target, arguments, data, cluster_file, seconds, listener)
    if home is not None and target.coordinate is None and any(home.glob("*.sqlite")):
        target = load(target.text).with_default_mode(target)  # one trial as written must not stick
    with showing_progress(None):
        declared = roles_to_launch(target, None if fresh else home or data)
    if replicas is not None:
        declared = _with_replicas(declared, replicas, data)
    with ProgressLine() as progress:
        times = TimeParser(time_zone, time_unit)
        parsed = [parse_feed(text, declared, progress, times, encoding) for text in feeds]
    refuse_equal_rows(parsed, declared)
    if sum(input_file.source == "-" for input_file in parsed) > 1:
        raise BadOption("standard input can feed only one collection")
    marks = InputWatermarks(declared, parsed, lateness, closes=not keep_open)
    watched = _watched_collections(watches, no_watch, declared)
    _check_files(declared, trace=trace, cluster=cluster_file, data=data, tls=tls)
    launcher = _connect_to_ray(trace, tls, insecure) if on else LocalProcesses()
    of_api = api_cert, api_cert_key, api_authorize, api_caller, web_authorize
    web = _web_server(api, *of_api, origins=origins, error_details=api_error_details)
    output = RunPrinter(declared, form)
    for warning in unfilled_roster_warnings(declared.target):
        output.print_message(f"WARNING: {warning}")
    folder = Path(data) if data is not None else None if fresh else home
    for role in () if on else declared.roles:  # a node would refuse, too, but in other words
        for name in role.process_names[:1]:
            tolerated_errors(declared, role, folder and folder / f"{name}.sqlite")
    if data is not None:
        accept_edit(Path(data), declared)
    if home is not None and declared.has_stores:
        if fresh and home.exists():
            output.print_message(f"the old data is now in {keep_old_folder(home)}")
        prepare_folder(home, declared)
        data = str(home)
    cluster = launch(
        declared,
        evaluator=evaluator,
        seed=seed,
        data=data,
        in_memory=in_memory,
        trace=trace,
        cluster_file=cluster_file,
        tls=tls,
        restart=restart,
        report=output.print_message,
        # The rows of a service are those of its users.  A program's are what this command feeds.
        log_rows=log_rows or not service_roles(declared),
        launcher=launcher,
    )
    session = _ClusterRun(declared, parsed, marks, watched, seconds, until_quiet, output, web)
    session.keeps_data = data is not None
    session.evaluator = evaluator
    session.max_jump = max_jump
    is_free = all(input_file.source != "-" for input_file in parsed) and is_terminal_foreground()
    session.is_typed = is_free and bool(user_inputs(declared))
    return asyncio.run(session.run(cluster))


def _with_replicas(declared: Roles, replicas: int, data: str | None) -> Roles:
    """Return the roles with this many replicas for each service, or each group of a service."""
    if not service_roles(declared):
        raise BadOption(
            f"--replicas: {declared.name} has no service",
            fix="leave out this option; the `Cluster` of a program says how many nodes it has",
        )
    nodes: list[str] = []
    for role in declared.roles:
        if role.program.service is None:
            nodes += role.process_names
            continue
        nodes += (f"{role.name}-{number}" for number in range(replicas))
        if data is not None and (store := Path(data, f"{role.name}-{replicas}.sqlite")).exists():
            raise BadOption(
                f"--replicas {replicas}: {data} also has the store of {store.stem}, so the log "
                "may need more replicas",
                fix="leave out `--replicas`, or give `--data` a new folder",
            )
    return target_roles(declared.target, nodes)


def _web_server(address: str | None, *options: str | None, **more: object) -> WebServer | None:
    """Return the server that `--api` asks for."""
    if address is None:
        if any((*options, *more.values())):
            raise BadOption("--web-authorize and the options that begin with --api- need --api")
        return None
    return web_server("--api", address, *options, **more)


def _connect_to_ray(trace: str | None, tls: str | None, insecure: bool) -> Launcher:
    """Connect to the Ray cluster."""
    if trace is not None:
        raise BadOption("--trace: all nodes write to one file, so they must run on this machine")
    if tls is None and not insecure:
        raise BadOption(
            "the nodes can be reached from other machines, and there are no certificates",
            fix="create some with `bloomish certificates DIR NODE...`, and add `--tls DIR`. Or "
            "add `--insecure`: then everybody who reaches a port can read and write",
        )
    from bloomish.runtime.operate.cluster.ray_launcher import RayMachines

    return RayMachines()


def _check_files(
    declared: Roles, *, data: str | None, tls: str | None, **files: str | None
) -> None:
    """Refuse paths that cannot work, before any process starts."""
    if tls is not None:
        try:
            for name in (*declared.nodes, "client"):
                Credentials.from_folder(tls, name)
        except CredentialsMissing as fault:
            raise BadOption(str(fault)) from fault
    if data is not None and Path(data).exists() and not Path(data).is_dir():
        raise BadOption(f"--data {data}: this is a file, not a folder")
    for option, path in files.items():
        if path is not None and not Path(path).absolute().parent.is_dir():
            raise BadOption(f"--{option} {path}: there is no folder {Path(path).parent}")
        if path is not None and Path(path).is_dir():
            raise BadOption(f"--{option} {path}: this is a folder, not a file")


def _watched_collections(
    watches: Sequence[str], no_watch: bool, declared: Roles
) -> list[tuple[str, str]]:
    """Return what is printed, as (node, collection): the chosen outputs and all invariants."""
    places = [parse_collection_target(text, declared, WATCHABLE, "output") for text in watches]
    kinds = ("invariant",) if no_watch or watches else WATCHABLE
    for role in declared.roles:
        for_runtime = membership_inputs(role.program, SWITCH)
        for collection in role.program.collections:
            if (
                collection.kind in kinds
                and collection.name not in for_runtime
                and not role.program.service
            ):
                places.append(CollectionTarget(collection.name, role.nodes))
    return list(
        dict.fromkeys(
            (node, selection.collection) for selection in places for node in selection.nodes
        )
    )


@dataclass
class _ClusterRun:
    """One run: starts the cluster, feeds it, prints its outputs, and stops it."""

    declared: Roles
    feeds: Sequence[Feed]
    marks: InputWatermarks
    watched: Sequence[tuple[str, str]]
    seconds: float | None
    until_quiet: bool
    output: RunPrinter
    web: WebServer | None = None
    keeps_data: bool = False
    evaluator: str = "auto"
    max_jump: float | None = None
    is_typed: bool = False
    """Whether the user can type rows."""
    late_before: Mapping[str, Status] = field(default_factory=dict)
    """The statuses at the start.  They count the late rows of earlier runs with the same data."""
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    signal: int = 0
    """The signal that ended the run."""
    cluster: RunningCluster | None = None

    async def run(self, launching: launch) -> int:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._handle_signal, number)
        started = time.monotonic()
        statuses: Mapping[str, Status] = {}
        try:
            async with AsyncExitStack() as stack:
                self.cluster = await self._start_unless_signalled(stack, launching)
                if self.cluster is not None:
                    self.output.print_startup(
                        self.cluster, time.monotonic() - started, self.keeps_data
                    )
                    if self.web is not None:
                        from bloomish.runtime.web.console.combined_site import (
                            serve_console_and_apis,
                        )

                        serving = serve_console_and_apis(
                            self.web, self.cluster, self.output.print_message
                        )
                        await stack.enter_async_context(serving)
                    statuses = await self._feed_and_watch(self.cluster)
        except (StartFailed, RequestFailed) as fault:
            self.output.print_message(str(fault))
            return 1
        except OSError as fault:
            self.output.print_message(f"the run could not be started: {fault}")
            return 1
        late = self.marks.late_by_input() | _late_row_counts(self.late_before, statuses)
        for problem in _dropped_row_problems(self.late_before, statuses):
            self.output.print_problem(problem)
        self.output.print_summary(statuses, time.monotonic() - started, late)
        if self.signal:
            return 128 + self.signal
        return 1 if self.output.problems or self.output.violations else 0

    def _handle_signal(self, number: int) -> None:
        if self.signal and self.cluster is not None:
            # A second Ctrl-C means: do not wait for the nodes to stop in order.
            for name in self.cluster.members:
                self.cluster.kill(name)
        self.signal = number
        self.ended.set()

    @property
    def _shutdown_timeout(self) -> float:
        """Seconds that a node may take to answer once the run is over."""
        return 1.0 if self.signal else 5.0

    async def _start_unless_signalled(
        self, stack: AsyncExitStack, launching: launch
    ) -> RunningCluster | None:
        """Start the cluster; return None if a signal comes first."""
        start = asyncio.ensure_future(stack.enter_async_context(launching))
        end = asyncio.ensure_future(self.ended.wait())
        await asyncio.wait({start, end}, return_when=asyncio.FIRST_COMPLETED)
        end.cancel()
        if not start.done():
            start.cancel()
            with suppress(asyncio.CancelledError):
                await start
            return None
        return start.result()

    async def _feed_and_watch(self, cluster: RunningCluster) -> Mapping[str, Status]:
        """Feed and watch the cluster until the run ends; return the last statuses of its nodes."""
        if self.keeps_data:
            self.late_before = await cluster.status(FIRST_STATUS)
        names = {node for node, _ in self.watched}
        names |= {node for input_file in self.feeds for node in input_file.selection.nodes}
        names.update(self._fed_nodes())
        nodes = {name: await cluster.connect(name) for name in sorted(names)}
        watches = [
            (name, collection, nodes[name].changes(collection).tolerate_gaps())
            for name, collection in self.watched
        ]
        printing = [asyncio.ensure_future(self._print_output_rows(*watch)) for watch in watches]
        for hint in input_hint_lines(self.declared, self.is_typed):
            self.output.print_message(hint)
        feeding = asyncio.ensure_future(self._insert_file_inputs(nodes))
        showing = [asyncio.ensure_future(self._show_counters(cluster, feeding))]
        if self.is_typed:
            showing.append(asyncio.ensure_future(self._take_typed_rows(cluster, nodes)))
        ending = asyncio.ensure_future(self._wait_for_end(cluster, feeding))
        await asyncio.wait({ending})
        await _cancel_tasks([ending, feeding, *showing])
        statuses = await cluster.status(self._shutdown_timeout)
        for name in cluster.running:
            if name not in statuses:
                self.output.print_problem(f"{name} runs but does not answer")
        self.output.problems += [
            f"{name}: {member.reason}"
            for name, member in cluster.members.items()
            if member.state == "dead"
        ]
        # A node answers a request only after it has sent all rows that it output earlier.
        for name in nodes.keys() & statuses.keys():
            with suppress(RequestFailed, TimeoutError):
                await asyncio.wait_for(nodes[name].status(), self._shutdown_timeout)
        await _cancel_tasks(printing)
        for name, collection, watch in watches:
            self.output.print_rows(name, collection, watch.ready())
        sys.stdout.flush()
        await self._check_eventually(cluster, statuses)
        for node in nodes.values():
            await node.close()
        return statuses

    # -- feeding

    async def _insert_file_inputs(self, nodes: dict[str, RemoteNode]) -> None:
        ends = self._end_of_input()

        async def mark(number: int, has_ended: bool = False) -> None:
            for risen in self.marks.advance(number, has_ended):
                await insert_rows(risen.watermark, nodes, self.output.print_problem)
                await insert_rows(risen.late, nodes, self.output.print_problem)

        async def insert_file_input(number: int, input_file: Feed) -> bool:
            holds_back = partial(self.marks.hold_if_late, number, self.output.print_message)
            to = input_file.selection
            jumps = InputOutlierFilter(self.declared, to.nodes[0], to.collection, self.max_jump)
            find_equal_row = equal_row_finder(input_file, self.declared)
            try:
                async for rows in run_feed(
                    input_file, nodes, self.output.print_problem, ends, holds_back, jumps
                ):
                    self.output.count_inserted(to, len(rows))
                    if error := find_equal_row(rows):
                        self.output.print_problem(error)
                    await mark(number)
                await mark(number, has_ended=True)
            except RequestFailed as fault:
                self.output.print_problem(str(fault))
                return False
            return True

        are_whole = all(await asyncio.gather(*starmap(insert_file_input, enumerate(self.feeds))))
        if are_whole and self.marks.closes:
            await self._end_input(ends, nodes)

    async def _end_input(self, ends: EndOfInput, nodes: dict[str, RemoteNode]) -> None:
        """Tell the roles that were fed that there will be no more rows."""
        problems = len(self.output.problems)
        if ends.latest and self.keeps_data and ends.rows(self._fed_nodes()):
            self.output.print_message(
                "NOTE: the files have ended, so all windows close, and later rows will be late\n"
                "  help: add --keep-open to go on with this data in another run"
            )
        for name, collection, rows in ends.rows(self._fed_nodes()):
            try:
                await nodes[name].insert(collection, rows)
            except RequestFailed as fault:
                self.output.print_problem(str(fault))
        if len(self.output.problems) == problems:
            with suppress(RequestFailed):  # these rows are counted as late in any case
                await insert_rows(
                    self.marks.remaining_late_rows(), nodes, self.output.print_problem
                )
        for latest in filter(is_beyond_any_watermark, ends.latest.values()):
            self.output.print_problem(
                f"a row has the time {latest}, which is so great that its window may never close\n"
                "  help: correct that time, or remove the row"
            )

    async def _take_typed_rows(self, cluster: RunningCluster, nodes: dict[str, RemoteNode]) -> None:
        """Insert each row that the user types.  After Ctrl-D, end the run once it is quiescent."""
        from bloomish.cli.terminal_dashboard import print_counters

        ends = self._end_of_input()
        roles = set[str]()
        async for line in read_terminal_lines():
            if not line.strip():
                await print_counters(cluster, self.output)
                continue
            try:
                names, collection, row = parse_input_line(line, self.declared)
                for name in names:
                    nodes[name] = nodes.get(name) or await cluster.connect(name)
                    await nodes[name].insert(collection, [row])
                    ends.record_inserted_rows(name, collection, [row])
                    roles.add(self.declared.role_of_node(name).name)
                self.output.count_inserted(
                    CollectionTarget(collection, tuple(names), every_node=True), 1
                )
            except (BloomishError, RequestFailed) as fault:
                self.output.print_message(str(fault))
        typed_at = [
            node for role in self.declared.roles if role.name in roles for node in role.nodes
        ]
        with suppress(RequestFailed):
            if self.marks.closes:
                for name, collection, rows in ends.rows(typed_at):
                    nodes[name] = nodes.get(name) or await cluster.connect(name)
                    await nodes[name].insert(collection, rows)
        with suppress(TimeoutError):
            await asyncio.wait_for(cluster.quiet(), LAST_WORK)
        self.ended.set()

    async def _show_counters(self, cluster: RunningCluster, feeding: asyncio.Future[None]) -> None:
        """Show live counters on a terminal.  They would overwrite what the user types."""
        if sys.stderr.isatty() and (self.feeds or self.until_quiet or not self.is_typed):
            from bloomish.cli.terminal_dashboard import show_live_counters

            is_temporary = self.is_typed and not self.until_quiet
            await show_live_counters(cluster, self.output, lambda: is_temporary and feeding.done())

    def _end_of_input(self) -> EndOfInput:
        return EndOfInput(
            {node: role.program for role in self.declared.roles for node in role.nodes}
        )

    def _fed_nodes(self) -> list[str]:
        """Return all nodes of the roles that a file feeds."""
        fed = {
            self.declared.role_of_node(input_file.selection.nodes[0]).name
            for input_file in self.feeds
        }
        return [node for role in self.declared.roles if role.name in fed for node in role.nodes]

    # -- ending

    async def _wait_for_end(self, cluster: RunningCluster, feeding: asyncio.Future[None]) -> None:
        """Wait for a signal, the time limit, a quiescent cluster, or the end of the last node."""
        ends = [
            asyncio.ensure_future(self.ended.wait()),
            asyncio.ensure_future(cluster.all_gone()),
        ]
        if self.seconds is not None:
            ends.append(asyncio.ensure_future(asyncio.sleep(self.seconds)))
        if self.until_quiet:
            ends.append(asyncio.ensure_future(_wait_for_quiescence(cluster, feeding)))
            if not sys.stderr.isatty():  # a terminal has the live counters
                line = ProgressLine(self.evaluator)
                ends.append(
                    asyncio.ensure_future(
                        line.refresh_until_cancelled(lambda: self._progress_text(feeding))
                    )
                )
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        await _cancel_tasks(ends)

    def _progress_text(self, feeding: asyncio.Future[None]) -> str:
        doing = "waiting until the cluster is quiescent" if feeding.done() else "feeding"
        return f"{doing}; rows fed: {self.output.fed:,}"

    async def _check_eventually(self, cluster: RunningCluster, nodes: Container[str]) -> None:
        """Report every `eventually` that is empty at a node that still runs."""
        for role in self.declared.roles:
            names = [
                collection.name
                for collection in role.program.collections
                if collection.kind == "eventually"
            ]
            if not names:
                continue
            for node in role.nodes:
                if node not in nodes:
                    continue
                async with cluster.connect(node) as client:
                    for name in names:
                        if not await client.contents(name):
                            self.output.print_problem(
                                f"{node}: {name} is empty at the end of the run"
                            )

    # -- printing

    async def _print_output_rows(self, name: str, collection: str, watch: Watch[Change]) -> None:
        """Print the rows of an output.  If its node is restarted, the watch goes on."""
        try:
            async for change in watch:
                self.output.print_rows(name, collection, [change, *watch.ready()])
                sys.stdout.flush()
        except NodeUnavailable:
            return  # the cluster has reported why
        except RequestFailed as fault:
            self.output.print_problem(f"{name}: {fault}")


def _late_row_counts(before: Mapping[str, Status], after: Mapping[str, Status]) -> Counter[str]:
    """Return how many rows of each input the nodes have refused between two sets of statuses."""
    found = Counter[str]()
    for name, status in after.items():
        earlier = before[name].get("late_rows", {}) if name in before else {}
        found += Counter(status.get("late_rows", {})) - Counter(earlier)
    return found


def _dropped_row_problems(before: Mapping[str, Status], after: Mapping[str, Status]) -> list[str]:
    """Return the problems about rows that the nodes have dropped, and that no counter shows."""
    problems = []
    for name, status in after.items():
        earlier = drop_counts(before[name]) if name in before else Counter()
        for key, rows in (drop_counts(status) - earlier).items():
            if key.kind not in ("late", "rejected", "refused"):
                problems.append(f"{name}: dropped {drop_text(key, rows)}")
    return problems


async def _wait_for_quiescence(cluster: RunningCluster, feeding: asyncio.Future[None]) -> None:
    await feeding
    await cluster.quiet()


async def _cancel_tasks(tasks: Sequence[asyncio.Future[Any]]) -> None:
    """Cancel tasks that still run; raise the first exception of any."""
    for task in tasks:
        task.cancel()
    for outcome in await asyncio.gather(*tasks, return_exceptions=True):
        if isinstance(outcome, Exception):
            raise outcome
