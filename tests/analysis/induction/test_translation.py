"""The formulas of a step allow what the reference evaluator does, and mostly nothing else."""

import random
from pathlib import Path
from unittest.mock import patch

import pytest

from bloomish import ProgramError
from bloomish.analysis.induction import (
    expression_translation,
    opaque_values,
    rule_translation,
    tick_translation,
)
from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.analysis.induction.counterexamples import CounterexampleSearch
from bloomish.analysis.induction.expression_translation import ExpressionTranslator
from bloomish.analysis.induction.opaque_values import OpaqueValues
from bloomish.analysis.induction.proof_result import CounterexampleCandidate, StepKind
from bloomish.analysis.induction.quantifiers import universal_formula
from bloomish.analysis.induction.sort_inference import NODE
from bloomish.analysis.induction.symbolic_relations import RelationFactory, SymbolicRows
from bloomish.analysis.induction.transition_relation import Transition, infer_sorts
from bloomish.analysis.induction.value_translation import ValueOperations
from bloomish.analysis.logic.induction_solver import check_satisfiability
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Term,
    and_,
    equal,
    implies,
    not_,
    numeral,
    or_,
)
from bloomish.runtime.evaluate.evaluator import RowRefused
from bloomish.runtime.simulation.claims.prover_replay import replay_candidate
from bloomish.runtime.simulation.claims.recording_evaluator import ObservingEvaluator
from bloomish.targets.program_loading import load
from tests.analysis.induction import conditions, generated, wholes
from tests.analysis.induction.generated import NODES
from tests.analysis.induction.pins import Pins

STEPS = 3_000_000
INTS = 8


def exactly(transition: Transition, pins: Pins, relation: SymbolicRows, rows) -> Term:
    """Return the formula that a relation has these rows, in all columns that are translated."""
    found = transition.relations.as_rule_rows(relation)
    places = [place for place, column in enumerate(relation.layout) if column.form != "hidden"]
    plain = [place for place in places if relation.layout[place].form == "plain"]

    def is_row(row, places) -> Term:
        return and_(*(pins.is_value(found.values[at], row[at]) for at in places))

    only = implies(found.test, or_(*(is_row(row, places) for row in rows)))
    each = (
        universal_formula(found.variables, implies(is_row(row, plain), found.test)) for row in rows
    )
    return and_(universal_formula(found.variables, only), *each)


def pinned(
    transition: Transition, candidate: CounterexampleCandidate, after
) -> tuple[list[Term], Term]:
    """Return the formulas of the state and the arrivals, and that of the evaluator's result."""
    theory, pins = transition.theory, Pins(transition.relations.values)
    nodes = [theory.literal_constant(name, NODE) for name in NODES]
    node = theory.new_variable(NODE)
    roster = universal_formula(
        [node], equal(theory.role_predicate("node")(node), or_(*(equal(node, n) for n in nodes)))
    )
    size = equal(transition.relations.sizes.role_size("node"), numeral(len(NODES), "Int"))
    given = [*transition.given, roster, size, equal(transition.here, nodes[0])]
    for relations, rows in (
        (transition.before, candidate.state),
        (transition.arrivals, candidate.arrivals),
    ):
        given += [
            exactly(transition, pins, relation, rows[name]) for name, relation in relations.items()
        ]
    result = and_(
        *(exactly(transition, pins, one, after[name]) for name, one in transition.after.items())
    )
    return [*given, *pins.facts()], result


def example(seed: int, exact: bool, folder: Path, generator):
    """Return a program's system and its gaps, and a step that does not fail, with its result."""
    chance = random.Random(seed)
    for _ in range(30):
        path = folder / f"generated_{seed}_{chance.randrange(10**9)}.py"
        path.write_text(generator.program(chance, exact))
        try:
            cluster = load(str(path)).cluster
        except ProgramError as error:
            print(error)
            continue
        state, arrivals = generator.state(chance)
        step = StepKind(
            chance.choice(getattr(generator, "STEPS", ["tick"] * 10 + ["crash", "start"])), "node"
        )
        candidate = CounterexampleCandidate(step, {"node": NODES}, NODES[0], state, {}, arrivals)
        system = ClusterModel(cluster, cluster.claims)
        gaps = infer_sorts(system)
        if not (exact and gaps) and (replayed := replay_candidate(cluster, candidate)) is not None:
            print(path.read_text(), candidate, replayed, sep="\n")
            return system, candidate, replayed.state
    raise AssertionError("the generator makes no program that runs")


def is_excluded(system: ClusterModel, candidate: CounterexampleCandidate, after) -> bool:
    """Return whether the formulas of proofs, with all of their axioms, exclude a real step."""
    transition = Transition(system, candidate.step)
    given, result = pinned(transition, candidate, after)
    question = transition.theory.goal_with_axioms(result, given, focused=False)
    return check_satisfiability(transition.theory.script(question), STEPS // 6, 0) == "unsat"


def compare(seed: int, folder: Path) -> None:
    exact = seed % 3 > 0
    system, candidate, after = example(seed, exact, folder, generated)
    assert not is_excluded(system, candidate, after)

    # With bounds, the solver always decides.
    sorts = system.sorts
    bounds = {
        one: INTS if sorts.kind(one) == "int" else max(3, sorts.constant_count(one))
        for one in sorts.all_sorts()
    }
    transition = Transition(system, candidate.step, bounds)
    given, result = pinned(transition, candidate, after)
    search = CounterexampleSearch(transition, given)
    with search.solver.temporary_scope():
        assert search.add(result, 10 * STEPS)
    if exact:
        assert not search.add(not_(result), 10 * STEPS)


@pytest.mark.slow
@pytest.mark.sample("1", "7")
@pytest.mark.parametrize("seed", range(100))
def test_a_generated_step(seed: int, tmp_path: Path) -> None:
    compare(seed, tmp_path)


@pytest.mark.slow
@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(100))
def test_generated_conditions(seed: int, tmp_path: Path) -> None:
    assert not is_excluded(*example(seed, False, tmp_path, conditions))


MISTAKES = {
    "a function compares tuples as rules do": (
        ExpressionTranslator,
        "_has_loose_equality",
        lambda self, value: isinstance(value, Term) and "Any" in self._values.kind(value),
    ),
    "a sum never rounds": (ExpressionTranslator, "_may_round", lambda *_: False),
    "a set tells 1 from 1.0": (expression_translation, "has_any", lambda _: False),
    "an equality binds before a row does": (
        rule_translation,
        "generated_variables",
        lambda _: frozenset(),
    ),
}


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("mistake", MISTAKES)
def test_generated_conditions_find_a_mistake(mistake: str, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(*MISTAKES[mistake])
    assert any(is_excluded(*example(seed, False, tmp_path, conditions)) for seed in range(100))


def distinct_rows(self, observed, name: str, real=ObservingEvaluator._observed_rows) -> list:
    """Refuse a step whose rows differ only as 1, 1.0 and True do.  The judge would keep one."""
    rows = list(real(self, observed, name))
    if len(set(rows)) < len(set(map(repr, rows))):
        raise RowRefused(f"{name} has rows that Python calls equal: {rows}")
    return rows


def is_whole_step_excluded(seed: int, folder: Path) -> bool:
    with patch.object(ObservingEvaluator, "_observed_rows", distinct_rows):
        system, candidate, after = example(seed, False, folder, wholes)
    if candidate.step.kind == "tick" and seed % 2 and after["best"] == candidate.state["best"]:
        after = after | {"synced": candidate.state["synced"]}  # such a tick need not sync
    return is_excluded(system, candidate, after)


@pytest.mark.slow
@pytest.mark.sample(6)
@pytest.mark.parametrize("seed", range(200))
def test_a_generated_step_with_opaque_values(seed: int, tmp_path: Path) -> None:
    assert not is_whole_step_excluded(seed, tmp_path)


def table_after(stays):
    """Return a mistake in which some tables stay as they are in a step."""
    real = Transition._table_after

    def wrong(self, tick, observed, name):
        return None if stays(self.step.kind, observed) else real(self, tick, observed, name)

    return Transition, "_table_after", wrong


def reversed_order(self, sort, real=ValueOperations._add_record_order_axiom) -> None:
    with patch.object(
        OpaqueValues, "field_symbols", lambda *both, f=OpaqueValues.field_symbols: f(*both)[::-1]
    ):
        real(self, sort)


OPAQUE_MISTAKES = {
    "records are in the order of their last field": (
        ValueOperations,
        "_add_record_order_axiom",
        reversed_order,
    ),
    "any two sets of members meet": (opaque_values, "compare", lambda *_: TRUE),
    "all items of a tuple are equal": (
        OpaqueValues,
        "_item_symbol",
        lambda self, place, real=OpaqueValues._item_symbol: real(self, 0),
    ),
    "a crash keeps unsynced rows": table_after(
        lambda kind, one: (kind, one.name) == ("crash", "height")
    ),
    "a lost disk keeps its rows": table_after(
        lambda kind, one: (kind, one.name) == ("wipe", "best")
    ),
    "no rows are staged": table_after(lambda kind, one: one.view == "staged"),
    "a lost disk had no rows": (
        Transition,
        "_added_history_rows",
        lambda self, tick, observed, name, real=Transition._added_history_rows: (
            [] if observed.view == "lost" else real(self, tick, observed, name)
        ),
    ),
    "an arbitrary collection is empty": (
        tick_translation,
        "arbitrary_relation",
        lambda relations, layout: relations.union(layout, []),
    ),
    "the list of a roster is empty": (
        rule_translation.RuleTranslator,
        "_translate_roster_collect",
        lambda self, layout, real=rule_translation.RuleTranslator._translate_roster_collect: (
            real(self, layout) and self._done([self._values.opaque.make_tuple([])])
        ),
    ),
    "an Any is equal only to the same number": (
        ExpressionTranslator,
        "_may_be_number",
        lambda *_: False,
    ),
    "a skipped call returns": (ExpressionTranslator, "lazy_translator", lambda self: self),
    "a merge keeps the worse value": (
        RelationFactory,
        "_is_below",
        lambda self, value, top, column, real=RelationFactory._is_below: real(
            self, top, value, column
        ),
    ),
    "every tick syncs": (
        Transition,
        "_table_on_disk",
        lambda self, tick, observed, name: tick.next_tick_rows(name),
    ),
    "an Any is no other value": (
        ValueOperations,
        "identity_formula",
        lambda self, left, right, real=ValueOperations.identity_formula: (
            FALSE if self.is_any(left) != self.is_any(right) else real(self, left, right)
        ),
    ),
}


@pytest.mark.campaign
@pytest.mark.parametrize("mistake", OPAQUE_MISTAKES)
def test_opaque_steps_find_a_mistake(mistake: str, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(*OPAQUE_MISTAKES[mistake])
    assert any(is_whole_step_excluded(seed, tmp_path) for seed in range(200))
