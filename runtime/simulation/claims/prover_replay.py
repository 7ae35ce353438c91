"""The prover, with the reference evaluator to replay its counterexamples."""

from collections.abc import Callable
from functools import partial

from bloomish.analysis.induction.lemma_proofs import LemmaProver
from bloomish.analysis.induction.proof_result import CounterexampleCandidate, ReplayResult, Tables
from bloomish.analysis.induction.prover import InductionProver
from bloomish.ir.errors import BloomishError
from bloomish.ir.value_order import order_key
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import RowRefused, TickFailed
from bloomish.runtime.simulation.claims.claim_checker import (
    ClaimChecker,
    State,
    make_tables_durable,
)
from bloomish.runtime.simulation.claims.function_contracts import check_contracts
from bloomish.runtime.simulation.claims.recording_evaluator import ObservedCrash, ObservingEvaluator
from bloomish.targets.program_loading import Target


def claims_prover(
    target: Target, seed: int = 0, show: Callable[[str], None] = lambda text: None
) -> InductionProver:
    """Return the prover for the claims of a target."""
    cluster = target.cluster
    if cluster is None or cluster.claims is None:
        raise BloomishError(
            f"{target.spec} has no cluster with claims, so there is nothing to prove\n"
            "  help: write invariants in `class Safety(Claims):`, and then "
            "`cluster = Cluster(...).claiming(Safety)`"
        )
    check_contracts(cluster.claims)
    prover = LemmaProver if cluster.claims.guidance.lemmas else InductionProver
    return prover(cluster, cluster.claims, partial(replay_candidate, cluster), seed, show)


def replay_candidate(
    cluster: CompiledCluster, candidate: CounterexampleCandidate
) -> ReplayResult | None:
    """Take the step of a candidate from its state.  Return None if that step cannot happen."""
    assert cluster.claims is not None
    programs = {
        role.name: Compiled(role.program, cluster.externals[role.name])
        for role in cluster.deployment.roles
    }
    judge = ClaimChecker(cluster.claims, programs, candidate.rosters)
    step = candidate.step
    before: State = tuple((name, frozenset(rows)) for name, rows in candidate.state.items())
    local: Tables = {}
    try:
        if step.kind == "start":
            after = judge.start()
        elif step.kind in ("crash", "wipe"):
            after = judge.state_after_step(
                before, ObservedCrash(candidate.node, step.kind == "wipe")
            )
        else:
            after, local = _run_candidate_tick(judge, programs[step.role], candidate, before)
        earlier = {} if step.kind == "start" else judge.verdict(before).violated
        state = {name: sorted(rows, key=order_key) for name, rows in after}
        return ReplayResult(state, local, earlier, judge.verdict(after).violated)
    except RowRefused, TickFailed, BloomishError:
        return None


def _run_candidate_tick(
    judge: ClaimChecker, source: Compiled, candidate: CounterexampleCandidate, before: State
) -> tuple[State, Tables]:
    observed = judge.claims.observed
    node = candidate.node
    role = candidate.step.role
    evaluator = ObservingEvaluator(make_tables_durable(source), observed, node, candidate.rosters)

    def tables(view: str) -> Tables:
        return {
            collection.sources[role]: [
                row[1:] for row in candidate.state[collection.name] if row[0] == node
            ]
            for collection in observed
            if collection.kind == "table" and role in collection.sources and collection.view == view
        }

    evaluator.load({**candidate.local, **tables("")})
    evaluator.stage_rows(tables("staged"))
    for name, rows in candidate.arrivals.items():
        evaluator.insert(name, rows)
    evaluator.tick()
    local = {name: list(evaluator.next_rows(name)) for name in candidate.local}
    return judge.state_after_step(before, evaluator.ticks[0]), local
