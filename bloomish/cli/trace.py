"""`bloomish trace`: draws a recorded run as a space-time diagram."""

from pathlib import Path

import click

from bloomish.cli.options import REPORT_FORMAT
from bloomish.cli.printing import report, write_page
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.output_files import PRIVATE
from bloomish.runtime.inspect.why.trace_derivations import add_derivations
from bloomish.runtime.simulation.trace_loading import (
    is_library_trace,
    load_recorded_run,
    read_trace,
)
from bloomish.runtime.trace.diagram_layout import lay_out_diagram
from bloomish.runtime.trace.html_page import render_page


@click.command()
@click.argument("file", metavar="FILE", type=click.Path(path_type=Path))
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Write the page to this file; by default to FILE with the suffix .html.",
)
@click.option("--program", metavar="TARGET", help="Load the program that ran, for derivations.")
@REPORT_FORMAT
def trace(file: Path, output: Path | None, program: str | None) -> None:
    """Draw a recorded run as an HTML page.

    \b
    Examples:
        bloomish sim programs/first_come_lock.py --seed 1 --trace run.jsonl
        bloomish trace run.jsonl

    `run`, `sim` and `ldfi` record a run with --trace. The page shows which messages went from node
    to node, and what their tables held at any moment. It opens where something goes wrong.

    A click on a row shows its derivation. That needs --program, unless the program comes with
    bloomish: a trace never chooses which code runs.
    """
    target = output or file.with_suffix(".html")
    if target == file:
        raise BloomishError(f"{file} is the trace itself; name the page with --output")
    records = read_trace(file)
    try:
        picture = lay_out_diagram(records)
        if not picture.nodes:
            raise BloomishError(f"{file}: there is no trace in this file")
        picture.file = str(file)
        try:
            if program is not None or is_library_trace(records):
                add_derivations(picture, load_recorded_run(records, program))
            else:
                picture.unexplained = "For derivations, draw this page with `--program TARGET`."
        except BloomishError as error:
            if program is not None:
                raise
            picture.unexplained = str(error)
        write_page(target, render_page(picture), PRIVATE)  # it has the rows of the trace
    except OSError as failure:
        raise BloomishError(f"{failure.filename or file}: {failure.strerror}") from None
    except ValueError as failure:
        raise BloomishError(f"{file}: not a trace: {failure}") from None
    nodes, ticks, messages = len(picture.nodes), len(picture.ticks), len(picture.arrows)
    text = f"{target}: {pluralize(nodes, 'node')}, {ticks:,} ticks, {messages:,} messages"
    report(text, file=str(target), nodes=nodes, ticks=ticks, messages=messages)
