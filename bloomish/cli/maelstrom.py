"""`bloomish maelstrom`: a program as a node of Jepsen's Maelstrom, or tested like one."""

import asyncio
import logging
import sys
from typing import Any

import click

from bloomish.cli.options import (
    EVALUATOR,
    FORMAT,
    SEED,
    TARGET,
    IntegerType,
    SecondsType,
    coordination_options,
)
from bloomish.cli.printing import print_json, print_lines
from bloomish.runtime.simulation.maelstrom.program_loading import load_program
from bloomish.runtime.simulation.maelstrom.stdio_process import serve_on_stdio
from bloomish.targets.target_spec import TargetSpec


@click.command()
@TARGET
@coordination_options
@click.option(
    "--workload",
    metavar="NAME",
    help="Test the program without Maelstrom, by simulating one of Maelstrom's workloads: echo, "
    "unique-ids, broadcast, g-set, g-counter, pn-counter, kafka, lin-kv, txn-list-append or "
    "txn-rw-register. The options below belong to this test.",
)
@click.option("--nodes", type=IntegerType(1), default=5, show_default=True, help="Number of nodes.")
@click.option(
    "--latency",
    type=SecondsType(),
    default=0.005,
    show_default=True,
    help="Seconds that a message between nodes takes.",
)
@click.option(
    "--rate",
    type=IntegerType(1),
    default=50,
    show_default=True,
    help="Requests per second, of all clients together.",
)
@click.option(
    "--for",
    "seconds",
    type=SecondsType(1),
    default=3,
    show_default=True,
    help="Simulated seconds of each phase: the network is whole, cut, and healed.",
)
@FORMAT
@EVALUATOR
@SEED
def maelstrom(
    target: TargetSpec,
    workload: str | None,
    nodes: int,
    latency: float,
    rate: int,
    seconds: float,
    form: str,
    evaluator: str,
    seed: int,
) -> int:
    """Run a program as a node of Jepsen's Maelstrom.

    Maelstrom tests a distributed program: its clients make requests, it cuts the network, and it
    checks the answers.

    \b
    Examples:
        maelstrom test -w lin-kv --bin "$(which bloomish)" --node-count 5 --concurrency 4n \\
            --nemesis partition -- maelstrom bloomish.programs.maelstrom.lin_kv
        bloomish maelstrom bloomish.programs.maelstrom.lin_kv --workload lin-kv

    In the first example, Maelstrom starts this command once for each node, in a folder of its own.
    So name a module, or give the whole path of a file. The second example needs no Maelstrom. It
    runs the same nodes and similar clients in this process, in simulated time.

    \b
    A request is a row of the input with its type, and a row of an output is an answer:
        {"type": "add", "msg_id": 1, "element": 3}    add(client, msg_id, element)
        {"type": "add_ok", "in_reply_to": 1}          add_ok(client, msg_id)

    The column `from_` is the field `from`. Every roster lists all nodes.

    Exit status: 0 if standard input has ended, or if all answers are right; 1 if the node has
    failed, or if something is wrong.
    """
    logging.basicConfig(stream=sys.stderr, format="%(asctime)s %(levelname)s %(message)s")
    if workload is None:
        return asyncio.run(serve_on_stdio(target, evaluator, seed))
    # Only this needs the simulator, and a node should start quickly.
    from bloomish.runtime.simulation.maelstrom.report import as_data
    from bloomish.runtime.simulation.maelstrom.workload_run import RunSettings, run_workload
    from bloomish.runtime.simulation.maelstrom.workloads import find_workload

    chosen = find_workload(workload)
    settings = RunSettings(
        nodes, latency, rate=rate, seconds=seconds, seed=seed, evaluator=evaluator
    )
    report = as_data(run_workload(load_program(target), chosen.clients, settings), chosen)
    if form == "json":
        print_json(report)
    else:
        _print_report(workload, nodes, report)
    return 1 if report["problems"] else 0


SHOWN = 12
"""Lines about problems that are printed."""


def _print_report(workload: str, nodes: int, report: dict[str, Any]) -> None:
    problems = report["problems"]
    click.echo(f"{workload}: {'WRONG' if problems else 'right'}")
    print_lines(problems[:SHOWN], "  ")
    if len(problems) > SHOWN:
        click.echo(f"  ... {len(problems) - SHOWN:,} more lines")
    click.echo("network   nodes that answer   requests   median answer   messages per request")
    for phase in report["phases"]:
        answering = f"{phase['answering']} of {nodes}"
        after = "-" if phase["seconds"] is None else f"{1000 * phase['seconds']:.0f} ms"
        click.echo(
            f"{phase['name']:7}{answering:>20}{phase['requests']:11}{after:>16}"
            f"{phase['messages']:23.1f}"
        )
    if known := report.get("known_after"):
        median, longest = (f"{1000 * known[key]:.0f} ms" for key in ("median", "longest"))
        click.echo(f"all nodes knew a broadcast after {median} (median), {longest} (longest)")
