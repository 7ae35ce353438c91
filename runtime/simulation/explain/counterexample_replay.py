"""Runs two calls in both orders, and says in words how they break a condition."""

from collections.abc import Iterator
from itertools import chain

from bloomish import ir
from bloomish.analysis.services.coordination_freedom_prover import Condition
from bloomish.analysis.services.counterexamples import ConflictExample, Invocation, Row
from bloomish.ir.text import value_text
from bloomish.ir.walk import atoms_of
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.reference.relation import KeyConflict
from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    Machine,
    MachineCall,
    MachineState,
)


class CounterexampleReplay:
    """Replays the examples of one canonical question."""

    def __init__(self, machine: Machine, condition: Condition, timed: frozenset[str]) -> None:
        self.machine = machine
        self.condition = condition
        self.timed = timed
        """The operations whose calls are shown with their time."""

    def describe_failure(self, example: ConflictExample) -> str:
        """Return what goes wrong; "" if nothing does, or if the state is not legal."""
        machine = self.machine
        try:
            start = machine.state(example.state)
            f = self._make_call(example.f)
            g = self._make_call(example.g)
        except ValueTypeError, KeyConflict:
            return ""
        other = machine.run(start, g)
        if other.kind != "ok" or f.id == g.id:
            return ""
        alone = machine.run(start, f)
        later = machine.run(other.state, f, start)
        story = self._describe_outcomes(example, alone, later, g)
        return "" if not story or machine.violated_invariants(start) else story

    def changes_the_outcome(self, example: ConflictExample) -> bool:
        """Return whether the first call of an example ends differently after the second one."""
        return bool(
            CounterexampleReplay(self.machine, "stable", self.timed).describe_failure(example)
        )

    def refusal_reason(self, example: ConflictExample) -> str:
        """Return the reason for which the first call is refused, alone or after the second one."""
        machine = self.machine
        f = self._make_call(example.f)
        start = machine.state(example.state)
        outcomes = (
            machine.run(state, f, start)
            for state in (start, machine.run(start, self._make_call(example.g)).state)
        )
        return next((outcome.reason for outcome in outcomes if outcome.kind == "refused"), "")

    def _make_call(self, invocation: Invocation) -> MachineCall:
        return MachineCall(
            invocation.operation,
            self.machine.schemas[invocation.operation].row(invocation.args),
            invocation.id,
            invocation.now,
        )

    def _describe_outcomes(
        self, example: ConflictExample, alone: CallOutcome, later: CallOutcome, second: MachineCall
    ) -> str:
        f, g = (self.call_text(example, invocation) for invocation in (example.f, example.g))
        if self.condition == "independent" and (alone.kind, later.kind) != ("ok", "ok"):
            enabled = later.kind == "ok"
            return (
                f"{f} {_rejection_text(alone)}, but succeeds after the late {g}" if enabled else ""
            )
        if alone.kind != "ok" or later.reason == "repeated":
            return ""
        if later.kind != "ok":
            return (
                f"{g} and {f} each succeed, but after the first, the second "
                f"{_rejection_text(later)}"
            )
        if alone.rows != later.rows:
            before, after = (
                self._answer_text(example.f.operation, outcome) for outcome in (alone, later)
            )
            return f"{f} answers {before}, but after {g} it answers {after}"
        mine, then = ([*self._write_texts(outcome)] for outcome in (alone, later))
        if set(mine) != set(then):
            before, after = _difference_text(mine, then), _difference_text(then, mine)
            if not before:
                return f"{f} {after} only if it comes after {g}"
            return f"{f} {before}, but after {g} it {after or 'does not'}"
        both = self.machine.run(alone.state, second)
        if self.condition != "commuting" or both.kind != "ok" or both.state == later.state:
            return ""
        first, later_rows = (self.rows(end.state) for end in (both, later))
        return (
            f"{f} and then {g} leave {_difference_text(first, later_rows) or 'no such row'}; "
            f"the other order leaves {_difference_text(later_rows, first) or 'no such row'}"
        )

    def _answer_text(self, operation: str, outcome: CallOutcome) -> str:
        rows = (self._format_row(f"{operation}.answer", row, "") for row in outcome.rows)
        return ", ".join(rows) or "nothing"

    def _write_texts(self, outcome: CallOutcome) -> Iterator[str]:
        for (table, _), (named, wanted) in outcome.writes.items():
            key = named[: len(self.machine.schemas[table].key_places)]
            yield from (f"puts {self._format_row(table, row)}" for row in wanted.replacing)
            yield from (f"puts {self._format_row(table, row)}" for row in wanted.inserted)
            if wanted.cells:
                columns = self.machine.schemas[table].collection.columns
                for place, value in wanted.cells:
                    column = columns[place]
                    row = self._format_row(table, key)
                    yield f"sets {column.name} of {row} to {_format_cell(value, column.type)}"
            elif wanted.added:
                total = sum(row[-1] for row in wanted.added if isinstance(row[-1], int))
                yield f"adds {total} to {self._format_row(table, key)}"
            elif not wanted.replacing and not wanted.inserted:
                yield f"drops {self._format_row(table, key)}"

    def rows(self, state: MachineState) -> list[str]:
        """Return the rows of a state as text."""
        return [
            self._format_row(name, row)
            for name, relation in state.tables.items()
            for row in relation.ordered()
        ]

    def call_text(self, example: ConflictExample, call: Invocation) -> str:
        """Return a call as a user writes it.

        The call's id is added if it also occurs in the example's rows or arguments.
        """
        args = self._make_call(call).args
        operation = self.machine.operations[call.operation]
        if operation.has_caller:
            cells = map(_format_cell, args[:-1], self.machine.schemas[call.operation].types)
            text = f"{call.operation}({', '.join(cells)}) by {value_text(args[-1])}"
        else:
            text = self._format_row(call.operation, args)
        own = (self.machine.rules[name].rule for name in operation.rules)
        heads = {
            rule.head.partition(".")[0]
            for rule in own
            if any(atom.collection == f"{operation.name}.id" for atom in atoms_of(rule))
        }
        stored = chain.from_iterable(example.state.get(head, ()) for head in heads)
        if heads and any(call.id in row for row in (*stored, example.f.args, example.g.args)):
            text += f" with the id {value_text(call.id)}"
        return f"{text} at time {call.now:g}" if call.operation in self.timed else text

    def _format_row(self, collection: str, row: Row, name: str | None = None) -> str:
        types = self.machine.schemas[collection].types
        cells = [*map(_format_cell, row, types), *"_" * len(types[len(row) :])]
        return f"{collection if name is None else name}({', '.join(cells)})"


def _format_cell(value: object, type_: ir.Type) -> str:
    if isinstance(type_, ir.Lattice) and type_.name == "MapUnion" and isinstance(value, tuple):
        return (
            "{"
            + ", ".join(
                f"{value_text(key)}: {_format_cell(item, type_.args[1])}" for key, item in value
            )
            + "}"
        )
    return value_text(value)


def _rejection_text(outcome: CallOutcome) -> str:
    reason = outcome.reason.splitlines()[0] if outcome.reason else ""
    return f"is refused ({reason})" if outcome.kind == "refused" else f"fails ({reason})"


def _difference_text(mine: list[str], others: list[str]) -> str:
    """Return up to two texts of `mine` that are not in `others`, separated by a comma."""
    return ", ".join(sorted(set(mine) - set(others))[:2])
