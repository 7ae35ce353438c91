"""Warns of a comment that answers a warning which does not exist, as after a typing error."""

import difflib
import linecache
import tokenize
from collections.abc import Iterator
from contextlib import suppress

from bloomish import ir
from bloomish.ir.diagnostics import CODES, Diagnostic, ignore_comments, ignored_codes


def unknown_code_warnings(program: ir.Program) -> Iterator[Diagnostic]:
    """Yield a warning for each such code in the files of a program."""
    for file, number, line in ignore_comments(program):
        for code in ignored_codes(line):
            if code in CODES or code not in ignored_codes(_comment_in_line(file, number)):
                continue
            similar = difflib.get_close_matches(code, CODES, n=1)
            yield Diagnostic(
                "unknown-code",
                ir.Span(file, number, text=line.strip()),
                f"no warning has the code `{code}` that this comment names",
                f"write `{similar[0]}`" if similar else "copy the code from the warning",
            )


def _comment_in_line(file: str, number: int) -> str:
    """Return the comment in a line of a file.  Text inside a string is no comment."""
    lines = iter(linecache.getlines(file))
    with suppress(tokenize.TokenError, SyntaxError):  # the file has changed since it was loaded
        for token in tokenize.generate_tokens(lambda: next(lines, "")):
            if token.type == tokenize.COMMENT and token.start[0] == number:
                return token.string
    return ""
