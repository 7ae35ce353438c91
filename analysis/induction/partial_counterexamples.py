"""Shows a step that the solver could not exclude, if no whole counterexample was found.

The solver applies the laws to the terms that it has met, until nothing new follows.  What it has
assumed by then is a *sketch*: the few rows that its attempt is about.  A sketch is no whole state,
so the evaluator cannot replay it, and a law that was not applied may exclude it.

A sketch has only the rows, fields and elements that the solver has looked at, and no deleted rows.
`_` is any value.  `Ballot#1` and `Ballot#2` are two ballots; if the solver has compared them, the
first is the lower one.
"""

from collections.abc import Iterator, Mapping, Sequence

from bloomish.analysis.induction.partial_model_rows import OPEN, PartialModelReader
from bloomish.analysis.induction.proof_result import REMEMBERED, SENT, CounterexampleScene
from bloomish.analysis.induction.quantifiers import symbol_polarities, universal_formula
from bloomish.analysis.induction.sort_inference import NODE
from bloomish.analysis.induction.symbolic_relations import RuleRows, SymbolicRows
from bloomish.analysis.induction.transition_relation import Transition
from bloomish.analysis.logic.induction_solver import PartialSearch
from bloomish.analysis.logic.smt_formulas import (
    Term,
    all_equal,
    and_,
    compare,
    equal,
    forall,
    implies,
    not_,
    numeral,
    or_,
)

STEPS = 2_000_000
SHRINK_STEPS = 300_000
"""The step limit for one try to make a sketch smaller."""
MOST_NODES = 4
INT_RANGES = ((0, 9), (-9, 99))
Places = dict[str, list[str]]


def find_partial_counterexample(
    transition: Transition, rows: RuleRows, premises: Sequence[Term], is_step: bool = True
) -> CounterexampleScene | None:
    """Return a step, or a state, that seems to derive one of these rows; None if none is found."""
    theory = transition.theory
    if any(symbol in theory.gaps for symbol, _ in symbol_polarities(rows.test.text)):
        return None  # the rule of the claims has no translation, so it may match in any state
    nodes = theory.variables([NODE] * MOST_NODES)
    question = theory.goal_with_axioms(rows.test, premises, focused=False)
    search = PartialSearch(theory.script(question, [*rows.variables, *nodes]))
    if not search.add("", STEPS):
        return None
    for wishes in _minimizing_constraints(transition, nodes, question):
        any(search.add(f"(assert {term.text})", SHRINK_STEPS) for term in wishes)
    return _build_scene(
        transition, PartialModelReader(transition, search.last_model()), rows, is_step
    )


def _minimizing_constraints(
    transition: Transition, nodes: Sequence[Term], question: Sequence[Term]
) -> Iterator[list[Term]]:
    """Yield lists of formulas that make a sketch smaller.

    From each list, the first formula that can be satisfied is used.
    """
    yield [and_(*_int_range_formulas(transition, low, high)) for low, high in INT_RANGES]
    yield [and_(*_node_limit_formulas(transition, nodes[: size + 1])) for size in range(len(nodes))]
    symbols = {symbol for term in question for symbol, _ in symbol_polarities(term.text)}
    groups = (transition.arrivals, transition.before, transition.local, transition.scratches)
    for group in groups:
        for relation in group.values():
            key, other = (
                transition.relations.fresh_key_variables(relation.layout) for _ in range(2)
            )
            if symbols.isdisjoint(
                symbol for symbol, _ in symbol_polarities(relation.has(*key).text)
            ):
                continue
            both = and_(relation.has(*key), relation.has(*other))
            yield [
                universal_formula(key, not_(relation.has(*key))),
                universal_formula([*key, *other], implies(both, all_equal(key, other))),
            ]


def _node_limit_formulas(transition: Transition, nodes: Sequence[Term]) -> Iterator[Term]:
    node = transition.theory.new_variable(NODE)
    for role in map(transition.theory.role_predicate, transition.system.roles):
        yield universal_formula(
            [node], implies(role(node), or_(*(equal(node, term) for term in nodes)))
        )


def _int_range_formulas(transition: Transition, low: int, high: int) -> Iterator[Term]:
    theory = transition.theory
    for sort, rank in theory.ranks.items():
        if theory.sorts.kind(sort) == "int":
            value = rank(term := theory.new_variable(sort))
            above = compare(">=", value, numeral(low, "Int"))
            yield forall([term], and_(above, compare("<=", value, numeral(high, "Int"))), [value])


def _build_scene(
    transition: Transition, values: PartialModelReader, rows: RuleRows, is_step: bool
) -> CounterexampleScene:
    kinds = {observed.name: observed.kind for observed in transition.system.claims.observed}

    def by_place(relations: Mapping[str, SymbolicRows]) -> Places:
        places: Places = {}
        for name, relation in relations.items():
            for row in values.rows(relation):
                place = SENT if name in kinds else REMEMBERED
                if kinds.get(name, "channel") != "channel":
                    place, *row = row
                if not row or set(row) != {OPEN}:
                    places.setdefault(place, []).append(_row_line(name, row))
        return places

    def lines(relations: Mapping[str, SymbolicRows]) -> list[str]:
        return [
            _row_line(name, row)
            for name, relation in relations.items()
            for row in values.rows(relation)
        ]

    node = values.value_text(transition.here) if is_step and transition.step.role else ""
    matched = [f"{name} = {values.value_text(value)}" for name, value in rows.bound.items()]
    before = {} if is_step and not node else by_place(transition.before)
    after = by_place(transition.after) if is_step else {}
    if node:
        before.setdefault(node, []).extend(lines(transition.local))
        derived = [f"{line} in this tick" for line in lines(transition.scratches)]
        after[node] = derived + after.get(node, [])
    added = {at: [row for row in new if row not in before.get(at, ())] for at, new in after.items()}
    step = transition.step.describe_at_node(node) if is_step else ""
    arrives = lines(transition.arrivals)
    return CounterexampleScene(
        node,
        step,
        values.roles,
        _non_empty_locations(before),
        arrives,
        {},
        _non_empty_locations(added),
        matched,
    )


def _row_line(name: str, row: Sequence[str]) -> str:
    return f"{name}({', '.join(row)})"


def _non_empty_locations(places: Places) -> Places:
    """Return the places that have rows, beginning with the places of nodes."""
    in_order = sorted(places, key=lambda place: (place in (SENT, REMEMBERED), place))
    return {place: places[place] for place in in_order if places[place]}
