"""Invents calls that are likely to succeed.

Several such calls are tried on a single-machine model.  Most of the time, a call that succeeds
there is chosen.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from functools import cache, partial

from bloomish import ir
from bloomish.ir.scalars import BY_CLASS, offset_value
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import walk_expressions
from bloomish.lattices.values import INT_MAX, INT_MIN, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.world.value_generation import (
    constants_of_type,
    generate_value,
    random_values,
)

TRIES = 12
"""How many calls of one operation are tried before another operation gets its turn."""
FEW_OPERATIONS = 20
"""With more operations than these, one that cannot succeed yet loses its turn for a while.
Otherwise each call would try all such operations first."""
SHARE_OF_ANY = 0.15
"""How often a call is chosen without testing that it succeeds, so that refusals are tested too."""
SHARE_OF_QUERIES = 0.25
PLENTY = (12, 100, 100)
"""With escrow, a number is sometimes drawn from these, so that each replica gets some rights."""
SHARE_OF_PLENTY = 0.4
"""The share of the numbers that are drawn from `PLENTY`."""

Link = tuple[str, tuple[tuple[int, int], ...]]
"""A collection, and the (parameter, column) pairs that a rule compares with each other."""


class CallGenerator:
    """Invents the calls of one run."""

    def __init__(self, machine: Machine, chance: random.Random) -> None:
        self._machine = machine
        self._chance = chance
        self._carriers = {lattice.name: lattice.carrier for lattice in machine.program.lattices}
        self._links = {
            name: sorted(set(_columns_compared_with_parameters(machine, name)))
            for name in machine.operations
        }
        self._constants = {
            name: set(_compared_constants(machine, name)) for name in machine.operations
        }
        self._earlier: set[object] = set()
        self._turns: defaultdict[str, float] = defaultdict(float)

    def remember_values(self, rows: Iterable[Row]) -> None:
        """Note values, such as those of an answer, for later calls."""
        self._earlier.update(plain_values(tuple(rows)))

    def call(self, state: MachineState, time: float) -> MachineCall | None:
        """Invent a call that is likely to succeed in `state`; None if none can be invented."""
        kinds = ["query"] if self._chance.random() < SHARE_OF_QUERIES else ["operation"]
        names = self._names_of_kinds(kinds) or self._names_of_kinds(["operation", "query"])
        self._chance.shuffle(names)
        blindly = self._chance.random() < SHARE_OF_ANY
        if not blindly:  # prefer the operations that have succeeded least often
            names.sort(key=lambda name: self._turns[name] + 2 * self._chance.random())
        known = _known_values(state)
        call = None
        run = cache(partial(self._machine.run, state))  # there are few values, so tries repeat
        view = cache(partial(self._machine.view, state, time=time))
        for name in names:
            for left in reversed(range(TRIES)):
                call = self._candidate_call(name, view, known, time) or call
                if call is not None and (
                    blindly or _call_succeeds(state, run(call), left > TRIES // 2)
                ):
                    self._turns[call.operation] += not blindly
                    self.remember_values([call.args])
                    return call
            self._turns[name] += (len(names) > FEW_OPERATIONS) / 2
        return call

    def candidate_calls(self, name: str, state: MachineState) -> list[MachineCall]:
        """Return some calls of one operation or query, whether they succeed or not."""
        view = cache(partial(self._machine.view, state))
        known = _known_values(state)
        return [*filter(None, (self._candidate_call(name, view, known, 0.0) for _ in range(TRIES)))]

    def fits_escrow_share(self, state: MachineState, call: MachineCall, replicas: int) -> bool:
        """Return whether a call lowers a counter, by no more than the share of one replica."""
        after = state
        for number in range(2 * replicas + 1):
            outcome = self._machine.run(after, replace(call, id=f"copy {number}"))
            if outcome.kind != "ok":
                return False
            after = outcome.state
        return self._machine.lowers_counter(state, after)

    def value(self, type_: ir.Type, known: Collection[object] = ()) -> object:
        """Return a value of any type, from `known` values or small ones.  Raise ValueTypeError."""
        fitting = cache(lambda name: sorted(constants_of_type(name, known), key=order_key))
        small = random_values(("somebody",), (), self._chance, 3)
        partition = self._machine.partition

        def plain(name: ir.PlainName) -> object:
            if name == "int" and self._machine.escrow and self._chance.random() < SHARE_OF_PLENTY:
                return self._chance.choice(PLENTY)
            if fitting(name) and self._chance.random() < 0.6:
                return self._chance.choice(fitting(name))
            if partition and partition.place == "prefix" and name == "str":
                if self._chance.random() < 0.8:
                    return f"{self._chance.randrange(partition.groups)}/k"
            if partition and name in ("int", "str") and self._chance.random() < 0.5:
                key = self._chance.randrange(2 * partition.groups)  # so that all groups get calls
                return key if name == "int" else f"k{key}"
            return small(name)

        values = self._machine.values
        first, second = (
            values.conform_value(generate_value(type_, plain, self._carriers), type_)
            for _ in range(2)
        )
        if isinstance(type_, ir.Lattice) and self._chance.random() < 0.3:
            return values.lattice_operations(type_).merge(first, second)
        return first

    def _names_of_kinds(self, kinds: list[str]) -> list[str]:
        return [
            name for name, operation in self._machine.operations.items() if operation.kind in kinds
        ]

    def _candidate_call(
        self, name: str, view: Callable[[str], list[Row]], known: set[object], time: float
    ) -> MachineCall | None:
        chance = self._chance
        schema = self._machine.schemas[name]
        args: dict[int, object] = {}
        for collection, pairs in chance.sample(self._links[name], len(self._links[name])):
            rows = view(collection)
            rows = [
                row
                for row in rows
                if all(
                    args.get(parameter, row[column]) == row[column] for parameter, column in pairs
                )
            ]
            if rows and chance.random() < 0.7:
                row = chance.choice(rows)
                args |= {parameter: row[column] for parameter, column in pairs}
        pool = chance.choice([known, known | self._earlier, self._constants[name]])
        try:
            values = [
                args[place] if place in args else self.value(type_, pool)
                for place, type_ in enumerate(schema.types)
            ]
            return MachineCall(name, schema.row(values), "", time)
        except ValueTypeError:
            return None


def _known_values(state: MachineState) -> set[object]:
    """Return the values in the tables, and a new number."""
    known = set(plain_values(tuple(map(tuple, state.tables.values()))))
    return known | {max((value for value in known if type(value) is int), default=0) + 1}


def _call_succeeds(state: MachineState, outcome: CallOutcome, must_change: bool) -> bool:
    wrote = outcome.writes and not (must_change and outcome.state == state)
    return outcome.kind == "ok" and bool(outcome.rows or wrote)


def _columns_compared_with_parameters(machine: Machine, name: str) -> Iterator[Link]:
    """Yield the tables and views whose columns the rules compare with parameters."""
    own = {machine.rules[rule].rule.head for rule in machine.operations[name].rules}
    for rule in machine.program.rules:
        atoms = [literal for literal in rule.body if isinstance(literal, ir.Atom)]
        for call in atoms:
            if call.collection != name:
                continue
            for atom in atoms:
                kind = machine.schemas[atom.collection].collection.kind
                pairs = tuple(
                    (parameter, column)
                    for parameter, arg in enumerate(call.args)
                    for column, other in enumerate(atom.args)
                    if isinstance(arg, ir.Var) and arg == other
                )
                if pairs and kind != "input" and (kind == "table" or atom.collection not in own):
                    yield atom.collection, pairs


def _compared_constants(machine: Machine, name: str) -> Iterator[object]:
    """Yield the constants that an operation's arguments may be compared with, and nearby values."""
    for rule in machine.program.rules:
        if rule.name in machine.operations[name].rules or rule.name not in machine.owned:
            parts = (part for literal in rule.body for part in walk_expressions(literal))
            for value in plain_values(
                tuple(arg.value for arg in parts if isinstance(arg, ir.Const))
            ):
                yield value
                if type(value) is int and INT_MIN < value < INT_MAX:
                    yield from (value - 1, value + 1)
                elif type(value) in BY_CLASS:
                    yield from (offset_value(value, -1), offset_value(value, 1))
    yield from plain_values(tuple(tuple(rows) for rows in machine.facts.values()))


def plain_values(value: object) -> Iterator[object]:
    """Yield the numbers, texts and other plain values inside nested tuples and sets."""
    if isinstance(value, (tuple, frozenset)):
        for part in value:
            yield from plain_values(part)
    elif value is not None and not isinstance(value, bool):
        yield value
