"""Tells the code of a SQL text from its literals, quoted names and comments.

sqlglot's tokenizer cannot do this for templates and dumps, because they are not SQL yet.
"""

import re
from collections.abc import Callable
from functools import cache

_MYSQL = ("mysql", "doris", "starrocks", "singlestore")
_BACKSLASHES = (*_MYSQL, "bigquery", "snowflake", "spark", "databricks", "hive", "clickhouse")
"""Dialects in which a backslash escapes a quote."""
_TAG = re.compile(r"\{[{%#]")
_OPEN_CALL = re.compile(r"\{\{\s*+[\w.]++\([^{}]*+$")
_VARIABLE = re.compile(
    r"(\b(?:FROM|JOIN|INTO|TABLE|VIEW|EXISTS)\s++|[\w.])?\$\{(\w+)\}(?=([\w.]?))", re.I
)


@cache
def non_code_pattern(dialect: str) -> str:
    """Return a pattern for a `comment`, a quoted `name` or a `literal`, even if it never ends."""
    escaped = r"'(?>(?:[^'\\]++|\\.|'')*)'?"
    literals = [
        escaped if dialect in _BACKSLASHES else r"'(?>(?:[^']++|'')*)'?",
        rf"(?<!\w)[Ee]{escaped}",
        r"(?<![\w$])(?P<tag>\$(?:[^\W\d]\w*+)?\$)(?!\{).*?(?:(?P=tag)|\Z)",
    ]
    comments = [r"--[^\n]*+", r"/\*.*?(?:\*/|\Z)"]
    comments += [r"\#[^\n]*+"] if dialect in (*_MYSQL, "bigquery") else []
    names = [r'"(?>(?:[^"\\]++|\\.)*)"?' if dialect in _BACKSLASHES else r'"[^"]*+"?', "`[^`]*+`?"]
    names += [r"\[[^\]]*+\]?"] if dialect in ("tsql", "fabric") else []
    kinds = {"comment": comments, "name": names, "literal": literals}
    return (
        "(?s:"
        + "|".join(f"(?P<{kind}>{'|'.join(patterns)})" for kind, patterns in kinds.items())
        + ")"
    )


def transform_code_parts(text: str, dialect: str, change: Callable[[str], str]) -> str:
    """Apply `change` to the parts of a text outside literals, quoted names and comments."""
    parts = []
    end = 0
    for found in re.finditer(non_code_pattern(dialect), text):
        parts += [change(text[end : found.start()]), found[0]]
        end = found.end()
    return "".join((*parts, change(text[end:])))


def replace_with_blanks(text: str) -> str:
    """Return blanks that take the place of a text, with its line breaks."""
    return "\n".join(" " * len(line) for line in text.split("\n"))


def has_jinja_tag(text: str, dialect: str) -> bool:
    """Return whether a Jinja tag occurs in the code, or in a literal like `'{{ var('day') }}'`."""
    if not _TAG.search(text):
        return False
    pattern = f"(?P<jinja>{_TAG.pattern})|{non_code_pattern(dialect)}"
    return any(
        match["jinja"] or (not match["comment"] and _OPEN_CALL.search(match[0]))
        for match in re.finditer(pattern, text)
    )


def replace_dollar_variables(text: str, dialect: str) -> str:
    """Return SQL in which each `${name}` of the code is a parameter or a part of a table's name."""
    if "${" not in text:
        return text
    return transform_code_parts(text, dialect, lambda code: _VARIABLE.sub(_rewrite_variable, code))


def _rewrite_variable(found: re.Match[str]) -> str:
    before, name, after = found.groups()
    if not before and not after:
        return f"${name}  "
    if not after and before[-1:].isspace():
        return f"{before}  {name} "
    return f"{before or ''}__{name}_"
