"""Finds the columns of a grouped SELECT that may have several values within one group.

SQLite takes such a column from an arbitrary row of the group.  A column is safe if the groups
determine it: through the key of its table, through an equality, or through a subquery's own groups.
"""

from collections.abc import Iterable, Iterator, Mapping

from sqlglot import exp
from sqlglot.errors import SqlglotError
from sqlglot.optimizer.qualify import qualify
from sqlglot.optimizer.scope import Scope, traverse_scope

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.runtime.inspect.query.sql_scopes import conjuncts
from bloomish.runtime.inspect.query.sqlite_functions import function_name

_OTHER_AGGREGATES = {"total", "jsongrouparray", "jsonarrayagg", "jsonobjectagg", "json_group_array"}
"""The aggregates that sqlglot may take for ordinary functions."""


def ungrouped_column(tree: exp.Query, tables: Mapping[str, ir.Collection]) -> Message | None:
    """Return what is wrong with the first column that has an arbitrary value, if there is one."""
    if not any(map(_may_have_groups, tree.find_all(exp.Select))):
        return None
    schema: dict[str, object] = {
        name: {column.name: "UNKNOWN" for column in table.columns} for name, table in tables.items()
    }
    try:
        qualified = qualify(
            tree.copy(),
            dialect="sqlite",
            schema=schema,
            quote_identifiers=False,
            validate_qualify_columns=False,
            allow_partial_qualification=True,
        )
        _resolve_merged_columns(qualified)
        scopes = traverse_scope(qualified)
    except SqlglotError as fault:
        return Message(
            f"it is not known whether the groups determine each column: {fault}",
            "give each table a name of its own, and write that name before each column",
        )
    by_name = {name.lower(): table for name, table in tables.items()}
    for scope in scopes:
        for column in _arbitrary_columns(scope, by_name):
            return Message(
                f"`{column.name}` is neither grouped nor determined by the groups, so its value "
                "comes from an arbitrary row of each group",
                f"group by `{column.name}`, too, or choose a value, such as `min({column.name})`",
            )
    return None


def _resolve_merged_columns(tree: exp.Expr) -> None:
    """Replace `coalesce(a.id, b.id)`, which `qualify` writes for `USING (id)`, by `a.id`."""
    for merged in [*tree.find_all(exp.Coalesce)]:
        joins = _joins(merged.parent_select)
        tests = {
            (join.alias_or_name, test) for join in joins for test in conjuncts(join.args.get("on"))
        }
        is_first = all(
            (other.text("table"), merged.this.eq(other)) in tests for other in merged.expressions
        )
        if is_first and not _keeps_unmatched_right_rows(joins):
            merged.replace(merged.this)


def _joins(select: exp.Expr | None) -> list[exp.Join]:
    return select.args.get("joins") or [] if select else []


def _keeps_unmatched_right_rows(joins: Iterable[exp.Join]) -> bool:
    return any(join.side in ("RIGHT", "FULL") for join in joins)


def _arbitrary_columns(scope: Scope, tables: Mapping[str, ir.Collection]) -> Iterator[exp.Column]:
    select = scope.expression
    if not isinstance(select, exp.Select):
        return
    sorted_by = [*filter(None, [select.args.get("order")])]
    if select.args.get("distinct") and select.args.get("limit"):
        results = [cell.unalias() for cell in select.expressions]
        yield from _Determined(scope, tables, results).others_in(sorted_by)
    if not _is_grouped(select):
        return
    extremes = {call for call in _aggregates(select) if isinstance(call, (exp.Min, exp.Max))}
    if len(extremes) == 1:  # SQLite takes the row that has this least or greatest value
        return
    results = [] if isinstance(select.parent, exp.Exists) else select.expressions
    clauses = [*results, *filter(None, [select.args.get("having")]), *sorted_by]
    yield from _Determined(scope, tables, _group_keys(select)).others_in(clauses)


class _Determined:
    """The expressions of a SELECT that have one value once the `given` expressions have one."""

    def __init__(
        self, scope: Scope, tables: Mapping[str, ir.Collection], given: Iterable[exp.Expr]
    ) -> None:
        self._scope = scope
        self._tables = tables
        self._known = {expr.unnest() for expr in given}
        self._single_rows: set[str] = set()
        """The sources of which only one row is left."""
        while True:
            size = len(self._known) + len(self._single_rows)
            self._follow_equalities()
            self._follow_keys()
            if size == len(self._known) + len(self._single_rows):
                break

    def others_in(self, exprs: Iterable[exp.Expr]) -> Iterator[exp.Column]:
        """Yield the columns that keep some expressions from having one value in a group."""
        select = self._scope.expression
        for expr in exprs:
            for node in expr.walk(prune=lambda part: self._is_settled(part, select)):
                if isinstance(node, exp.Column) and node not in self._known and self._varies(node):
                    yield node

    def _is_settled(self, node: exp.Expr, select: exp.Expr) -> bool:
        return node in self._known or (_is_aggregate(node) and node.parent_select is select)

    def _varies(self, column: exp.Column) -> bool:
        """Return whether a column comes from one of this SELECT's sources with several rows."""
        if not column.table:  # a result's alias, or a column of a function such as `json_each`
            is_own = column.parent_select is self._scope.expression
            is_result = any(
                cell.alias == column.name for cell in self._scope.expression.expressions
            )
            return is_own and not (is_result and column.find_ancestor(exp.Order, exp.Having))
        is_own = any(column is own for own in self._scope.columns)
        is_own |= column.parent_select is self._scope.expression
        return is_own and column.table in self._scope.selected_sources.keys() - self._single_rows

    def _has_one_value(self, expr: exp.Expr) -> bool:
        """Return whether an expression has one value in all rows that are left."""
        if expr.unnest() in self._known:
            return True
        return not (expr.find(exp.AggFunc, exp.Window, exp.Rand) or any(self.others_in([expr])))

    def _follow_equalities(self) -> None:
        for test in self._certain_tests():
            if isinstance(test, (exp.EQ, exp.Is)) and not isinstance(test.right, exp.Boolean):
                for one_side, other_side in ((test.left, test.right), (test.right, test.left)):
                    if self._has_one_value(one_side):
                        self._known.add(other_side.unnest())

    def _certain_tests(self) -> Iterator[exp.Expr]:
        """Yield the tests that hold for all rows of a group, or match nothing for all of them."""
        select = self._scope.expression
        if where := select.args.get("where"):
            yield from conjuncts(where.this)
        if _keeps_unmatched_right_rows(_joins(select)):
            return
        for join in _joins(select):
            if not join.side or self._matches_alike(join):
                yield from conjuncts(join.args.get("on"))

    def _matches_alike(self, join: exp.Join) -> bool:
        """Return whether a LEFT JOIN has the same matches for all rows of a group."""
        condition = [*filter(None, [join.args.get("on")])]
        return all(column.table == join.alias_or_name for column in self.others_in(condition))

    def _follow_keys(self) -> None:
        for name, (_, source) in self._scope.selected_sources.items():
            known = {
                column.name
                for column in self._known
                if isinstance(column, exp.Column) and column.table == name
            }
            if isinstance(source, Scope):
                self._follow_subquery(name, source, known)
            elif table := self._tables.get(source.name.lower()):
                key = [column for column in table.columns if column.key] or table.columns
                if known.issuperset(column.name.lower() for column in key):
                    self._single_rows.add(name)

    def _follow_subquery(self, name: str, subquery: Scope, known: set[str]) -> None:
        select = subquery.expression
        joins = _joins(self._scope.expression)
        may_be_absent = _keeps_unmatched_right_rows(joins) or any(
            join.side and join.alias_or_name == name and not self._matches_alike(join)
            for join in joins
        )
        if not isinstance(select, exp.Select) or (may_be_absent and not known):
            return
        results = {cell.alias_or_name: cell.unalias() for cell in select.expressions}
        inner = _Determined(subquery, self._tables, map(results.__getitem__, known & {*results}))
        limit = select.args.get("limit")
        has_one_group = _is_grouped(select) and all(map(inner._has_one_value, _group_keys(select)))
        if has_one_group or (limit and limit.expression == exp.Literal.number(1)):
            self._single_rows.add(name)
        self._known.update(
            exp.column(column, name)
            for column, value in results.items()
            if inner._has_one_value(value)
        )


def _may_have_groups(select: exp.Select) -> bool:
    return bool(select.args.get("distinct")) or _is_grouped(select)


def _is_grouped(select: exp.Select) -> bool:
    return bool(select.args.get("group")) or any(_aggregates(select))


def _group_keys(select: exp.Select) -> list[exp.Expr]:
    group = select.args.get("group")
    return group.expressions if group else []


def _aggregates(select: exp.Select) -> Iterator[exp.Expr]:
    """Yield the calls that aggregate the rows of this SELECT."""
    for call in select.find_all(exp.Func):
        if _is_aggregate(call) and call.parent_select is select:
            yield call


def _is_aggregate(node: exp.Expr) -> bool:
    """Return whether a node aggregates a group.  `max(a, b)` and window functions do not."""
    call = node.this if isinstance(node, exp.Filter) else node
    if isinstance(call, (exp.Min, exp.Max)) and call.expressions:
        return False
    if not isinstance(call, exp.AggFunc) and function_name(call) not in _OTHER_AGGREGATES:
        return False
    outer = call.parent if isinstance(call.parent, exp.Filter) and call.arg_key == "this" else call
    return not (isinstance(outer.parent, exp.Window) and outer.arg_key == "this")
