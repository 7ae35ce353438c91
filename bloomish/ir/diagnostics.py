"""Warnings about a program that loads, but that probably does not do what its author means."""

import linecache
import re
import warnings
from collections.abc import Iterable
from typing import Any, Self

from bloomish.ir import Program, Span
from bloomish.ir.errors import Message, location_text

IGNORE_COMMENT = re.compile(r"#\s*bloomish:\s*ignore\[([^\]]*)\]")
"""The comment that says that a statement is meant as it is.  It lists codes, with commas."""
CODES = (
    *("import-time-call", "dropped-condition", "unread-call", "unread-parameter", "no-rules"),
    *("method", "crossed-columns", "missing-condition", "identity-test", "dict-in-any"),
    *("merged-rows", "merged-items", "insert-as-update", "stays-due", "unknown-code"),
    *("reset-column", "open-key", "duplicate-rule", "hidden-module", "edited-plan"),
    *("skipped-ties", "unstable-task-key", "unbounded-revocation", "impure-function"),
    *(
        "unfilled-roster",
        "lost-at-failover",
        "evaluation-order",
        "undeliverable",
        "same-tick",
        "empty-output",
    ),
    *("lost-alternative", "missing-comma", "unformatted-text", "after-loop", "never-fires"),
    *("open-call", "missing-row", "quoted-word", "any-user"),
)
"""The codes of all warnings, and of the notes that a comment can answer."""


class ProgramWarning(UserWarning):
    """The category of the Python warnings about probable mistakes in a program."""


class Diagnostic(Message):
    """A warning.  It is the text that a report prints, and it keeps its parts for tools.

    `code` names the kind of mistake, and `span` is the statement that has it.
    """

    code: str
    span: Span

    def __new__(cls, code: str, span: Span, what: str, fix: str) -> Self:
        place = location_text(span)
        diagnostic = super().__new__(cls, f"{place}: {what}" if place else what, fix)
        diagnostic.code = code
        diagnostic.span = span
        diagnostic.what = what
        return diagnostic

    def __getnewargs__(self) -> tuple[Any, ...]:
        return self.code, self.span, self.what, self.fix

    @property
    def how_to_ignore(self) -> str:
        """The line that follows the fix."""
        return f"  if it is meant, add the comment `# bloomish: ignore[{self.code}]`"


def is_ignored(code: str, span: Span) -> bool:
    """Return whether a comment in a statement, or in the comment lines above it, names a code."""
    lines = linecache.getlines(span.file) if span.line else []
    first = span.line - 1
    while 0 < first <= len(lines) and lines[first - 1].lstrip().startswith("#"):
        first -= 1
    text = "".join(lines[first : span.line + span.text.count("\n")])
    return code in ignored_codes(text)


def ignored_codes(text: str) -> list[str]:
    """Return the codes that the comments in a text name."""
    return ",".join(IGNORE_COMMENT.findall(text)).replace(",", " ").split()


def filter_ignored_warnings(diagnostics: Iterable[Diagnostic]) -> tuple[Diagnostic, ...]:
    """Return each warning once, unless a comment in the source answers it."""
    distinct = dict.fromkeys(diagnostics)
    return tuple(warning for warning in distinct if not is_ignored(warning.code, warning.span))


def ignore_comments(program: Program) -> list[tuple[str, int, str]]:
    """Return the lines with such a comment in the files of a program, each with its place."""
    files = {rule.span.file for rule in program.rules}
    files |= {collection.span.file for collection in program.collections}
    files |= {function.span.file for function in program.functions}
    return [
        (file, number, line)
        for file in sorted(files)
        for number, line in enumerate(linecache.getlines(file), 1)
        if IGNORE_COMMENT.search(line)
    ]


def emit_warnings(diagnostics: Iterable[Diagnostic]) -> None:
    """Issue each warning as a Python warning, at its line."""
    for diagnostic in diagnostics:
        text = f"{Message(diagnostic.what, diagnostic.fix)}\n{diagnostic.how_to_ignore}"
        warnings.warn_explicit(text, ProgramWarning, diagnostic.span.file, diagnostic.span.line)
