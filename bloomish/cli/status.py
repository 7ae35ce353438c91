"""`bloomish status`: is a running cluster healthy?"""

from __future__ import annotations

import asyncio
import json
import sys
import time
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

import click
from rich.console import Console
from rich.filesize import decimal
from rich.table import Table

from bloomish.cli.options import FORMAT
from bloomish.cli.terminal import unfiltered
from bloomish.ir.errors import counted
from bloomish.ir.visible import visible
from bloomish.runtime.client.client import RequestFailed, connect
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.directory import role_name
from bloomish.runtime.node.health import Statuses, health

PATIENCE = 3.0
"""Seconds that a node may take to answer."""
COLUMNS = ("node", "state", "slot", "behind", "rejected", "queued", "store", "disk left", "memory")


@click.command()
@click.option("--cluster", "cluster_file", required=True, metavar="FILE", help="The cluster file.")
@FORMAT
def status(cluster_file: str, form: str) -> int:
    """Show whether a running cluster is healthy.

    \b
    Examples:
        bloomish status --cluster cluster.toml

    It shows which replicas lead, vote and lag, and what waits or was rejected. Then it lists the
    escrow rights, the commits between groups, the timers and tasks, the warnings and the problems.
    A cluster is healthy if commands get through each log, and all members are up, have their votes
    and reach each other.

    Exit status: 0 if there is no problem, 1 if there is one.
    """
    file = ClusterFile.read(cluster_file)
    statuses = asyncio.run(ask_all(file))
    found = health(statuses)
    problems = found.problems
    if form == "json":
        nodes = {name: one for name, one in statuses.items() if isinstance(one, dict)}
        print(json.dumps({"healthy": not problems, **asdict(found), "nodes": nodes}, indent=2))
        return 1 if problems else 0
    console = Console(file=unfiltered(sys.stdout), highlight=False, markup=False, emoji=False)
    console.width = 10_000  # a narrow table would cut off the ends that tell names apart
    console.print(_table(statuses))
    for held in (*_rights(statuses), *_commits(statuses), *_scheduled(statuses)):
        print(visible(held))
    for warning in found.warnings:
        print(f"warning: {warning}")
    print("healthy" if not problems else "\n".join(["", "problems:", *problems]))
    for waiting in _upgrades(statuses):
        print(waiting)
    return 1 if problems else 0


async def ask_all(file: ClusterFile) -> dict[str, dict[str, Any] | str]:
    """Return the status of each node, or why it does not answer."""

    async def ask(name: str) -> dict[str, Any] | str:
        why = ""
        try:
            async with asyncio.timeout(PATIENCE):
                async with connect(name, cluster=file.directory, tls=file.tls, wait=False) as node:
                    why = await node.why_not_ready()
                    status = await node.status()
                    if "clock" in status:
                        status["clock"]["ahead_of_client"] = status["clock"]["time"] - time.time()
                    return status
        except TimeoutError:
            return why or f"no answer within {PATIENCE:g} s; {await _diagnosis(*file.nodes[name])}"
        except (RequestFailed, OSError) as fault:
            return str(fault)

    return dict(zip(file.nodes, await asyncio.gather(*map(ask, file.nodes)), strict=True))


def in_log(log: dict[str, Any], collection: str) -> str:
    """Return the full name of a collection of a log that a status lists."""
    return f"{log['path']}.{collection}" if log["path"] else collection


async def _diagnosis(host: str, port: int) -> str:
    """Tell a slow node from a dead one. The kernel accepts connections for a busy process."""
    try:
        async with asyncio.timeout(1):
            _, writer = await asyncio.open_connection(host, port)
    except OSError:
        return "its machine is down or cut off"
    writer.close()
    return "its port is open, so it is slow, starting or stopped by a signal"


def _rights(statuses: Statuses) -> Iterator[str]:
    """Yield who holds which escrow rights, as the leaders know it."""
    for one in statuses.values():
        if not isinstance(one, str) and any(log["leads"] for log in one["logs"]):
            for held in (one.get("service") or {}).get("rights", ()):
                keys = [
                    f"{amount:,} of {held['counter']}({key})" for key, amount in held["largest"]
                ]
                if more := held["keys"] - len(keys):
                    keys.append(f"and {counted(more, 'more key')}: {held['amount']:,} in all")
                yield f"rights: {held['replica']} holds {', '.join(keys)}"


def _commits(statuses: Statuses) -> Iterator[str]:
    """Yield what each group of a partitioned service has under way, as its leader knows it."""
    for name, one in statuses.items():
        if not isinstance(one, str) and any(log["leads"] for log in one["logs"]):
            commits = (one.get("service") or {}).get("commits")
            if commits and any(commits.values()):
                yield (
                    f"commits: {role_name(name)} has {counted(commits['locked'], 'locked key')} "
                    f"and {counted(commits['queued'], 'queued call')}"
                    + (f", and waits for {', '.join(commits['owed'])}" if commits["owed"] else "")
                )


def _scheduled(statuses: Statuses) -> Iterator[str]:
    """Yield the state of each timer and task, as each leader knows it."""
    for node, one in statuses.items():
        if not isinstance(one, str) and any(log["leads"] for log in one["logs"]):
            for name, state in (one.get("service") or {}).get("scheduled", {}).items():
                counts = (f"{state[word]:,} {word}" for word in ("due", "running", "failing"))
                line = f"{state['kind']} {name} at {node}: {', '.join(counts)}"
                if row := state["oldest_row"]:
                    line += f"; the oldest row: {row}, due for {state['oldest_seconds']:,.0f} s"
                if error := state["last_error"]:
                    line += f"; the last error: {error}"
                yield line


def _upgrades(statuses: Statuses) -> Iterator[str]:
    """Yield which replicas still lack a new version of the program."""
    newest: dict[tuple[str, str], list[str]] = {}
    members: dict[str, set[str]] = {}
    for name, one in statuses.items():
        for log in one["logs"] if not isinstance(one, str) else ():
            members.setdefault(log["path"], set()).update(log["members"])
            if log["newest"] != log["version"]:
                newest.setdefault((log["path"], log["newest"]), []).append(name)
    for (path, version), names in newest.items():
        if missing := sorted(members[path].difference(names)):
            yield (
                f"upgrade: {', '.join(names)} will use version {version} of the program when "
                f"{', '.join(missing)} {'has' if len(missing) == 1 else 'have'} it, too"
            )


def _table(statuses: Statuses) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0))
    for column in COLUMNS:
        table.add_column(column, justify="left" if column in ("node", "state") else "right")
    for name, one in statuses.items():
        if isinstance(one, str):
            table.add_row(visible(name), "down")
            continue
        logs = one["logs"]
        votes = all(log.get("votes", True) for log in logs)
        free = one["disk_free_bytes"]
        table.add_row(
            visible(name),
            "leads" if any(log["leads"] for log in logs) else "up" if votes else "no vote",
            ", ".join(f"{log['slot']:,}" for log in logs),
            ", ".join(f"{log['behind']:,}" for log in logs),
            f"{one['rejected_rows']:,}",
            decimal(sum(size for _, size in one["queues"].values())),
            decimal(one["store_bytes"]) if free is not None else "",
            decimal(free) if free is not None else "",
            decimal(one["memory_bytes"]),
        )
    return table
