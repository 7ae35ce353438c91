"""Warnings about events that wait for a declared end, or that cannot wait for it."""

from collections.abc import Iterator, Sequence

from bloomish.analysis.coordination.facts.effect_properties import is_idempotent, merges, only_shows
from bloomish.analysis.coordination.facts.effects import Effect
from bloomish.analysis.coordination.plan.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.seal.blocked_reads import Wait, wait_of
from bloomish.analysis.coordination.seal.undeclared_ends import AwaitedEnd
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
    for point in attempt.start.report.unguarded:
        if point.role in ordered and all(end.rule != point.rule for end in sealed):
            wait = wait_of(inference, point)
            if wait and wait.holds_an_event and _has_an_end(wait):
                yield (
                    f"{point.rule} takes the rows so far, and does not wait for the declared end, "
                    f"because no seal fits it at {point.role}: compute a total in a view, or "
                    "let the client send the request after all rows have taken effect"
                )


def _has_an_end(wait: Wait) -> bool:
    """Return whether a line declares an end for the rule's rows.

    An end by another key than the rule's counts, too, unless the rule answers a read.
    """
    if wait.has_declared_inputs:
        return True
    has_other_parts = bool(wait.undeclared_inputs) and not wait.has_role_without_end
    return has_other_parts and not (wait.is_read or wait.endless_inputs)
