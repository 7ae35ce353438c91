"""`bloomish trace`: draws a recorded run as a space-time diagram."""

from __future__ import annotations

from pathlib import Path

import click

from bloomish.cli.recorded import read_trace, recorded_run
from bloomish.ir.errors import BloomishError, counted
from bloomish.runtime.trace.layout import layout
from bloomish.runtime.trace.page import page
from bloomish.runtime.why.clicks import add_derivations


@click.command()
@click.argument("file", metavar="FILE", type=click.Path(path_type=Path))
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Write the page to this file; by default to FILE with the suffix .html.",
)
@click.option(
    "--program", metavar="TARGET", help="The program that ran. By default the trace says it."
)
@click.option("--no-why", is_flag=True, help="Leave out derivations, and do not load the program.")
def trace(file: Path, output: Path | None, program: str | None, no_why: bool) -> None:
    """Draw a recorded run as an HTML page.

    \b
    Examples:
        bloomish sim programs/first_come_lock.py --seed 1 --trace run.jsonl
        bloomish trace run.jsonl

    `run`, `sim` and `ldfi` record a run with --trace. The page shows which messages went from node
    to node, and what their tables held at any moment. It opens where something goes wrong.

    A click on a row shows its derivation. For that, the command loads the program that the trace
    names, and so runs its code.
    """
    target = output or file.with_suffix(".html")
    if target == file:
        raise BloomishError(f"{file} is the trace itself; name the page with --output")
    records = read_trace(file)
    try:
        picture = layout(records)
        if not picture.nodes:
            raise BloomishError(f"{file}: there is no trace in this file")
        picture.file = str(file)
        try:
            if not no_why:
                add_derivations(picture, recorded_run(records, program))
        except BloomishError as error:
            if program is not None:
                raise
            picture.unexplained = str(error)
        target.write_text(page(picture), encoding="utf-8")
    except OSError as failure:
        raise BloomishError(f"{failure.filename or file}: {failure.strerror}") from None
    except ValueError as failure:
        raise BloomishError(f"{file}: not a trace: {failure}") from None
    click.echo(
        f"{target}: {counted(len(picture.nodes), 'node')}, {len(picture.ticks):,} ticks, "
        f"{len(picture.arrows):,} messages"
    )
