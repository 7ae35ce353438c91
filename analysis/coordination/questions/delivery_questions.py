"""Asks whether a channel may lose, omit or reorder rows, where keeping them would be dear."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.effects import Effect, Effects
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_names
from bloomish.analysis.coordination.plan.ledger import LOG, Answer, Question, QuestionKind

KEPT = (
    "on each channel whose rows must all arrive. Each row costs a write at both ends, and rows "
    "pile up for a node that is down"
)
TEXTS: dict[QuestionKind, tuple[str, str, str]] = {
    "lossy": (
        "this rule repeats its rows: may some rows of {} be lost?",
        "a row may be lost, but none is repeated or overtaken. That costs nothing",
        KEPT,
    ),
    "idempotent": (
        "this rule repeats its rows: is one copy of a row of {} as good as several?",
        "each row arrives, but only one retry waits for a node that is down",
        KEPT,
    ),
    "unordered": (
        "the rows of {} do not all pass one log or commit: may they change places?",
        "a sender's row may take effect before its earlier ones",
        "on these channels. A sender then waits for each round trip, and a log is not split",
    ),
}
"""For each line: the question, what the line means, and what `fifo=True` means."""
WAIT = "let the rule for the later row wait for the reply to the earlier one"


def about_delivery(attempt: PlanAttempt, doubts: Iterable[Effect]) -> Iterator[Question]:
    """Ask about the ledger's open entries.  The channels of `doubts` have their own question."""
    effects = attempt.channel_guarantees.effects
    doubted = {send.head.id for send in doubts}
    asked = [entry for entry in attempt.ledger if entry.basis == "asked"]
    kind: QuestionKind
    for kind in ("lossy", "idempotent"):
        left = [one.subject for one in asked if one.assumes(kind) and one.subject not in doubted]
        while left:
            send = max(effects.producers[left[0]], key=attempt.channel_guarantees.repeated.repeats)
            known = _known_to(effects, send.unit.role, left)
            left = [id for id in left if id not in known]
            yield _question(effects, kind, send, send.unit.role, known)
    for line, entry in {one.line: one for one in asked if one.assumes("unordered")}.items():
        send, role = effects.producers[entry.subject][0], effects.receivers[entry.subject][0].role
        question = _question(effects, "unordered", send, role, re.findall(r"[\w.]+", line)[2:])
        # No option of a channel gives it one order with the parts of a commit.
        yield question if entry.mechanism == LOG else replace(question, fix=WAIT, answers=())


def _known_to(effects: Effects, role: str, channels: Iterable[str]) -> list[str]:
    system = effects.system
    declared = {system.collection_id(role, one.name) for one in system.program(role).collections}
    return [id for id in dict.fromkeys(channels) if id in declared]


def _question(
    effects: Effects, kind: QuestionKind, send: Effect, role: str, channels: Iterable[str]
) -> Question:
    text, weaker, stronger = TEXTS[kind]
    names = source_names(effects.system, role, channels)
    return Question.between(
        kind,
        text.format(", ".join(names)),
        send.unit.rule.span,
        role,
        effects.system.program(role),
        Answer(assume_line_text(kind, names), weaker),
        Answer("fifo=True", stronger),
    )
