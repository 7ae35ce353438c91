"""Translates GROUP BY and aggregates.

An aggregate of the rules ranges over the matches of a body: one for each combination of source
rows, which is SQL's bag of rows. SQL leaves NULL out. So an aggregate of a value that can be NULL
has a collection of its own, with a default for groups where all values are NULL.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.builder import Builder, Columns
from bloomish.readers.sql.clauses import PICKING, Choice, Clause, determined, shortened
from bloomish.readers.sql.conditions import holds
from bloomish.readers.sql.model import NULL, Frame, Items, Value
from bloomish.readers.sql.script import identifier
from bloomish.readers.sql.streaming import bounds, closes
from bloomish.readers.sql.values import (
    AGGREGATES,
    aggregates,
    field_of,
    own_column,
    value,
)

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
class Asked:
    """An aggregate of a query, with the rows that it covers and their order."""

    node: exp.Expr
    how: ir.AggregateName
    argument: exp.Expr | None = None
    distinct: bool = False
    test: exp.Expr | None = None
    order: tuple[exp.Expr, ...] = ()
    picks: bool = False  # takes or lists values in the order of their rows


def is_grouped(select: exp.Select) -> bool:
    """Return whether a SELECT aggregates its rows."""
    return bool(select.args.get("group") or select.args.get("having") or _nodes(select))


def grouped(select: exp.Select, frames: Sequence[Frame], builder: Builder) -> list[Frame]:
    """Return one frame for the groups of a SELECT, with the values of its aggregates."""
    frame = builder.one_frame(frames, "rows")
    groups = Groups(frame, _keys(select, frame, builder), builder)
    asked = [_read(node, builder) for node in _nodes(select)]
    asked += [] if builder.exact else _ungrouped(select, groups, builder)
    clause = _changes(asked, closes(select), builder) if asked else None
    if select.args.get("group") and not any(map(groups.covers, asked)):
        asked.append(Asked(exp.Count(this=exp.Star()), "count"))  # it has a row for each group
    whole = [
        asked_aggregate
        for asked_aggregate in asked
        if select.args.get("group") and groups.covers(asked_aggregate)
    ]
    for asked_aggregate in sorted(asked, key=lambda asked_aggregate: asked_aggregate not in whole):
        groups.add(asked_aggregate, clause, asked_aggregate in whole)
    return [groups.frame]


class Groups:
    """The groups of a query, and the frame that reads them."""

    def __init__(self, rows: Frame, keys: Sequence[exp.Expr], builder: Builder) -> None:
        self.builder = builder
        self.rows = rows
        values = {key: value(key, rows, builder) for key in keys}
        self.shown = {
            key_value.expr: replace(key_value, expr=builder.var(key.name or "key", key.sql()))
            for key, key_value in values.items()
        }
        """Maps the value of each group key to the value that stands for it in the grouped frame."""
        slots = {slot: self.shown.get(cell.expr) for slot, cell in rows.columns.items()}
        self.frame = rows.also(
            body=[],
            columns={slot: cell for slot, cell in slots.items() if cell is not None},
            ids=tuple(shown_value.expr for shown_value in self.shown.values()),
            known={
                node: self.shown[key_value.expr]
                for key, key_value in values.items()
                for node in (key, *bounds(key))
            },
            grouped=True,
        )

    def covers(self, asked: Asked) -> bool:
        """Return whether an aggregate ranges over all rows, so that each group has a value."""
        kept = _within(asked, self.rows, self.builder)
        return [len(frame.body) for frame in kept] == [len(self.rows.body)]

    def add(self, asked: Asked, clause: Clause | None, whole: bool) -> None:
        """Add a collection that computes an aggregate for each group, and let the frame read it."""
        builder = self.builder
        shown = self.shown.values()
        rows = []
        ties = []
        type_: ir.PlainName = "Any"
        for rest in _within(asked, self.rows, builder):
            head, type_, tie = _aggregate(asked, [*self.shown], rest, builder)
            rows.append((rest.body, [*self.shown, head]))
            ties += [tie] if tie else []
        columns: Columns = [
            (builder.label(shown_value.expr), shown_value.column_type) for shown_value in shown
        ]
        name = builder.part(asked.how)
        typed = [*columns, (asked.how, type_)]
        _, compared = builder.helper(name, rows, typed, self.frame.outer)
        builder.keys[name] = [tuple(range(len(compared) + len(shown)))]
        if clause is not None:
            builder.clauses[name] = clause
            builder.leave_to_chance(name, ties)
        found = Value(builder.var(asked.how), type_)
        atom = ir.Atom(name, (*compared, *self.frame.ids, found.expr))
        if builder.exact and not whole:
            atom, found = self._completed(atom, asked, found, columns)
        if not whole:
            builder.lookups.add(atom.collection)
        self.frame.known[asked.node] = found
        self.frame.body.append(atom)

    def _completed(
        self, atom: ir.Atom, asked: Asked, found: Value, columns: Columns
    ) -> tuple[ir.Atom, Value]:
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
        name, compared = builder.helper(builder.part(asked.how), rows, typed, self.frame.outer)
        result = replace(found, expr=builder.var(asked.how), null=not counts)
        return ir.Atom(name, (*compared, *keys, result.expr)), result


def _within(asked: Asked, frame: Frame, builder: Builder) -> list[Frame]:
    """Return the frames of the rows that count: FILTER holds, and the value is not NULL."""
    frames = [frame.also()] if asked.test is None else holds(asked.test, frame, builder)
    argument = asked.argument if asked.how != "collect" else None
    if argument is None or not value(argument, frame.also(), builder).null:
        return frames
    null = exp.Is(this=argument, expression=exp.null())
    return [kept for branch in frames for kept in holds(null, branch, builder, False)]


def _aggregate(
    asked: Asked, keys: Sequence[ir.HeadArg], frame: Frame, builder: Builder
) -> tuple[ir.Aggregate, ir.PlainName, Clause | None]:
    """Translate a SQL aggregate.

    Return the `ir.Aggregate`, its type, and a clause that describes its ties, or None if ties
    cannot change the result.
    """
    if asked.argument is None or (asked.how == "count" and not asked.distinct):
        return ir.Aggregate("count"), "int", None
    argument = value(asked.argument, frame, builder)
    tie = None
    types: dict[str, ir.PlainName] = {"count": "int", "avg": "float"}
    type_ = types.get(asked.how, "Any" if argument.null else argument.type)
    given = [*keys, *(value(expr, frame, builder).expr for expr in asked.order)]
    if asked.picks and not determined(given, frame.body, builder.keys)(argument.expr):
        shown = ", ".join(expr.sql() for expr in asked.order)
        choice = Choice(0, 0, False, shown, builder.places.of(asked.node))
        tie = choice.tie(builder.missing(given, [argument.expr], tuple(frame.body)))
    return ir.Aggregate(asked.how, argument.expr), type_, tie


def _changes(asked: Sequence[Asked], final: bool, builder: Builder) -> Clause:
    place = builder.places.of(asked[0].node)
    if final:
        what = "rows that arrive after their window of time has closed are lost"
        return Clause("late", what, place, "let the WATERMARK wait long enough for late rows")
    shown = ", ".join(shortened(asked_aggregate.node) for asked_aggregate in asked[:3])
    verb = "changes" if len(asked) == 1 else "change"
    return Clause("aggregate", f"{shown} {verb} as rows arrive", place)


# --------------------------------------------------------------- what a SELECT asks for


def _nodes(select: exp.Select) -> list[exp.Expr]:
    clauses = [
        *select.expressions,
        *(select.args.get(clause_name) for clause_name in ("having", "qualify", "order")),
    ]
    return [
        *dict.fromkeys(
            expr for clause in clauses if clause is not None for expr in aggregates(clause)
        )
    ]


def _read(node: exp.Expr, builder: Builder) -> Asked:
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
        builder.judged_only(node, "the aggregate {}")
        how = how or _ALIKE.get(type(function), "collect")
    argument = argument.expressions[0] if distinct else argument
    if isinstance(argument, exp.Limit):  # ARRAY_AGG(x ORDER BY y LIMIT n)
        argument = argument.this
    if isinstance(argument, exp.Order):
        order = argument.expressions
        argument = argument.this
    if isinstance(function, exp.ArgMax | exp.ArgMin):
        order = function.expression.unnest().expressions or [function.expression]
    counts = how == "sum" and not builder.exact and _counts(argument)
    if counts or not isinstance(argument, exp.Expr) or isinstance(argument, exp.Star):
        how = "count" if counts else how
        argument = None
    picks = isinstance(function, PICKING) and not isinstance(node.parent, _ORDERLESS)
    by = tuple(expr.this if isinstance(expr, exp.Ordered) else expr for expr in order)
    return Asked(node, how, argument, distinct, test, by, picks)


def _counts(node: exp.Expr | None) -> bool:
    """Return whether a sum of `node` can only rise, like SUM(CASE WHEN ok THEN 1 ELSE 0 END)."""
    if isinstance(node, exp.Case | exp.If):
        last = node.args.get("default") or node.args.get("false") or exp.Literal.number(0)
        results = [case.args["true"] for case in (node.args.get("ifs") or [node])]
        return all(map(_counts, [*results, last]))
    return isinstance(node, exp.Literal) and not node.is_string


def _keys(select: exp.Select, frame: Frame, builder: Builder) -> list[exp.Expr]:
    """Return the expressions of GROUP BY. Numbers and names of the SELECT list mean its items."""
    group = select.args.get("group")
    if group is None:
        return []
    if group.args.get("all"):
        return [expr for _, expr in frame.items if not aggregates(expr)]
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
            builder.judged_only(group, part.key.upper(), "GROUP BY", "GROUP")
        if isinstance(part, exp.Rollup | exp.Cube | exp.GroupingSets | exp.Tuple):
            parts = [*part.expressions, *parts]
        else:
            keys[meant(part, frame.items, frame)] = None
    return [*keys]


def meant(node: exp.Expr, items: Items, frame: Frame | None = None) -> exp.Expr:
    """Return the item of the SELECT list that a number or name stands for, or the node itself.

    If the `frame` has a column with that name, the column takes precedence.
    """
    if isinstance(node, exp.Literal) and node.name.isdigit() and 0 < int(node.name) <= len(items):
        return items[int(node.name) - 1][1]
    columns = {name for _, name in frame.columns} if frame is not None else set()
    if isinstance(node, exp.Column) and not node.table and identifier(node.this) not in columns:
        return dict(items).get(identifier(node.this), node)
    return node


def _ungrouped(select: exp.Select, groups: Groups, builder: Builder) -> list[Asked]:
    """Return the columns outside of GROUP BY, and the calls of unknown functions on them.

    Some dialects allow an ungrouped column, and take any value of the group. If an unknown function
    is called on such a column, the function is taken to be an aggregate.
    """
    rows = groups.rows
    known = groups.frame.known
    found: dict[exp.Expr, Asked] = {}

    def stops(node: exp.Expr) -> bool:
        return isinstance(node, (*AGGREGATES, exp.Query)) or node in known

    clauses = [(expr, set[str]()) for _, expr in rows.items]
    others = (select.args.get("having"), select.args.get("order"))
    clauses += [(other, {*dict(rows.items)}) for other in others if other is not None]
    for clause, named in clauses:
        for node in clause.dfs(prune=stops):
            if not isinstance(node, exp.Column) or stops(node) or node.output_name.lower() in named:
                continue
            own = own_column(node, rows, builder) or field_of(node, rows, builder)
            if own is not None and own.expr not in groups.shown:
                function = node.find_ancestor(exp.Anonymous, exp.Query)
                if isinstance(function, exp.Anonymous):
                    picks = re.search(_PICKS, function.name, re.I) is not None
                    found[function] = Asked(function, "collect", node, picks=picks)
                else:
                    found[node] = Asked(node, "collect", node, picks=True)
    return [*found.values()]
