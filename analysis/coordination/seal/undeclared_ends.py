"""Says so if a seal waits for an end that no line has declared.

A total over tables is probably a batch job, so its seal is a printed guess.  An event, such as a
checkout, would get no answer until each client has ended.  That is a question, unless it waits for
a cycle of messages, whose end no order can find.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.plan.coordination_plan import Answer, Guess
from bloomish.analysis.coordination.plan.ledger import Question
from bloomish.analysis.coordination.seal.blocked_reads import Wait
from bloomish.analysis.dependency_graph_queries import CollectionNode


class Input(NamedTuple):
    role: str
    program: str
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
            program = wait.system.program
            return tuple(
                Input(node.role, program(node.role).name, node.collection.name) for node in nodes
            )

        rule = wait.question.unit.rule
        event = next((wait.survey.name(id) for id in wait.events if not wait.has_cycle), "")
        undeclared = inputs((*wait.undeclared_inputs, *wait.whole.undeclared_inputs))
        undeclared, endless = (*dict.fromkeys(undeclared),), inputs(wait.endless_inputs)
        awaited = tuple(one for one in endless if one in undeclared or not wait.is_final)
        return cls(rule.name, rule.span, event, wait.is_final, undeclared, awaited, wait.results)

    @property
    def is_meant(self) -> bool:
        return self.is_final or not self.undeclared


def guesses_about_ends(ends: Sequence[AwaitedEnd]) -> Iterator[Guess]:
    """Yield a guess for each role whose inputs must end, although nothing asks for that."""
    settled = {one for end in ends if end.is_final or end.event for one in end.undeclared}
    rules = {one: end.rule for end in reversed(ends) for one in end.undeclared}
    for (role, program), names in _by_class(one for one in rules if one not in settled).items():
        finite = Answer(
            assume_line_text("finite", names),
            f"a seal: no result until each client of {role} has inserted the end",
        )
        endless = Answer(
            assume_line_text("endless", names), "an order: results from the rows so far"
        )
        why = f"{rules[Input(role, program, names[0])]} needs all rows"
        yield Guess(role, program, f"do the rows of {', '.join(names)} end?", why, finite, endless)


def questions_about_ends(ends: Sequence[AwaitedEnd]) -> Iterator[Question]:
    """Yield a question for each event that waits for such an end, and for each endless wait."""
    for end in ends:
        if end.endless:
            names = ", ".join(one.name for one in end.endless)
            text = f"this rule waits for the end of {names}, but a line says that none comes"
            fix = "remove `final=True`" if end.is_final else "let the rule read a table of its own"
            yield Question("end", text, end.span, f'{fix}, or remove the line "endless"')
        elif end.event and not end.is_meant:
            classes = _by_class(end.undeclared)
            names = ", ".join(one.name for one in end.undeclared)
            text = (
                f"each row of {end.event} waits until all clients have ended {names}, and no line "
                "says that they will"
            )
            (_, program), first = next(iter(classes.items()))
            fix = (
                f"to take it with the rows so far, write `{assume_line_text('endless', first)}` "
                f"into class {program}"
            )
            yield Question("end", text, end.span, fix, (assume_line_text("finite", first),))


def _by_class(inputs: Iterable[Input]) -> dict[tuple[str, str], list[str]]:
    names: dict[tuple[str, str], list[str]] = {}
    for role, program, name in inputs:
        names.setdefault((role, program), []).append(name)
    return names
