"""What all commands print or write in the same way."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from pathlib import Path

import click

from bloomish.ir.errors import BloomishError


def print_json(data: object) -> None:
    """Print the report that `--format json` asks for."""
    click.echo(json.dumps(data, ensure_ascii=False, indent=2))


def print_lines(lines: Iterable[str], prefix: str = "") -> None:
    """Print each line after `prefix`."""
    for line in lines:
        click.echo(prefix + line)


def print_warning(text: str) -> None:
    """Print a warning on standard error."""
    click.echo(f"warning: {text}", err=True)


def write_file(path: Path, text: str) -> None:
    """Write a file that an option names, or raise BloomishError."""
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as failure:
        raise BloomishError(f"cannot write {path}: {failure.strerror}") from None


def worst_status(statuses: Collection[int]) -> int:
    """Return the exit status of several runs: a failure (1) outweighs an undecided run (3)."""
    return 1 if 1 in statuses else max(statuses)
