"""Takes a service through a few states that its own calls reach, and tries pairs of calls there.

Each operation gets its turn, in the order of the declarations.  So users sign up and groups are
made before a call needs them.  The solver seldom finds such states, because it knows too little of
totals and functions.
"""

import random
from collections.abc import Iterator
from functools import cache, cached_property
from itertools import product

from bloomish import ir
from bloomish.analysis.services.counterexamples import ConflictExample, Invocation, Row
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.simulation.services.call_generator import plain_values
from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.world.constants_for_inputs import Constants, Place
from bloomish.runtime.simulation.world.generated_value_names import ValueNames
from bloomish.runtime.simulation.world.value_generation import (
    PlainValues,
    constants_of_type,
    generate_value,
    values_near_constants,
)

ROUNDS = 3
"""How often each operation gets its turn."""
TRIES = 40
"""In one state, this many calls of an operation are tried."""
CALLS = 4
"""The tries end when this many calls have succeeded."""
SHARE_OF_STORED = 0.7
"""How often an argument is a value from the tables, if one fits."""
SHARE_OF_CONSTANTS = 0.3
"""How often another argument may be a constant of the rules."""


class StateTour:
    """The states of a tour, and the calls that succeed in them."""

    def __init__(self, machine: Machine, nouns: ValueNames) -> None:
        self._machine = machine
        self._nouns = nouns
        self._carriers = {lattice.name: lattice.carrier for lattice in machine.program.lattices}
        self._names = [
            operation.name
            for operation in machine.operations.values()
            if operation.kind == "operation"
        ]
        self._read = set[str]().union(*map(machine.tables_read, self._names))
        self._successes = cache(self._successful_calls)
        self._stored = cache(self._stored_values)

    def call_pairs(self, f: str, g: str) -> Iterator[ConflictExample]:
        """Yield pairs of calls that each succeed, in the states in which one of them had a turn."""
        if f not in self._names or g not in self._names:
            return
        for turn, (name, state) in enumerate(self._turns):
            if name in (f, g):
                firsts = self._successes(state, f, turn)
                seconds = self._successes(state, g, turn) if firsts else []
                for (call, _), (other, _) in product(firsts, seconds):
                    yield ConflictExample(
                        rows_by_table(state),
                        Invocation(f, call.args, "id1", call.time),
                        Invocation(g, other.args, "id2", other.time),
                    )

    @cached_property
    def _constants(self) -> Constants:
        return Constants([self._machine.program])

    @cached_property
    def _turns(self) -> list[tuple[str, MachineState]]:
        """Each turn of an operation, with the state before it.  No turn makes the state smaller."""
        turns = []
        state = self._machine.first
        for turn, name in enumerate(self._names * ROUNDS):
            turns.append((name, state))
            reached = (outcome.state for _, outcome in self._successes(state, name, turn))
            state = max((*reached, state), key=self._count_rows)
        return turns

    def _count_rows(self, state: MachineState) -> int:
        """Count the rows that operations read.  Other rows, such as a history, enable no call."""
        return sum(len(state.tables[name].rows) for name in self._read)

    def _successful_calls(
        self, state: MachineState, name: str, turn: int
    ) -> list[tuple[MachineCall, CallOutcome]]:
        chance = random.Random(f"{name}/{turn}")
        arguments = (self._generate_arguments(state, name, chance) for _ in range(TRIES))
        tried: set[object] = set()
        successes = []
        for row in arguments:
            if row is not None and order_key(row) not in tried:
                tried.add(order_key(row))
                call = MachineCall(name, row, f"call {turn + 1}", 0.0)
                if (outcome := self._machine.run(state, call)).kind == "ok":
                    successes.append((call, outcome))
            if len(successes) == CALLS:
                break
        return successes

    def _generate_arguments(self, state: MachineState, name: str, rng: random.Random) -> Row | None:
        schema = self._machine.schemas[name]
        try:
            return schema.row(
                [
                    generate_value(
                        type_, self._value_generator(state, name, column, rng), self._carriers
                    )
                    for column, type_ in enumerate(schema.types)
                ]
            )
        except ValueTypeError, TypeError:
            return None

    def _value_generator(
        self, state: MachineState, name: str, column: int, rng: random.Random
    ) -> PlainValues:
        """Return a function that draws the values of a parameter, mostly from the tables."""
        place = self._machine.program, self._machine.schemas[name].collection, column
        stored = self._stored(state).get(self._nouns.group_key(*place), [])
        known = self._constants.constants_for_column(*place)
        constants = [*known.named, *(value for value in known.values if not isinstance(value, str))]
        if rng.random() > SHARE_OF_CONSTANTS:
            constants.clear()
        new = values_near_constants(
            ("somebody",), constants, rng, (1, 2), self._nouns.noun_for_column(*place)
        )

        def draw(type_: ir.PlainName) -> object:
            fitting = constants_of_type(type_, stored)
            is_stored = fitting and rng.random() < SHARE_OF_STORED
            return rng.choice(fitting) if is_stored else new(type_)

        return draw

    def _stored_values(self, state: MachineState) -> dict[Place, list[object]]:
        """Return the values in the tables, for each group of columns."""
        found: dict[Place, set[object]] = {}
        for name, rows in rows_by_table(state).items():
            collection = self._machine.schemas[name].collection
            for column, values in enumerate(zip(*rows, strict=True)):
                group = self._nouns.group_key(self._machine.program, collection, column)
                found.setdefault(group, set()).update(plain_values(values))
        return {group: sorted(values, key=order_key) for group, values in found.items()}


def rows_by_table(state: MachineState) -> dict[str, tuple[Row, ...]]:
    """Return the rows of each table."""
    return {name: tuple(table.ordered()) for name, table in state.tables.items()}
