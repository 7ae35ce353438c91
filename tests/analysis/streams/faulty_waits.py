"""Waits with planted faults: they compute open windows too, and delete constant rows."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import count

from bloomish import Any, _, ir, notin, scratch, variables
from bloomish.analysis.coordination.editing.program_editing import embed_module
from bloomish.analysis.streams.stream_graph import CollectionName
from bloomish.analysis.streams.wait_insertion import (
    ORIGIN,
    WILD,
    WaitInserter,
    column_variables,
    has_lattice_column,
    make_atom,
    make_cast,
    wait_path,
    without_key,
)
from bloomish.analysis.streams.window_analysis import WindowedRule
from bloomish.programs.protocols.streams import Rising

old, time, window = variables("old time window")


class Closing(Rising):
    """Derives each of the `windows` in `due`, in the first tick in which it is below `given`."""

    windows = scratch(window=Any)
    due = scratch(window=Any)

    # This rule changes no value. It makes `given` depend on `windows`. So while a failing view of
    # the windows is suspended, `passed` stands still, and no window is skipped.
    Rising.given(time) <= Rising.passed(_, time) & windows(_)
    due(window) <= (
        windows(window) & Rising.greatest(time) & (window < time) & notin(Rising.passed(_, _))
    )
    due(window) <= (
        windows(window)
        & Rising.greatest(time)
        & (window < time)
        & Rising.passed(_, old)
        & (window >= old)
    )


class FaultyWaitInserter(WaitInserter):
    """Inserts waits with the module `Closing`."""

    def derive_results(self, wait: WindowedRule) -> None:
        role = wait.stated.role
        path = wait_path(wait)
        rule = wait.stated.rule
        head = self.flow.declared[self.flow.head_collection(wait.stated)]
        window = ir.Var("window")
        row = column_variables(head)
        columns = without_key(head.columns)
        type_ = self.flow.expression_type(wait.stated, wait.window)
        names = (f"window{'_' * length}" for length in count())
        column = ir.Column(
            next(name for name in names if all(name != other.name for other in columns)), type_
        )
        if not self.has_collection(role, f"{path}.due"):
            source = f"{__name__}:Closing"
            self.deployed = embed_module(self.deployed, role, path, source, {}, ORIGIN)
        self.scratch(role, f"{path}.closed", column)
        self.add_rule(
            role, f"{path}.closed", [make_cast(window, type_)], make_atom(f"{path}.due", window)
        )
        if _is_pure_join(rule, wait.window) and not has_lattice_column(columns):
            self.add_rule(role, f"{path}.windows", [wait.window], *rule.body)
            closed = make_atom(f"{path}.closed", wait.window)
            self.add_rule(role, f"{path}.result", rule.args, closed, *rule.body)
        else:
            opened = make_atom(f"{path}.open", window, *row)
            self.scratch(
                role, opened.collection, replace(column, key=has_lattice_column(columns)), *columns
            )
            self.add_rule(role, opened.collection, [wait.window, *rule.args], *rule.body)
            any_row = make_atom(opened.collection, window, *[WILD] * len(row))
            self.add_rule(role, f"{path}.windows", [window], any_row)
            self.add_rule(role, f"{path}.result", row, make_atom(f"{path}.closed", window), opened)

    def list_windows(self, wait: WindowedRule) -> None:
        """Do nothing, because `derive_results` fills `windows`."""

    def disable_copied_views(self, waits: Sequence[WindowedRule]) -> None:
        """Do nothing, because no view has a copy."""

    def constant_choice_literal(self, role: str, path: str, literal: ir.Literal) -> ir.Literal:
        return literal

    def constant_time_exemption(
        self, table: CollectionName, times: Mapping[int, ir.Var]
    ) -> list[ir.Atom]:
        return []


def _is_pure_join(rule: ir.Rule, window: ir.Expr) -> bool:
    """Return whether a rule computes no value, not even its window, and so cannot fail."""
    atoms = [literal for literal in rule.body if isinstance(literal, ir.Atom)]
    values = [*rule.args, *(value for other in atoms for value in other.args)]
    are_plain = all(isinstance(value, ir.Var | ir.Const | ir.Wild) for value in values)
    return isinstance(window, ir.Var) and are_plain and len(atoms) == len(rule.body)
