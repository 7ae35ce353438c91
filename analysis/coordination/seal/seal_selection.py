"""Which points of order get a seal, and its insertion for these points.

- A rule that needs all rows, as a negation or a total does, gets a seal if all producers are known
  and each can say that it has finished.  Otherwise it gets an order.
- A read with a parameter gets an order, unless a line says that its input ends.
- An output declared `final=True` gets only a seal, because the next command of a log could take
  back rows that the output has shown.
"""

from collections.abc import Sequence, Set
from dataclasses import replace

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    LOSSES,
    PlanAttempt,
    analyse_deployment,
    role_and_rule_of,
)
from bloomish.analysis.coordination.channels.reliable_delivery import NOT_DROPPED, insert_deliveries
from bloomish.analysis.coordination.editing.program_editing import without_unused_channels
from bloomish.analysis.coordination.facts.log_placement import (
    group_points_by_role,
    is_protocol_owned,
    minimum_cut,
)
from bloomish.analysis.coordination.facts.same_tick_joins import (
    chance_join_message,
    messages_separated_by_log,
)
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.coordination.seal.blocked_reads import (
    QUESTIONS,
    SEALABLE,
    wait_of,
    would_wait_for_ever,
)
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.seal.other_readers import collections_read_by
from bloomish.analysis.coordination.seal.seal_insertion import (
    insert_seals,
    too_fine_columns,
    why_not_sealable,
)
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.points_of_order import PointKind
from bloomish.ir.seal_ends import is_inserted_end


def points_needing_seals(attempt: PlanAttempt) -> list[Point]:
    """Return the points that get a seal."""
    points = [point for point in attempt.open_points if point.kind not in LOSSES]
    if attempt.request.option:
        return points if Seal.is_forced(attempt) else []
    inference = attempt.result.inference
    report = attempt.result.report
    sealed = [
        point
        for point in points
        if _is_final_view(inference, point)
        or (_may_wait(attempt, point) and not why_not_sealable(inference, report, point))
    ]
    ordered = {
        point.role for point in points if point not in sealed and not why_no_order(attempt, point)
    }
    # If the role gets an order anyway, that also settles a total over one tick.
    return [
        point
        for point in sealed
        if not (_is_batch(point) and point.role in ordered) or _is_final_view(inference, point)
    ]


def _may_wait(attempt: PlanAttempt, point: Point) -> bool:
    """Return whether a point asks for all rows, and its author can wait for them."""
    inference = attempt.result.inference
    return (
        point.role not in attempt.unsealed
        and not attempt.transactions.is_needed_by(point)
        and (
            point.kind in QUESTIONS
            or (_is_batch(point) and not _is_replaced_by_later_total(inference, point))
            or (_is_batch(point) and _is_asked_after_declared_end(attempt, point))
        )
        and not would_wait_for_ever(inference, point, attempt.request)
    )


def _is_asked_after_declared_end(attempt: PlanAttempt, point: Point) -> bool:
    """Return whether an event asks for a total of rows whose end a line declares."""
    wait = wait_of(attempt.result.inference, point)
    if wait is None or attempt.request.seals_reads:
        return False
    return wait.has_grouping_request and wait.has_declared_inputs


def _ordered_reads(attempt: PlanAttempt) -> list[Point]:
    """Return the points that take the rows so far, although they could be sealed."""
    if attempt.request.option or attempt.request.seals_reads:
        return []
    inference = attempt.result.inference
    points = (point for point in attempt.open_points if point.kind in SEALABLE)
    return [one for one in points if (wait := wait_of(inference, one)) and wait.takes_rows_so_far]


def with_seals(attempt: PlanAttempt) -> PlanAttempt:
    """Insert all seals.  Two mistakes show only behind a seal, and are then corrected:

    - A stream is sealed hour by hour, so nobody can say when a day is complete.  Then the stream
      is sealed day by day.
    - Another rule of the role needs an order, but a log cannot deliver what a seal holds back.
      Then the role gets no seal, and the order serves both rules.
    """
    coarse: Set[str] = frozenset()
    sealed = _insert_seals_in_turn(attempt, coarse)
    while not (columns := _too_fine_seal_columns(sealed)) <= coarse:
        coarse |= columns
        if not _is_better(wider := _insert_seals_in_turn(attempt, coarse), sealed):
            break
        sealed = wider
    if not attempt.request.option and (
        held := _sealed_roles_needing_order(sealed) - attempt.unsealed
    ):
        attempt.unsealed |= held
        return attempt
    return sealed


def _insert_seals_in_turn(start: PlanAttempt, coarse: Set[str]) -> PlanAttempt:
    """Seal one question after the other.  No stream is divided by a column in `coarse`."""
    attempt = start.copy()
    while points := points_needing_seals(attempt):
        now = attempt.result
        # Where an order could have a proof, a seal without one is not enough.
        has_no_other = all(_is_final_view(now.inference, point) for point in points)
        needs_no_proof = has_no_other or bool(attempt.request.option)
        step = _seals_for(attempt, points, coarse)
        sealed = attempt.copy()
        sealed.take(step, points)
        if _settles_one(sealed, points, needs_no_proof):
            attempt = sealed
        else:
            attempt.take(replace(step, insertions=()), points)
        if not attempt.request.option:
            for point in points:
                if role_and_rule_of(point) in attempt.given_up and not _is_final_view(
                    now.inference, point
                ):
                    attempt.given_up.remove(role_and_rule_of(point))
                    attempt.unsealed.add(point.role)
    return attempt


def _settles_one(sealed: PlanAttempt, points: Sequence[Point], needs_no_proof: bool) -> bool:
    """Return whether a seal proves a point.  With `needs_no_proof`, removing its race is enough."""
    left = {role_and_rule_of(one) for one in sealed.unguarded if one.kind not in LOSSES}
    if needs_no_proof:
        left -= sealed.unproved
    return any(role_and_rule_of(point) not in left for point in points)


def _seals_for(attempt: PlanAttempt, points: Sequence[Point], coarse: Set[str]) -> InsertionResult:
    """Insert seals.  A channel beside them must not lose a row that a sender's seal has stored."""
    now = attempt.result
    step = insert_seals(
        now.deployed,
        now.inference,
        points,
        coarse,
        _ordered_reads(attempt),
        bool(attempt.request.option),
    )
    beside = {id for seal in step.insertions if isinstance(seal, Seal) for id in seal.beside}
    if not beside:
        return step
    deployed = without_unused_channels(now.deployed, step.deployed)
    after = analyse_deployment(deployed)
    system = after.inference.system
    losing = [
        point
        for point in after.report.unguarded
        if point.kind == PointKind.SENT_ONCE.value
        if any(unit.head in beside for unit in system.units_of_rule(point.role, point.rule))
    ]
    kept = insert_deliveries(deployed, system, losing)
    unnumbered = (
        replace(one, points=(), rules=(), reasons=(NOT_DROPPED,)) for one in kept.insertions
    )
    return replace(step, deployed=kept.deployed, insertions=(*step.insertions, *unnumbered))


def _too_fine_seal_columns(attempt: PlanAttempt) -> set[str]:
    """Return the columns that divide sealed streams into parts too small for some question."""
    questions = (point for point in attempt.unguarded if point.kind in QUESTIONS)
    return {
        name for point in questions for name in too_fine_columns(attempt.result.inference, point)
    }


def _is_better(wider: PlanAttempt, narrower: PlanAttempt) -> bool:
    """Return whether larger parts settle more rules, and let all streams go on that did.

    A stream that ends as a whole can never go on.  Only a `final=True` output is worth that.
    """

    def ending(attempt: PlanAttempt) -> int:
        return sum(seal.ends_all_input for seal in attempt.insertions_of(Seal))

    is_final = any(point.kind == PointKind.FINAL_OUTPUT.value for point in narrower.unguarded)
    settles_more = len(wider.unguarded) < len(narrower.unguarded)
    return settles_more and (is_final or ending(wider) <= ending(narrower))


def _sealed_roles_needing_order(attempt: PlanAttempt) -> set[str]:
    """Return the sealed roles at which a rule needs an order of the sealed rows.

    A read does not count if the author has asked for the seal.
    """
    inference = attempt.result.inference
    seals = attempt.insertions_of(Seal)
    roles = {seal.role for seal in seals}
    meant = {seal.role for seal in seals if any(end.is_meant for end in seal.ends)}
    reads = _ordered_reads(attempt)
    points = [
        point
        for point in attempt.open_points
        if point.role in roles and point.kind not in LOSSES
        if not (point in reads and point.role in meant)
    ]
    system = inference.system
    shared = {id for seal in seals for id in seal.beside}
    shared |= {
        use.node for id in shared for unit in system.producers.get(id, ()) for use in unit.uses
    }
    shared &= attempt.entries_of(Seal)
    shared |= {id for id, node in system.nodes.items() if is_inserted_end(node.collection)}
    for seal in seals:
        if seal.role in {read.role for read in reads} - meant:
            waiting = (
                unit for rule in seal.rules for unit in system.units_of_rule(seal.role, rule)
            )
            shared |= {*collections_read_by(system, waiting)}
    return {
        role
        for role, (_, goals) in group_points_by_role(inference, points).items()
        if role in roles
        for cut in (minimum_cut(inference, role, goals),)
        if shared.intersection(cut.entries)
        or (cut.uncut and is_protocol_owned(system, role, cut.uncut))
    }


def _is_final_view(inference: Inference, point: Point) -> bool:
    """Return whether a point is the rule of a view that must never take back a row."""
    system = inference.system
    return any(
        system.is_final_view(unit.head) for unit in system.units_of_rule(point.role, point.rule)
    )


def _is_batch(point: Point) -> bool:
    """Return whether a point aggregates the rows of one tick, but may be meant for all ticks."""
    return point.kind == PointKind.PARTIAL_TOTAL.value


def _is_replaced_by_later_total(inference: Inference, point: Point) -> bool:
    """Return whether a point's total feeds a `<-` or `<+-`, so that a later total replaces it."""
    system = inference.system
    queue = [unit.head for unit in system.units_of_rule(point.role, point.rule)]
    for node in queue:
        for unit in system.readers[node]:
            if unit.op in ("<-", "<+-"):
                return True
            if unit.op == "<=" and not system.nodes[unit.head].persisted and unit.head not in queue:
                queue.append(unit.head)
    return False


def why_no_order(attempt: PlanAttempt, point: Point) -> str:
    """Return why an order would change what a rule means, or ""."""
    inference = attempt.result.inference
    report = attempt.result.report
    if attempt.transactions.is_needed_by(point):
        return "it belongs to a transaction"
    if any(fix.detects_termination for fix in point.fixes) and _may_wait(attempt, point):
        # No log can tell when a cycle of messages ends, so its result would not be final.
        if any(_is_final_view(inference, other) for other in attempt.start.report.unguarded):
            return why_not_sealable(inference, report, point)
    for unit in inference.system.units_of_rule(point.role, point.rule):
        if apart := messages_separated_by_log(inference, unit):
            return chance_join_message(apart)
    return ""
