"""What some databases add to SQL, above all for streams, and how to read it as SQL.

Most of this is from Flink, Materialize, RisingWave, ksqlDB and Databricks.
"""

import re
from functools import partial

from sqlglot import exp

_SAME = {
    "`": '"',
    r"\bCREATE\s+(OR\s+REPLACE\s+)?(SINK|STREAM)\b(?=.*\bAS\s+(SELECT|WITH)\b)": "CREATE VIEW",
    r"\bCREATE\s+(OR\s+REPLACE\s+)?TABLE\b(?=.*\bEMIT\s+(CHANGES|FINAL)\b)": "CREATE VIEW",
    r"\bCREATE\s+OR\s+REFRESH\b": "CREATE OR REPLACE",
    r"\b(STREAMING\s+(LIVE\s+)?|LIVE\s+)(TABLE|VIEW)\b": "VIEW",
    r"\bCREATE\s+(TEMPORARY\s+)?(SOURCE|STREAM)\b": "CREATE TABLE",
    r"\bWINDOW(START|END)\b": "NULL",
    r"^\s*REPLACE\s+INTO\b": "INSERT INTO",
    r"\bWITH\s+MUTUALLY\s+RECURSIVE\b": "WITH RECURSIVE",
    r"%(\(\w+\))?s\b": "?",  # a parameter in Python
    r"\bSESSION(?=\s*\()": "HOP",  # sqlglot knows no such function
    r"^\s*BEGIN\s+STATEMENT\s+SET\b": "BEGIN",
    r"^\s*EXECUTE\s+STATEMENT\s+SET\s+BEGIN\b": "",
    r"\bEMIT\s+(ON\s+WINDOW\s+CLOSE|FINAL)\b": "FOR UPDATE",  # see `emits_on_window_close`
}
"""Patterns of dialect syntax, each with a replacement that sqlglot can read."""
_NEEDLESS = (
    r",\s*WATERMARK\s+FOR\b(\([^()]*\)|[^(),])*",
    r"\bNOT\s+ENFORCED\b",
    r"\bWITH\s+(NO\s+)?DATA\b",
    r"\bMETADATA(\s+FROM\s+'[^']*')?(\s+VIRTUAL)?",
    r"\bEMIT\s+CHANGES\b",
    r"\bWINDOW\s+(TUMBLING|HOPPING|SESSION)\s*\([^()]*\)",
    r"(?<=FROM|JOIN)\s+STREAM\b(?=\s+\w|\s*\()",
    r"\bLIVE\.",
    r"\(\s*CONSTRAINT\s+\w+\s+EXPECT\b.*?\)\s*(?=AS\b)",
    r"(?<=\))\s*((ROW\s+)?FORMAT|INCLUDE|ENVELOPE)\b.*",
    r"\bWITH\s*\(([^()']|'[^']*')*\)",
    r"\(\s*EXCLUDING\s+\w+\s*\)",
)
"""Clauses that say where rows come from or go to, and nothing about which rows there are."""
_COLUMNS = re.compile(r"(\bRECURSIVE\s+|\)\s*,\s*)(\w+\s*)\(([^()]*)\)(?=\s*AS\b)", re.I)
WINDOWS = ("tumble", "hop", "cumulate", "session")
"""Functions that put rows into windows of time."""
_BOUNDS = ("start", "end", "rowtime", "proctime")


def strip_extensions(text: str) -> str:
    """Return a statement without these additions. Everything else keeps its place."""
    for pattern, word in (*_SAME.items(), *((option, "") for option in _NEEDLESS)):
        text = re.sub(pattern, partial(_pad_to_match, word), text, flags=re.I | re.S)
    return _COLUMNS.sub(_without_types, text)


def _pad_to_match(word: str, found: re.Match[str]) -> str:
    """Return `word`, padded with blanks to the length of the match that it replaces."""
    return word + re.sub(r"\S", " ", found[0][len(word) :])


def _without_types(found: re.Match[str]) -> str:
    columns = re.sub(r"(\w+)(\s+[^,]+)", lambda match: match[1] + " " * len(match[2]), found[3])
    return f"{found[1]}{found[2]}({columns})"


def is_streaming_table(text: str) -> bool:
    """Return whether CREATE TABLE connects a table to a stream, which its INSERTs feed forever."""
    connects = r"\bWITH\s*\((.*\bconnector\b'?\s*=|\s*\$\w+\s*\))"
    return re.search(connects, text, re.I | re.S) is not None


def emits_on_window_close(select: exp.Select) -> bool:
    """Return whether groups only appear when their window of time has closed.

    EMIT ON WINDOW CLOSE says so. `strip_extensions` rewrites it as FOR UPDATE, which no other query
    with groups has. Flink always waits like this for the windows of GROUP BY TUMBLE(...) and FROM
    TABLE(TUMBLE(...)).
    """
    group = select.args.get("group")
    from_ = select.args.get("from_")
    if group is None or from_ is None:
        return False
    calls = [call.name.lower() for call in group.find_all(exp.Anonymous)]
    named = any(column.name.lower().startswith("window_") for column in group.find_all(exp.Column))
    return (
        bool(select.args.get("locks"))
        or any(call in WINDOWS for call in calls)
        or (named and re.match(r"TABLE\s*\(", from_.this.sql(), re.I) is not None)
    )


def window_bound_expressions(key: exp.Expr) -> list[exp.Expr]:
    """Return the expressions, such as TUMBLE_START(...), that GROUP BY TUMBLE(...) determines."""
    if not isinstance(key, exp.Anonymous) or key.name.lower() not in WINDOWS:
        return []
    names = (f"{name}_{bound}" for name in (key.name, "session") for bound in _BOUNDS)
    return [exp.Anonymous(this=name, expressions=key.expressions) for name in names]
