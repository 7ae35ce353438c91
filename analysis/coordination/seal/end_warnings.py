"""Warnings about events that wait for a declared end, or that cannot wait for it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt, unflagged_point
from bloomish.analysis.coordination.facts.effect_properties import is_idempotent, merges, only_shows
from bloomish.analysis.coordination.facts.effects import Effect
from bloomish.analysis.coordination.seal.blocked_reads import Wait, wait_of
from bloomish.analysis.coordination.seal.undeclared_ends import AwaitedEnd
from bloomish.analysis.points_of_order import PointKind
from bloomish.ir.walk import variables_of


def merged_result_warnings(attempt: PlanAttempt, ends: Sequence[AwaitedEnd]) -> Iterator[str]:
    """Yield a warning for each channel on which two held events may send one row.

    An end lets all its events fire in one tick, and equal rows of one tick are one row.
    """
    effects = attempt.channel_guarantees.effects
    for end in (end for end in ends if end.event and not end.is_final):
        for id in (id for id in end.results if id in effects.nodes):
            if any(send.is_send and _drops_the_id(send) for send in effects.producers[id]):
                if not any(test(effects, id) for test in (merges, only_shows, is_idempotent)):
                    yield (
                        f"two rows of {end.event} that wait for one end may send equal rows of "
                        f"{id}, which then count once: send the id of {end.event} along"
                    )


def _drops_the_id(send: Effect) -> bool:
    """Return whether a send drops a column of its event, and keeps none that could be an id.

    A column that the rule joins, such as the cart, cannot tell two checkouts apart.
    """
    if send.trigger is None:
        return False
    own = {name for arg in send.trigger.args[1:] for name in variables_of(arg)}
    joined = {name for one in send.atoms if one != send.trigger for name in variables_of(one)}
    sent = {name for arg in send.args[1:] for name in variables_of(arg)}
    return bool(own - sent - variables_of(send.args[0])) and not (own - joined) & sent


def unused_end_warnings(attempt: PlanAttempt, sealed: Sequence[AwaitedEnd]) -> Iterator[str]:
    """Yield a warning for each rule that takes its event in turn, although its rows are to end."""
    inference = attempt.start.inference
    ordered = {one.role for one in attempt.insertions if one.has_log or one.has_queue}
    flagged = [point for point in attempt.start.report.unguarded if point.role in ordered]
    # A later point may hide the rule that asks for all rows.
    hidden = [
        replace(unflagged_point("", unit, ""), kind=PointKind.LATCH.value)
        for unit in inference.system.units
        if unit.role in ordered and (unit.aggregates or unit.negatives)
    ]
    for point in (*flagged, *hidden):
        if all(end.rule != point.rule for end in sealed):
            wait = wait_of(inference, point)
            if not (wait and wait.holds_an_event):
                continue
            if _has_an_end(wait) if point in flagged else wait.has_declared_rows:
                yield (
                    f"{point.rule} takes the rows so far, and does not wait for the declared end, "
                    f"because no seal fits it at {point.role}: let its result be a row of its "
                    'own, which no other row can displace, or state that its input is "endless"'
                )


def _has_an_end(wait: Wait) -> bool:
    """Return whether a line declares an end for the rule's rows.

    An end by another key than the rule's counts, too, unless the rule answers a read.
    """
    if wait.has_declared_inputs:
        return True
    has_other_parts = bool(wait.undeclared_inputs) and not wait.has_role_without_end
    return has_other_parts and not (wait.is_read or wait.endless_inputs)
