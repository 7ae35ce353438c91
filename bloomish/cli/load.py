"""`bloomish load`: puts the rows of files into the tables of a running service."""

import asyncio
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import tzinfo
from typing import Any

import click

from bloomish.cli.encoding_option import ENCODING
from bloomish.cli.load_and_exec_errors import TIMEOUT_OPTION, edit_failure_text
from bloomish.cli.options import REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.progress import ProgressLine
from bloomish.cli.row_source_options import CLUSTER, NODE, PROGRAM, ReadTarget
from bloomish.cli.time_zone_and_unit_options import TIME_UNIT, TIME_ZONE
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.service_structure import GROUPS
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.evaluate.garbage_collection import collector_paused
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.edits.bulk_load import BulkLoad, LoadRefused, ReadOptions, read_files
from bloomish.runtime.operate.edits.edit_sender import Editor

REPORT = 5.0
"""Seconds between two lines of progress, if there is no terminal."""
INTERRUPTED = (
    "interrupted; one more step may still take effect\n"
    "  help: run the command again, to load the rest"
)


@click.command()
@click.argument("pairs", metavar="TABLE FILE [TABLE FILE]...", nargs=-1, required=True)
@CLUSTER
@NODE
@PROGRAM
@click.option(
    "--skip-existing",
    is_flag=True,
    help="Leave out a row if the table has its key. Otherwise a different row is an error.",
)
@click.option(
    "--postgresql",
    is_flag=True,
    help="The files are from PostgreSQL's COPY: CSV if named `.csv`, and else its text format.",
)
@click.option(
    "--header/--no-header",
    default=None,
    help="With --postgresql: whether each file begins with a header. By default, a first row is a "
    "header only if it has exactly the names of the columns.",
)
@TIME_ZONE
@TIME_UNIT
@ENCODING
@TIMEOUT_OPTION
@REPORT_FORMAT
def load(
    pairs: Sequence[str],
    cluster_file: str | None,
    node: str,
    program: str | None,
    skip_existing: bool,
    postgresql: bool,
    header: bool | None,
    time_zone: tzinfo | None,
    time_unit: str | None,
    encoding: str | None,
    timeout: float,
) -> int:
    """Put the rows of files into the tables of a running service.

    \b
    Examples:
        bloomish load guests guests.csv --cluster cluster.toml
        bloomish load orders orders.jsonl lines lines.csv --cluster cluster.toml

    FILE is CSV, TSV, JSON or JSON lines, and may be compressed with gzip. All files are checked
    first. Then their rows pass the log in steps, with keys and invariants enforced. Name all tables
    at once if their rows need each other. A row that is there already changes nothing, so an
    interrupted load can be repeated.

    Exit status: 0 if all rows are loaded, 1 if the service has refused some or was not reached.
    """
    if len(pairs) % 2:
        raise BloomishError(
            f"{pairs[-1]} lacks its table or its file", fix="name both: `guests guests.csv`"
        )
    if header is not None and not postgresql:
        raise click.UsageError("--header and --no-header need --postgresql.")
    reading = ReadOptions(TimeParser(time_zone, time_unit), postgresql, header, encoding)
    paths = [*zip(pairs[::2], pairs[1::2], strict=True)]
    return _run_load(
        ReadTarget(cluster_file, node, None, program), paths, skip_existing, reading, timeout
    )


def _run_load(
    place: ReadTarget,
    paths: Sequence[tuple[str, str]],
    skips: bool,
    reading: ReadOptions,
    timeout: float,
) -> int:
    work = None
    problem = ""
    status = 1
    try:
        with ProgressLine() as line:
            progress = line if sys.stderr.isatty() else _throttled_reporter()
            editor, groups = asyncio.run(_open_service_editor(place, timeout))
            # An event loop would put off Ctrl-C until all files are read.
            with collector_paused():
                files = read_files(editor, paths, progress, reading, len(groups))
            work = BulkLoad(files, skips, progress)
            problem = asyncio.run(_send_rows(work, place, editor, groups))
    except KeyboardInterrupt:
        if work is None:
            click.echo("bloomish: interrupted before any row was loaded", err=True)
            return 130
        problem = INTERRUPTED
        status = 130
    assert work is not None
    skipped = f", and skipped {work.skipped:,} whose keys were there" * bool(work.skipped)
    counts = {"loaded": work.loaded, "skipped": work.skipped, "rows": work.total}
    if problem:
        click.echo(f"bloomish: {problem}", err=True)
        report(f"loaded {work.loaded:,} of {pluralize(work.total, 'row')}{skipped}", **counts)
        return status
    tables = ", ".join(dict.fromkeys(file.table for file in files))
    report(f"loaded {pluralize(work.loaded, 'row')} into {tables}{skipped}", **counts)
    return 0


async def _open_service_editor(place: ReadTarget, timeout: float) -> tuple[Editor, list[Any]]:
    """Return an editor that knows the service's tables, and the number and role of each group."""
    async with place.open(any_group=True) as source:
        editor = await Editor.for_node(source, timeout)
        node = editor.node
        return editor, await node.contents(GROUPS) if GROUPS in node.collections else []


async def _send_rows(
    work: BulkLoad, place: ReadTarget, editor: Editor, groups: Sequence[Any]
) -> str:
    """Load the rows into each group that gets some.  Return why that has failed, or ""."""
    needed = work.target_groups
    targets = [(number, role) for number, role in groups if number in needed]
    try:
        numbered_roles = targets if groups else [(0, place.node)]
        for number, role in numbered_roles:
            async with replace(place, node=role).open() as source:
                own = replace(await Editor.for_node(source, editor.timeout), version=editor.version)
                await work.load_into(own, number if groups else None)
    except LoadRefused as fault:
        return str(fault)
    except RequestFailed as fault:
        return edit_failure_text(fault)
    return ""


def _throttled_reporter() -> Callable[[str], None]:
    last = time.monotonic()

    def tell(text: str) -> None:
        nonlocal last
        if time.monotonic() >= last + REPORT:
            last = time.monotonic()
            click.echo(text, err=True)

    return tell
