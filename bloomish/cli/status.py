"""`bloomish status`: is a running cluster healthy?"""

import asyncio
import json
import shlex
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

import click
from rich.console import Console
from rich.filesize import decimal
from rich.table import Table

from bloomish.cli.advice import complete_advice
from bloomish.cli.options import CLUSTER_FILE, FORMAT, SecondsType
from bloomish.cli.terminal_escaping import unfiltered_stream
from bloomish.cli.timeout_options import replace_node_timeouts
from bloomish.cli.web_options import CONSOLE, wait_for_signal, web_server
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import Statuses, queued_for_peers
from bloomish.runtime.network.tls import RENEW, Credentials, CredentialsMissing, expiry_warning
from bloomish.runtime.node.status.clock_status import format_duration
from bloomish.runtime.node.status.group_status import hosted_nodes, member_reports, primary_by_node
from bloomish.runtime.node.status.health import (
    Finding,
    Health,
    assess_health,
    copy_text,
    newest_backups,
)
from bloomish.runtime.node.status.pipe_status import sink_text, source_text
from bloomish.runtime.operate.cluster.commit_probes import probe_commits
from bloomish.runtime.operate.cluster.link_probes import probe_links
from bloomish.runtime.operate.cluster.status_polling import (
    STATUS_TIMEOUT,
    escrow_rights,
    fetch_statuses,
    leader_service_statuses,
    node_state_label,
    pending_upgrades,
)

COLUMNS = ("node", "state", "slot", "behind", "rejected", "queued", "store", "disk left", "memory")
NEEDS_MIGRATION = 4
"""The exit status if only the stored plan is wrong.  A rolling update may then go on."""


@click.command()
@CLUSTER_FILE
@FORMAT
@click.option(
    "--timeout",
    type=SecondsType(0.001),
    callback=replace_node_timeouts,
    help=(
        "Wait this many seconds for each node, also while it starts; by default "
        f"{STATUS_TIMEOUT:g}."
    ),
)
@click.option(
    "--web",
    is_flag=False,
    flag_value=CONSOLE,
    metavar="[[HOST:]PORT]",
    help=f"Serve the console until Ctrl-C; by default on {CONSOLE}. Outside loopback, this needs "
    "--web-cert and --web-authorize.",
)
@click.option("--web-writes", is_flag=True, help="Let the console call operations, too.")
@click.option("--web-cert", metavar="FILE", help="Serve it over TLS, with this certificate.")
@click.option("--web-cert-key", metavar="FILE", help="The private key, if --web-cert lacks it.")
@click.option(
    "--web-authorize",
    metavar="FILE.py:FUNCTION",
    help="Serve only the requests for which this function returns True. Without it, the console "
    "needs the secret that this command prints.",
)
def status(
    cluster_file: str,
    form: str,
    timeout: float | None,
    web: str | None,
    web_writes: bool,
    web_cert: str | None,
    web_cert_key: str | None,
    web_authorize: str | None,
) -> int:
    """Show whether a running cluster is healthy.

    \b
    Examples:
        bloomish status --cluster cluster.toml
        bloomish status --cluster cluster.toml --web

    The command shows which replicas lead, vote and lag, and what waits or was rejected. Then it
    lists the escrow rights, the commits between groups, the timers and tasks, the warnings and the
    problems. A cluster is healthy if commands get through each log, and all members are up, have
    their votes and reach each other. The groups of a partitioned service must also run one
    version, and agree about their commits.

    The console of --web shows the same in a browser, live, with charts and the tables.

    Exit status: 0 if there is no problem, and 1 if there is one. It is 4 if the nodes work, but
    their rules have an error, or their stored plan has a fault that `bloomish migrate` repairs.
    """
    file = ClusterFile.read(cluster_file)
    if web is not None:
        if form != "text":
            raise click.UsageError("--web cannot be combined with --format.")
        return _serve_console(cluster_file, web_writes, web, web_cert, web_cert_key, web_authorize)
    if web_writes or web_cert or web_cert_key or web_authorize:
        raise click.UsageError(
            "--web-writes, --web-cert, --web-cert-key and --web-authorize need --web."
        )
    statuses = asyncio.run(fetch_statuses(file, timeout=timeout))
    asyncio.run(probe_links(file, statuses, timeout))
    asyncio.run(probe_commits(file, statuses, timeout))
    found = assess_health(statuses)
    found.findings[:0] = _own_certificate_findings(file)
    shown = Health([one for one in found.findings if form == "json" or not one.can_wait])
    problems = [*map(complete_advice, shown.problems)]
    warnings = [*map(complete_advice, shown.warnings)]
    exit_status = NEEDS_MIGRATION if shown.only_needs_migration else int(bool(problems))
    if form == "json":
        nodes = {
            name: node_status
            for name, node_status in statuses.items()
            if isinstance(node_status, dict)
        }
        verdict = {"healthy": not problems, "problems": problems, "warnings": warnings}
        print(json.dumps({**verdict, "nodes": nodes}, indent=2))
        return exit_status
    if found.next_step:
        print(escape_control_characters(f"next step: {found.next_step}"), end="\n\n")
    console = Console(
        file=unfiltered_stream(sys.stdout), highlight=False, markup=False, emoji=False
    )
    console.width = 10_000  # otherwise long names are cut off, and may look alike
    console.print(_node_table(statuses))
    for held in (
        *_escrow_rights_lines(statuses),
        *_primary_lines(statuses),
        *_frontier_lines(everybody := {**statuses, **hosted_nodes(statuses)}),
        *_source_and_sink_lines(everybody),
        *_cross_group_commit_lines(statuses),
        *_copy_lines(statuses),
        *_timer_and_task_lines(statuses),
        *_backup_lines(statuses),
    ):
        print(escape_control_characters(held))
    for warning in warnings:
        print(f"warning: {warning}")
    print("healthy" if not problems else "\n".join(["", "problems:", *problems]))
    if waiting_count := len(found.findings) - len(shown.findings):
        print(f"`--format json` has {pluralize(waiting_count, 'more finding')}, which can wait")
    for waiting in pending_upgrades(statuses):
        print(waiting)
    return exit_status


def _own_certificate_findings(file: ClusterFile) -> Iterator[Finding]:
    """Yield a finding if the certificate with which this command connects expires soon."""
    with suppress(CredentialsMissing):  # each node then has a finding that says so
        days = Credentials.from_folder(file.tls, "client").days_left() if file.tls else None
        if days is not None and (warning := expiry_warning(days)):
            fix = RENEW.replace("DIR", shlex.quote(str(file.tls)))
            yield Finding(warning, fix, "this client", is_warning=days > 0)


def _serve_console(cluster_file: str, writes: bool, address: str, *options: str | None) -> int:
    """Serve the console until a signal comes."""
    server = web_server("--web", address, *options)
    from bloomish.runtime.web.console.combined_site import serve_console

    async def serve() -> int:
        async with serve_console(server, cluster_file, writes, partial(click.echo, err=True)):
            return await wait_for_signal()

    return asyncio.run(serve())


def _escrow_rights_lines(statuses: Statuses) -> Iterator[str]:
    """Yield who holds which escrow rights, as the leaders know it."""
    for held in escrow_rights(statuses):
        keys = held["largest"]
        if more := held["keys"] - len(keys):
            keys.append(f"and {pluralize(more, 'more key')}: {held['amount']} in all")
        yield f"rights: {held['replica']} holds {', '.join(keys)}"


def _primary_lines(statuses: Statuses) -> Iterator[str]:
    hosted = hosted_nodes(statuses)
    members = member_reports(statuses)
    for node, name in primary_by_node(statuses).items():
        line = f"{node}: the primary is {name}, in term {members[node][name]['reign']:,}"
        rejected = hosted[node]["rejected_rows"]
        yield line + f"; {pluralize(rejected, 'rejected row')}" * bool(rejected)


def _frontier_lines(statuses: Statuses) -> Iterator[str]:
    for name, node_status in statuses.items():
        if isinstance(node_status, str):
            continue
        for stream in node_status.get("frontiers", ()):
            reached = f"has reached {stream['time']}" if stream["time"] else "has no frontier yet"
            if stream.get("has_ended"):
                state = "has ended"
            elif stream["held_by"]:
                state = f"{reached}, held by {', '.join(stream['held_by'])}"
            elif stream.get("is_idle"):
                state = f"{reached}; all partitions are idle, so only a new record moves it"
            else:
                state = f"{reached}; only a client's next watermark moves it"
            yield f"{name}: {stream['stream']} {state}"


def _source_and_sink_lines(statuses: Statuses) -> Iterator[str]:
    """Yield how far each source and each sink has come."""
    for name, status in statuses.items():
        if isinstance(status, dict):
            yield from (f"{name}: {source_text(source)}" for source in status.get("sources", ()))
            yield from (f"{name}: {sink_text(sink)}" for sink in status.get("sinks", ()))


def _copy_lines(statuses: Statuses) -> Iterator[str]:
    """Yield the age of each group's copies, as its leader knows it."""
    for name, service in leader_service_statuses(statuses).items():
        if copies := service.get("copies"):
            yield f"copies: {role_name(name)} has {', '.join(map(copy_text, copies))}"


def _cross_group_commit_lines(statuses: Statuses) -> Iterator[str]:
    """Yield each group's unfinished commits with other groups, as its leader knows them."""
    for name, service in leader_service_statuses(statuses).items():
        commits = service.get("commits")
        if commits and (commits["locked"] or commits["queued"] or commits["owed"]):
            yield (
                f"commits: {role_name(name)} has {pluralize(commits['locked'], 'locked key')} "
                f"and {pluralize(commits['queued'], 'queued call')}"
                + (f", and waits for {', '.join(commits['owed'])}" if commits["owed"] else "")
            )


def _timer_and_task_lines(statuses: Statuses) -> Iterator[str]:
    """Yield the state of each timer and task, as each leader knows it."""
    for node, service in leader_service_statuses(statuses).items():
        for name, state in service.get("scheduled", {}).items():
            counts = f"{state['due']:,} due, {state['running']:,} running"
            line = f"{state['kind']} {name} at {node}: {counts}, {state['failing']:,} failing"
            if row := state["oldest_row"]:
                line += f"; the oldest row: {row}, due for {state['oldest_seconds']:,.0f} s"
            if error := state["last_error"]:
                line += f"; the last error: {error}"
            yield line


def _backup_lines(statuses: Statuses) -> Iterator[str]:
    for group, backup in newest_backups(statuses).items():
        changes = f"changes of {group}" if group else "changes"
        broken = backup.get("last_break")
        if not broken or broken["has_copy"]:
            yield f"backup: has all {changes} up to {format_duration(backup['age_seconds'])} ago"
        if broken:
            why = "the log went back" if broken["kind"] == "fork" else "it missed some changes"
            yield (
                f"backup{group and f' of {group}'}: began anew, because {why}; it also keeps its "
                f"earlier history, which ends {format_duration(broken['seconds_ago'])} ago"
            )


def _node_table(statuses: Statuses) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0))
    for column in COLUMNS:
        table.add_column(column, justify="left" if column in ("node", "state") else "right")
    hosts = primary_by_node(statuses).values()
    for name, node_status in statuses.items():
        if isinstance(node_status, str):
            table.add_row(escape_control_characters(name), node_state_label(node_status))
            continue
        logs = node_status["logs"]
        free = node_status["disk_free_bytes"]
        state = node_state_label(node_status)
        if name in hosts:
            state = "primary" if state == "up" else f"primary, {state}"
        table.add_row(
            escape_control_characters(name),
            state,
            ", ".join(f"{log['slot']:,}" for log in logs),
            ", ".join(f"{log['behind']:,}" for log in logs),
            f"{node_status['rejected_rows']:,}",
            decimal(queued_for_peers(node_status)[1]),
            decimal(node_status["store_bytes"]) if free is not None else "",
            decimal(free) if free is not None else "",
            decimal(node_status["memory_bytes"]),
        )
    return table
