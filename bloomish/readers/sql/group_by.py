"""Translates GROUP BY and aggregates.

An aggregate of the rules ranges over the matches of a body: one for each combination of source
rows, which is SQL's bag of rows. SQL leaves NULL out. So an aggregate of a value that can be NULL
has a collection of its own, with a default for groups where all values are NULL.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.clause_effects import (
    PICKING,
    BlamedClause,
    OrderedChoice,
    determination_test,
    truncated_sql,
)
from bloomish.readers.sql.conditions import frames_with_truth_value
from bloomish.readers.sql.dialect_extensions import (
    emits_on_window_close,
    window_bound_expressions,
)
from bloomish.readers.sql.expressions import (
    AGGREGATES,
    find_aggregates,
    resolve_local_column,
    struct_field,
    translate_expression,
)
from bloomish.readers.sql.query_model import NULL, FromScope, Items, SqlValue
from bloomish.readers.sql.rule_builder import Columns, RuleBuilder
from bloomish.readers.sql.script_statements import normalized_identifier

_EXACT: dict[type[exp.Expr], ir.AggregateName] = {
    exp.Count: "count", exp.Sum: "sum", exp.Avg: "avg", exp.Min: "min",
    exp.Max: "max", exp.LogicalAnd: "min", exp.LogicalOr: "max",
}  # fmt: skip
_ALIKE: dict[type[exp.Expr], ir.AggregateName] = {
    exp.ApproxDistinct: "count", exp.RegrCount: "count", exp.CountIf: "count",
}  # fmt: skip
"""SQL aggregates that change in the same way as an aggregate of our rules, although their values
differ."""
_ORDERLESS = (exp.ArraySort, exp.ArraySize, exp.Length)
"""Functions of a list for which the order of its items makes no difference."""
_PICKS = "list|array|concat|any|first|last|latest|earliest"
"""Names of unknown aggregates that pick or list values in the order of their rows."""


@dataclass(frozen=True)
class AggregateCall:
    """An aggregate of a query, with the rows that it covers and their order."""

    node: exp.Expr
    how: ir.AggregateName
    argument: exp.Expr | None = None
    distinct: bool = False
    test: exp.Expr | None = None
    order: tuple[exp.Expr, ...] = ()
    picks: bool = False  # takes or lists values in the order of their rows


def select_aggregates(select: exp.Select) -> bool:
    """Return whether a SELECT aggregates its rows."""
    return bool(select.args.get("group") or select.args.get("having") or _aggregate_nodes(select))


def translate_group_by(
    select: exp.Select, frames: Sequence[FromScope], builder: RuleBuilder
) -> list[FromScope]:
    """Return one frame for the groups of a SELECT, with the values of its aggregates."""
    frame = builder.merge_frames(frames, "rows")
    groups = GroupedQuery(frame, _grouping_expressions(select, frame, builder), builder)
    asked = [_parse_aggregate(node, builder) for node in _aggregate_nodes(select)]
    asked += [] if builder.exact else _ungrouped_columns(select, groups, builder)
    clause = (
        _aggregate_blame_clause(asked, emits_on_window_close(select), builder) if asked else None
    )
    if select.args.get("group") and not any(map(groups.covers_all_rows, asked)):
        asked.append(
            AggregateCall(exp.Count(this=exp.Star()), "count")
        )  # it has a row for each group
    whole = [
        asked_aggregate
        for asked_aggregate in asked
        if select.args.get("group") and groups.covers_all_rows(asked_aggregate)
    ]
    for asked_aggregate in sorted(asked, key=lambda asked_aggregate: asked_aggregate not in whole):
        groups.add_aggregate(asked_aggregate, clause, asked_aggregate in whole)
    return [groups.frame]


class GroupedQuery:
    """The groups of a query, and the frame that reads them."""

    def __init__(self, rows: FromScope, keys: Sequence[exp.Expr], builder: RuleBuilder) -> None:
        self.builder = builder
        self.rows = rows
        values = {key: translate_expression(key, rows, builder) for key in keys}
        self.shown = {
            key_value.expr: replace(
                key_value, expr=builder.fresh_variable(key.name or "key", key.sql())
            )
            for key, key_value in values.items()
        }
        """Maps the value of each group key to the value that stands for it in the grouped frame."""
        slots = {slot: self.shown.get(cell.expr) for slot, cell in rows.columns.items()}
        self.frame = rows.with_literals(
            body=[],
            columns={slot: cell for slot, cell in slots.items() if cell is not None},
            ids=tuple(shown_value.expr for shown_value in self.shown.values()),
            known={
                node: self.shown[key_value.expr]
                for key, key_value in values.items()
                for node in (key, *window_bound_expressions(key))
            },
            grouped=True,
        )

    def covers_all_rows(self, asked: AggregateCall) -> bool:
        """Return whether an aggregate ranges over all rows, so that each group has a value."""
        aggregated = _aggregated_frames(asked, self.rows, self.builder)
        return [len(frame.body) for frame in aggregated] == [len(self.rows.body)]

    def add_aggregate(self, asked: AggregateCall, clause: BlamedClause | None, whole: bool) -> None:
        """Add a collection that computes an aggregate for each group, and let the frame read it."""
        builder = self.builder
        shown = self.shown.values()
        rows = []
        ties = []
        type_: ir.PlainName = "Any"
        for rest in _aggregated_frames(asked, self.rows, builder):
            head, type_, tie = _translate_aggregate(asked, [*self.shown], rest, builder)
            rows.append((rest.body, [*self.shown, head]))
            ties += [tie] if tie else []
        columns: Columns = [
            (builder.column_label(shown_value.expr), shown_value.column_type)
            for shown_value in shown
        ]
        name = builder.helper_name(asked.how)
        typed = [*columns, (asked.how, type_)]
        _, compared = builder.add_helper_collection(name, rows, typed, self.frame.outer)
        builder.keys[name] = [tuple(range(len(compared) + len(shown)))]
        if clause is not None:
            builder.clauses[name] = clause
            builder.record_ties(name, ties)
        found = SqlValue(builder.fresh_variable(asked.how), type_)
        atom = ir.Atom(name, (*compared, *self.frame.ids, found.expr))
        if builder.exact and not whole:
            atom, found = self._with_empty_group_default(atom, asked, found, columns)
        if not whole:
            builder.lookups.add(atom.collection)
        self.frame.known[asked.node] = found
        self.frame.body.append(atom)

    def _with_empty_group_default(
        self, atom: ir.Atom, asked: AggregateCall, found: SqlValue, columns: Columns
    ) -> tuple[ir.Atom, SqlValue]:
        """Add SQL's result for the groups without rows: 0 for a count, and otherwise NULL."""
        builder = self.builder
        keys = self.frame.ids
        counts = asked.how == "count"
        missing = replace(atom, args=(*atom.args[:-1], ir.Wild()), negated=True)
        rows: list[tuple[list[ir.Literal], list[ir.HeadArg]]] = [
            ([atom], [*keys, found.expr]),
            ([*self.frame.body, missing], [*keys, ir.Const(0) if counts else NULL]),
        ]
        typed = [*columns, (asked.how, "int" if counts else "Any")]
        name, compared = builder.add_helper_collection(
            builder.helper_name(asked.how), rows, typed, self.frame.outer
        )
        result = replace(found, expr=builder.fresh_variable(asked.how), null=not counts)
        return ir.Atom(name, (*compared, *keys, result.expr)), result


def _aggregated_frames(
    asked: AggregateCall, frame: FromScope, builder: RuleBuilder
) -> list[FromScope]:
    """Return the frames of the rows that count: FILTER holds, and the value is not NULL."""
    frames = (
        [frame.with_literals()]
        if asked.test is None
        else frames_with_truth_value(asked.test, frame, builder)
    )
    argument = asked.argument if asked.how != "collect" else None
    if argument is None or not translate_expression(argument, frame.with_literals(), builder).null:
        return frames
    null = exp.Is(this=argument, expression=exp.null())
    return [
        matching
        for branch in frames
        for matching in frames_with_truth_value(null, branch, builder, False)
    ]


def _translate_aggregate(
    asked: AggregateCall, keys: Sequence[ir.HeadArg], frame: FromScope, builder: RuleBuilder
) -> tuple[ir.Aggregate, ir.PlainName, BlamedClause | None]:
    """Translate a SQL aggregate.

    Return the `ir.Aggregate`, its type, and a clause that describes its ties, or None if ties
    cannot change the result.
    """
    if asked.argument is None or (asked.how == "count" and not asked.distinct):
        return ir.Aggregate("count"), "int", None
    argument = translate_expression(asked.argument, frame, builder)
    tie = None
    types: dict[str, ir.PlainName] = {"count": "int", "avg": "float"}
    type_ = types.get(asked.how, "Any" if argument.null else argument.type)
    given = [*keys, *(translate_expression(expr, frame, builder).expr for expr in asked.order)]
    if asked.picks and not determination_test(given, frame.body, builder.keys)(argument.expr):
        shown = ", ".join(expr.sql() for expr in asked.order)
        choice = OrderedChoice(0, 0, False, shown, builder.places.node_span(asked.node))
        tie = choice.tie_clause(
            builder.missing_tiebreak_columns(given, [argument.expr], tuple(frame.body))
        )
    return ir.Aggregate(asked.how, argument.expr), type_, tie


def _aggregate_blame_clause(
    asked: Sequence[AggregateCall], final: bool, builder: RuleBuilder
) -> BlamedClause:
    place = builder.places.node_span(asked[0].node)
    if final:
        what = "rows that arrive after their window of time has closed are lost"
        return BlamedClause("late", what, place, "let the WATERMARK wait long enough for late rows")
    shown = ", ".join(truncated_sql(asked_aggregate.node) for asked_aggregate in asked[:3])
    verb = "changes" if len(asked) == 1 else "change"
    return BlamedClause("aggregate", f"{shown} {verb} as rows arrive", place)


# --------------------------------------------------------------- what a SELECT asks for


def _aggregate_nodes(select: exp.Select) -> list[exp.Expr]:
    clauses = [
        *select.expressions,
        *(select.args.get(clause_name) for clause_name in ("having", "qualify", "order")),
    ]
    return [
        *dict.fromkeys(
            expr for clause in clauses if clause is not None for expr in find_aggregates(clause)
        )
    ]


def _parse_aggregate(node: exp.Expr, builder: RuleBuilder) -> AggregateCall:
    function = node
    test = None
    order: list[exp.Expr] = []
    while isinstance(function, exp.Filter | exp.WithinGroup):
        if isinstance(function, exp.Filter):
            test = function.expression.this
        else:
            order = function.expression.expressions
        function = function.this
    how = _EXACT.get(type(function))
    argument = function.this
    distinct = isinstance(argument, exp.Distinct)
    several = distinct and (len(argument.expressions) > 1 or how in ("sum", "avg"))
    if how is None or function.expressions or several:
        builder.reject_if_exact(node, "the aggregate {}")
        how = how or _ALIKE.get(type(function), "collect")
    argument = argument.expressions[0] if distinct else argument
    if isinstance(argument, exp.Limit):  # ARRAY_AGG(x ORDER BY y LIMIT n)
        argument = argument.this
    if isinstance(argument, exp.Order):
        order = argument.expressions
        argument = argument.this
    if isinstance(function, exp.ArgMax | exp.ArgMin):
        order = function.expression.unnest().expressions or [function.expression]
    counts = how == "sum" and not builder.exact and _is_non_negative_summand(argument)
    if counts or not isinstance(argument, exp.Expr) or isinstance(argument, exp.Star):
        how = "count" if counts else how
        argument = None
    picks = isinstance(function, PICKING) and not isinstance(node.parent, _ORDERLESS)
    by = tuple(expr.this if isinstance(expr, exp.Ordered) else expr for expr in order)
    return AggregateCall(node, how, argument, distinct, test, by, picks)


def _is_non_negative_summand(node: exp.Expr | None) -> bool:
    """Return whether a sum of `node` can only rise, like SUM(CASE WHEN ok THEN 1 ELSE 0 END)."""
    if isinstance(node, exp.Case | exp.If):
        last = node.args.get("default") or node.args.get("false") or exp.Literal.number(0)
        results = [case.args["true"] for case in (node.args.get("ifs") or [node])]
        return all(map(_is_non_negative_summand, [*results, last]))
    return isinstance(node, exp.Literal) and not node.is_string


def _grouping_expressions(
    select: exp.Select, frame: FromScope, builder: RuleBuilder
) -> list[exp.Expr]:
    """Return the expressions of GROUP BY. Numbers and names of the SELECT list mean its items."""
    group = select.args.get("group")
    if group is None:
        return []
    if group.args.get("all"):
        return [expr for _, expr in frame.items if not find_aggregates(expr)]
    sets = (
        grouping
        for name in ("grouping_sets", "cube", "rollup")
        for grouping in group.args.get(name, ())
    )
    parts = [*group.expressions, *sets]
    keys = dict[exp.Expr, None]()
    while parts:
        part = parts.pop(0).unnest()
        if isinstance(part, exp.Rollup | exp.Cube | exp.GroupingSets):
            builder.reject_if_exact(group, part.key.upper(), "GROUP BY", "GROUP")
        if isinstance(part, exp.Rollup | exp.Cube | exp.GroupingSets | exp.Tuple):
            parts = [*part.expressions, *parts]
        else:
            keys[resolve_select_reference(part, frame.items, frame)] = None
    return [*keys]


def resolve_select_reference(
    node: exp.Expr, items: Items, frame: FromScope | None = None
) -> exp.Expr:
    """Return the item of the SELECT list that a number or name stands for, or the node itself.

    If the `frame` has a column with that name, the column takes precedence.
    """
    if isinstance(node, exp.Literal) and node.name.isdigit() and 0 < int(node.name) <= len(items):
        return items[int(node.name) - 1][1]
    columns = {name for _, name in frame.columns} if frame is not None else set()
    if (
        isinstance(node, exp.Column)
        and not node.table
        and normalized_identifier(node.this) not in columns
    ):
        return dict(items).get(normalized_identifier(node.this), node)
    return node


def _ungrouped_columns(
    select: exp.Select, groups: GroupedQuery, builder: RuleBuilder
) -> list[AggregateCall]:
    """Return the columns outside of GROUP BY, and the calls of unknown functions on them.

    Some dialects allow an ungrouped column, and take any value of the group. If an unknown function
    is called on such a column, the function is taken to be an aggregate.
    """
    rows = groups.rows
    known = groups.frame.known
    found: dict[exp.Expr, AggregateCall] = {}

    def stops(node: exp.Expr) -> bool:
        return isinstance(node, (*AGGREGATES, exp.Query)) or node in known

    clauses = [(expr, set[str]()) for _, expr in rows.items]
    others = (select.args.get("having"), select.args.get("order"))
    clauses += [(other, {*dict(rows.items)}) for other in others if other is not None]
    for clause, named in clauses:
        for node in clause.dfs(prune=stops):
            if not isinstance(node, exp.Column) or stops(node) or node.output_name.lower() in named:
                continue
            own = resolve_local_column(node, rows, builder) or struct_field(node, rows, builder)
            if own is not None and own.expr not in groups.shown:
                function = node.find_ancestor(exp.Anonymous, exp.Query)
                if isinstance(function, exp.Anonymous):
                    picks = re.search(_PICKS, function.name, re.I) is not None
                    found[function] = AggregateCall(function, "collect", node, picks=picks)
                else:
                    found[node] = AggregateCall(node, "collect", node, picks=True)
    return [*found.values()]
