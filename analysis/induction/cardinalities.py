"""The sizes of sets and rosters.

First-order logic cannot count.  So a size is an unknown int, and laws of finite sets connect it to
the elements.  The most important one is that two majorities have a node in common.  In a theory
with bounds, sizes are counted exactly.

There are three laws:

- If one set is larger than another, it has an element that the smaller set lacks.
- Two sets of nodes share a node if their sizes add up to more than the size of their roster.  The
  same holds for two opaque sets, if an `Any` value lists their possible members.
- If a set of ints is as large as the range from its least to its greatest element, the set has
  every int of that range.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product

from bloomish.analysis.induction.quantifiers import existential_formula, universal_formula
from bloomish.analysis.induction.sort_inference import NODE
from bloomish.analysis.induction.step_axioms import StepTheory, positive_use
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    Function,
    Sort,
    Term,
    all_equal,
    and_,
    apply_symbol,
    compare,
    forall,
    if_,
    implies,
    not_,
    numeral,
    or_,
)

Test = Callable[[Sequence[Term]], Term]
"""Says whether these terms are an element of a set."""
ZERO = numeral(0, "Int")
ONE = numeral(1, "Int")


@dataclass(frozen=True)
class SetFamily:
    """One set for each key.

    `member` takes the terms of a key, followed by the terms of an element.
    """

    keys: Sequence[Sort]
    elements: Sequence[Sort]
    member: Function
    size: Function
    is_roster: bool


@dataclass(frozen=True)
class _ArbitrarySet:
    """An arbitrary set of a `SetFamily`: the variables of its key, its elements, and its size."""

    key: Sequence[Term]
    has: Test
    size: Term


class SymbolicCardinalities:
    """The sizes that the rules of one step ask for."""

    def __init__(self, theory: StepTheory) -> None:
        self._theory = theory
        self._families: dict[str, SetFamily] = {}

    def set_size(self, member: Function, key: Sequence[Term], elements: Sequence[Sort]) -> Term:
        """Return the size of the set of all `element` for which `member(*key, *element)` holds."""
        return self._size_term(member, key, elements, is_roster=False)

    def role_size(self, role: str) -> Term:
        """Return the number of nodes of a role."""
        return self._size_term(self._theory.role_predicate(role), (), [NODE], is_roster=True)

    def _size_term(
        self, member: Function, key: Sequence[Term], elements: Sequence[Sort], is_roster: bool
    ) -> Term:
        theory = self._theory
        name = member().text
        if theory.bounds is not None:
            possible = product(*map(theory.sort_values, elements))
            indicators = (if_(member(*key, *element), ONE, ZERO) for element in possible)
            return apply_symbol("+", ZERO, *indicators, sort="Int")
        if name not in self._families:
            keys = [term.sort for term in key]
            size = theory.declare_function(keys, "Int")
            self._families[name] = SetFamily(keys, elements, member, size, is_roster)
        return self._families[name].size(*key)

    def add_axioms(self) -> None:
        """Add the laws about all sizes to the theory.  Call this after the last translation."""
        families = list(self._families.values())
        for place, family in enumerate(families):
            self._add_single_set_axioms(family)
            if [self._theory.sorts.kind(sort) for sort in family.elements] == ["int"]:
                self._add_pigeonhole_axiom(family)
            for other_place, other in enumerate(families):
                if list(family.elements) != list(other.elements):
                    continue
                if family.keys or other is not family:
                    self._add_set_pair_axioms(family, other)
                if place <= other_place and not (family.is_roster or other.is_roster):
                    for roster in families:
                        if roster.is_roster and list(family.elements) == [NODE]:
                            self._add_quorum_intersection_axiom(family, other, roster)

    def _arbitrary_set(self, family: SetFamily) -> _ArbitrarySet:
        key = self._theory.variables(family.keys)
        return _ArbitrarySet(key, lambda element: family.member(*key, *element), family.size(*key))

    def _add_axiom(
        self,
        law: Term,
        sets: Sequence[_ArbitrarySet],
        families: Sequence[SetFamily],
        remote: bool = False,
    ) -> None:
        variables = [term for set_ in sets for term in set_.key]
        formula = forall(variables, law, [set_.size for set_ in sets if set_.key])
        about = [positive_use(family.size) for family in families if not family.is_roster]
        self._theory.add_axiom(
            formula, *(positive_use(family.size) for family in families), remote=remote, about=about
        )

    def _add_single_set_axioms(self, family: SetFamily) -> None:
        first_set = self._arbitrary_set(family)
        least = ONE if family.is_roster else ZERO
        law = forall(first_set.key, compare(">=", first_set.size, least), [first_set.size])
        self._theory.add_axiom(law, positive_use(family.size))
        empty = _ArbitrarySet((), lambda element: FALSE, ZERO)
        first, second = (self._theory.variables(family.elements) for _ in range(2))
        second_set = and_(
            first_set.has(first), first_set.has(second), not_(all_equal(first, second))
        )
        for law in (
            *self._difference_axioms(first_set, empty, family.elements),
            implies(
                existential_formula(first, first_set.has(first)), compare(">", first_set.size, ZERO)
            ),
            implies(
                existential_formula([*first, *second], second_set),
                compare(">", first_set.size, ONE),
            ),
        ):
            self._add_axiom(law, [first_set], [family], remote=True)

    def _add_pigeonhole_axiom(self, family: SetFamily) -> None:
        """State that a set of ints is no larger than the range from its least to its greatest.

        The set is smaller than that range if it lacks an int of the range.
        """
        theory = self._theory
        ints = self._arbitrary_set(family)
        (sort,) = family.elements
        rank = theory.rank_function(sort)
        least = theory.declare_function(family.keys, sort)(*ints.key)
        greatest = theory.declare_function(family.keys, sort)(*ints.key)
        distance = apply_symbol("-", rank(greatest), rank(least), sort="Int")
        gap = theory.new_variable(sort)
        is_gap = and_(
            compare("<=", rank(least), rank(gap)),
            compare("<=", rank(gap), rank(greatest)),
            not_(ints.has([gap])),
        )
        law = and_(
            ints.has([least]),
            ints.has([greatest]),
            compare("<=", ints.size, apply_symbol("+", distance, ONE, sort="Int")),
            forall([gap], implies(is_gap, compare("<=", ints.size, distance)), [rank(gap)]),
        )
        self._add_axiom(implies(compare(">", ints.size, ZERO), law), [ints], [family])

    def _add_set_pair_axioms(self, family: SetFamily, other_family: SetFamily) -> None:
        first = self._arbitrary_set(family)
        second = self._arbitrary_set(other_family)
        both = [family, other_family]
        by_first, by_two = self._difference_axioms(first, second, family.elements)
        self._add_axiom(by_first, [first, second], both, remote=family.is_roster)
        self._add_axiom(by_two, [first, second], both, remote=True)
        # A subset that is not smaller is the whole set.
        element = self._theory.variables(family.elements)
        inside = universal_formula(element, implies(first.has(element), second.has(element)))
        covers = universal_formula(element, implies(second.has(element), first.has(element)))
        law = implies(and_(inside, compare(">=", first.size, second.size)), covers)
        self._add_axiom(law, [first, second], both, remote=not other_family.is_roster)

    def _difference_axioms(
        self, first_set: _ArbitrarySet, second_set: _ArbitrarySet, sorts: Sequence[Sort]
    ) -> Iterator[Term]:
        """Yield two laws about the sets `first_set` and `second_set`.

        If `first_set` is larger, it has an element that `second_set` lacks.  If it is larger by two
        or more, it has two such elements.
        """
        first, second = self._theory.variables(sorts), self._theory.variables(sorts)

        def own(element: Sequence[Term]) -> Term:
            return and_(first_set.has(element), not_(second_set.has(element)))

        yield implies(
            compare(">", first_set.size, second_set.size), existential_formula(first, own(first))
        )
        has_two = existential_formula(
            [*first, *second], and_(own(first), own(second), not_(all_equal(first, second)))
        )
        yield implies(
            compare(">", first_set.size, apply_symbol("+", second_set.size, ONE, sort="Int")),
            has_two,
        )

    def _add_quorum_intersection_axiom(
        self, family: SetFamily, other_family: SetFamily, roster: SetFamily
    ) -> None:
        """State that two sets intersect if their sizes add up to more than the roster's size.

        The exception is that one of them has a node outside the roster.
        """
        first, second = self._arbitrary_set(family), self._arbitrary_set(other_family)
        node = self._theory.variables([NODE])
        stranger = and_(or_(first.has(node), second.has(node)), not_(roster.member(*node)))
        together = apply_symbol("+", first.size, second.size, sort="Int")
        witness = existential_formula(node, or_(and_(first.has(node), second.has(node)), stranger))
        law = implies(compare(">", together, roster.size()), witness)
        self._add_axiom(law, [first, second], [family, other_family, roster])
