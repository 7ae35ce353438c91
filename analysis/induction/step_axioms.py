"""The symbols and axioms of one step, and the choice of those that a question needs.

All quantifiers range over uninterpreted sorts, where the solver does best.  A sort gets its order,
and its arithmetic, from a one-to-one function into the integers: its *rank*.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from bloomish.analysis.induction.proof_result import TranslationGap
from bloomish.analysis.induction.quantifiers import (
    Use,
    existential_formula,
    rename_required_predicates,
    symbol_polarities,
    universal_formula,
)
from bloomish.analysis.induction.sort_inference import NODE, InferredSorts
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Function,
    Sort,
    Term,
    Theory,
    and_,
    compare,
    equal,
    forall,
    implies,
    let,
    not_,
    numeral,
    or_,
)


@dataclass(frozen=True)
class Axiom:
    """A true formula.  It is added to each question in which all of its `uses` occur."""

    formula: Term
    uses: frozenset[Use]
    remote: bool = False
    """Whether the axiom is seldom needed, so that a focused question leaves it out."""
    about: frozenset[Use] = frozenset()
    """If this is not empty, a focused question gets the axiom only if its goal has one of these
    uses."""


@dataclass(frozen=True)
class TupleSet:
    """A set of tuples: one tuple `terms` for each choice of `variables` that satisfies `test`."""

    variables: Sequence[Term]
    test: Term
    terms: Sequence[Term]

    def membership_formula(self, wanted: Sequence[Term]) -> Term:
        """Return the formula that `terms` equal `wanted` for some choice of the variables."""
        given: dict[Term, Term] = {}
        tests = [self.test]
        for term, other in zip(self.terms, wanted, strict=True):
            if term in self.variables and term not in given:
                given[term] = other
            else:
                tests.append(equal(term, other))
        rest = [variable for variable in self.variables if variable not in given]
        return let(list(given.items()), existential_formula(rest, and_(*tests)))


def positive_use(symbol: Function) -> Use:
    """Return the positive `Use` of a predicate.  Every use of a function counts as positive."""
    return symbol().text, True


def negative_use(symbol: Function) -> Use:
    """Return the negative `Use` of a predicate: a formula may need it to be false."""
    return symbol().text, False


class StepTheory(Theory):
    """The theory of one step.  With `bounds`, each sort has only the given number of values."""

    def __init__(self, sorts: InferredSorts, bounds: Mapping[Sort, int] | None = None) -> None:
        super().__init__()
        self.sorts = sorts
        self.bounds = bounds
        self.known: list[Axiom] = []
        self.gaps: dict[str, TranslationGap] = {}
        """The symbols that stand for something without a translation."""
        self.literals: dict[Sort, dict[Any, Function]] = {}
        self.ranks: dict[Sort, Function] = {}
        self.variable_sorts: dict[str, Sort] = {}
        self._demanded: dict[str, str] = {}
        """Maps each defined predicate to its twin, which replaces it wherever a formula needs it to
        be true.  See `define_predicate`."""

    def new_variable(self, sort: Sort = "Real") -> Term:
        """Return a new variable, and remember its sort."""
        new = super().new_variable(sort)
        self.variable_sorts[new.text] = sort
        return new

    def add_axiom(
        self, formula: Term, *uses: Use, remote: bool = False, about: Iterable[Use] = ()
    ) -> None:
        """Add an axiom.  A question gets it only if all of `uses` occur in that question."""
        if formula != TRUE:
            formula = self._with_twin_predicates(formula, True)
            self.known.append(Axiom(formula, frozenset(uses), remote, frozenset(about)))

    def define_predicate(
        self, like: Sequence[Term], cases: Sequence[TupleSet], remote: bool, lazy: bool = False
    ) -> Function:
        """Define a new predicate that holds in exactly the given `cases`.

        `like` has a new variable for each of its arguments.

        The definition has two directions.  "Each case implies the predicate" is harmless.  The
        converse makes the solver invent a row for each `_`, which is useless for a row that it has
        just derived, and may never end.  So the converse is stated for a *twin*: a second predicate
        with the same meaning.  The twin replaces the predicate wherever a formula needs the
        predicate to be true.

        A focused question derives a `lazy` predicate only for the terms that it asks about.
        """
        has = demanded = self.new_function_symbol(like)
        uses = frozenset([negative_use(has)])
        for case in cases:
            head = has(*case.terms)
            derived = implies(self._with_twin_predicates(case.test, False), head)
            self.known.append(
                Axiom(universal_formula(case.variables, derived), uses, remote or lazy)
            )
            if lazy and self.bounds is None:
                self.known.append(
                    Axiom(universal_formula(case.variables, derived, [head]), uses, remote)
                )
        if self.bounds is None:
            demanded = self.new_function_symbol(like)
            self._demanded[has().text] = demanded().text
            same = universal_formula(like, implies(demanded(*like), has(*like)))
            self.known.append(Axiom(same, frozenset([positive_use(demanded)])))
        some_case = or_(*(case.membership_formula(like) for case in cases))
        self.add_axiom(
            universal_formula(like, implies(demanded(*like), some_case)),
            positive_use(demanded),
            remote=remote,
        )
        return has

    def _with_twin_predicates(self, formula: Term, holds: bool) -> Term:
        """Replace each predicate that must be true by its twin: see `define_predicate`.

        "Must be true" means: in order for `formula` to have the truth value `holds`.
        """
        return rename_required_predicates(formula, holds, self._demanded)

    def new_function_symbol(self, arguments: Sequence[Term], result: Sort = "Bool") -> Function:
        """Return a new function symbol whose parameters have the sorts of `arguments`."""
        return self.declare_function((term.sort for term in arguments), result)

    def uninterpreted_term(
        self, arguments: Sequence[Term], result: Sort, gap: TranslationGap
    ) -> Term:
        """Return a new symbol of which nothing is known, applied to arguments."""
        symbol = self.new_function_symbol(arguments, result)
        self.gaps[symbol().text] = gap
        return symbol(*arguments)

    def role_predicate(self, name: str) -> Function:
        """Return the predicate that holds of the nodes of a role."""
        return self.declare_function([NODE], "Bool", key=("role", name))

    def sort_values(self, sort: Sort) -> list[Term]:
        """Return all values of a sort, in ascending order.  The theory must have bounds."""
        assert self.bounds is not None
        if sort == "Bool":
            return [FALSE, TRUE]
        return [Term(f"{sort}_{place}", sort) for place in range(self.bounds[sort])]

    def rank_function(self, sort: Sort) -> Function:
        """Return the function that numbers the values of a sort.  An int is its own number."""
        if sort not in self.ranks:
            self.sorts.mark_sort_ordered(sort)
            rank = self.ranks[sort] = self.declare_function([sort], "Int")
            if self.bounds is None:
                term = self.new_variable(sort)
                inverse = self.declare_function(["Int"], sort)
                self.add_axiom(
                    forall([term], equal(inverse(rank(term)), term), [rank(term)]),
                    positive_use(rank),
                )
            elif self.sorts.kind(sort) == "int":
                for low, high in pairwise(self.sort_values(sort)):
                    self.add_axiom(compare("<", rank(low), rank(high)))
            else:
                for place, element in enumerate(self.sort_values(sort)):
                    self.add_axiom(equal(rank(element), numeral(place, "Int")))
        return self.ranks[sort]

    def literal_constant(self, value: Any, sort: Sort) -> Term:
        """Return the constant of `sort` that stands for the Python `value` in a rule."""
        self.sorts.note_constant(sort, value)
        others = self.literals.setdefault(sort, {})
        if value not in others:
            new = self.declare_function((), sort)
            rank = self.rank_function(sort)
            if isinstance(value, int):
                self.add_axiom(
                    equal(rank(new()), numeral(value, "Int")), positive_use(new), positive_use(rank)
                )
            elif value == "":
                term = self.new_variable(sort)
                least = forall([term], compare("<=", rank(new()), rank(term)))
                self.add_axiom(least, positive_use(new), positive_use(rank))
            for other, old in others.items():
                low, high = (new(), old()) if value < other else (old(), new())
                self.add_axiom(not_(equal(low, high)), positive_use(new), positive_use(old))
                self.add_axiom(
                    compare("<", rank(low), rank(high)),
                    positive_use(new),
                    positive_use(old),
                    positive_use(rank),
                )
            others[value] = new
        return others[value]()

    def script(self, formulas: Iterable[Term], free: Sequence[Term] = ()) -> str:
        """Return SMT-LIB text that declares all sorts and symbols, and asserts these formulas.

        The variables in `free` become constants.
        """
        sorts = map(self._sort_declaration, self.sorts.all_sorts())
        constants = (f"(declare-const {term.text} {term.sort})" for term in free)
        return "\n".join((*sorts, *constants, super().script(formulas)))

    def _sort_declaration(self, sort: Sort) -> str:
        if self.bounds is None:
            return f"(declare-sort {sort} 0)"
        values = " ".join(f"({element.text})" for element in self.sort_values(sort))
        return f"(declare-datatype {sort} ({values}))"

    def goal_with_axioms(self, goal: Term, premises: Sequence[Term], focused: bool) -> list[Term]:
        """Return a goal and its premises, with the axioms that they may need.

        Leaving out an axiom can lose a proof, but never gives a wrong one.  Most questions need
        only one direction of a definition.
        """
        goal, *premises = (self._with_twin_predicates(term, True) for term in (goal, *premises))
        axioms = self.known
        if focused:
            axioms = [axiom for axiom in axioms if not axiom.remote]
            near, _ = _axiom_closure([goal], [axiom for axiom in axioms if not axiom.about])
            axioms = [axiom for axiom in axioms if not axiom.about or axiom.about & near]
        _, needed = _axiom_closure([goal, *premises], axioms)
        return [*needed, *premises, goal]

    def gaps_affecting(self, goal: Term) -> list[TranslationGap]:
        """Return the parts without a translation on which a formula depends."""
        goal = self._with_twin_predicates(goal, True)
        uses, _ = _axiom_closure(
            [goal], [axiom for axiom in self.known if axiom.uses and not axiom.about]
        )
        symbols = {symbol for symbol, _ in uses}
        return list(dict.fromkeys(gap for name, gap in self.gaps.items() if name in symbols))


def _axiom_closure(
    formulas: Sequence[Term], axioms: Sequence[Axiom]
) -> tuple[set[Use], list[Term]]:
    """Return all uses in `formulas` and in the axioms that they need, transitively.

    Also return the formulas of these axioms.
    """
    uses: set[Use] = set()
    needed: list[Term] = []
    while formulas:
        uses.update(*(symbol_polarities(formula.text) for formula in formulas))
        formulas = [axiom.formula for axiom in axioms if axiom.uses <= uses]
        axioms = [axiom for axiom in axioms if not axiom.uses <= uses]
        needed += formulas
    return uses, needed
