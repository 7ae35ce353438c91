"""Walks a query, and tracks which columns are in scope.

`type_rewriting.py` and `decimal_rewriting.py` use it.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping

from sqlglot import exp

type Columns[T] = list[tuple[str, T]]
ANY_COLUMNS = "*"
"""The name that stands for columns which are not known."""
_RESULTS = " results"


class ScopeWalker[T](ABC):
    """Rewrites a query in place, and computes a value of type `T` for each expression.

    `nothing` is the value for an expression about which nothing is known.  `unknown` has the
    columns to assume for a table that is not known.
    """

    def __init__(self, tables: Mapping[str, Columns[T]], nothing: T, unknown: Columns[T]) -> None:
        self._tables = dict(tables)
        self._nothing = nothing
        self._unknown = unknown
        self._in_sight: list[dict[str, Columns[T]]] = []
        """The visible columns by the name of their table, from the outermost query to the
        innermost."""
        self._found: dict[int, tuple[exp.Expr, T]] = {}

    @abstractmethod
    def _visit_expression(self, node: exp.Expr) -> exp.Expr:
        """Rewrite an expression, and return what stands in its place."""

    @abstractmethod
    def _visit_recursive_table(self, table: exp.CTE) -> None:
        """Register the columns of a recursive WITH table, so that it can read itself."""

    @abstractmethod
    def _visit_compound(self, node: exp.Expr) -> Columns[T]:
        """Rewrite a query that is no SELECT, such as a UNION, and return its columns."""

    def _visit_result(self, cell: exp.Expr) -> T:
        """Rewrite a column of an answer."""
        return self._annotation_of(self._visit_expression(cell))

    def _visit_join(self, join: exp.Join, columns: Columns[T]) -> None:
        """Rewrite the condition of a join.  `columns` are those of all tables in its FROM."""
        if condition := join.args.get("on"):
            self._visit_expression(condition)

    @abstractmethod
    def _visit_table_function(self, call: exp.Expr) -> Columns[T]:
        """Rewrite the arguments of a function in a FROM, and return its columns, if known."""

    def _annotation_of(self, node: exp.Expr) -> T:
        return self._found.get(id(node), (node, self._nothing))[1]

    def _annotate(self, node: exp.Expr, found: T) -> exp.Expr:
        self._found[id(node)] = node, found
        return node

    def visit_query(self, node: exp.Expr) -> Columns[T]:
        """Rewrite a query, and return its columns."""
        before = dict(self._tables)
        for table in getattr(node, "ctes", ()):
            self._visit_recursive_table(table)
            self._tables[table.alias.lower()] = self._apply_column_aliases(
                self.visit_query(table.this), table
            )
        if isinstance(node, exp.Select):
            found = self._visit_select(node)
        else:
            found = (
                self.visit_query(node.this)
                if isinstance(node, exp.Subquery)
                else self._visit_compound(node)
            )
        self._tables = before
        return self._apply_column_aliases(found, node)

    def _visit_select(self, node: exp.Select) -> Columns[T]:
        own: dict[str, Columns[T]] = {}
        for source in _from_clause_sources(node):
            if not isinstance(source, exp.Table):
                columns = self.visit_query(source)
            else:
                columns = self._tables.get(source.name.lower(), [])
                if not isinstance(source.this, exp.Identifier):
                    self._in_sight.append(own)
                    columns = self._visit_table_function(source.this)
                    self._in_sight.pop()
            own[source.alias_or_name.lower() or f" {len(own)}"] = columns or self._unknown
        self._in_sight.append(own)
        every = [column for columns in own.values() for column in columns]
        joins = [join for join in node.find_all(exp.Join) if join.parent_select is node]
        found: Columns[T] = []
        for cell in [*node.expressions]:
            if isinstance(cell, exp.Column) and cell.is_star:
                found += own.get(cell.table.lower(), ())
            elif isinstance(cell, exp.Star):
                found += every + self._unknown * any(map(merges_columns, joins))
            else:
                found.append((_result_name(cell).lower(), self._visit_result(cell)))
        own[_RESULTS] = found
        for join in joins:
            self._visit_join(join, every)
        for clause in [*node.iter_expressions()]:
            if clause.arg_key not in ("with_", "from_", "joins", "expressions"):
                self._visit_expression(clause)
        self._in_sight.pop()
        return found

    def _resolve_column(self, node: exp.Column) -> T:
        table = node.table.lower()
        name = node.name.lower()
        # In ORDER BY, the name of a result column wins over that of a table's column.
        is_sorted_by = isinstance(node.parent, exp.Ordered)
        for own in reversed(self._in_sight):
            order = sorted(own, key=lambda source: source != _RESULTS) if is_sorted_by else [*own]
            near = [column for source in order if table in ("", source) for column in own[source]]
            for column, found in near:
                if column == name:
                    return found
            if table in own or ANY_COLUMNS in dict(near):
                break
        return self._nothing

    def _is_in_scope(self, name: str) -> bool:
        """Return whether a table or a result of a surrounding query has a column of this name."""
        tables = (columns for own in self._in_sight for columns in own.values())
        return any(column == name for columns in tables for column, _ in columns)

    def _apply_column_aliases(self, columns: Columns[T], node: exp.Expr) -> Columns[T]:
        names = [name.lower() for name in node.alias_column_names]
        if ANY_COLUMNS in dict(columns) and names:
            return [(name, self._nothing) for name in names]
        return [(name, found) for name, (_, found) in zip(names, columns, strict=False)] or columns


def _result_name(cell: exp.Expr) -> str:
    """Return the name by which other clauses read a result, or "" if it has none."""
    while isinstance(cell, (exp.Paren, exp.Collate)):
        cell = cell.this
    return cell.name if isinstance(cell, exp.Column) else cell.alias


def merges_columns(join: exp.Expr) -> bool:
    """Return whether a join is NATURAL or has USING, so that `*` leaves some columns out."""
    return bool(join.args.get("method") or join.args.get("using"))


def conjuncts(test: exp.Expr | None) -> Iterator[exp.Expr]:
    """Yield the tests that must all hold for a condition to hold."""
    match test:
        case exp.Paren():
            yield from conjuncts(test.this)
        case exp.And():
            for part in test.flatten():
                yield from conjuncts(part)
        case exp.Between():
            yield exp.GTE(this=test.this.copy(), expression=test.args["low"].copy())
            yield exp.LTE(this=test.this.copy(), expression=test.args["high"].copy())
        case exp.Expr():
            yield test


def _from_clause_sources(node: exp.Expr) -> Iterator[exp.Expr]:
    """Yield the tables and the subqueries of a FROM, also from joins in brackets."""
    first = node.args.get("from_")
    for clause in [*([first] if first else ()), *(node.args.get("joins") or ())]:
        source = clause.this
        while isinstance(source, exp.Subquery) and not isinstance(source.unnest(), exp.Query):
            source = source.this
        yield source
        if isinstance(source, exp.Table):
            yield from _from_clause_sources(source)
