"""The data of the SQL reader: queries as rules that are not named yet.

A query is a `SqlRelation`. Each of its `QueryBranch`s says under which literals it gives which
values. To read a relation means to copy these literals. So a view has no cost of its own, and the
analysis sees which of its columns are really used.

SQL works with bags, and rules with sets. Where equal rows could occur, `ids` tells them apart.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any

from sqlglot import exp

from bloomish import ir
from bloomish.ir.walk import variables_of, walk_expressions

OTHERS = "*"
"""The column that stands for all columns of a table that nothing declares."""
NULL = ir.Const(None)
Body = tuple[ir.Literal, ...]
Slot = tuple[str, str]
"""The alias of a source, and the name of its column."""
Items = list[tuple[str, exp.Expr]]
"""The columns of a SELECT list with their names."""


@dataclass(frozen=True)
class SqlValue:
    """A value in a rule, its type, and whether it may be NULL."""

    expr: ir.Expr
    type: ir.PlainName = "Any"
    null: bool = False

    @property
    def column_type(self) -> ir.PlainName:
        """The type of a column with such values."""
        return "Any" if self.null else self.type


@dataclass(frozen=True)
class QueryBranch:
    """One branch of a query, such as a side of a UNION: a rule body, and the values it gives."""

    body: Body
    values: tuple[SqlValue, ...]
    ids: tuple[ir.Expr, ...] = ()


@dataclass(frozen=True)
class SqlRelation:
    """A table, view or query, with a name for each value of its rows.

    With `distinct`, duplicates must be removed across all `rows`. So other queries read such a
    relation from a collection. `keys` are columns that the tests of a dbt project declare unique.
    """

    names: tuple[str, ...]
    rows: tuple[QueryBranch, ...]
    distinct: bool = False
    keys: tuple[tuple[str, ...], ...] = ()

    def columns(self, row: QueryBranch, names: Iterable[str]) -> list[ir.Expr]:
        """Return a row's values for the given columns, skipping columns that the row lacks."""
        given = {name: value.expr for name, value in zip(self.names, row.values, strict=True)}
        return [
            given[name] if name in given else ir.Call("sql_column", (ir.Const(name), given[OTHERS]))
            for name in names
            if name in given or OTHERS in given
        ]

    def with_column_names(self, names: Iterable[str]) -> SqlRelation:
        """Return a copy with other names for the first columns."""
        names = tuple(names)[: len(self.names)]
        keys = () if names else self.keys
        return replace(self, names=(*names, *self.names[len(names) :]), keys=keys)


@dataclass
class FromScope:
    """One branch of a FROM clause: the literals that give a row, and the row's columns so far.

    `known` has the values of groups, aggregates and windows by their expressions. `merged` columns
    (USING) have no name of their own. A subquery sees the frame of the query around it.
    """

    body: list[ir.Literal] = field(default_factory=list)
    columns: dict[Slot, SqlValue] = field(default_factory=dict)
    ids: tuple[ir.Expr, ...] = ()
    outer: FromScope | None = None
    known: dict[exp.Expr, SqlValue] = field(default_factory=dict)
    items: Items = field(default_factory=list)
    merged: frozenset[Slot] = frozenset()
    grouped: bool = False

    def with_literals(self, *literals: ir.Literal, **changes: Any) -> FromScope:
        """Return a copy with more literals."""
        changes = {"body": [*self.body, *literals], "known": dict(self.known), **changes}
        return replace(self, **changes)

    def enclosing_scopes(self) -> Iterator[FromScope]:
        """Yield this frame and the enclosing frames."""
        yield self
        if self.outer is not None:
            yield from self.outer.enclosing_scopes()

    def literals_in_scope(self) -> Body:
        """Return the literals of this frame and of the enclosing frames."""
        return (*(self.outer.literals_in_scope() if self.outer else ()), *self.body)


def exceeds_size(expr: ir.Expr, parts: int) -> bool:
    """Return whether an expression has more than `parts` parts, without visiting all of them."""
    return next(islice(walk_expressions(expr), parts, None), None) is not None


def variables_in(nodes: Iterable[ir.Literal | ir.HeadArg]) -> frozenset[str]:
    """Return the variables of several literals or expressions."""
    return frozenset().union(*map(variables_of, nodes))
