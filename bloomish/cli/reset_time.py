"""`bloomish admin reset-time`: the fix for a wrong clock that has got into the log of a service."""

import asyncio
from collections.abc import Mapping
from typing import Any

import click

from bloomish.cli.operator_timeout import run_change_with_timeout
from bloomish.cli.options import CLUSTER_FILE, ONE_GROUP, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import ClockStatus
from bloomish.runtime.node.status.clock_status import (
    CORRECT_CLOCK,
    NOTICED,
    clock_skew_warnings,
    format_duration,
)
from bloomish.runtime.operate.cluster.status_polling import (
    answering_statuses,
    as_operator,
    nodes_of_group,
    require_ready_groups,
)

SET_TIME_BACK, SETBACKS, GROUPS = (
    f"{SERVING}.{name}" for name in ("set_time_back", "setbacks", "groups")
)
POLL = 0.1
"""Seconds between two polls of the log."""

Clocks = Mapping[str, ClockStatus]
"""What the status of each node says under `clock`."""


@click.command("reset-time")
@CLUSTER_FILE
@ONE_GROUP
@CHANGE_TIMEOUT_OPTION
@REPORT_FORMAT
def reset_time(cluster_file: str, group: str, timeout: float) -> int:
    """Set the agreed time of a service back to the clocks.

    \b
    Examples:
        bloomish admin reset-time --cluster cluster.toml

    Use it when `bloomish status` says that the agreed time is ahead. Correct the clocks first: the
    command refuses while a replica's clock differs from this machine's. The service keeps running,
    and its `now()` goes back once. Times that its tables hold stay as they are.

    Without --group, each group of a partitioned service must answer. After --group, run the command
    once more for all groups, when they answer again.

    Exit status: 0 if no agreed time is ahead any more, 1 if --timeout ran out first.
    """
    return run_change_with_timeout(
        _reset_all_services(ClusterFile.read(cluster_file), group, timeout), timeout
    )


async def _reset_all_services(file: ClusterFile, group: str, timeout: float) -> None:
    async with asyncio.timeout(timeout):
        for clocks in await _clocks_by_service(file, group):
            await _reset_agreed_time(file, clocks)


async def _clocks_by_service(file: ClusterFile, group: str) -> list[Clocks]:
    """Return the clocks of the ready replicas, for each service with all its groups or with one."""
    replicas = {
        name: status
        for name, status in (await answering_statuses(file, nodes_of_group(file, group))).items()
        if status.get("service")
    }
    ready = {name: status for name, status in replicas.items() if not status["why_not_ready"]}
    if wrong := "\n".join(f"{name}: {text}" for name, text in clock_skew_warnings(replicas)):
        raise BloomishError(wrong, fix=f"first {CORRECT_CLOCK}")
    services: dict[frozenset[str], dict[str, ClockStatus]] = {}
    for name, status in ready.items():
        async with as_operator(name, cluster=file.path) as node:
            if SET_TIME_BACK not in node.collections:
                raise BloomishError(
                    f"{name} still runs its stored rules, which cannot set the time back",
                    fix="start all replicas with this release, so that they switch",
                )
            groups: list[Any] = await node.contents(GROUPS) if GROUPS in node.collections else []
        roles = frozenset(role for _, role in groups) or frozenset({role_name(name)})
        services.setdefault(roles, {})[name] = status["clock"]
    wanted = {*map(role_name, replicas), *(role for roles in services for role in roles)}
    require_ready_groups([group] if group else wanted, {*map(role_name, ready)})
    return list(services.values())


async def _reset_agreed_time(file: ClusterFile, clocks: Clocks) -> None:
    """Set the agreed time of these groups back by the same amount.

    Commits carry the time of one group's log to another.  With different amounts, each commit would
    move the time of a group some seconds ahead.
    """
    ahead = {name: (clock["agreed"] or 0.0) - clock["time"] for name, clock in clocks.items()}
    total = max(
        clock["set_back"] + (ahead[name] if ahead[name] > NOTICED else 0.0)
        for name, clock in clocks.items()
    )
    for role, name in {role_name(name): name for name in clocks}.items():
        if clocks[name]["set_back"] >= total:
            report(f"{role}: the agreed time is not ahead", role=role, seconds=0.0)
            continue
        async with as_operator(name, cluster=file.path) as node:
            rows: list[Any] = []
            while not any(seconds >= total for (seconds,) in rows):
                await node.insert(SET_TIME_BACK, [(total,)])  # repeated, in case the node crashes
                await asyncio.sleep(POLL)
                rows = await node.contents(SETBACKS)
        back = max(0.0, ahead[name])
        text = f"{role}: the agreed time went back by {format_duration(back)}"
        report(text, role=role, seconds=back)
