"""Shows a step that the solver could not exclude, if no whole counterexample was found.

The solver applies the laws to the terms that it has met, until nothing new follows.  What it has
assumed by then is a *sketch*: the few rows that its attempt is about.  A sketch is no whole state,
so the evaluator cannot replay it, and a law that was not applied may exclude it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bloomish.analysis.induction.partial_values import OPEN, PartialValues
from bloomish.analysis.induction.quantifiers import every, uses_in
from bloomish.analysis.induction.relations import Rows, SymbolicRows
from bloomish.analysis.induction.result import REMEMBERED, SENT, Scene
from bloomish.analysis.induction.sorts import NODE
from bloomish.analysis.induction.steps import Transition
from bloomish.analysis.logic.formulas import (
    Term,
    all_equal,
    and_,
    compare,
    equal,
    forall,
    implies,
    not_,
    number,
    or_,
)
from bloomish.analysis.logic.quantified import PartialSearch

STEPS = 2_000_000
SHRINK_STEPS = 300_000
"""The step limit for one try to make a sketch smaller."""
MOST_NODES = 4
INT_RANGES = ((0, 9), (-9, 99))
Places = dict[str, list[str]]


def sketch(
    transition: Transition, rows: Rows, premises: Sequence[Term], is_step: bool = True
) -> Scene | None:
    """Return a step, or a state, that seems to derive one of these rows; None if none is found."""
    theory = transition.theory
    if any(symbol in theory.gaps for symbol, _ in uses_in(rows.test.text)):
        return None  # the rule of the claims has no translation, so it may match in any state
    nodes = theory.variables([NODE] * MOST_NODES)
    question = theory.question(rows.test, premises, focused=False)
    search = PartialSearch(theory.script(question, [*rows.variables, *nodes]))
    if not search.add("", STEPS):
        return None
    for wishes in _wishes(transition, nodes, question):
        any(search.add(f"(assert {term.text})", SHRINK_STEPS) for term in wishes)
    return _scene(transition, PartialValues(transition, search.points()), rows, is_step)


def _wishes(
    transition: Transition, nodes: Sequence[Term], question: Sequence[Term]
) -> Iterator[list[Term]]:
    """Yield lists of formulas that make a sketch smaller.

    From each list, the first formula that can be satisfied is used.
    """
    yield [and_(*_ints_between(transition, low, high)) for low, high in INT_RANGES]
    yield [and_(*_only_nodes(transition, nodes[: size + 1])) for size in range(len(nodes))]
    symbols = {symbol for term in question for symbol, _ in uses_in(term.text)}
    groups = (transition.arrivals, transition.before, transition.local, transition.scratches)
    for group in groups:
        for relation in group.values():
            key, other = (transition.relations.key_of(relation.layout) for _ in range(2))
            if symbols.isdisjoint(symbol for symbol, _ in uses_in(relation.has(*key).text)):
                continue
            both = and_(relation.has(*key), relation.has(*other))
            yield [
                every(key, not_(relation.has(*key))),
                every([*key, *other], implies(both, all_equal(key, other))),
            ]


def _only_nodes(transition: Transition, nodes: Sequence[Term]) -> Iterator[Term]:
    node = transition.theory.variable(NODE)
    for role in map(transition.theory.role, transition.system.roles):
        yield every([node], implies(role(node), or_(*(equal(node, term) for term in nodes))))


def _ints_between(transition: Transition, low: int, high: int) -> Iterator[Term]:
    theory = transition.theory
    for sort, rank in theory.ranks.items():
        if theory.sorts.kind(sort) == "int":
            value = rank(term := theory.variable(sort))
            above = compare(">=", value, number(low, "Int"))
            yield forall([term], and_(above, compare("<=", value, number(high, "Int"))), [value])


def _scene(transition: Transition, values: PartialValues, rows: Rows, is_step: bool) -> Scene:
    kinds = {observed.name: observed.kind for observed in transition.system.claims.observed}

    def by_place(relations: Mapping[str, SymbolicRows]) -> Places:
        places: Places = {}
        for name, relation in relations.items():
            for row in values.rows(relation):
                place = SENT if name in kinds else REMEMBERED
                if kinds.get(name, "channel") != "channel":
                    place, *row = row
                if not row or set(row) != {OPEN}:
                    places.setdefault(place, []).append(_line(name, row))
        return places

    def lines(relations: Mapping[str, SymbolicRows]) -> list[str]:
        return [
            _line(name, row)
            for name, relation in relations.items()
            for row in values.rows(relation)
        ]

    node = values.text(transition.here) if is_step and transition.step.role else ""
    matched = [f"{name} = {values.text(value)}" for name, value in rows.bound.items()]
    before = {} if is_step and not node else by_place(transition.before)
    after = by_place(transition.after) if is_step else {}
    if node:
        before.setdefault(node, []).extend(lines(transition.local))
        derived = [f"{line} in this tick" for line in lines(transition.scratches)]
        after[node] = derived + after.get(node, [])
    added = {at: [row for row in new if row not in before.get(at, ())] for at, new in after.items()}
    step = transition.step.taken_by(node) if is_step else ""
    arrives = lines(transition.arrivals)
    return Scene(node, step, values.roles, _filled(before), arrives, {}, _filled(added), matched)


def _line(name: str, row: Sequence[str]) -> str:
    return f"{name}({', '.join(row)})"


def _filled(places: Places) -> Places:
    """Return the places that have rows, beginning with the places of nodes."""
    in_order = sorted(places, key=lambda place: (place in (SENT, REMEMBERED), place))
    return {place: places[place] for place in in_order if places[place]}
