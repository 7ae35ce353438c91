"""`bloomish node`: one node of a cluster, in the foreground."""

import json
import logging
import os
import sys
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from bloomish.cli.advice import add_cluster_option
from bloomish.cli.options import EVALUATOR, SEED
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import HostPort, parse_host_port
from bloomish.runtime.node.listener import node_listener
from bloomish.runtime.node.replica.program_versions import ChangedFunction
from bloomish.runtime.node.startup import NodeOptions, serve_node
from bloomish.runtime.node.step import event_loop
from bloomish.runtime.operate.overwrite_guard import TRACE, file_prefix_test, require_replaceable
from bloomish.runtime.store.schema_compatibility import UpgradeRefused

WAY_BACK = "  help: if you have just gone back to this version, apply the newer version again"
"""The last line that a node prints if its version does not fit its data.  Supervisors show it."""


class HostPortType(click.ParamType[HostPort]):
    """A host and a port."""

    name = "host:port"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the host and the port."""
        try:
            return parse_host_port(value)
        except ValueError as fault:
            self.fail(str(fault), param, ctx)


FOLDER = click.Path(file_okay=False, path_type=Path)


@click.command()
@click.argument("name")
@click.option(
    "--cluster",
    "cluster_file",
    required=True,
    metavar="FILE",
    help="The cluster file: which program the cluster runs, and where its nodes listen.",
)
@click.option("--data", type=FOLDER, metavar="DIR", help="Keep durable tables in this folder.")
@click.option(
    "--in-memory",
    is_flag=True,
    help="Keep durable tables in memory: they are lost when the node stops.",
)
@click.option(
    "--wait-for-founding/--no-wait-for-founding",
    default=None,
    envvar="BLOOMISH_WAIT_FOR_FOUNDING",
    help="If all replicas have empty folders, wait for `bloomish found` or `restore --send`. That "
    "is the default for a replica with --data. A node without a log waits until all its peers "
    "answer, and no replica waits any more.",
)
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help="Listen here, not at the node's address in the cluster file. `fd:N` is a socket that the "
    "starting process has opened.",
)
@click.option(
    "--tls",
    type=FOLDER,
    metavar="DIR",
    help="Take the certificates from here, not from the folder in the cluster file.",
)
@click.option("--insecure", is_flag=True, help="Allow connections from other machines without TLS.")
@click.option(
    "--http",
    type=HostPortType(),
    metavar="HOST:PORT",
    help="Answer /health, /ready, /rollout and /metrics here. No rows can be seen there.",
)
@click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Format of the log on standard error.",
)
@click.option(
    "--log-level",
    type=click.Choice(["info", "warning", "error"]),
    default="info",
    show_default=True,
    help="Leave out what is less important.",
)
@click.option(
    "--log-rows",
    is_flag=True,
    help="Show rows in the node's output. By default, it has none of their values.",
)
@click.option("--trace", metavar="FILE", help="Append a trace of all ticks to this file.")
@EVALUATOR
@SEED
@click.option(
    "--end-with-stdin",
    is_flag=True,
    help="End at once when standard input is closed, and so when the starting process dies.",
)
def node(
    name: str,
    cluster_file: str,
    data: Path | None,
    in_memory: bool,
    wait_for_founding: bool | None,
    listen: str | None,
    tls: Path | None,
    insecure: bool,
    http: HostPort | None,
    log_format: str,
    log_level: str,
    log_rows: bool,
    trace: str | None,
    evaluator: str,
    seed: int,
    end_with_stdin: bool,
) -> int:
    """Run one node of a cluster, in the foreground.

    \b
    Examples:
        bloomish node replica-0 --cluster cluster.toml --data /var/lib/app

    Start the nodes of a cluster in any order, on as many machines as you like. They find each other
    through the cluster file, and reconnect for as long as they run. If the cluster is new and has a
    log, then run `bloomish found` once.

    \b
    A cluster file:
        program = "state.py"
        [nodes]
        replica-0 = "10.0.0.1:7000"
        replica-1 = "10.0.0.2:7000"
        replica-2 = "db3.example:7000"
        [tls]
        folder = "certificates"

    Exit status: 0 if the node was told to stop (SIGTERM, Ctrl-C), 1 if it has failed.
    """
    if end_with_stdin:
        threading.Thread(target=_exit_when_stdin_closes, daemon=True).start()
    _configure_logging(name, cluster_file, log_format, log_level)
    file = ClusterFile.read(cluster_file)
    if tls is not None:
        file = replace(file, tls=str(tls))
    if trace is not None:
        require_replaceable(Path(trace), "trace", file_prefix_test(TRACE))
    options = NodeOptions(
        data=data,
        in_memory=in_memory,
        evaluator=evaluator,
        seed=seed,
        trace=trace,
        log_rows=log_rows,
        http=http,
        waits_for_founding=wait_for_founding,
    )
    try:
        return event_loop.run(
            serve_node(file, name, options, lambda: node_listener(file, name, listen, insecure))
        )
    except BloomishError as error:
        if isinstance(error, ChangedFunction) or isinstance(error.__cause__, UpgradeRefused):
            raise BloomishError(f"{error}\n{WAY_BACK}") from error
        raise


def _exit_when_stdin_closes() -> None:
    """End the process when standard input is closed, whatever it is doing."""
    while os.read(0, 1 << 16):
        continue
    os._exit(1)


class _JsonLogFormatter(logging.Formatter):
    """Writes each record as a line of JSON."""

    def __init__(self, node: str) -> None:
        super().__init__()
        self._node = node

    def format(self, record: logging.LogRecord) -> str:
        """Return the line."""
        line = {
            "time": self.formatTime(record),
            "level": record.levelname.lower(),
            "node": self._node,
            "message": record.getMessage(),
        }
        return json.dumps(line, ensure_ascii=False)


class AdviceFilter(logging.Filter):
    """Adds the option `--cluster` to the advice of each record."""

    def __init__(self, cluster_file: str) -> None:
        super().__init__()
        self._cluster_file = cluster_file

    def filter(self, record: logging.LogRecord) -> bool:
        """Change the record, and let it pass."""
        record.msg = add_cluster_option(record.getMessage(), self._cluster_file)
        record.args = ()
        return True


def _configure_logging(node: str, cluster_file: str, form: str, level: str) -> None:
    """Log to standard error, with time, level and node in each line."""
    handler = logging.StreamHandler(sys.stderr)
    text = logging.Formatter(f"%(asctime)s %(levelname)s {node}: %(message)s")
    handler.setFormatter(_JsonLogFormatter(node) if form == "json" else text)
    handler.addFilter(AdviceFilter(cluster_file))
    logger = logging.getLogger("bloomish")
    logger.addHandler(handler)
    logger.setLevel(level.upper())
