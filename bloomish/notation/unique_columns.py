"""`unique`: columns in which no two rows of a table agree.

The IR has no node for `unique`.  `email_taken = unique(users, "email", within="tenant")` becomes

    email_taken = invariant(tenant=str, email=str)
    email_taken(tenant, email) <= (
        users(tenant, id, email) & users(tenant, other_id, email) & (id != other_id)
    )
"""

from collections.abc import Sequence
from typing import Any

from bloomish import ir
from bloomish.checks.type_relations import STR, plain_type
from bloomish.ir.text import type_text
from bloomish.lattices.builtin_lattice_types import leaf_types, takes_none
from bloomish.notation.class_body_records import StatedRule
from bloomish.notation.class_body_scope import require_scope
from bloomish.notation.collections import Collection
from bloomish.notation.partial_heads import key_size
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame

_EXAMPLE = 'write `email_taken = unique(users, "email")`'


class UniqueConstraint(Collection):
    """The invariant that no two rows of a table agree in some columns."""

    __slots__ = ("_folded", "_required", "_table")

    def __init__(
        self,
        table: Collection,
        within: Sequence[ir.Column],
        columns: Sequence[ir.Column],
        ignores_case: bool,
    ) -> None:
        frame = user_frame()
        own = tuple(ir.Column(column.name, column.type) for column in (*within, *columns))
        super().__init__(
            ir.Collection(
                "", "invariant", own, doc=trailing_comment(frame), span=span_of_frame(frame)
            )
        )
        self._table = table
        self._required = [column.name for column in columns if takes_none(column.type)]
        """The columns in which None exempts a row."""
        self._folded = [column.name for column in columns if ignores_case and _is_text(column)]
        """The columns that are compared without regard to case."""

    def _duplicate_rules(self) -> list[StatedRule]:
        """Return the rules that find two rows which agree.

        Two rows are different if they differ in a column of the key, so each such column gets a
        rule.  If the key is among the unique columns, no rule is needed, and `unique` refuses that.
        """
        exact = {column.name for column in self.columns}.difference(self._folded)
        key = self._table.columns[: key_size(self._table)]
        return [self._duplicate_rule(column.name) for column in key if column.name not in exact]

    def _duplicate_rule(self, differing: str) -> StatedRule:
        """Return the rule for two rows that agree, and have other values in `differing`."""
        table = self._table
        span = self._data.span
        names = [column.name for column in table.columns]
        prefix = "other_"
        while any(name.startswith(prefix) for name in names):
            prefix += "_"
        row = {column.name: ir.Var(column.name) for column in self.columns}
        row[differing] = ir.Var(differing)
        other = row | {name: ir.Var(prefix + name) for name in (*self._folded, differing)}
        tests = [ir.Binary("!=", row[name], ir.Const(None)) for name in self._required]
        tests += [
            ir.Binary("==", ir.Method("casefold", row[name]), ir.Method("casefold", other[name]))
            for name in self._folded
        ]
        tests.append(ir.Binary("!=", row[differing], other[differing]))
        body: tuple[ir.Literal, ...] = (
            ir.Atom(table.name, tuple(row.get(name, ir.Wild()) for name in names), span=span),
            ir.Atom(table.name, tuple(other.get(name, ir.Wild()) for name in names), span=span),
            *(ir.Condition(test, span) for test in tests),
        )
        head = tuple(row[column.name] for column in self.columns)
        return StatedRule(self, head, "<=", body, frozenset({self, table}), span)


def unique(
    table: Any,
    columns: str | Sequence[str],
    /,
    *,
    within: str | Sequence[str] = (),
    ignore_case: bool = False,
) -> Collection:
    """Declare that no two rows of a table agree in these columns, unless one of them has None.

    `within="tenant"` compares only the rows of one tenant.  `ignore_case=True` compares texts
    without regard to case, but not those of `within`.
    """
    class_body = require_scope("`unique`")
    if not isinstance(table, Collection) or table.kind not in ("table", "const"):
        fail("KEY08", "`unique` takes a table or a const", _EXAMPLE)
    table._require_name()
    compared = _named_columns(table, columns)
    group = _named_columns(table, within)
    if not compared or len({*compared, *group}) < len(compared) + len(group):
        fail("KEY08", "`unique` takes at least one column, and each column once", _EXAMPLE)
    if type(ignore_case) is not bool or (ignore_case and not any(map(_is_text, compared))):
        fail(
            "KEY08",
            "`ignore_case` is True or False, and needs a column of type str",
            'write `unique(users, "email", ignore_case=True)`, or leave it out',
        )
    constraint = UniqueConstraint(table, group, compared, ignore_case)
    if not constraint._duplicate_rules():
        fail(
            "KEY08",
            f"these columns include the key of `{table.name}`, so they are unique already",
            "remove this declaration; to refuse a call that would replace a row, write a `refuse`",
        )
    class_body.statements.constraints.append(constraint)
    return constraint


def _named_columns(table: Collection, written: object) -> list[ir.Column]:
    """Return the columns that a name or a tuple of names stands for."""
    names = (written,) if isinstance(written, str) else written
    if not isinstance(names, (tuple, list)) or not all(isinstance(name, str) for name in names):
        fail("KEY08", "`unique` takes the name of a column, or a tuple of names", _EXAMPLE)
    by_name = {column.name: column for column in table.columns}
    for name in names:
        if name not in by_name:
            table._reject_unknown_column(name)
        type_ = by_name[name].type
        if any(isinstance(leaf, ir.Lattice) for leaf in leaf_types(type_)):
            fail(
                "KEY08",
                f"`{name}` of `{table.name}` is {type_text(type_)}, and a value that grows cannot "
                "be unique",
                "name a column with a plain type",
            )
    return [by_name[name] for name in names]


def _is_text(column: ir.Column) -> bool:
    return plain_type(column.type) == STR
