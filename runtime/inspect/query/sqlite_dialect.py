"""Reads statements of SQLite into trees, and writes them back with the same meaning.

sqlglot translates between dialects, so it treats some expressions as equal that SQLite does not.
"""

import re
from contextlib import suppress
from decimal import Decimal
from itertools import pairwise

from sqlglot import Dialect, TokenType, exp, parse_one
from sqlglot.errors import SqlglotError

from bloomish.ir.errors import BloomishError
from bloomish.runtime.inspect.query.distinct_on import rewrite_distinct_on
from bloomish.runtime.inspect.query.sqlite_functions import cast_target
from bloomish.runtime.inspect.query.sqlite_types import MONTHS, SECONDS

HELP = 'help: write the SQL of SQLite, with double quotes around names such as "order"'
_MOD = "bloomish_mod"
"""A name that hides `mod(a, b)` from the parser, which would turn it into `a % b` and drop the
fractions."""


def parse_statements(text: str, kind: str = "query", help_: str = HELP) -> list[exp.Expr]:
    """Return the statements of a text, or raise BloomishError."""
    sqlite = Dialect.get_or_raise("sqlite")
    try:
        tokens = sqlite.tokenize(text)
        for name, after in pairwise(tokens):
            if name.text.lower() == "mod" and after.token_type == TokenType.L_PAREN:
                name.text = _MOD
        trees = [tree for tree in sqlite.parser().parse(tokens, text) if tree]
    except (SqlglotError, RecursionError) as fault:
        errors = getattr(fault, "errors", None)
        what = f"{errors[0]['description']}, at `{errors[0]['highlight']}`" if errors else fault
        raise BloomishError(f"the {kind} cannot be read: {what}\n  {help_}") from None
    for expr in trees:
        for call in expr.find_all(exp.Anonymous):
            if call.name == _MOD:
                call.set("this", "mod")
    for tree in trees:
        for node in reversed([*tree.find_all(exp.Interval, exp.DateAdd, exp.ToChar)]):
            _rewrite_foreign_construct(node, kind)
        rewrite_distinct_on(tree)
    return trees


def _rewrite_foreign_construct(node: exp.Expr, kind: str) -> None:
    """Rewrite or refuse a construct of another dialect.  sqlglot would drop a part of its time."""
    if isinstance(node, exp.ToChar) and not node.args.get("format"):
        return
    if isinstance(node.parent, exp.DataType):
        return
    sum_ = node.parent
    unit = node.text("unit").lower().removesuffix("s")
    if isinstance(node, exp.Interval) and isinstance(sum_, (exp.Add, exp.Sub)):
        form = r"-?\d{1,9}" if unit in MONTHS else r"-?\d{1,12}(\.\d+)?"
        is_plain = unit in (*MONTHS, *SECONDS) and re.fullmatch(form, node.name, re.ASCII)
        if is_plain and node is sum_.expression:
            number = Decimal(node.name) * (-1 if isinstance(sum_, exp.Sub) else 1)
            arguments = [sum_.this, exp.Literal.number(number), exp.Literal.string(unit)]
            sum_.replace(exp.Anonymous(this="time_shift", expressions=arguments))
            return
    raise BloomishError(
        f"the {kind} cannot be read: SQLite has no `{node.sql('postgres')[:60]}`",
        fix="add a duration such as 'P1D' to a time, and format a time with `strftime`",
    )


def name_quoted_expressions(tree: exp.Query) -> None:
    """Give an alias to each result that the query names by its text, as in `"sum(price)"`.

    A rewrite changes that text, and SQLite takes an unknown name in quotes for a string.
    """
    quoted = {column.name for column in tree.find_all(exp.Column) if column.this.args.get("quoted")}
    for name in sorted(quoted):
        with suppress(SqlglotError):
            meant = parse_one(name, read="sqlite")
            for select in [*tree.find_all(exp.Select)]:
                for cell in select.expressions:
                    if cell == meant and not isinstance(cell, (exp.Column, exp.Alias, exp.Star)):
                        cell.replace(exp.alias_(cell, name, quoted=True))


def statement_text(tree: exp.Expr) -> str:
    """Return the text of a statement."""
    tree = tree.copy()
    # Without this, sqlglot would write a cast to `DECIMAL` as `REAL`, and one to `DATE` as a call.
    for cast in [*tree.find_all(exp.Cast)]:
        name = "BLOB" if cast_target(cast) == "bytes" else cast.to.sql()
        cast.set("to", exp.DataType(this=exp.DataType.Type.USERDEFINED, kind=name))
    for negation in [*tree.find_all(exp.Not)]:  # `a NOT IN (1) = b` is written with NOT in front
        if isinstance(negation.parent, exp.Predicate):
            negation.replace(bracket := exp.Paren())
            bracket.set("this", negation)
    return tree.sql("sqlite", copy=False)
