"""What all commands print or write in the same way."""

import json
from collections.abc import Collection, Iterable
from pathlib import Path

import click

from bloomish.cli.advice import complete_advice
from bloomish.ir.errors import BloomishError
from bloomish.output_files import PRIVATE, WriteFailed, replace_file, reporting_write_errors
from bloomish.runtime.operate.overwrite_guard import (
    PAGE,
    TRACE,
    file_prefix_test,
    require_replaceable,
)

_FORMAT = "bloomish.format"


def remember_format(context: click.Context, parameter: click.Parameter, form: str) -> None:
    """Note the value of `--format` for `report`.  This is a callback of click."""
    context.meta[_FORMAT] = form


def wants_json() -> bool:
    """Return whether the running command has got `--format json` for `report`."""
    context = click.get_current_context(silent=True)
    return context is not None and context.meta.get(_FORMAT) == "json"


def report(text: str, **fields: object) -> None:
    """Print one result of a command: as its text, or as a line of JSON with these fields."""
    click.echo(json.dumps(fields, ensure_ascii=False) if wants_json() else text)


def remark(text: str) -> None:
    """Print a line for people beside the results.  With JSON, it goes to standard error."""
    click.echo(text, err=wants_json())


def print_json(data: object) -> None:
    """Print the report that `--format json` asks for."""
    click.echo(json_text(data), nl=False)


def json_text(data: object) -> str:
    """Return the report that `--format json` asks for, ending with a newline."""
    return json.dumps(data, ensure_ascii=False, indent=2) + "\n"


def print_lines(lines: Iterable[str], prefix: str = "") -> None:
    """Print each line after `prefix`."""
    for line in lines:
        click.echo(prefix + line)


def print_warning(text: str) -> None:
    """Print a warning on standard error."""
    print_notice(f"warning: {text}")


def print_notice(text: str) -> None:
    """Print a text that may have advice on standard error."""
    click.echo(complete_advice(text), err=True)


def write_file(
    path: Path, text: str, kind: str, *beginnings: bytes, mode: int | None = None
) -> None:
    """Write a file that an option names, or raise BloomishError.

    An old file is replaced only if it is of the same `kind`, which has one of these `beginnings`.
    """
    try:
        with reporting_write_errors(path):
            require_replaceable(path, kind, file_prefix_test(*beginnings))
        replace_file(path, text.encode(), mode)
    except WriteFailed as failure:
        raise BloomishError(failure.what, fix=failure.fix) from None


def write_trace(path: Path, lines: Iterable[str]) -> None:
    """Write the lines of a trace to a file that an option names."""
    write_file(path, "".join(f"{line}\n" for line in lines), "trace", TRACE, mode=PRIVATE)


def write_page(path: Path, html: str, mode: int | None = None) -> None:
    """Write a page to a file that an option names."""
    write_file(path, html, "page of bloomish", PAGE, mode=mode)


def worst_status(statuses: Collection[int]) -> int:
    """Return the exit status of several runs: a failure (1) outweighs an undecided run (3)."""
    return 1 if 1 in statuses else max(statuses)
