"""Walks a query, and tracks which columns are in scope.  `typed.py` and `exact.py` use it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from typing import Generic, TypeVar

from sqlglot import exp

T = TypeVar("T")
Columns = list[tuple[str, T]]
ANY_COLUMNS = "*"
"""The name that stands for columns which are not known."""
_RESULTS = " results"


class Walker(ABC, Generic[T]):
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
    def _value(self, node: exp.Expr) -> exp.Expr:
        """Rewrite an expression, and return what stands in its place."""

    @abstractmethod
    def _recursion(self, table: exp.CTE) -> None:
        """Register the columns of a recursive WITH table, so that it can read itself."""

    @abstractmethod
    def _compound(self, node: exp.Expr) -> Columns[T]:
        """Rewrite a query that is no SELECT, such as a UNION, and return its columns."""

    def _result(self, cell: exp.Expr) -> T:
        """Rewrite a column of an answer."""
        return self._of(self._value(cell))

    def _join(self, join: exp.Join, columns: Columns[T]) -> None:
        """Rewrite the condition of a join.  `columns` are those of all tables in its FROM."""
        if condition := join.args.get("on"):
            self._value(condition)

    @abstractmethod
    def _table_function(self, call: exp.Expr) -> Columns[T]:
        """Rewrite the arguments of a function in a FROM, and return its columns, if known."""

    def _of(self, node: exp.Expr) -> T:
        return self._found.get(id(node), (node, self._nothing))[1]

    def _note(self, node: exp.Expr, found: T) -> exp.Expr:
        self._found[id(node)] = node, found
        return node

    def query(self, node: exp.Expr) -> Columns[T]:
        """Rewrite a query, and return its columns."""
        before = dict(self._tables)
        for table in getattr(node, "ctes", ()):
            self._recursion(table)
            self._tables[table.alias.lower()] = self._renamed(self.query(table.this), table)
        if isinstance(node, exp.Select):
            found = self._select(node)
        else:
            found = (
                self.query(node.this) if isinstance(node, exp.Subquery) else self._compound(node)
            )
        self._tables = before
        return self._renamed(found, node)

    def _select(self, node: exp.Select) -> Columns[T]:
        own: dict[str, Columns[T]] = {}
        for source in _sources(node):
            if not isinstance(source, exp.Table):
                columns = self.query(source)
            else:
                columns = self._tables.get(source.name.lower(), [])
                if not isinstance(source.this, exp.Identifier):
                    self._in_sight.append(own)
                    columns = self._table_function(source.this)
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
                found.append((_result_name(cell).lower(), self._result(cell)))
        own[_RESULTS] = found
        for join in joins:
            self._join(join, every)
        for clause in [*node.iter_expressions()]:
            if clause.arg_key not in ("with_", "from_", "joins", "expressions"):
                self._value(clause)
        self._in_sight.pop()
        return found

    def _column(self, node: exp.Column) -> T:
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

    def _is_in_sight(self, name: str) -> bool:
        """Return whether a table or a result of a surrounding query has a column of this name."""
        tables = (columns for own in self._in_sight for columns in own.values())
        return any(column == name for columns in tables for column, _ in columns)

    def _renamed(self, columns: Columns[T], node: exp.Expr) -> Columns[T]:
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


def _sources(node: exp.Expr) -> Iterator[exp.Expr]:
    """Yield the tables and the subqueries of a FROM, also from joins in brackets."""
    first = node.args.get("from_")
    for clause in [*([first] if first else ()), *(node.args.get("joins") or ())]:
        source = clause.this
        while isinstance(source, exp.Subquery) and not isinstance(source.unnest(), exp.Query):
            source = source.this
        yield source
        if isinstance(source, exp.Table):
            yield from _sources(source)
