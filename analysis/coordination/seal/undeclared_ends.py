"""Asks about each end for which a seal waits, although no line has declared it."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.plan.ledger import Answer, Question
from bloomish.analysis.coordination.seal.blocked_reads import SEALABLE, Wait, wait_of
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, CollectionNode


class Input(NamedTuple):
    role: str
    name: str


class AwaitedEnd(NamedTuple):
    """What the author has said about the end that one rule waits for."""

    rule: str
    span: ir.Span
    event: str
    """The event that waits with the rule, or ""."""
    is_final: bool
    undeclared: tuple[Input, ...]
    endless: tuple[Input, ...]
    results: tuple[str, ...]
    """What the rule fills at its node, and the channels on which its results leave."""

    @classmethod
    def of(cls, wait: Wait) -> AwaitedEnd:
        def inputs(nodes: Iterable[CollectionNode]) -> tuple[Input, ...]:
            return tuple(Input(node.role, node.collection.name) for node in nodes)

        rule = wait.question.unit.rule
        event = next((wait.survey.name(id) for id in wait.events if not wait.has_cycle), "")
        undeclared = inputs((*wait.undeclared_inputs, *wait.whole.undeclared_inputs))
        undeclared, endless = (*dict.fromkeys(undeclared),), inputs(wait.endless_inputs)
        awaited = tuple(one for one in endless if one in undeclared or not wait.is_final)
        return cls(rule.name, rule.span, event, wait.is_final, undeclared, awaited, wait.results)

    @property
    def is_meant(self) -> bool:
        return self.is_final or not self.undeclared


def ends_of_refused_reads(attempt: PlanAttempt) -> Iterator[AwaitedEnd]:
    """Yield the ends that would give a seal to the reads which no order has settled."""
    start = attempt.start
    racing = {point.role for point in attempt.result.report.races.unguarded}
    for point in start.report.unguarded:
        if point.role in racing and point.kind in SEALABLE:
            wait = wait_of(start.inference, point)
            if wait and wait.takes_rows_so_far and not wait.endless_inputs:
                yield AwaitedEnd.of(wait)


def questions_about_ends(system: AnalysisGraph, ends: Sequence[AwaitedEnd]) -> Iterator[Question]:
    """Ask about each endless wait, and about each role whose inputs must end without a line."""
    settled = {one for end in ends if end.is_final for one in end.undeclared}
    asked: dict[str, dict[str, AwaitedEnd]] = {}
    for end in ends:
        if end.endless:
            names = ", ".join(one.name for one in end.endless)
            text = f"this rule waits for the end of {names}, but a line says that none comes"
            fix = "remove `final=True`" if end.is_final else "let the rule read a table of its own"
            yield Question("end", text, end.span, f'{fix}, or remove the line "endless"')
        elif not end.is_meant:
            for role, name in (one for one in end.undeclared if end.event or one not in settled):
                asked.setdefault(role, {}).setdefault(name, end)
    for role, inputs in asked.items():
        end = next(iter(inputs.values()))
        waiting = f"each row of {end.event} waits" if end.event else "this rule waits"
        seal = f"a seal: no result until each client of {role} has inserted the end"
        yield Question.between(
            "end",
            f"do the rows of {', '.join(inputs)} end? If so, {waiting} for all of them",
            end.span,
            role,
            system.program(role),
            Answer(assume_line_text("finite", [*inputs]), seal),
            Answer(assume_line_text("endless", [*inputs]), "results from the rows so far"),
        )
