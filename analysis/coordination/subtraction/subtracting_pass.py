"""The last steps of a plan: its further queues, the guarantees of its channels, and its ledger."""

from collections.abc import Iterator

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.channels.lasting_tables import about_forgetful_tables
from bloomish.analysis.coordination.channels.reliable_delivery import with_guarantees
from bloomish.analysis.coordination.order.mechanism import Queue
from bloomish.analysis.coordination.order.order_selection import with_serial_queues
from bloomish.analysis.coordination.order.queue_choices import QueueChoices
from bloomish.analysis.coordination.plan.ledger import WAIT, LedgerEntry
from bloomish.analysis.coordination.questions import other_questions as questions
from bloomish.analysis.coordination.questions.delivery_questions import about_delivery
from bloomish.analysis.coordination.questions.lost_updates import about_lost_updates
from bloomish.analysis.coordination.questions.whole_messages import messages_split_by
from bloomish.analysis.coordination.subtraction.channel_choices import ChannelChoices
from bloomish.analysis.coordination.subtraction.retry_suppression import with_bounded_retries
from bloomish.analysis.coordination.subtraction.vote_entries import (
    deleted_result_entries,
    final_output_entries,
    vote_entries,
)
from bloomish.analysis.coordination.waits.mechanism import TimeOrder


def subtract(attempt: PlanAttempt) -> PlanAttempt:
    """Give each channel and each arrival all that no rule or line lets it do without.

    A plan that is refused stays as it is, because a queue or a FIFO channel could hide the reason.
    """
    if attempt.result.report.races.unguarded:
        return attempt
    attempt = _with_all_queues(attempt)
    queues = QueueChoices(attempt)
    channels = ChannelChoices(attempt)
    entries = [*channels.entries(), *queues.entries(), *vote_entries(attempt)]
    entries += (*final_output_entries(attempt), *deleted_result_entries(attempt))
    entries += _timer_entries(attempt)
    findings = [*queues.questions, *_findings(attempt, channels, entries)]
    attempt.ledger, attempt.questions = entries, []
    attempt.note(findings)
    attempt = with_bounded_retries(with_guarantees(attempt))
    attempt.note(about_delivery(attempt, channels.doubts))
    return attempt


def _timer_entries(attempt: PlanAttempt) -> Iterator[LedgerEntry]:
    """Yield the entries for the timers of a time order, which no rule takes from their channel."""
    effects = attempt.channel_guarantees.effects
    for queue in attempt.insertions_of(TimeOrder):
        channels = (id for id in queue.entries if effects.nodes[id].kind == "channel")
        for id in (id for id in channels if not effects.receivers[id]):
            yield LedgerEntry("channel", id, WAIT, reason="a timer goes straight into the queue")
            yield LedgerEntry("arrival", id, WAIT, role=queue.role)


def _with_all_queues(attempt: PlanAttempt) -> PlanAttempt:
    """Give a queue to each role that needs one and has none, unless a rule of it is flagged."""
    choices = QueueChoices(attempt)
    done = {queue.role for queue in attempt.insertions_of(Queue)}
    done |= {point.role for point in attempt.unguarded}
    # A new queue takes a FIFO message as one command, so its sender may need a queue, too.
    while obstacles := [one for one in choices.obstacles.values() if one.arrival.role not in done]:
        attempt = with_serial_queues(attempt, obstacles)
        done |= {one.arrival.role for one in obstacles}
        choices = QueueChoices(attempt)
    return attempt


def _findings(
    attempt: PlanAttempt, channels: ChannelChoices, entries: list[LedgerEntry]
) -> Iterator[questions.Finding]:
    effects = attempt.channel_guarantees.effects
    yield from questions.about_routes(attempt, entries)
    yield from about_forgetful_tables(attempt)
    for message in messages_split_by(attempt.channel_guarantees, attempt.insertions):
        yield from message.questions()
    yield from questions.about_key_conflicts(effects)
    yield from about_lost_updates(attempt.channel_guarantees)
    yield from questions.about_standing_rules(channels.doubts)
