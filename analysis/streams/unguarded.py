"""The waits that `coordinate -o` wrote into files up to release 0.7.

They compute open windows too, and emit the rows of those that are `closed`.  Nothing inserts them
any more: `batch.py` needs them only to recognise such a file.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.analysis.streams.flow import Name
from bloomish.analysis.streams.splice import (
    WILD,
    Splice,
    atom,
    cast,
    cells,
    merges,
    path_of,
    unkeyed,
)
from bloomish.analysis.streams.survey import Wait


class Unguarded(Splice):
    """Inserts waits with the module `Closing`."""

    def results(self, wait: Wait) -> None:
        role = wait.stated.role
        path = path_of(wait)
        rule = wait.stated.rule
        head = self.flow.declared[self.flow.head(wait.stated)]
        window = ir.Var("window")
        row = cells(head)
        columns = unkeyed(head.columns)
        type_ = self.flow.type_of(wait.stated, wait.window)
        names = (f"window{'_' * length}" for length in count())
        column = ir.Column(
            next(name for name in names if all(name != other.name for other in columns)), type_
        )
        self.embed(role, path, "Closing")
        self.scratch(role, f"{path}.closed", column)
        self.rule(role, f"{path}.closed", [cast(window, type_)], atom(f"{path}.due", window))
        if _only_joins(rule, wait.window) and not merges(columns):
            self.rule(role, f"{path}.windows", [wait.window], *rule.body)
            closed = atom(f"{path}.closed", wait.window)
            self.rule(role, f"{path}.result", rule.args, closed, *rule.body)
        else:
            opened = atom(f"{path}.open", window, *row)
            self.scratch(role, opened.collection, replace(column, key=merges(columns)), *columns)
            self.rule(role, opened.collection, [wait.window, *rule.args], *rule.body)
            any_row = atom(opened.collection, window, *[WILD] * len(row))
            self.rule(role, f"{path}.windows", [window], any_row)
            self.rule(role, f"{path}.result", row, atom(f"{path}.closed", window), opened)

    def list_windows(self, wait: Wait) -> None:
        """Do nothing, because `results` fills `windows`."""

    def rest_views(self, waits: Sequence[Wait]) -> None:
        """Do nothing, because no view has a copy."""

    def choice(self, role: str, path: str, literal: ir.Literal) -> ir.Literal:
        return literal

    def unless_constant(self, table: Name, times: Mapping[int, ir.Var]) -> list[ir.Atom]:
        return []


def _only_joins(rule: ir.Rule, window: ir.Expr) -> bool:
    """Return whether a rule computes no value, not even its window, and so cannot fail."""
    atoms = [literal for literal in rule.body if isinstance(literal, ir.Atom)]
    values = [*rule.args, *(value for other in atoms for value in other.args)]
    are_plain = all(isinstance(value, ir.Var | ir.Const | ir.Wild) for value in values)
    return isinstance(window, ir.Var) and are_plain and len(atoms) == len(rule.body)
