"""Warnings about a program that loads, but that probably does not do what its author means."""

import linecache
import re
import warnings
from collections.abc import Iterable
from typing import Any, Literal, Self

from bloomish.ir import Program, Span
from bloomish.ir.errors import Message, location_text

IGNORE_COMMENT = re.compile(r"(?:#|--)\s*bloomish:\s*ignore\[([^\]]*)\]")
"""The comment that says that a statement is meant as it is.  It lists codes, with commas."""
ERRORS = (
    *("import-time-call", "dropped-condition", "unread-call", "identity-test", "lost-alternative"),
    *("after-loop", "hidden-module", "merged-rows", "merged-items", "open-key"),
    *("unstable-task-key", "impure-function", "evaluation-order"),
    *("unenforced-constraint", "equal-rows", "not-offline"),
)
"""The codes that imply a wrong result or a leak.  `check` fails, and no new node starts."""
CODES = (
    *ERRORS,
    *("unread-parameter", "no-rules", "method", "crossed-columns", "missing-condition"),
    *("dict-in-any", "insert-as-update", "stays-due", "unknown-code", "reset-column"),
    *("duplicate-rule", "edited-plan", "unbounded-revocation", "unfilled-roster", "undeliverable"),
    *("same-tick", "empty-output", "missing-comma", "unformatted-text", "never-fires"),
    *("lost-at-failover", "skipped-ties", "mixed-output"),
    *("open-call", "missing-row", "quoted-word", "any-user"),
)
"""The codes of all errors and warnings, and of the notes that a comment can answer."""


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
        sign = "--" if self.span.file.lower().endswith(".sql") else "#"
        return f"  if it is meant, add the comment `{sign} bloomish: ignore[{self.code}]`"


def severity(warning: str) -> Literal["error", "warning"]:
    """Return the word for a finding in a report."""
    return "error" if isinstance(warning, Diagnostic) and warning.code in ERRORS else "warning"


def errors_among(warnings: Iterable[str]) -> list[Diagnostic]:
    """Return each finding that is an error, once."""
    found = (warning for warning in dict.fromkeys(warnings) if isinstance(warning, Diagnostic))
    return [warning for warning in found if warning.code in ERRORS]


def is_ignored(code: str, span: Span) -> bool:
    """Return whether a comment in a statement, or in the comment lines above it, names a code."""
    lines = linecache.getlines(span.file) if span.line else []
    first = span.line - 1
    while 0 < first <= len(lines) and lines[first - 1].lstrip().startswith(("#", "--")):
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
