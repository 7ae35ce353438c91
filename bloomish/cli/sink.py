"""`bloomish sink`: stores the results of a running cluster, each once."""

import asyncio
from pathlib import Path

import click

from bloomish.cli.options import CLUSTER_FILE, REPORT_FORMAT
from bloomish.cli.source import counts_printed_on_exit, print_notice
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.pipes.endpoint_lookup import resolve_sink
from bloomish.runtime.operate.pipes.sink_runner import run_sink
from bloomish.runtime.operate.pipes.source_sink_interface import Incomplete


@click.command()
@click.argument("pair", metavar="[WHO:]OUTPUT=PLACE")
@CLUSTER_FILE
@NODE_TIMEOUT
@click.option("--table", default="", help="The table in a database; by default the output's name.")
@click.option(
    "--from",
    "since",
    default="",
    metavar="COLUMN=VALUE",
    help="Go on with a restored or a new cluster, and skip the results whose COLUMN is below "
    "VALUE.",
)
@click.option(
    "--dead-letter",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Append each result that the destination refuses for its values to this file, and go on.",
)
@click.option(
    "--until-quiet",
    is_flag=True,
    help="Stop when the cluster is quiescent, and has no result left.",
)
@REPORT_FORMAT
def sink(
    pair: str,
    cluster_file: str,
    table: str,
    since: str,
    dead_letter: Path | None,
    until_quiet: bool,
) -> int:
    """Store the results of a running cluster in a file, table or topic, exactly once.

    \b
    Examples:
        bloomish sink per_minute=results.jsonl --cluster cluster.toml
        bloomish sink per_minute=postgresql://app@127.0.0.1/shop --cluster cluster.toml

    The program declares OUTPUT with `sink=True`. PLACE is a file that ends in .jsonl or .sqlite,
    postgresql://USER@HOST/DATABASE, kafka://HOST:PORT/TOPIC, or FILE.py:NAME for a sink of your
    own. The sink stores its cursors in the same transaction as the results. So after a kill, run
    the same command again. The command waits for nodes that are down, and retries transient
    errors. If OUTPUT has `upsert`, a result replaces the row with its key.

    Exit status: 0 if it has stored all results. 1 if its cursors do not fit the cluster, its table
    is gone, or two nodes have one key. With --until-quiet also 1 if a rule fails on the stored
    rows, if a node has dropped rows meanwhile, or if --dead-letter has got a result. 2 after a
    permanent error, or if a newer sink has replaced this one.
    """
    output, _, place = pair.partition("=")
    if not (output and place) or "/" in output:
        raise BloomishError(
            "a sink is [WHO:]OUTPUT=PLACE", fix="write it like per_minute=results.jsonl"
        )
    if dead_letter and dead_letter.resolve() == Path(place).resolve():
        raise BloomishError("--dead-letter names the destination", fix="name another file")
    file = ClusterFile.read(cluster_file)
    target = resolve_sink(place, table)
    try:
        with counts_printed_on_exit("result", "stored", "skipped", "refused") as counts:
            asyncio.run(
                run_sink(
                    file, output, target, since, until_quiet, print_notice, counts, dead_letter
                )
            )
    except Incomplete as refusal:
        print_notice(f"bloomish: {refusal}")
        return 1
    return 0
