"""Translates the conditions in WHERE, ON and HAVING into literals of rules.

`NOT` moves inwards first. So EXISTS and IN become literals, which the analysis can judge.
"""

from collections.abc import Iterable

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.clause_effects import BlamedClause, truncated_sql
from bloomish.readers.sql.expressions import reads_only_outer_row, translate_expression
from bloomish.readers.sql.query_model import NULL, FromScope, SqlValue
from bloomish.readers.sql.rule_builder import RuleBuilder

MOST_FRAMES = 8
"""A query with more alternatives than this becomes a collection, so that outer queries do not
multiply them."""


def apply_filter(
    frames: Iterable[FromScope], clause: exp.Expr | None, builder: RuleBuilder
) -> list[FromScope]:
    """Return the frames for which a clause such as WHERE holds."""
    frames = list(frames)
    if clause is None:
        return frames
    remaining_frames = frames
    test = clause.this.unnest()
    and_parts = test.flatten(unnest=False) if isinstance(test, exp.And) else [clause.this]
    for part in and_parts:
        if len(remaining_frames) > max(MOST_FRAMES, len(frames)):
            remaining_frames = [builder.merge_frames(remaining_frames, "kept")]
        remaining_frames = [
            branch
            for frame in remaining_frames
            for branch in frames_with_truth_value(part, frame, builder)
        ]
    return remaining_frames or [frames[0].with_literals(ir.Condition(ir.Const(False)))]


def frames_with_truth_value(
    node: exp.Expr, frame: FromScope, builder: RuleBuilder, want: bool = True
) -> list[FromScope]:
    """Return the frames in which a condition has the truth value `want`.  NULL has neither."""
    while isinstance(node, exp.Paren):
        node = node.this
    match node:
        case exp.Not():
            return frames_with_truth_value(node.this, frame, builder, not want)
        case exp.And() | exp.Or() if isinstance(node, exp.And) is want:
            left = frames_with_truth_value(node.this, frame, builder, want)
            return [
                both
                for branch in left
                for both in frames_with_truth_value(node.expression, branch, builder, want)
            ]
        case exp.And() | exp.Or() if any(map(_is_subquery, node.walk())):
            sides = (node.this, node.expression)
            return [
                branch
                for side in sides
                for branch in frames_with_truth_value(side, frame, builder, want)
            ]
        case exp.Between() if not builder.exact:
            low = exp.GTE(this=node.this, expression=node.args["low"])
            high = exp.LTE(this=node.this, expression=node.args["high"])
            return frames_with_truth_value(exp.and_(low, high), frame, builder, want)
        case exp.Exists() | exp.In() | exp.Binary() if (
            asked := _subquery_and_comparison(node)
        ) is not None:
            if not reads_only_outer_row(asked[0], builder):
                return [frame.with_literals(_subquery_literal(node, *asked, frame, builder, want))]
    frame = frame.with_literals()
    test = _condition_expression(node if want else exp.not_(node), frame, builder)
    if test == ir.Const(False):
        return []
    frame.body.append(ir.Condition(test, builder.places.node_span(node)))
    return [frame]


def _is_subquery(node: exp.Expr | None) -> bool:
    return isinstance(node, exp.Query | exp.Subquery | exp.Exists)


def _condition_expression(node: exp.Expr, frame: FromScope, builder: RuleBuilder) -> ir.Expr:
    """Return an expression that is true if a condition is, and false if it is false or NULL."""
    if isinstance(node, exp.EQ):
        same = sql_equality(
            translate_expression(node.this, frame, builder),
            translate_expression(node.expression, frame, builder),
            builder,
        )
        if same is not None:
            return same
    found = translate_expression(node, frame, builder)
    if found.expr == NULL:
        return ir.Const(False)
    if builder.exact and found.type not in ("bool", "Any"):
        raise builder.error_at_node(
            node, f"{node.sql()} is {found.type}, which is not a condition", "compare it"
        )
    if found.null or (builder.exact and found.type != "bool"):
        return ir.Binary("==", found.expr, ir.Const(True))
    return found.expr


def sql_equality(left: SqlValue, right: SqlValue, builder: RuleBuilder) -> ir.Expr | None:
    """Return SQL's `left = right` as a test that rules can join on.

    Return None if the rules must be exact and the two types differ.
    """
    if NULL in (left.expr, right.expr):
        return ir.Const(False)
    if builder.exact and left.type != right.type and "Any" not in (left.type, right.type):
        return None
    same = ir.Binary("==", left.expr, right.expr)
    if left.null and right.null:
        return ir.Binary("and", ir.Binary("!=", right.expr, NULL), same)
    return same


def _subquery_and_comparison(node: exp.Expr) -> tuple[exp.Expr, exp.Expr | None] | None:
    """Return the query of EXISTS, IN, ANY or ALL, and the comparison with its rows, if any."""
    match node:
        case exp.Exists():
            return node.this, None
        case exp.In() if node.args.get("query") is not None:
            return node.args["query"], exp.EQ(this=node.this)
        case exp.Binary(expression=exp.Any() | exp.All()) if _is_subquery(node.expression.this):
            return node.expression.this, node
    return None


def _subquery_literal(
    node: exp.Expr,
    query: exp.Expr,
    compare: exp.Expr | None,
    frame: FromScope,
    builder: RuleBuilder,
    want: bool,
) -> ir.Atom:
    """Return the literal for EXISTS, IN, ANY or ALL.

    It either asks for a row that passes the comparison, or says that no such row exists.
    """
    every = isinstance(node.expression, exp.All)
    exists = want is not every
    rows = []
    for row in builder.query(query, frame, builder).rows:
        columns = {("?", str(position)): cell for position, cell in enumerate(row.values)}
        inner = FromScope([*row.body], columns, outer=frame)
        if compare is None:
            rows.append((inner.body, ()))
            continue
        items = compare.this.unnest()
        items = items.expressions if isinstance(items, exp.Tuple) else [items]
        others = (exp.column(place, "?", quoted=True) for _, place in columns)
        pairs = zip(items, others, strict=False)
        tests = [
            compare.__class__(this=exp.paren(first), expression=second) for first, second in pairs
        ]
        test = exp.and_(*tests, copy=False)
        answer = not every
        if builder.exact and not exists:  # a comparison with NULL also decides
            test = exp.Is(this=exp.paren(test), expression=exp.Boolean(this=every))
            answer = False
        rows += [
            (branch.body, ()) for branch in frames_with_truth_value(test, inner, builder, answer)
        ]
    name, compared = builder.add_helper_collection(
        builder.helper_name("match" if exists else "excluded"), rows, (), frame
    )
    if not exists:
        words = () if compare is node else (f"NOT {node.key.upper()}", "NOT")
        table = query.find(exp.Table)
        cause = f"a matching row arrives in {table.name}" if table is not None else "a row arrives"
        what = f"{words[0] if words else truncated_sql(node)} removes a row when {cause}"
        span = builder.places.node_span(query if words else node, *words)
        builder.clauses[name] = BlamedClause("negation", what, span)
    return ir.Atom(name, compared, negated=not exists)
