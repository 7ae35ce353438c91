"""Whatever a search proposes, the kernel concludes nothing wrong."""

from contextlib import suppress
from itertools import combinations
from threading import Event

import pytest

from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.logic import solver_watchdog
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.proofs import verdict_steps
from bloomish.analysis.proofs.kernel import Fact, derive
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.proofs.syntactic_monotonicity import as_monotone_rule
from tests.analysis.proofs.test_evidence import near

RACY = "left = table(k=int); left(k) <= puts(k, _) & notin(stops(k))"
FALLING = "left = output(k=int); left(k) <= puts(k, _) & notin(stops(k))"


def concludes(prover, claim, step, *hints, find=None):
    def honest(premise):
        if (theorem := prover.prove(premise).theorem) is None:
            raise UnsupportedRule
        return theorem

    with suppress(UnsupportedRule):
        return derive(claim, step, hints, find or honest).claim == claim
    return False


def prover_of(rules):
    prover = Prover(AnalysisGraph(near(rules).program), {"Near": 1})
    return prover, prover.place("Near", "left")


@pytest.mark.parametrize(
    ("rules", "fact", "step"),
    [(RACY, Fact.FUNCTION, verdict_steps.calm), (FALLING, Fact.KEEPS, verdict_steps.grows)],
)
def test_no_hint_makes_a_negation_positive(rules, fact, step):
    def hints(left):
        tables = [left.role.places[name] for name in ("puts", "stops")]
        for inner in (one for n in range(4) for one in combinations([left, *tables], n)):
            yield inner, lambda place, i: ()
            yield inner, lambda place, i: tuple(place.role.read(place.rules[i]))
            yield (
                inner,
                lambda place, i: getattr(as_monotone_rule(place.role, place.rules[i]), "reads", ()),
            )

    for text, holds in ((rules, False), (rules.replace("notin", ""), True)):
        prover, left = prover_of(text)
        assert any(concludes(prover, fact(left), step, *one) for one in hints(left)) == holds


def test_a_theorem_about_something_else_is_no_premise():
    prover, left = prover_of(RACY)
    other = prover.prove_unique_end(prover.place("Near", "puts")).theorem
    assert other is not None
    assert not concludes(
        prover, Fact.ENDS(left), verdict_steps.composed, find=lambda premise: other
    )


def test_a_step_concludes_only_its_own_fact():
    prover, left = prover_of(RACY)
    assert concludes(prover, Fact.KEEPS(left), verdict_steps.stays)
    assert not concludes(prover, Fact.ENDS(left), verdict_steps.stays)


def test_a_table_is_no_source_for_its_own_proof():
    prover, left = prover_of(RACY)
    assert not concludes(prover, Fact.FUNCTION(left), verdict_steps.above, frozenset([left]))


def test_the_solver_is_stopped_by_processor_time_alone(monkeypatch):
    looks, clock, interrupted = iter(range(10**9)), [0.0], Event()
    looked = Event()

    def process_time():
        if next(looks) > 3:
            looked.set()
        return clock[0]

    monkeypatch.setattr(solver_watchdog, "LOOK", 0.001)
    monkeypatch.setattr(solver_watchdog, "process_time", process_time)
    with solver_watchdog.interrupt_on_timeout(interrupted.set, 30_000) as stuck:
        assert looked.wait(60) and not stuck.is_set()
        clock[0] = solver_watchdog.time_limit_for(30_000) + 1
        assert interrupted.wait(60) and stuck.is_set()
