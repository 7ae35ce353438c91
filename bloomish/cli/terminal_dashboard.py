"""Live counters of a running cluster, on a terminal."""

import asyncio
import sys
from collections.abc import Callable, Mapping

from rich.console import Console
from rich.live import Live
from rich.table import Table

from bloomish.cli.run_output import RunPrinter
from bloomish.cli.terminal_escaping import unfiltered_stream
from bloomish.ir.control_characters import escape_control_characters
from bloomish.runtime.network.node_status import Status, queued_for_peers
from bloomish.runtime.operate.cluster.cluster import RunningCluster

INTERVAL = 0.25
TRAFFIC = ("tick", "rows in", "rows out")
OWN_ROWS = ("rows fed", "rows shown")
"""The columns for a program with a log, whose own traffic would drown the user's rows."""
PROBLEMS = ("queued", "refused", "rejected", "lost")


async def print_counters(cluster: RunningCluster, output: RunPrinter) -> None:
    """Print the counters."""
    _stderr_console().print(_counter_table(cluster, output, await cluster.status()))


async def show_live_counters(
    cluster: RunningCluster, output: RunPrinter, is_over: Callable[[], bool]
) -> None:
    """Show the counters until `is_over`, or until cancelled."""
    # Watched rows that go to the same terminal appear above the table.  Rows that go into a pipe
    # are unchanged.
    with Live(
        _counter_table(cluster, output, {}),
        console=_stderr_console(),
        auto_refresh=False,
        transient=True,
        redirect_stdout=sys.stdout.isatty(),
        redirect_stderr=True,
    ) as live:
        while not is_over():
            live.update(_counter_table(cluster, output, await cluster.status()), refresh=True)
            await asyncio.sleep(INTERVAL)


def _stderr_console() -> Console:
    return Console(file=unfiltered_stream(sys.stderr), markup=False, emoji=False)


def _counter_table(
    cluster: RunningCluster, output: RunPrinter, statuses: Mapping[str, Status]
) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0))
    for column in ("node", "state", *(OWN_ROWS if output.has_protocol else TRAFFIC), *PROBLEMS):
        table.add_column(column, justify="left" if column in ("node", "state") else "right")
    for name, member in cluster.members.items():
        status = statuses.get(name)
        if status is None:
            table.add_row(escape_control_characters(name), member.state)
            continue
        counters = status["counters"]
        queued, _ = queued_for_peers(status)
        traffic = status["tick"], counters["rows_in"], counters["rows_out"]
        cells = (
            *((output.fed_at[name], output.shown_at[name]) if output.has_protocol else traffic),
            queued,
            counters["rows_refused"] + counters["frames_refused"],
            counters["rows_rejected"],
            counters["rows_lost"],
        )
        table.add_row(
            escape_control_characters(name), member.state, *(f"{cell:,}" for cell in cells)
        )
    return table
