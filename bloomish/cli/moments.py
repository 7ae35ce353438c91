"""How `bloomish restore` shows the moments of a continuous backup, and lets a user choose one."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Any

import click
from rich.filesize import decimal

from bloomish.cli.progress import ProgressLine
from bloomish.ir.errors import BloomishError, counted
from bloomish.ir.visible import visible
from bloomish.runtime.operate.continuous.folder import INDEX, Folder
from bloomish.runtime.operate.continuous.moments import Moment, listed_events, spans, time_text

LONGEST = 200
"""How many characters of an edit are shown."""


class Time(click.ParamType[float]):
    """A time in ISO 8601, or in seconds since 1970."""

    name = "time"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the seconds since 1970."""
        for read in (datetime.fromisoformat, lambda text: datetime.fromtimestamp(float(text))):
            with suppress(ValueError, OverflowError, OSError):
                if 0 <= (seconds := read(value).timestamp()) < 1e11:
                    return seconds
        self.fail(f"{value} is no time such as 2031-05-17T14:30:00Z.", param, ctx)


def chosen_source(backup: Path, until: float | None, before: int | None) -> Path | Moment:
    """Return what to restore: a backup file, or a moment of a continuous backup.

    If `backup` is a full copy inside such a folder, the moment is replayed from that copy.
    """
    if backup.is_dir():
        return Moment.chosen(_folder(backup), until, before)
    if until is None and before is None:
        return backup
    if not backup.with_name(INDEX).exists():
        raise _one_moment(backup)
    return Moment.chosen(Folder.read(backup.parent), until, before, backup.name)


def _folder(path: Path) -> Folder:
    if not path.is_dir():
        raise _one_moment(path)
    if not (path / INDEX).exists() and not any(path.glob("[0-9]*.backup")):
        raise BloomishError(
            f"{path} is no folder of `bloomish backup --follow`\n"
            "  help: name such a folder, a backup, or the .sqlite file of a stopped replica"
        )
    return Folder.read(path)


def _one_moment(backup: Path) -> BloomishError:
    return BloomishError(
        f"{backup} has only one moment\n  help: name a folder of `bloomish backup --follow`"
    )


def list_moments(path: Path) -> int:
    """Print what a folder has.  Return 1 if one of its files is damaged."""
    folder = _folder(path)
    index = folder.index
    lines = [
        (one.time, True, "", f"full copy {one.file}, {decimal(one.size)}") for one in index.copies
    ]
    for event in listed_events(index):
        text = " ".join(event.text.split())
        text = text if len(text) <= LONGEST else f"{text[:LONGEST]}..."
        lines.append((event.time, False, str(event.number), visible(f"{event.kind} {text}")))
    click.echo(f"{'time':<24}  event  what")
    for time, up, number, text in sorted(lines):
        click.echo(f"{time_text(time, up)}  {number:>5}  {text}")
    for first, last in spans(index):
        if first < last:
            click.echo(f"any moment from {time_text(first, up=True)} to {time_text(last)}")
    with ProgressLine() as line:
        problems = [*folder.problems(line)]
    for problem in problems:
        click.echo(f"problem: {problem}")
    if not index.copies:
        click.echo("problem: there is no full copy yet")
    elif not problems:
        click.echo(f"checked: {counted(len(index.listed()), 'file')}")
    return 1 if problems or not index.copies else 0
