"""Live counters of a running cluster, on a terminal."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Mapping

from rich.console import Console
from rich.live import Live
from rich.table import Table

from bloomish.cli.output import Output
from bloomish.cli.terminal import unfiltered
from bloomish.ir.visible import visible
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.operate.cluster.cluster import RunningCluster

INTERVAL = 0.25
TRAFFIC = ("tick", "rows in", "rows out")
OWN_ROWS = ("rows fed", "rows shown")
"""The columns for a program with a log, whose own traffic would drown the user's rows."""
PROBLEMS = ("queued", "refused", "rejected", "lost")


async def show_once(cluster: RunningCluster, output: Output) -> None:
    """Print the counters."""
    _console().print(_table(cluster, output, await cluster.status()))


async def show(cluster: RunningCluster, output: Output, is_over: Callable[[], bool]) -> None:
    """Show the counters until `is_over`, or until cancelled."""
    # Watched rows that go to the same terminal appear above the table.  Rows that go into a pipe
    # are unchanged.
    with Live(
        _table(cluster, output, {}),
        console=_console(),
        auto_refresh=False,
        transient=True,
        redirect_stdout=sys.stdout.isatty(),
        redirect_stderr=True,
    ) as live:
        while not is_over():
            live.update(_table(cluster, output, await cluster.status()), refresh=True)
            await asyncio.sleep(INTERVAL)


def _console() -> Console:
    return Console(file=unfiltered(sys.stderr), markup=False, emoji=False)


def _table(cluster: RunningCluster, output: Output, statuses: Mapping[str, Status]) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0))
    for column in ("node", "state", *(OWN_ROWS if output.has_protocol else TRAFFIC), *PROBLEMS):
        table.add_column(column, justify="left" if column in ("node", "state") else "right")
    for name, member in cluster.members.items():
        status = statuses.get(name)
        if status is None:
            table.add_row(visible(name), member.state)
            continue
        counters = status["counters"]
        queued = sum(frames for frames, _ in status["queues"].values())
        traffic = status["tick"], counters["rows_in"], counters["rows_out"]
        cells = (
            *((output.fed_at[name], output.shown_at[name]) if output.has_protocol else traffic),
            queued,
            counters["rows_refused"] + counters["frames_refused"],
            counters["rows_rejected"],
            counters["rows_lost"],
        )
        table.add_row(visible(name), member.state, *(f"{cell:,}" for cell in cells))
    return table
