"""`bloomish trace`: draws a recorded run as a space-time diagram."""

from __future__ import annotations

from pathlib import Path

import click

from bloomish.ir.errors import BloomishError, counted
from bloomish.readers.text import lines
from bloomish.runtime.trace.layout import layout
from bloomish.runtime.trace.page import page
from bloomish.runtime.trace.trace import read


@click.command()
@click.argument("file", metavar="FILE", type=click.Path(path_type=Path))
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Write the page to this file; by default to FILE with the suffix .html.",
)
def trace(file: Path, output: Path | None) -> None:
    """Draw a recorded run as an HTML page.

    \b
    Examples:
        bloomish sim programs/first_come_lock.py --seed 1 --trace run.jsonl
        bloomish trace run.jsonl

    `run`, `sim` and `ldfi` record a run with --trace. The page shows which messages went from node
    to node, and what their tables held at any moment. It opens where something goes wrong.
    """
    target = output or file.with_suffix(".html")
    if target == file:
        raise BloomishError(f"{file} is the trace itself; name the page with --output")
    try:
        with file.open("rb") as stream:
            # A kill can end a record within a character, so a node's own file is read as bytes.
            marked = stream.peek(2)[:1] in (b"\xef", b"\xfe", b"\xff")
            picture = layout(read(lines(stream, str(file)) if marked else stream))
        if not picture.nodes:
            raise BloomishError(f"{file}: there is no trace in this file")
        target.write_text(page(picture), encoding="utf-8")
    except OSError as failure:
        raise BloomishError(f"{failure.filename or file}: {failure.strerror}") from None
    except ValueError as failure:
        raise BloomishError(f"{file}: not a trace: {failure}") from None
    click.echo(
        f"{target}: {counted(len(picture.nodes), 'node')}, {len(picture.ticks):,} ticks, "
        f"{len(picture.arrows):,} messages"
    )
