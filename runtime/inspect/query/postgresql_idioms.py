"""Spells a statement of PostgreSQL in the SQL of SQLite, as the fix for its error.

sqlglot translates most of a statement.  The functions here translate what it leaves as it is.  A
spelling is offered only if SQLite can compile it.
"""

import re
import sqlite3
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from datetime import timedelta
from functools import reduce
from typing import cast

import sqlglot
from sqlglot import exp
from sqlglot.errors import SqlglotError

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import BY_NAME
from bloomish.runtime.input.postgresql_reader import parse_interval
from bloomish.runtime.inspect.query.distinct_on import has_distinct_on, rewrite_distinct_on
from bloomish.runtime.inspect.query.sqlite_dialect import statement_text
from bloomish.runtime.inspect.query.sqlite_types import (
    MONTHS,
    SECONDS,
    define_sqlite_functions,
    fill_table,
)

_FIELDS = {
    "YEAR": "%Y", "MONTH": "%m", "DAY": "%d", "HOUR": "%H", "MINUTE": "%M", "DOW": "%w",
    "DOY": "%j",
}  # fmt: skip
_DAY_MODIFIERS = {
    "YEAR": ["start of year"],
    "MONTH": ["start of month"],
    "WEEK": ["-6 days", "weekday 1"],
}
_TRUNCATED_TIMES = {"HOUR": "%Y-%m-%dT%H:00Z", "MINUTE": "%Y-%m-%dT%H:%MZ"}
_DURATION_PART = re.compile(rf"(-?\d+(?:\.\d+)?) *({'|'.join(SECONDS)})s?\b")
_KNOWN_FORMAT = re.compile(r"(%[YmdHMS]|[^%a-zA-Z])*")
_WITHOUT_SPELLING: Mapping[type[exp.Expr], str] = {
    **dict.fromkeys(
        (exp.RegexpLike, exp.RegexpILike, exp.SimilarTo, exp.RegexpReplace),
        "SQLite has no regular expressions: match with LIKE or GLOB, and change with `replace`",
    ),
    exp.ExplodingGenerateSeries: "count with `WITH RECURSIVE series(n) AS (SELECT 1 UNION ALL "
    "SELECT n + 1 FROM series WHERE n < 10)`",
    exp.GroupConcat: "sort the rows in a subquery: `SELECT group_concat(name, ', ') FROM (SELECT "
    "name FROM t ORDER BY name)`",
    exp.WithinGroup: "SQLite has no percentiles. For a median, write `SELECT x FROM t ORDER BY x "
    "LIMIT 1 OFFSET (SELECT count(*) / 2 FROM t)`",
    exp.SplitPart: "cut a text with `instr` and `substr`",
    exp.TimeToStr: "format a time with `strftime`, which has numbers but no names",
}


def refuse_postgresql(
    text: str, statements: Sequence[str], collections: Mapping[str, ir.Collection]
) -> None:
    """Raise BloomishError if a text fails because it is in the SQL of PostgreSQL.

    `statements` are what SQLite would get for the text.  There are none if it cannot be parsed.
    """
    lowered = text.lower()
    tables = {name.lower(): table for name, table in collections.items() if name.lower() in lowered}
    why = _compile_error(statements, tables.values()) if statements else "it has foreign syntax"
    if not why:
        return
    try:
        trees = [tree for tree in sqlglot.parse(text, read="postgres") if tree]
    except SqlglotError, RecursionError:
        return
    if not trees or len(statements) not in (0, len(trees)):
        return
    what = f"SQLite cannot read the statement: {why}"
    with suppress(ValueError, ArithmeticError, SqlglotError, RecursionError):
        spelled = [statement_text(_translate(tree.copy(), tables)) for tree in trees]
        if not _compile_error(spelled, tables.values()):
            raise BloomishError(what, fix=f"in the SQL of SQLite, write: {'; '.join(spelled)}")
    for tree in trees:
        for idiom in filter(_lacks_spelling, tree.find_all(*_WITHOUT_SPELLING)):
            raise BloomishError(what, fix=_WITHOUT_SPELLING[type(idiom)])
        if any(call.name.lower() == "age" for call in tree.find_all(exp.Anonymous)):
            fix = "subtract the times, which gives a duration; or compare `strftime('%Y', ...)`"
            raise BloomishError(what, fix=fix)


def _lacks_spelling(idiom: exp.Expr) -> bool:
    if isinstance(idiom, exp.GroupConcat):
        return isinstance(idiom.this, exp.Order)
    return not (isinstance(idiom, exp.TimeToStr) and _has_known_format(idiom))


def _compile_error(statements: Iterable[str], tables: Iterable[ir.Collection]) -> str:
    """Return why SQLite cannot compile some statements, or "".  None of them runs."""
    with closing(sqlite3.connect(":memory:")) as db:
        define_sqlite_functions(db)
        try:
            for table in tables:
                fill_table(db, table, [()])
            for statement in statements:
                db.execute(f"EXPLAIN {statement}")
        except (sqlite3.Error, ValueError) as fault:
            return str(fault)
    return ""


def _translate(tree: exp.Expr, tables: Mapping[str, ir.Collection]) -> exp.Expr:
    """Rewrite the idioms of a statement, from the inside out.  Raise ValueError."""
    if isinstance(tree, exp.TruncateTable) and len(tree.expressions) == 1:
        return exp.Delete(this=tree.expressions[0])
    if not isinstance(tree, (exp.Query, exp.Insert, exp.Update, exp.Delete)):
        raise ValueError("no command takes this statement")
    for select in tree.find_all(exp.Select):
        _name_all_columns(select, tables)
    for node in reversed([*tree.walk(bfs=False)]):
        if spell := _SPELLINGS.get(type(node)):
            if (spelled := spell(node)) is not node:
                node.replace(spelled)
    rewrite_distinct_on(tree)
    return tree


def _name_all_columns(select: exp.Select, tables: Mapping[str, ir.Collection]) -> None:
    """Replace the `*` of a DISTINCT ON, which would also show the numbers of the rows."""
    if not (has_distinct_on(select) and select.is_star):
        return
    source = select.args["from_"].this
    if select.args.get("joins") or len(select.expressions) > 1 or source.name.lower() not in tables:
        raise ValueError("the columns are not known")
    columns = tables[source.name.lower()].columns
    select.set("expressions", [exp.column(column.name, quoted=True) for column in columns])


def _call(name: str, *arguments: exp.Expr | str | int) -> exp.Expr:
    """Return a call that sqlglot writes as it is.  A `str` is a constant."""
    return exp.Anonymous(this=name, expressions=[*map(exp.convert, arguments)])


def _spell_extract(node: exp.Expr) -> exp.Expr:
    field = node.name.upper()
    if field == "EPOCH":
        return _call("unixepoch", node.expression)
    if field not in _FIELDS:
        raise ValueError(field)
    # For these two fields, SQLite would round the last half millisecond of a day into the next.
    time = exp.cast(node.expression, "DATE") if field in ("DOW", "DOY") else node.expression
    return exp.cast(_call("strftime", _FIELDS[field], time), "INT")


def _spell_date_trunc(node: exp.Expr) -> exp.Expr:
    unit = node.text("unit").upper()
    if unit == "DAY":
        return exp.cast(node.this, "DATE")
    if unit in _DAY_MODIFIERS:
        return _call("date", exp.cast(node.this, "DATE"), *_DAY_MODIFIERS[unit])
    if unit not in _TRUNCATED_TIMES:
        raise ValueError(unit)
    return exp.cast(_call("strftime", _TRUNCATED_TIMES[unit], node.this), "TIMESTAMP")


def _has_known_format(node: exp.Expr) -> bool:
    """Return whether `strftime` knows a format.  For any other, it would give NULL."""
    return bool(_KNOWN_FORMAT.fullmatch(node.text("format")) and node.text("format"))


def _spell_to_char(node: exp.Expr) -> exp.Expr:
    if not _has_known_format(node):
        raise ValueError(node.text("format"))
    return _call("strftime", node.args["format"], node.this)


def _months_of(node: exp.Expr) -> int:
    """Return the months of an INTERVAL of months or years, and 0 for any other node."""
    unit = node.text("unit").lower().removesuffix("s") if isinstance(node, exp.Interval) else ""
    return int(node.name) * MONTHS[unit] if unit in MONTHS else 0


def _spell_interval(node: exp.Expr) -> exp.Expr:
    if _months_of(node):
        if not isinstance(node.parent, (exp.Add, exp.Sub)) or node.arg_key != "expression":
            raise ValueError("a month has no fixed length")
        return node
    text = f"{node.name} {node.text('unit')}".lower()
    seconds = sum(float(number) * SECONDS[unit] for number, unit in _DURATION_PART.findall(text))
    duration = timedelta(seconds=seconds)
    if clock := _DURATION_PART.sub("", text).strip():
        duration += cast(timedelta, parse_interval(clock))
    return exp.Literal.string(BY_NAME["timedelta"].text(duration))


def _spell_sum(node: exp.Expr) -> exp.Expr:
    if months := _months_of(node.expression):
        sign = -1 if isinstance(node, exp.Sub) else 1
        return _call("time_shift", node.this, sign * months, "month")
    return node


def _spell_concat(node: exp.Expr) -> exp.Expr:
    texts = [
        part if part.is_string else _call("coalesce", exp.cast(part, "TEXT"), "")
        for part in node.expressions
    ]
    return exp.paren(reduce(lambda left, right: exp.DPipe(this=left, expression=right), texts))


def _spell_left_or_right(node: exp.Expr) -> exp.Expr:
    if not node.expression.is_int or (length := node.expression.to_py()) <= 0:
        raise ValueError("only a length above 0 means the same in `substr`")
    bounds = (1, length) if isinstance(node, exp.Left) else (-length,)
    return _call("substr", node.this, *bounds)


def _spell_starts_with(node: exp.Expr) -> exp.Expr:
    return exp.paren(_call("instr", node.this, node.expression).eq(1))


def _spell_quantifier(node: exp.Expr) -> exp.Expr:
    """Spell `= ANY (...)` as IN, and `<> ALL (...)` as NOT IN."""
    quantifier = node.expression
    wanted = "any" if isinstance(node, exp.EQ) else "all"
    if isinstance(quantifier, exp.Anonymous) and quantifier.name.lower() == wanted:
        (values,) = quantifier.expressions
    elif quantifier.key == wanted:
        values = quantifier.this.unnest()
    else:
        return node
    if isinstance(values, exp.Array):
        test = exp.In(this=node.this, expressions=values.expressions)
    elif isinstance(values, exp.Query):
        test = exp.In(this=node.this, query=values.subquery())
    else:
        items = exp.select("value").from_(exp.Table(this=_call("json_each", values)))
        test = exp.In(this=node.this, query=items.subquery())
    return test if wanted == "any" else exp.Not(this=test)


def _spell_concatenation(node: exp.Expr) -> exp.Expr:
    """Put arithmetic into brackets, since `||` binds tighter in SQLite."""
    for side in (node.this, node.expression):
        if isinstance(side, exp.Binary) and not isinstance(side, exp.DPipe):
            side.replace(exp.paren(side))
    return node


_SPELLINGS: Mapping[type[exp.Expr], Callable[[exp.Expr], exp.Expr]] = {
    exp.Extract: _spell_extract,
    exp.TimestampTrunc: _spell_date_trunc,
    exp.TimeToStr: _spell_to_char,
    exp.Interval: _spell_interval,
    exp.Add: _spell_sum,
    exp.Sub: _spell_sum,
    exp.Concat: _spell_concat,
    exp.DPipe: _spell_concatenation,
    exp.Left: _spell_left_or_right,
    exp.Right: _spell_left_or_right,
    exp.StartsWith: _spell_starts_with,
    exp.EQ: _spell_quantifier,
    exp.NEQ: _spell_quantifier,
    exp.ArrayAgg: lambda node: _call("json_group_array", node.this),
}
