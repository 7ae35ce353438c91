"""`reference`: columns that name a row of another table.

The IR has no node for `reference`.  `of_issue = reference(comments, "issue", to=issues)` becomes

    of_issue = invariant(issue=int)
    of_issue(issue) <= comments(issue=issue) & notin(issues(issue, _))

`checks/cascading_deletes.py` adds the drops of a cascade.
"""

from collections.abc import Sequence
from typing import Any

from bloomish import ir
from bloomish.checks.cascading_deletes import Cascade
from bloomish.checks.type_relations import plain_type
from bloomish.ir.errors import pluralize
from bloomish.ir.text import type_text
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.notation.class_body_records import StatedRule
from bloomish.notation.collections import Collection
from bloomish.notation.partial_heads import key_size
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame

_EXAMPLE = 'write `of_issue = reference(comments, "issue", to=issues)`'


class ForeignKey(Collection):
    """The invariant that some columns of each row are the key of a row in another table."""

    __slots__ = ("_cascades", "_places", "_source", "_target")

    def __init__(
        self, source: Collection, places: tuple[int, ...], target: Collection, cascades: bool
    ) -> None:
        frame = user_frame()
        columns = tuple(ir.Column(source.columns[i].name, source.columns[i].type) for i in places)
        super().__init__(
            ir.Collection(
                "", "invariant", columns, doc=trailing_comment(frame), span=span_of_frame(frame)
            )
        )
        self._source = source
        self._places = places
        self._target = target
        self._cascades = cascades

    def _dangling_reference_rule(self) -> StatedRule:
        """Return the rule that finds the references to a missing row."""
        source = self._source
        target = self._target
        span = self._data.span
        key = tuple(ir.Var(column.name) for column in self.columns)
        at = dict(zip(self._places, key, strict=True))
        row = tuple(at.get(place, ir.Wild()) for place in range(len(source.columns)))
        named: tuple[ir.Expr, ...] = (*key, *(ir.Wild() for _ in target.columns[len(key) :]))
        given = (
            ir.Condition(ir.Binary("!=", variable, ir.Const(None)), span)
            for variable, column in zip(key, self.columns, strict=True)
            if is_optional(column.type)
        )
        body: tuple[ir.Literal, ...] = (
            ir.Atom(source.name, row, span=span),
            *given,
            ir.Atom(target.name, named, negated=True, span=span),
        )
        return StatedRule(self, key, "<=", body, frozenset({self, source, target}), span)

    def _build_cascade(self) -> Cascade:
        return Cascade(self._source.name, self._places, self._target.name, self._data.span)


def reference(
    source: Any, columns: str | Sequence[str], /, *, to: Any, cascade: bool = False
) -> Collection:
    """Declare that these columns of a table are the key of a row in the table `to`, or None.

    With `cascade=True`, a call that drops a row of `to` also drops the rows that refer to it.
    """
    names = (columns,) if isinstance(columns, str) else columns
    for end in (source, to):
        if not isinstance(end, Collection) or end.kind not in ("table", "const"):
            fail("KEY07", "a reference leads from a table or a const to another one", _EXAMPLE)
        end._require_name()
    if not isinstance(names, (tuple, list)) or not all(isinstance(name, str) for name in names):
        fail("KEY07", "`reference` takes the name of a column, or a tuple of names", _EXAMPLE)
    if type(cascade) is not bool or (cascade and source.kind != "table"):
        fail("KEY07", "`cascade` is True or False, and drops only rows of a table", _EXAMPLE)
    known = [column.name for column in source.columns]
    for name in names:
        if name not in known:
            source._reject_unknown_column(name)
    places = tuple(map(known.index, names))
    _check_key(source, places, to)
    return ForeignKey(source, places, to, cascade)


def _check_key(source: Collection, places: tuple[int, ...], target: Collection) -> None:
    """Refuse columns that cannot hold a key of the target."""
    key = target.columns[: key_size(target)]
    if len(set(places)) != len(places) or len(places) != len(key):
        fail(
            "KEY07",
            f"the key of `{target.name}` has {pluralize(len(key), 'column')}: "
            + ", ".join(f"`{column.name}`" for column in key),
            f"name a different column of `{source.name}` for each, in this order",
        )
    for own, wanted in zip((source.columns[place] for place in places), key, strict=True):
        if isinstance(own.type, ir.Lattice) or plain_type(own.type) != plain_type(wanted.type):
            fail(
                "KEY07",
                f"`{own.name}` of `{source.name}` is {type_text(own.type)}, but `{wanted.name}` of "
                f"`{target.name}` is {type_text(wanted.type)}",
                "give both columns the same plain type",
            )
