"""Errors for wrong input, which say where it is, what is wrong and how to fix it."""

import os
import re
from functools import cached_property
from typing import Self

from bloomish.ir import Span

HELP = "\n  help: "
"""Stands between what is wrong and its fix."""
_CELL = re.compile(r"^<ipython-input-|/ipykernel_\d+/\d+\.py$")
"""The names that IPython gives to the cells of a notebook."""


class Message(str):
    """A text for people that keeps its two parts: `what` is wrong, and the `fix` for it."""

    what: str
    fix: str

    def __new__(cls, what: str, fix: str = "") -> Self:
        message = super().__new__(cls, f"{what}{HELP}{fix}" if fix else what)
        message.what = what
        message.fix = fix
        return message

    @staticmethod
    def of(reason: object) -> Message:
        """Return the message of an exception or of a text.  An exception always gets a text.

        This is the only place that splits a text.  Plain text comes from other processes, from
        the engine, and from errors that were given no `fix`.
        """
        if (
            isinstance(reason, Exception)
            and len(reason.args) == 1
            and reason.args[0] == str(reason)
        ):
            reason = reason.args[0]
        if isinstance(reason, Message):
            return reason
        if isinstance(reason, BaseException) and not str(reason):
            is_late = isinstance(reason, TimeoutError)
            return Message("no answer in time" if is_late else type(reason).__name__)
        what, _, fix = str(reason).partition(HELP)
        return Message(what, fix)

    @property
    def headline(self) -> str:
        """The first line of what is wrong, for a place that has room for one line."""
        return self.what.partition("\n")[0]


class FixableError(Exception):
    """An error that says `what` is wrong, and may have a `fix`.  Its text shows both."""

    def __init__(self, *args: object, fix: str = "") -> None:
        super().__init__(*([Message(str(*args), fix)] if fix else args))

    @cached_property
    def what(self) -> str:
        """What is wrong."""
        return Message.of(self).what

    @cached_property
    def fix(self) -> str:
        """How to fix it, or ""."""
        return Message.of(self).fix


class BloomishError(FixableError):
    """Wrong input: a program, a target, a file.  The command line exits with 2.

    `what` says what is wrong, and `fix` how to repair it.  The text of the error has both."""

    def _render_traceback_(self) -> list[str]:
        """Return what a notebook shows instead of a traceback, which would be mostly ours."""
        return f"{type(self).__name__}: {self}".splitlines()


class ProgramError(BloomishError):
    """A mistake in a program.

    `span` is the place and the text of the rule or declaration.  `what` says what is
    wrong, `fix` how to repair it, and `notes` are lines between the two.  `code` names
    the kind of mistake; docs/reference/errors.md lists the topics of the codes.
    """

    more: tuple[ProgramError, ...] = ()
    """The other mistakes of the same file."""

    def __init__(
        self, span: Span, what: str, fix: str = "", notes: tuple[str, ...] = (), *, code: str = ""
    ) -> None:
        super().__init__(span, what, fix, notes)
        self.span = span
        self.what = what
        self.fix = fix
        self.notes = notes
        self.code = code

    @property
    def rule(self) -> str:
        """The text of the rule or declaration."""
        return self.span.text

    def __str__(self) -> str:
        place = location_text(self.span)
        lines = [": ".join(filter(None, (place, f"{self.code} {self.what}".lstrip())))]
        lines += [f"    {line}" if line else "" for line in self.span.text.splitlines()]
        lines += [f"  {note}" for note in self.notes]
        if self.fix:
            first, *more = self.fix.splitlines()
            lines.append(f"  help: {first}")
            lines += [f"        {line}" for line in more]
        return "\n\n".join(("\n".join(lines), *map(str, self.more)))


def byte_size_text(size: int) -> str:
    """Return a size in the unit that fits it, such as `1.5 MB`."""
    from rich.filesize import decimal  # a node starts without rich

    return decimal(size)


def pluralize(number: int, noun: str) -> str:
    """Return a number and its noun: `1 column`, `2 columns`, `2 crashes`."""
    plural = f"{noun}es" if noun.endswith("sh") else f"{noun}s"
    return f"{number:,} {noun if number == 1 else plural}"


def with_article(noun: str) -> str:
    """Return a noun with its indefinite article: `a table`, `an input`."""
    return f"an {noun}" if noun[0] in "aeiou" else f"a {noun}"


def location_text(span: Span) -> str:
    """Return `file:line`, relative to the working directory if the file is inside it."""
    if not span.file:
        return ""
    file = "cell" if _CELL.search(span.file) else span.file
    if os.path.isabs(file):
        relative = os.path.relpath(file)
        if not relative.startswith(os.pardir):
            file = relative
    return f"{file}:{span.line}" if span.line else file
