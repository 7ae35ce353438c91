"""From a model of the solver to a small state and two calls, as Python values.

The logic leaves functions and totals unknown, so an example may be wrong.  Replay it before use.

The counterexamples come from the solver, and from a short tour on which each operation is called a
few times.  If two calls on that tour conflict, no proof exists, so `check` does not search for one.
`--why` also tries invented calls, which can reach a limit such as 40 seats.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from bloomish import ir
from bloomish.analysis.logic.smt_formulas import Term, equal, forall, implies, not_, or_
from bloomish.analysis.logic.solver_models import find_model, scalar_near
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    carrier,
    has_order_preserving_encoding,
    is_totally_ordered_lattice,
    lattice_arguments,
)
from bloomish.analysis.services.state_encoding import ServiceEncoder
from bloomish.checks.type_relations import BOOL, BYTES, FLOAT, INT
from bloomish.ir.scalars import BY_NAME
from bloomish.lattices.builtin_lattice_types import is_optional

ROWS = 2
"""The maximum number of rows in a table, and of elements in a set or map, in the solver's first
example."""

Row = tuple[Any, ...]
Reader = Callable[[], Any]


@dataclass(frozen=True, slots=True)
class Invocation:
    """A call, with its id and its `now()`."""

    operation: str
    args: Row
    id: str
    now: float


@dataclass(frozen=True, slots=True)
class ConflictExample:
    """The rows of each table, and the two calls of a canonical question."""

    state: Mapping[str, tuple[Row, ...]]
    f: Invocation
    g: Invocation


def short_strings() -> Iterator[str]:
    """Yield short strings in ascending order: "a" to "z", then "zaa" to "zzz"."""
    letters = "abcdefghijklmnopqrstuvwxyz"
    yield from letters
    yield from (f"z{letter}{second_letter}" for letter in letters for second_letter in letters)


class SmallModelReader:
    """Reads a small example from the solver, for a `ServiceEncoder` whose tables have few rows.

    It also limits the size of sets and maps.
    """

    def __init__(self, machine: ServiceEncoder) -> None:
        self.machine = machine
        self._other: Callable[[ir.Type], Any] = lambda type_: None
        self._terms: list[Term] = []
        self._texts: list[int] = []
        """The indices of the terms in `_terms` that stand for strings."""
        self._found: list[Any] = []
        collections = machine.written.collections

        def row(name: str, values: Any) -> Reader:
            cells = [
                *map(
                    self._value_reader,
                    values,
                    (column.type for column in collections[name].columns),
                )
            ]
            return lambda: tuple(cell() for cell in cells)

        self._slots = {
            name: [(self._term_reader(there), row(name, values)) for there, values in slots]
            for name, slots in machine.slots.items()
        }
        self._calls = [
            (
                call.operation,
                row(call.operation, call.args),
                self._text_reader(call.id),
                self._term_reader(machine.encoder.clock(ir.Now(), call.tick)),
            )
            for call in machine.calls
        ]

    def find_example(
        self, goal: Term, rlimit: int, other: Callable[[ir.Type], Any]
    ) -> ConflictExample | None:
        """Return a state and two calls for which the goal holds, if the solver finds them.

        `other` returns a sample value for a type whose values the translation treats as opaque.
        """
        theory = self.machine.theory
        self._other = other
        if (found := find_model(theory, goal, rlimit)) is None:
            return None
        self._found = [
            Fraction(0) if number is None else number for number in found.values(self._terms)
        ]
        constants = {Fraction(place): text for place, text in enumerate(theory.string_constants())}
        unused = (name for name in short_strings() if name not in constants.values())
        numbers = sorted({self._found[place] for place in self._texts} - constants.keys())
        texts = constants | dict(zip(numbers, unused, strict=False))
        for place in self._texts:
            text = texts.get(self._found[place], "")
            self._found[place] = text if isinstance(text, str) else text.decode("latin-1")
        state = {
            name: tuple(row() for there, row in slots if there())
            for name, slots in self._slots.items()
        }
        calls = (
            Invocation(op, args(), id(), _clamped_float(now())) for op, args, id, now in self._calls
        )
        return ConflictExample(state, *calls)

    def _term_reader(self, term: Term) -> Reader:
        place = len(self._terms)
        self._terms.append(term)
        return lambda: self._found[place]

    def _text_reader(self, term: Term) -> Reader:
        self._texts.append(len(self._terms))
        return self._term_reader(term)

    def _value_reader(self, value: SymbolicValue, type_: ir.Type) -> Reader:
        values = self.machine.values
        plain = carrier(type_)
        if isinstance(type_, ir.Plain) and type_.of:
            if is_optional(type_) and has_order_preserving_encoding(type_.of):
                return self._optional_reader(value, type_.of)
            return lambda: self._other(type_)
        if isinstance(type_, ir.Plain) and type_.choices:
            choices = (values.encode_constant(choice, type_).term for choice in type_.choices)
            self.machine.theory.assume_axiom(or_(*(equal(value.term, term) for term in choices)))
        if is_totally_ordered_lattice(type_):
            bottom = self._term_reader(value.bottom)
            inner = self._value_reader(value, plain)
            return lambda: None if bottom() else inner()
        if plain in (INT, FLOAT, BOOL):
            convert: Callable[[Any], Any] = (
                int if plain == INT else bool if plain == BOOL else _clamped_float
            )
            number = self._term_reader(value.term)
            return lambda: convert(number())
        if isinstance(plain, ir.Plain) and plain.name in BY_NAME:
            name = plain.name
            point = self._term_reader(value.term)
            return lambda: scalar_near(name, point())
        if isinstance(plain, ir.Plain):
            text = self._text_reader(value.term)
            return (lambda: text().encode()) if plain == BYTES else text
        if isinstance(plain, ir.TupleOf) and has_order_preserving_encoding(plain):
            items = [
                self._value_reader(values.tuple_item(value, i), item_type)
                for i, item_type in enumerate(plain.items)
            ]
            return lambda: tuple(item() for item in items)
        if inside := lattice_arguments(plain, "SetUnion") or lattice_arguments(plain, "MapUnion"):
            return self._container_reader(value, inside)
        return lambda: self._other(type_)

    def _optional_reader(self, value: SymbolicValue, type_: ir.Type) -> Reader:
        """Return the reader of a value that is None or has a type."""
        values = self.machine.values
        inner = values.cast_to_column(value, type_)
        self.machine.theory.assume_axiom(
            equal(value.term, values.cast_to_column(inner, value.type).term)
        )
        is_none = self._term_reader(inner.bottom)
        read = self._value_reader(inner, type_)
        return lambda: None if is_none() else read()

    def _container_reader(self, container: SymbolicValue, inside: tuple[ir.Type, ...]) -> Reader:
        """Return the reader of a set, or of the pairs of a map."""
        theory = self.machine.theory
        values = self.machine.values
        sort = inside[0]

        def has(x: Term) -> Term:
            if inside[1:]:
                return not_(values.is_bottom(values.map_lookup(container, x), inside[1]))
            return values.has_atom(container, container.type, [x])

        keys = [theory.constant(values.sort_of_type(sort)) for _ in range(ROWS)]
        x = theory.new_variable(values.sort_of_type(sort))
        theory.assume_axiom(forall([x], implies(has(x), or_(*(equal(x, key) for key in keys)))))
        elements = [
            (
                self._term_reader(has(key)),
                self._value_reader(SymbolicValue(key, carrier(sort)), sort),
                *(
                    self._value_reader(values.map_lookup(container, key), type_)
                    for type_ in inside[1:]
                ),
            )
            for key in keys
        ]
        if inside[1:]:
            return lambda: tuple((key(), entry()) for there, key, entry in elements if there())
        return lambda: frozenset(element() for there, element in elements if there())


def _clamped_float(number: Fraction) -> float:
    return float(number) if abs(number) < 10**300 else 1e300 if number > 0 else -1e300
