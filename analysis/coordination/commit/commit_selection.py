"""Which points of order and which transactions get an atomic commit."""

from collections.abc import Sequence

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    PlanAttempt,
    role_and_rule_of,
)
from bloomish.analysis.coordination.commit.commit_insertion import insert_transactions
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.commit.replicated_submitters import with_one_submitter
from bloomish.analysis.coordination.commit.torn_transactions import without_commit
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult


def points_needing_commit(attempt: PlanAttempt) -> list[Point]:
    if attempt.request.option:
        return attempt.open_points if AtomicCommit.is_forced(attempt) else []
    return [point for point in attempt.open_points if attempt.transactions.is_needed_by(point)]


def with_commits(attempt: PlanAttempt) -> PlanAttempt:
    points = points_needing_commit(attempt)
    attempt.take(_commit_for(attempt, points), points)
    return attempt


def for_stated_commits(attempt: PlanAttempt) -> bool:
    """Return whether a transaction needs a commit, although no rule depends on an order."""
    is_flagged = not attempt.unproved.issuperset(map(role_and_rule_of, attempt.unguarded))
    if is_flagged or attempt.request.option not in ("", AtomicCommit.option):
        return False
    transactions = attempt.transactions
    committed = attempt.entries_of(AtomicCommit)
    return any(
        transactions.part_may_lack_effect(group) or transactions.part_may_raise(group)
        for group in without_commit(transactions, committed)
    )


def with_stated_commits(attempt: PlanAttempt) -> PlanAttempt:
    attempt.take(_commit_for(attempt, ()), ())
    return attempt


def _commit_for(attempt: PlanAttempt, points: Sequence[Point]) -> InsertionResult:
    now = attempt.result
    request = attempt.request
    step = insert_transactions(
        now.deployed, now.inference, points, attempt.transactions, request.log
    )
    return with_one_submitter(step, now.inference, attempt.channel_guarantees, attempt.insertions)
