"""Finds a small state in which a step breaks an invariant.

The step is translated again, with a few values in each sort.  There, sizes are exact, and the
solver finds a model if there is one.  Then as many rows as possible are taken out of the model.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from itertools import combinations, count, product
from string import ascii_lowercase
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.analysis.induction.proof_result import CounterexampleCandidate, Row, Tables
from bloomish.analysis.induction.quantifiers import QuantifierExpander, universal_formula
from bloomish.analysis.induction.sort_inference import NODE, TEXT, ColumnEncoding, flatten_sorts
from bloomish.analysis.induction.symbolic_relations import SymbolicRows
from bloomish.analysis.induction.transition_relation import Transition
from bloomish.analysis.induction.value_translation import SymbolicSet, Value, nest_terms
from bloomish.analysis.logic.induction_solver import ModelSearch
from bloomish.analysis.logic.smt_formulas import (
    TRUE,
    Sort,
    Term,
    all_equal,
    and_,
    compare,
    implies,
    not_,
    numeral,
    or_,
)
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import Values as Lattices

Keys = Sequence[Sequence[Term]]
"""Some rows, each as the terms of its plain columns."""
STRANGER = "stranger"
"""The name for an address that belongs to no role."""
SMALL_INT = 9
DROP_STEPS = 400_000
"""The step limit for one try to make a model smaller."""


class SearchBounds(NamedTuple):
    """The bounds of one search: the number of nodes, and the number of values in each sort.

    Sorts with an order and sorts without an order have separate bounds.  The method `bounds` adds
    room for further roles, and for the constants that rules name.
    """

    nodes: int
    ordered: int
    unordered: int

    def sizes_by_sort(self, system: ClusterModel) -> dict[Sort, int]:
        """Return the number of values of each sort."""
        sorts = system.sorts
        bounds = {
            sort: self.ordered + max(sorts.constant_count(sort) - 1, 0)
            if sorts.is_ordered(sort)
            else self.unordered
            for sort in sorts.all_sorts()
        }
        return bounds | {NODE: self.nodes + len(system.roles) - 1 + sorts.constant_count(NODE)}


class CounterexampleSearch:
    """The solver for one bounded step and its premises.  Goals are added and removed in turn."""

    def __init__(self, transition: Transition, premises: Sequence[Term]) -> None:
        self.transition = transition
        theory = transition.theory
        elements = {sort: theory.sort_values(sort) for sort in (*theory.sorts.all_sorts(), "Bool")}
        self._expansion = QuantifierExpander(elements, theory.variable_sorts)
        formulas = [
            *(axiom.formula for axiom in theory.known),
            *_node_order_formulas(transition),
            *premises,
        ]
        expanded = [self._expansion.assert_commands(formula) for formula in dict.fromkeys(formulas)]
        self._commands = [command for commands, _ in expanded for command in commands]
        self.size = sum(size for _, size in expanded)
        """The size of the formulas once their quantifiers are expanded."""

    @cached_property
    def solver(self) -> ModelSearch:
        """The solver.  It is created on first use, because that is slow."""
        return ModelSearch("\n".join((self.transition.theory.script(()), *self._commands)))

    def add(self, formula: Term, steps: int = DROP_STEPS) -> bool:
        """Add a formula if some model satisfies it, too.  Return whether one does."""
        commands, _ = self._expansion.assert_commands(formula)
        return self.solver.add("\n".join(commands), steps)

    def find_counterexample(self, goal: Term, steps: int) -> CounterexampleCandidate | None:
        """Return a state and a step that satisfy a goal, with few rows and small numbers."""
        with self.solver.temporary_scope():
            if not self.add(goal, steps):
                return None
            self._shrink_model()
            return _ModelDecoder(self.transition, self.solver).decode_candidate()

    def _shrink_model(self) -> None:
        transition = self.transition
        theory = self.transition.theory
        groups = [transition.arrivals, transition.before, transition.local]
        relations = [relation for group in groups for relation in group.values()]
        for relation in relations:
            self.add(self._only_these_rows_formula(relation, []))
        for relation in relations:
            keys = _row_keys_in_model(transition, self.solver, relation)
            while (fewer := self._find_model_with_fewer_rows(relation, keys)) is not None:
                keys = fewer
            self.add(self._only_these_rows_formula(relation, keys))
        for role, node in product(transition.system.roles, reversed(theory.sort_values(NODE))):
            self.add(not_(theory.role_predicate(role)(node)))
        for sort, rank in theory.ranks.items():
            if theory.sorts.kind(sort) == "int":
                ranks = [rank(element) for element in theory.sort_values(sort)]
                self.add(compare(">=", ranks[0], numeral(0, "Int")))
                self.add(compare("<=", ranks[-1], numeral(max(SMALL_INT, len(ranks)), "Int")))

    def _find_model_with_fewer_rows(self, relation: SymbolicRows, keys: Keys) -> Keys | None:
        """Look for a model in which `relation` has only some of the rows `keys`.

        Return the rows that remain, or None if all are needed.
        """
        lacks_key = not_(and_(*(relation.has(*key) for key in keys)))
        if not keys or not self.add(and_(self._only_these_rows_formula(relation, keys), lacks_key)):
            return None
        return _row_keys_in_model(self.transition, self.solver, relation)

    def _only_these_rows_formula(self, relation: SymbolicRows, keys: Keys) -> Term:
        key = self.transition.relations.fresh_key_variables(relation.layout)
        return universal_formula(
            key,
            implies(relation.has(*key), or_(*(all_equal(key, other_key) for other_key in keys))),
        )


def _node_order_formulas(transition: Transition) -> Iterator[Term]:
    """Yield formulas that order the nodes by their names, which begin with their roles."""
    theory = transition.theory
    roles = transition.system.roles

    def is_a(role: str, node: Term) -> Term:
        if role in roles:
            return theory.role_predicate(role)(node)
        return not_(or_(*(theory.role_predicate(name)(node) for name in roles)))

    nodes = theory.sort_values(NODE)
    if "" in theory.literals.get(NODE, {}):
        yield is_a("", nodes.pop(0))
    for early, late in combinations(sorted({*roles, STRANGER}), 2):
        for low, high in combinations(nodes, 2):
            yield not_(and_(is_a(late, low), is_a(early, high)))


def _row_keys_in_model(transition: Transition, solver: ModelSearch, relation: SymbolicRows) -> Keys:
    """Return the plain columns of the rows that a relation has in the model."""
    sorts = [term.sort for term in transition.relations.fresh_key_variables(relation.layout)]
    possible = product(*map(transition.theory.sort_values, sorts))
    return [key for key in possible if solver.value(relation.has(*key)) == TRUE.text]


class _ModelDecoder:
    """Turns a model into the rows of a real cluster."""

    def __init__(self, transition: Transition, solver: ModelSearch) -> None:
        self._transition = transition
        self._theory = transition.theory
        self._solver = solver
        self._rosters: dict[str, list[str]] = {role: [] for role in transition.system.roles}
        self._values: dict[str, Any] = {"true": True, "false": False}
        """Maps the solver's name for each element of a sort to a Python value."""
        for sort in self._theory.sorts.all_sorts():
            names = (element.text for element in self._theory.sort_values(sort))
            self._values |= zip(names, self._concrete_values(sort), strict=True)

    def decode_candidate(self) -> CounterexampleCandidate:
        transition = self._transition
        return CounterexampleCandidate(
            transition.step,
            self._rosters,
            self._decode_value(transition.here),
            self.tables(transition.before),
            self.tables(transition.local),
            self.tables(transition.arrivals),
        )

    def tables(self, relations: Mapping[str, SymbolicRows]) -> Tables:
        return {name: list(self._decode_rows(relation)) for name, relation in relations.items()}

    def _decode_rows(self, relation: SymbolicRows) -> Iterator[Row]:
        for key in _row_keys_in_model(self._transition, self._solver, relation):
            terms = iter(key)
            yield tuple(
                self._decode_value(nest_terms(column.shape, terms))
                if column.form == "plain"
                else self._decode_cell(column, relation.cells[place](key))
                for place, column in enumerate(relation.layout)
            )

    def _decode_cell(self, column: ColumnEncoding, value: Value) -> Any:
        if isinstance(value, SymbolicSet):
            possible = product(*map(self._theory.sort_values, flatten_sorts(value.shape)))
            elements = (
                candidate for candidate in possible if self._decode_value(value.has(candidate))
            )
            return frozenset(
                self._decode_value(nest_terms(value.shape, iter(element))) for element in elements
            )
        if column.form in ("chain", "container"):
            return self._decode_value(value)
        system = self._transition.system
        for part in (*system.roles.values(), system.judge):
            lattices = Lattices(part.source.program.lattices, part.source.externals.lattices)
            if any(
                column.declared in collection.columns for collection in part.collections.values()
            ):
                assert isinstance(column.declared.type, ir.Lattice)
                return lattices.lattice_operations(column.declared.type).bottom
        return None

    def _decode_value(self, value: Value) -> Any:
        if isinstance(value, list):
            return tuple(map(self._decode_value, value))
        assert isinstance(value, Term)
        values = self._transition.relations.values
        sorts = self._theory.sorts
        if sorts.type_of(value.sort) is None:
            return self._values[self._solver.value(value)]
        if sorts.field_sorts(value.sort):
            return self._decode_value(values.unpack_record(value))
        shape = sorts.key_sorts(value.sort)
        entries = sorts.map_value_sorts(value.sort)
        possible = product(*map(self._theory.sort_values, flatten_sorts(shape)))
        found = {
            self._decode_value(nest_terms(shape, iter(key))): nest_terms(
                entries, iter(values.opaque.map_value(value, key))
            )
            for key in possible
            if self._decode_value(values.opaque.membership_formula(value, key))
        }
        if not entries:
            return frozenset(found)
        return tuple(
            sorted(
                ((key, self._decode_value(entry_value)) for key, entry_value in found.items()),
                key=order_key,
            )
        )

    def _concrete_values(self, sort: Sort) -> list[Any]:
        """Return real values for the elements of a sort, in the same order if that is possible."""
        theory = self._theory
        solver = self._solver
        kind = theory.sorts.kind(sort)
        elements = theory.sort_values(sort)
        if kind == "int" and sort in theory.ranks:
            return [int(solver.value(theory.ranks[sort](element))) for element in elements]
        literals = theory.literals.get(sort, {})
        written = {solver.value(symbol()): value for value, symbol in literals.items()}
        values: list[Any] = []
        for place, element in enumerate(elements):
            later = [written[term.text] for term in elements[place:] if term.text in written]
            if sort == NODE:
                values.append(self._node_name(element, written, [*values, *literals]))
            elif element.text in written:
                values.append(written[element.text])
            elif kind in (TEXT, "Any"):
                values.append(_text_between(values[-1] if values else "", later))
            elif kind == "float":
                low = values[-1] if values else min([0.0, *later]) - 2
                values.append((low + later[0]) / 2 if later else low + 1)
            else:
                values.append({"int": place, "bytes": bytes([place])}.get(kind))
        return values

    def _node_name(self, element: Term, written: Mapping[str, str], taken: Sequence[str]) -> str:
        holds = (
            role
            for role in self._rosters
            if self._decode_value(self._theory.role_predicate(role)(element))
        )
        role = next(holds, STRANGER)
        names = (f"{role}-{place}" for place in count())
        name = written.get(
            element.text, next(candidate for candidate in names if candidate not in taken)
        )
        self._rosters.get(role, []).append(name)
        return name


def _text_between(low: str, later: Sequence[str]) -> str:
    letters = (
        letter
        for letter in ascii_lowercase
        if low < letter and all(letter < high for high in later)
    )
    return next(letters, f"{low}'")
