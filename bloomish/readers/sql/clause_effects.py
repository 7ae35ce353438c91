"""Describes how the clauses of a query affect its result, for the reports.

Some clauses pick rows by an order, such as `ORDER BY score LIMIT n`. Among tied rows SQL picks
arbitrarily, and two databases may pick differently. `determination_test` says which values follow
from the sort keys, and so are the same for all tied rows.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from sqlglot import ErrorLevel, exp

from bloomish import ir
from bloomish.ir.walk import child_expressions
from bloomish.readers.sql.clause_positions import TokenizedSql


def expression_sql(node: exp.Expr, dialect: str = "") -> str:
    """Return an expression as SQL, or in a fallback form if sqlglot cannot write it."""
    try:
        return node.sql(dialect, unsupported_level=ErrorLevel.IGNORE)
    except AttributeError, ValueError:
        return " ".join(repr(node).split())


def truncated_sql(node: exp.Expr, most: int = 50) -> str:
    """Return the text of an expression, cut to `most` characters for a message."""
    text = expression_sql(node)
    return text if len(text) <= most else f"{text[: most - 4]} ..."


PICKING = (
    exp.FirstValue, exp.LastValue, exp.NthValue, exp.First, exp.Last, exp.AnyValue, exp.ArgMax,
    exp.ArgMin, exp.Mode, exp.GroupConcat, exp.ArrayAgg, exp.ArrayConcatAgg, exp.JSONArrayAgg,
)  # fmt: skip
"""Functions that pick or list values in the order of their rows."""
_CLOCKS = {
    "now", "sysdate", "getdate", "clock_timestamp", "statement_timestamp", "today", "timeofday",
    "transaction_timestamp", "get_current_timestamp", "localtime", "localtimestamp", "systimestamp",
    "getutcdate", "sysdatetime", "sysutcdatetime", "curdate", "curtime",
    "utc_date", "utc_time", "utc_timestamp", "proctime", "mz_now", "unix_timestamp_now",
}  # fmt: skip
_CHANCES = {
    "rand", "randn", "randstr", "random", "uuid", "gen_random_uuid", "newid", "nextval", "setseed",
    "next_value_for", "generate_uuid", "uuid_string", "monotonically_increasing_id", "sys_guid",
}  # fmt: skip
_MOMENTS = {"now", "today", "tomorrow", "yesterday"}
"""Texts that stand for a moment where a date or time is expected."""


@dataclass(frozen=True)
class BlamedClause:
    """A clause that can retract rows, or that depends on chance, a clock or arrival order."""

    kind: str
    what: str
    span: ir.Span
    fix: str = ""


@dataclass(frozen=True)
class OrderedChoice:
    """A clause that picks rows by their order.

    Its atom has `order` columns with the sort keys, then `arguments` columns with the arguments of
    the clause's function. The last two columns are the row, and whether the row is picked. `by_row`
    says that the result shows the picked rows themselves, and not only the arguments.
    """

    order: int
    arguments: int
    by_row: bool
    shown: str
    span: ir.Span

    def tie_clause(self, missing: Sequence[str]) -> BlamedClause:
        """Return the clause to report if rows that tie in the order give different results."""
        what = f"rows with equal {self.shown} are picked by chance"
        if not self.shown:
            what = "nothing orders the rows, so they are picked by chance"
        fix = "declare what identifies a row as PRIMARY KEY or UNIQUE, and also order by it"
        if missing:
            also = "also " if self.shown else ""
            fix = f"{also}order by {', '.join(missing)}, which makes the order unique"
        return BlamedClause("tie", what, self.span, fix)


Keys = Mapping[str, Sequence[tuple[int, ...]]]
Covers = Callable[[ir.HeadArg], bool]


def determination_test(
    given: Iterable[ir.HeadArg], body: Iterable[ir.Literal], keys: Keys
) -> Covers:
    """Return a function that tells whether the expressions `given` determine an expression.

    The dependencies come from the equations in `body` and the `keys` of its collections.
    """
    known = set(given)

    def covers(expr: ir.HeadArg) -> bool:
        inner = child_expressions(expr)
        constant = isinstance(expr, ir.Const)
        return constant or expr in known or (bool(inner) and all(map(covers, inner)))

    body = tuple(body)
    size = -1
    while size != len(known):
        size = len(known)
        known |= {item for arg in known if isinstance(arg, ir.TupleExpr) for item in arg.items}
        for literal in body:
            match literal:
                case ir.Condition(ir.Binary("==", left, right)) if covers(left) or covers(right):
                    known |= {left, right}
                case ir.Atom(name, args, negated=False):
                    if any(all(covers(args[place]) for place in key) for key in keys.get(name, ())):
                        known |= {*args, *(expr for arg in args for expr in child_expressions(arg))}
    return covers


def volatility_reason(node: exp.Expr, places: TokenizedSql) -> BlamedClause | None:
    """Return why an expression itself has a different value each time, or None.

    Its parts are not looked at.
    """
    name = node.name.lower() if isinstance(node, exp.Anonymous) else ""
    if isinstance(node, exp.Func) and not name:
        name = node.sql_name().lower()
    if name in _CLOCKS or name.startswith("current_") or _is_current_time_literal(node):
        fix = "take the time from a column of the data"
        return BlamedClause(
            "clock", f"{node.sql()} depends on when it runs", places.node_span(node), fix
        )
    if name == "rownum":
        fix = "write ORDER BY ... FETCH FIRST n ROWS ONLY"
        return BlamedClause("tie", "ROWNUM numbers rows as they come", places.node_span(node), fix)
    if name in _CHANCES:
        fix = "compute it from columns of the data, such as a hash of the key"
        return BlamedClause(
            "chance", f"{node.sql()} differs in each run", places.node_span(node), fix
        )
    return None


def _is_current_time_literal(node: exp.Expr) -> bool:
    """Return whether a text becomes the current time, as in `date('now')` and `'now'::date`."""
    text = str(node.this).lower() if isinstance(node, exp.Literal) else ""
    if text not in _MOMENTS:
        return re.search(r"\{\s*run_started_at\b", text) is not None  # of dbt
    parent = node.parent
    if isinstance(parent, exp.Cast):
        return parent.to.this in exp.DataType.TEMPORAL_TYPES
    return isinstance(parent, exp.Func) and ("date" in parent.key or "time" in parent.key)
