"""The questions of a plan: what may go wrong although each channel and queue keeps its promise."""

from collections.abc import Iterable, Iterator, Sequence

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.effects import Effect, Effects
from bloomish.analysis.coordination.facts.message_keys import MessageKeys
from bloomish.analysis.coordination.facts.queue_rules import is_confluent
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.ledger import LedgerEntry, Question
from bloomish.analysis.coordination.questions.routes import Race, races

Finding = Question | LedgerEntry
"""A question, or the entry for the line that answers it."""


def about_routes(attempt: PlanAttempt, entries: Sequence[LedgerEntry]) -> Iterator[Finding]:
    """Ask about two routes whose order decides what a table holds, or what a rule sees of it."""
    guarantees = attempt.channel_guarantees
    effects = guarantees.effects
    verdicts = {verdict.collection: verdict.word for verdict in attempt.result.report.verdicts}
    parts = attempt.transactions.transaction_channels.channels
    mechanisms = {entry.subject: entry.mechanism for entry in entries if entry.topic == "channel"}
    plain = ledger.subjects_with(entries, ledger.PLAIN)
    unordered = {entry.subject for entry in entries if entry.assumes("unordered")}
    awaited = ledger.subjects_with(entries, ledger.WAIT)
    found = races(effects, plain, logged_arrivals_by_role(attempt.insertions))
    worst: dict[tuple[str, ...], Race] = {}
    for race in sorted(found, key=lambda race: race.hops):
        worst.setdefault(tuple(race.channels), race)
    asked: list[Race] = []
    for channels, race in worst.items():
        if {*channels} <= parts | unordered | awaited:
            continue
        if is_confluent(effects.system, channels, verdicts):
            continue
        line = assume_line_text("unordered", race.channels)
        if guarantees.stated.is_unordered(channels):
            reason = f"rows from {race.origin} may overtake each other on different routes"
            for id in channels:
                yield LedgerEntry("channel", id, mechanisms[id], "stated", reason, line=line)
        else:
            asked.append(race)
    for race in asked:  # a line for several channels also answers for some of them
        if not any({*race.channels} < {*other.channels} for other in asked):
            yield _route_question(race, assume_line_text("unordered", race.channels))


def _route_question(race: Race, line: str) -> Question:
    unit = race.effect.unit
    way = f"through different nodes of {race.pool}" if race.pool else "on different routes"
    text = (
        f"rows of {' and '.join(race.channels)} come from {race.origin} {way}, so they may "
        f"overtake each other at {race.table}"
    )
    fix = f"let the key choose the node of {race.pool}" if race.pool else "send both on one route"
    if len(race.channels) > 1:  # the line would weaken each channel, too
        text += ". The line below also frees the order within a channel that lacks `fifo=True`"
    return Question("two routes", text, unit.rule.span, fix, (line,), unit.role)


def about_key_conflicts(effects: Effects) -> Iterator[Question]:
    """Ask about the writes that may get two values for one key from one `fifo=True` message.

    Such a message is rejected with all its rows.
    """
    asked = set()
    for write in effects.all:
        if write.op != "<+-" or write.unit in asked or not write.trigger:
            continue
        if not effects.nodes[write.trigger.collection].collection.fifo:
            continue
        if MessageKeys(effects).may_write_a_key_twice(write):
            asked.add(write.unit)
            channel = write.trigger.collection
            text = (
                f"one message of {channel} may have two rows for one key of {write.head.id}, "
                "and is then rejected with all its rows"
            )
            fix = (
                f"send one row for each key, and declare that key in {channel}; or leave out "
                "`fifo=True`, so that the rows take turns"
            )
            yield Question("one tick", text, write.unit.rule.span, fix)


def about_standing_rules(doubts: Iterable[Effect]) -> Iterator[Question]:
    """Ask about standing rules whose receivers may tell one copy of a row from several."""
    for send in {send.unit: send for send in doubts}.values():
        channel = send.head.id
        text = f"this rule repeats the rows of {channel}, and each copy may have an effect"
        fix = f"to send each row once, declare {channel} with `fifo=True`"
        lines = (assume_line_text("lossy", [channel]),)
        yield Question("standing rule", text, send.unit.rule.span, fix, lines, send.unit.role)
