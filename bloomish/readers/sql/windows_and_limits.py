"""Clauses that no rule can translate exactly: windows, LIMIT, and other picks by an order.

The analysis judges each such clause as an aggregate over every row that it looks at. So its result
changes whenever these rows do, and is constant if they are.
"""

from collections.abc import Mapping, Sequence
from typing import Any
from typing import Literal as OneOf

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.clause_effects import PICKING, BlamedClause, OrderedChoice, truncated_sql
from bloomish.readers.sql.expressions import translate_expression
from bloomish.readers.sql.query_model import FromScope, SqlValue, variables_in
from bloomish.readers.sql.rule_builder import Columns, RuleBuilder

Chance = OneOf["row", "arguments", ""]
"""What is nondeterministic if rows tie in an order: the whole row, the arguments, or nothing."""
_NUMBERING = (exp.RowNumber, exp.Lag, exp.Lead, exp.Ntile)
"""Windows that number the rows, or count from the current one."""


def with_pick_condition(
    frames: list[FromScope],
    order: Mapping[str, exp.Expr],
    clause: BlamedClause,
    builder: RuleBuilder,
    ties: bool = True,
    by: Sequence[exp.Expr] = (),
) -> list[FromScope]:
    """Return the frames, each with the condition that an order picks its row.

    With `by`, the order picks one row for each value of these expressions.

    `order` maps the text of each sort expression to the expression. WITH TIES keeps all equal rows,
    so that nothing is left to chance.
    """
    chance: Chance = "row" if ties else ""
    chosen = _model_as_aggregate(frames, clause, builder, by, order, chance, numbers=bool(by))
    for frame, choice in zip(frames, chosen, strict=True):
        frame.body.append(ir.Condition(ir.Binary("==", choice.expr, ir.Const(1)), clause.span))
    return frames


def _model_as_aggregate(
    frames: list[FromScope],
    clause: BlamedClause,
    builder: RuleBuilder,
    by: Sequence[exp.Expr],
    order: Mapping[str, exp.Expr],
    chance: Chance,
    arguments: Sequence[exp.Expr] = (),
    numbers: bool = False,
) -> list[SqlValue]:
    """Model a window or a LIMIT as an aggregate, and return its value for each frame.

    The value depends on all rows with the same values of `by`.

    With `numbers`, the value is a row number, so it identifies one of these rows.
    """
    rows = []
    for frame in frames:
        parts = (*by, *order.values(), *arguments)
        shown = [translate_expression(part, frame, builder).expr for part in parts]
        if numbers or chance:  # otherwise equal rows have equal values
            shown.append(ir.TupleExpr(tuple(map(ir.Var, sorted(variables_in(frame.body))))))
        rows.append((frame.body, [*shown, ir.Aggregate("collect", ir.Const(1))]))
    columns: Columns = [(f"c{position}", "Any") for position in range(len(rows[0][1]))]
    name, compared = builder.add_helper_collection(
        builder.helper_name(clause.kind), rows, columns, frames[0].outer
    )
    builder.clauses[name] = clause
    builder.lookups.add(name)
    first, last = len(compared) + len(by), len(compared) + len(columns) - 1
    builder.partitions[name] = first
    if chance:
        by_row = chance == "row"
        text = ", ".join(order)
        choice = OrderedChoice(first + len(order), len(arguments), by_row, text, clause.span)
        builder.choices[name] = choice
    if numbers or not chance:
        builder.keys[name] = [(*range(first), last) if numbers else (*range(first + len(order)),)]
    values = []
    for frame, (_, head) in zip(frames, rows, strict=True):
        values.append(SqlValue(builder.fresh_variable("chosen")))
        frame.body.append(ir.Atom(name, (*compared, *head[:-1], values[-1].expr)))  # type: ignore[arg-type]
    return values


def with_window_values(
    select: exp.Select, frames: list[FromScope], builder: RuleBuilder
) -> list[FromScope]:
    """Return the frames with the values of all window functions."""
    named = {window.name.lower(): window.args for window in select.args.get("windows") or ()}
    clauses = [*select.expressions, select.args.get("qualify"), select.args.get("order")]
    for clause in clauses:
        if clause is None:
            continue
        for node in clause.find_all(exp.Window):
            if node.find_ancestor(exp.Select) is select and node not in frames[0].known:
                builder.reject_if_exact(node, "a window function")
                shared = named.get(str(node.args.get("alias") or "").lower(), {})
                own = {name: argument for name, argument in node.args.items() if argument}
                values = _window_values(node, {**shared, **own}, frames, builder)
                for frame, found in zip(frames, values, strict=True):
                    frame.known[node] = found
    return frames


def _window_values(
    node: exp.Window, clauses: Mapping[str, Any], frames: list[FromScope], builder: RuleBuilder
) -> list[SqlValue]:
    function = node.this
    while isinstance(function, exp.IgnoreNulls | exp.RespectNulls | exp.Filter):
        function = function.this
    words = [function.sql_name().upper()] if isinstance(function, exp.Func) else []
    what = f"{truncated_sql(function)} changes as rows arrive in its partition"
    clause = BlamedClause("window", what, builder.places.node_span(node, *words))
    chance: Chance = "arguments" if isinstance(function, PICKING) else ""
    if isinstance(function, _NUMBERING) or _has_row_based_frame(node):
        chance = "row"
    parts = function.iter_expressions() if chance else ()
    arguments = [part for part in parts if not isinstance(part, exp.Order)]
    order = clauses.get("order") or exp.Order(expressions=[])
    return _model_as_aggregate(
        frames, clause, builder, clauses.get("partition_by") or [],
        {sort_key.this.sql(): sort_key.this for sort_key in order.expressions},
        chance, arguments, isinstance(function, exp.RowNumber),
    )  # fmt: skip


def _has_row_based_frame(node: exp.Window) -> bool:
    """Return whether the frame of a window begins or ends at a number of rows."""
    spec = node.args.get("spec")
    if spec is None or spec.text("kind").upper() != "ROWS":
        return False
    return not spec.text("start") == spec.text("end") == "UNBOUNDED"
