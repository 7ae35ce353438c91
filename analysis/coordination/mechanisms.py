"""All mechanisms in one list, and the planner that walks down that list.

The planner inserts the first mechanism that is wanted, lets the prover judge the result, and begins
again at the top.  It ends when no mechanism is wanted.  To add a mechanism, add its record here.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from bloomish.analysis.coordination import mechanism_costs, mechanism_selection, stream_mechanisms
from bloomish.analysis.coordination.channel_rewrites import apply_one_rewrite
from bloomish.analysis.coordination.plan import Mechanism, Price
from bloomish.analysis.coordination.plan_attempt import (
    AnalysedDeployment,
    PlanAttempt,
    PlanRequest,
    analyse_deployment,
)
from bloomish.analysis.coordination.reliable_delivery import missing_guarantees, with_guarantees
from bloomish.analysis.coordination.seal.plan_description import SealPlan
from bloomish.analysis.findings import PointKind


@dataclass(frozen=True, slots=True)
class MechanismRecord:
    """All that bloomish knows of one mechanism."""

    name: Mechanism
    wanted: Callable[[PlanAttempt], object] | None
    """Returns a true value if the mechanism is wanted now.  If None, the record before it inserts
    this mechanism, too."""
    insert: Callable[[PlanAttempt], PlanAttempt]
    price: Callable[..., Price]
    proof: str
    """The module under `analysis` that knows what the mechanism guarantees."""
    judge: str
    """The module under `runtime.simulation.coordinated` that tests this guarantee in each run."""
    option: str = ""
    """The value of `--with` that forces the mechanism."""
    is_once: bool = False
    """Whether one insertion does all that the mechanism can do for a program."""


def plan_coordination(start: AnalysedDeployment, request: PlanRequest) -> PlanAttempt:
    """Insert the mechanisms that a deployment needs."""
    attempt = PlanAttempt.begin(start, request)
    may_lower_aim = request.proved
    while record := _next_wanted_mechanism(attempt):
        if record.is_once:
            attempt.tried.add(record.name)
        attempt = record.insert(attempt)
        if may_lower_aim and "watermark" not in attempt.tried and _is_stuck(attempt):
            attempt = _plan_for_known_races(attempt)
            may_lower_aim = False
    return attempt


def _next_wanted_mechanism(attempt: PlanAttempt) -> MechanismRecord | None:
    untried = (
        mechanism
        for mechanism in MECHANISMS
        if not (mechanism.is_once and mechanism.name in attempt.tried)
    )
    return next(
        (mechanism for mechanism in untried if mechanism.wanted and mechanism.wanted(attempt)), None
    )


def _is_stuck(attempt: PlanAttempt) -> bool:
    """Return whether races remain that are given up, and that a durable table would not fix."""
    kinds = {point.kind for point in attempt.result.whole.races.unguarded}
    return bool(kinds) and not attempt.open_points and PointKind.FORGOTTEN.value not in kinds


def _plan_for_known_races(stuck: PlanAttempt) -> PlanAttempt:
    """Where no plan has a proof, return one that removes every known race, or else `stuck`."""
    races = stuck.start.whole.races
    request = replace(stuck.request, proved=False, may_wait=False)
    lower = (
        plan_coordination(replace(stuck.start, report=races), request) if races.status else stuck
    )
    return stuck if lower.unguarded else lower.as_successor_of(stuck)


def _plan_after_waits(start: AnalysedDeployment, request: PlanRequest) -> PlanAttempt:
    return plan_coordination(start, replace(request, may_wait=False))


def _with_rewrites(attempt: PlanAttempt) -> PlanAttempt:
    """Change the types of channels.  All other mechanisms then plan for the changed program."""
    now = attempt.result
    rewrites = []
    while found := apply_one_rewrite(now.deployed, now.inference.system, now.report):
        now = analyse_deployment(found[0], attempt.request.proved)
        rewrites.append(found[1])
    if not rewrites:
        return attempt
    return replace(PlanAttempt.begin(now, attempt.request), insertions=rewrites).as_successor_of(
        attempt
    )


def _with_watermarks(attempt: PlanAttempt) -> PlanAttempt:
    return stream_mechanisms.with_windows(attempt, _plan_after_waits).as_successor_of(attempt)


def _with_rounds(attempt: PlanAttempt) -> PlanAttempt:
    return stream_mechanisms.with_rounds_if_better(attempt, _plan_after_waits).as_successor_of(
        attempt
    )


def _with_quiescence(attempt: PlanAttempt) -> PlanAttempt:
    return stream_mechanisms.with_quiescence_if_better(attempt, _plan_after_waits).as_successor_of(
        attempt
    )


MECHANISMS = (
    MechanismRecord(
        "watermark",
        stream_mechanisms.wants_windows,
        _with_watermarks,
        mechanism_costs.watermark_cost,
        proof="streams.batch_form",
        judge="window_checks",
        is_once=True,
    ),
    MechanismRecord(
        "time order",
        None,
        _with_watermarks,
        mechanism_costs.time_order_cost,
        proof="streams.batch_form",
        judge="time_ordered_run",
    ),
    MechanismRecord(
        "rewrite",
        lambda attempt: (
            attempt.open_points and not (attempt.insertions or attempt.request.mechanism)
        ),
        _with_rewrites,
        mechanism_costs.rewrite_cost,
        proof="fixes.fix_verification",
        judge="shadow_node",
        is_once=True,
    ),
    MechanismRecord(
        "delivery",
        mechanism_selection.points_needing_delivery,
        mechanism_selection.with_deliveries,
        mechanism_costs.delivery_cost,
        proof="verdicts.message_loss",
        judge="delivery_ledger",
    ),
    MechanismRecord(
        "seal",
        mechanism_selection.points_needing_seals,
        mechanism_selection.with_seals,
        SealPlan.price,
        proof="proofs.protocol_promises",
        judge="sealed_results",
        option="seal",
    ),
    MechanismRecord(
        "local order",
        mechanism_selection.points_needing_order,
        mechanism_selection.with_orders,
        mechanism_costs.queue_cost,
        proof="proofs.protocol_promises",
        judge="intent_checks",
        option="fifo",
    ),
    MechanismRecord(
        "consensus",
        None,
        mechanism_selection.with_orders,
        mechanism_costs.log_cost,
        proof="proofs.replica_agreement_steps",
        judge="replica_equality",
        option="paxos",
    ),
    MechanismRecord(
        "one voice",
        None,
        mechanism_selection.with_orders,
        mechanism_costs.output_dedup_cost,
        proof="proofs.protocol_promises",
        judge="intent_checks",
    ),
    MechanismRecord(
        "atomic commit",
        mechanism_selection.points_needing_commit,
        mechanism_selection.with_commits,
        mechanism_costs.commit_cost,
        proof="proofs.protocol_promises",
        judge="delivery_ledger",
        option="2pc",
    ),
    MechanismRecord(
        "atomic commit",
        mechanism_selection.for_stated_commits,
        mechanism_selection.with_stated_commits,
        mechanism_costs.commit_cost,
        proof="proofs.protocol_promises",
        judge="delivery_ledger",
        is_once=True,
    ),
    MechanismRecord(
        "delivery",
        missing_guarantees,
        with_guarantees,
        mechanism_costs.delivery_cost,
        proof="verdicts.verdict_evidence",
        judge="intent_checks",
        is_once=True,
    ),
    MechanismRecord(
        "rounds",
        stream_mechanisms.wants_rounds,
        _with_rounds,
        mechanism_costs.rounds_cost,
        proof="streams.batch_form",
        judge="batch_oracle",
        is_once=True,
    ),
    MechanismRecord(
        "rest",
        stream_mechanisms.wants_quiescence,
        _with_quiescence,
        mechanism_costs.quiescence_cost,
        proof="streams.batch_form",
        judge="batch_oracle",
        is_once=True,
    ),
)
"""From the cheapest to the dearest, but for two exceptions.  A stream's waits come first, because
the other mechanisms must not order its rows.  Channels become FIFO once all orders are known."""

FORCED = {mechanism.option: mechanism.name for mechanism in MECHANISMS if mechanism.option}
"""For each value of `--with`: the mechanism."""
