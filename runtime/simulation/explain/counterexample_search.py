"""Finds a counterexample that the replay confirms, and makes it small.

The examples of the solver and of the tour are tried first.  The solver's may fail to replay,
because it does not model every total or function.  For a detailed report, invented calls are tried
next, and repeated until they reach a capacity.
"""

import random
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import count
from typing import Any

from bloomish import ir
from bloomish.analysis.services.counterexamples import ROWS, ConflictExample, Invocation, Row
from bloomish.ir.walk import walk_expressions
from bloomish.lattices.builtin_lattice_types import list_item_type
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.reference.relation import KeyConflict
from bloomish.runtime.simulation.explain.reachable_states import rows_by_table
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.reference_machine import (
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.world.generated_value_names import ValueNames

REPEATS = 200
"""Calls are repeated to reach a limit in the rules only if that limit is at most this large."""
RENAMED = 20
"""When an example is shrunk, at most this many of its values are replaced by simpler ones."""
STEPS = 25
"""The number of invented calls that lead from state to state."""
PAIRS = 6
"""The number of pairs of calls that are tried in each state."""

Test = Callable[[ConflictExample], object]


def find_confirmed_example(
    machine: Machine, nouns: ValueNames, examples: Iterable[ConflictExample], test: Test
) -> ConflictExample | None:
    """Return one of the examples that passes `test`, made small, or None."""
    found = next(filter(test, examples), None)
    return found and _shrink_example(
        found, test, _boundary_numbers(machine), _ExampleNamer(machine, nouns)
    )


def example_variants(
    machine: Machine, examples: Iterable[ConflictExample]
) -> Iterator[ConflictExample]:
    """Yield the examples of the solver, each also with other values where it only guesses."""
    for found in examples:
        yield from (found, _with_empty_lists(machine, found), _with_small_positive_ints(found))


def _with_empty_lists(machine: Machine, example: ConflictExample) -> ConflictExample:
    """Return an example whose calls have empty lists.  The solver does not choose their items."""

    def emptied(call: Invocation) -> Invocation:
        args = zip(call.args, machine.schemas[call.operation].types, strict=True)
        return replace(
            call, args=tuple(() if list_item_type(type_) else arg for arg, type_ in args)
        )

    return replace(example, f=emptied(example.f), g=emptied(example.g))


def _with_small_positive_ints(example: ConflictExample) -> ConflictExample:
    """Replace the ints of an example by small positive ones, and keep their order.

    The solver may not model a sum or a count.  It may then pick a limit that leaves room for no
    row.
    """
    ints = sorted(value for value in _leaf_values(_flatten_example(example)) if type(value) is int)
    for number in ints:  # two passes, so that no new number collides with an old one
        example = _rename_value(example, number, complex(number))
    for rank, number in enumerate(ints, ROWS):
        example = _rename_value(example, complex(number), rank)
    return example


def _boundary_numbers(machine: Machine) -> list[int]:
    """Return the ints in the rules, and their neighbours."""
    nodes = (node for rule in machine.program.rules for node in walk_expressions(rule))
    found = (arg.value for arg in nodes if isinstance(arg, ir.Const))
    return sorted({number + step for number in found if type(number) is int for step in (-1, 0, 1)})


def _repeat_until_refused(
    machine: Machine, state: MachineState, call: MachineCall
) -> Iterator[ConflictExample]:
    """Repeat a call with new values for one argument until it is refused.

    Yield the last two calls as an example.
    """
    limit = (
        max((number for number in _boundary_numbers(machine) if number <= REPEATS), default=0) + 3
    )
    start = rows_by_table(state)
    for place, value in enumerate(call.args):
        rows = start
        before = start
        last = None
        for number in range(limit if type(value) in (str, int) else 0):
            new = f"{value}{number}" if isinstance(value, str) else 1000 + number
            args = (*call.args[:place], new, *call.args[place + 1 :])
            this = Invocation(call.operation, args, f"{call.id}.{number}", call.time)
            # Copy the rows of the old value, such as its account, for the new value.
            rows, before = (
                {
                    table: (
                        *tables[table],
                        *(
                            _substitute_value(row, value, new)
                            for row in start[table]
                            if value in row
                        ),
                    )
                    for table in start
                }
                for tables in (rows, before)
            )
            try:
                outcome = machine.run(machine.state(rows), replace(call, args=args, id=this.id))
            except KeyConflict, ValueTypeError:
                break
            if outcome.kind != "ok":
                yield from [ConflictExample(before, this, last)] if last else ()
                break
            before = rows
            rows = rows_by_table(outcome.state)
            last = this


def invented_examples(machine: Machine, f: str, g: str) -> Iterator[ConflictExample]:
    """Yield pairs of invented calls, in the states that other invented calls lead to."""
    inventor = CallGenerator(machine, random.Random(0))
    state = machine.first
    saturations = 2
    for step in range(STEPS):
        rows = rows_by_table(state)
        taken = inventor.call(state, step)
        for _ in range(PAIRS):
            call, other = (_generate_call(inventor, machine, name, state, step) for name in (f, g))
            if call is None or other is None:
                continue
            # Two calls compete only if they have arguments in common.  So also try the pair with
            # the arguments of a call that has succeeded, and with the arguments of the second call.
            for model in (None, taken, other):
                first, second = (
                    _copy_shared_arguments(machine, call, model, "id1"),
                    _copy_shared_arguments(machine, other, model, "id2"),
                )
                yield ConflictExample(rows, first, second)
        if taken is not None and taken.operation == f == g and saturations:
            saturations -= 1
            yield from _repeat_until_refused(machine, state, replace(taken, id="id"))
        if taken is not None:
            state = machine.run(state, replace(taken, id=f"id{step + 3}")).state


def _copy_shared_arguments(
    machine: Machine, call: MachineCall, model: MachineCall | None, id: str
) -> Invocation:
    """Return `call` with the arguments of the call `model`, for the parameters that both have."""
    columns = machine.schemas[call.operation].collection.columns
    theirs = machine.schemas[model.operation].collection.columns if model else ()
    given = dict(zip(theirs, model.args if model else (), strict=True))
    return Invocation(call.operation, tuple(map(given.get, columns, call.args)), id, call.time)


def _generate_call(
    inventor: CallGenerator, machine: Machine, name: str, state: MachineState, time: float
) -> MachineCall | None:
    if machine.operations[name].kind != "timer":
        known = _leaf_values(tuple(rows_by_table(state).values()))
        try:
            args = [inventor.value(type_, known) for type_ in machine.schemas[name].types]
        except ValueTypeError:
            return None
        return MachineCall(name, tuple(args), "", time)
    time += 1_000_000  # whatever waits for a time is due by then
    due = machine.view(state, f"{name}.due", time)
    return MachineCall(name, due[0], "", time) if due else None


# ---------------------------------------------------------------- shrinking


def _shrink_example(
    example: ConflictExample, test: Test, numbers: list[int], naming: _ExampleNamer
) -> ConflictExample:
    """Return an example with fewer rows and plainer values that still passes the test."""
    for name, table_rows in example.state.items():
        if not table_rows[1:]:
            continue
        if test(smaller := replace(example, state={**example.state, name: ()})):
            example = smaller
    for name in example.state:
        example = replace(
            example, state={**example.state, name: (*dict.fromkeys(example.state[name]),)}
        )
        for row in example.state[name]:
            rows = tuple(other for other in example.state[name] if other is not row)
            smaller = replace(example, state={**example.state, name: rows})
            example = smaller if test(smaller) else example
    for _ in range(2):  # one number may have to shrink before another one can
        for value in _leaf_values(_flatten_example(example))[:RENAMED]:
            plainer = _simpler_values(
                value,
                _leaf_values(_flatten_example(example)),
                numbers,
                naming.noun_for_value(example, value),
            )
            tries = (_rename_value(example, value, other) for other in plainer)
            example = next(filter(test, tries), example)
    for place in range(len(naming.rows(example))):
        example = naming.with_own_nouns(example, place, test)
    # Two calls are easier to tell apart if their arguments differ wherever the example allows that.
    for place, value in enumerate(example.g.args if example.f.args == example.g.args else ()):
        if isinstance(value, str):
            other = _unused_text(
                naming.noun_for_value(example, value), _leaf_values(_flatten_example(example))
            )
            args = (*example.g.args[:place], other, *example.g.args[place + 1 :])
            if test(apart := replace(example, g=replace(example.g, args=args))):
                return apart
    return example


class _ExampleNamer:
    """Names the texts of an example after their columns."""

    def __init__(self, machine: Machine, nouns: ValueNames) -> None:
        self._machine = machine
        self._nouns = nouns

    def rows(self, example: ConflictExample) -> list[tuple[str, Row]]:
        """Return the two calls and the stored rows, each with its collection."""
        calls = [(call.operation, call.args) for call in (example.g, example.f)]
        return calls + [(name, row) for name, rows in example.state.items() for row in rows]

    def noun_for_value(self, example: ConflictExample, value: object) -> str:
        """Return the noun of the first column that has a value."""
        found = (
            self._column_noun(name, column)
            for name, row in self.rows(example)
            for column, cell in enumerate(row)
            if value in _leaf_values(cell)
        )
        return next(found, "value")

    def with_own_nouns(self, example: ConflictExample, place: int, test: Test) -> ConflictExample:
        """Rename each text of one row that only by chance equals the text of another column."""
        name, row = self.rows(example)[place]
        for column, cell in enumerate(row):
            noun = self._column_noun(name, column)
            if isinstance(cell, str) and not cell.startswith(f"{noun} "):
                rows = self.rows(example)
                cells = [*rows[place][1]]
                cells[column] = _unused_text(noun, _leaf_values(_flatten_example(example)))
                rows[place] = name, tuple(cells)
                (_, g), (_, f), *stored = rows
                state = {
                    table: tuple(stored_row for own, stored_row in stored if own == table)
                    for table in example.state
                }
                renamed = ConflictExample(
                    state, replace(example.f, args=f), replace(example.g, args=g)
                )
                example = renamed if test(renamed) else example
        return example

    def _column_noun(self, name: str, column: int) -> str:
        collection = self._machine.schemas[name].collection
        return self._nouns.noun_for_column(self._machine.program, collection, column)


def _unused_text(noun: str, taken: list[Any]) -> str:
    return next(text for number in count(1) if (text := f"{noun} {number}") not in taken)


def _simpler_values(value: object, taken: list[Any], numbers: list[int], noun: str) -> list[Any]:
    """Return the values that are easier to read than this one, the easiest first."""
    plain: list[Any]
    if isinstance(value, str):
        plain = [_unused_text(noun, [other for other in taken if other != value])]
    elif type(value) in (int, float):
        plain = [*map(type(value), dict.fromkeys((1, 2, 3, 0, -1, *numbers[-8:])))]
    else:
        return []
    return plain[: plain.index(value)] if value in plain else plain


def _flatten_example(example: ConflictExample) -> tuple[Any, ...]:
    """Return all parts of an example that a report shows."""
    return (example.g.args, example.f.args, *example.state.values(), example.g.now, example.f.now)


def _leaf_values(container: Any) -> list[Any]:
    """Return the different plain values in nested tuples and sets."""
    if not isinstance(container, (tuple, frozenset)):
        return [container]
    parts = sorted(container, key=repr) if isinstance(container, frozenset) else container
    return [
        *{(type(value), value): value for part in parts for value in _leaf_values(part)}.values()
    ]


def _substitute_value(container: Any, old: object, new: object) -> Any:
    """Return `container` with `old` replaced by `new`, also inside nested tuples and sets."""
    if isinstance(container, (tuple, frozenset)):
        return type(container)(_substitute_value(part, old, new) for part in container)
    return new if type(container) is type(old) and container == old else container


def _rename_value(example: ConflictExample, old: object, new: object) -> ConflictExample:
    f, g = (
        Invocation(call.operation, *_substitute_value((call.args, call.id, call.now), old, new))
        for call in (example.f, example.g)
    )
    return ConflictExample(
        {name: _substitute_value(rows, old, new) for name, rows in example.state.items()}, f, g
    )
