"""The questions about transactions: which messages are one, and what decides their votes."""

from collections.abc import Iterator, Mapping, Sequence, Set

from bloomish import ir
from bloomish.analysis.coordination.facts.effect_properties import bound_by
from bloomish.analysis.coordination.facts.effects import Effect
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_names
from bloomish.analysis.coordination.intent.fan_out import fan_outs
from bloomish.analysis.coordination.intent.transaction_detection import (
    MissingLine,
    Transaction,
    TransactionAnalysis,
)
from bloomish.analysis.coordination.plan.ledger import Answer, Question, QuestionKind
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.walk import walk_expressions

TOGETHER = (
    "they take effect at all their nodes or at none. That costs a two-phase commit: two round "
    "trips, and it waits while one of these nodes is down"
)
APART = "each takes effect on its own, even if another does not. That needs no commit"

Answers = dict[str, str]
"""Each line that answers a question, with what it means.  The plan goes on with the first."""


def about_lines(transactions: TransactionAnalysis) -> Iterator[Question]:
    """Ask whether some messages are `together` or `apart`."""
    for line in transactions.missing_lines:
        yield _line_question(transactions, line)


def _line_question(transactions: TransactionAnalysis, line: MissingLine) -> Question:
    system, role = transactions.system, line.cause.role
    names = source_names(system, role, line.collections)
    answers = {assume_line_text("together", names): TOGETHER}
    for group in transactions.groups:
        if group.cause is line.cause and _is_one_firing(transactions, group):
            answers = _divisions(transactions, group)
    answers[assume_line_text("apart", names)] = APART
    trigger = system.nodes[line.cause.arrival].collection.name
    text = (
        f"one row of {trigger} reaches several nodes, and {line.why}. Do the rows of "
        f"{' and '.join(line.collections)} belong together?"
    )
    sender = next(one.sender for one in line.visits if one.sender and one is not line.cause)
    return _choice("transaction", text, sender.rule.span, system, role, answers)


def _choice(
    kind: QuestionKind, text: str, span: ir.Span, system: AnalysisGraph, role: str, answers: Answers
) -> Question:
    choices = (Answer(*answer) for answer in answers.items())
    return Question.between(kind, text, span, role, system.program(role), *choices)


def about_firings(transactions: TransactionAnalysis, committed: Set[str]) -> Iterator[Question]:
    """Ask whether all rows that a timer sends from a table are one transaction."""
    divided = transactions.channel_guarantees.stated.per
    for group in transactions.groups:
        channels = {part.arrival for part in group.parts}
        if group.is_stated and channels <= committed and channels.isdisjoint(divided):
            if _is_one_firing(transactions, group) and (sender := group.parts[0].sender):
                timer = transactions.system.nodes[group.cause.arrival].collection.name
                text = f"are all rows of one firing of {timer} one transaction?"
                answers = _divisions(transactions, group)
                system, role = transactions.system, group.cause.role
                yield _choice("transaction", text, sender.rule.span, system, role, answers)


def _divisions(transactions: TransactionAnalysis, group: Transaction) -> Answers:
    """Return a line for all rows of a firing, and one for each value of a column that they have."""
    system = transactions.system
    names = source_names(system, group.cause.role, group.collections)
    first, *others = (
        [
            column.name
            for column, term in zip(system.nodes[part.arrival].columns, part.row, strict=True)
            if term.is_multi_valued and term != part.at
        ]
        for part in group.parts
    )
    whole = f"a refusal of one row aborts all rows of the firing, so {TOGETHER}"
    answers = {assume_line_text("together", [*names, "per=()"]): whole}
    for name in [name for name in first if all(name in columns for columns in others)][:1]:
        answers[assume_line_text("together", [*names, f'per="{name}"'])] = (
            f"each {name} has a commit of its own. Any column that all these channels have will do"
        )
    return answers


def _is_one_firing(transactions: TransactionAnalysis, group: Transaction) -> bool:
    """Return whether a timer causes a part for each row of a table, all in one transaction.

    If several rules send from one view, each row of that view is a transaction.
    """
    system = transactions.system
    role = group.cause.role
    if system.nodes[group.cause.arrival].kind != "periodic" or any(
        one.table for one in group.parts
    ):
        return False
    wires = {system.nodes[part.arrival].collection.wire for part in group.parts}
    first, *others = fan_outs(role, system.program(role), wires)
    is_view = system.nodes[system.collection_id(role, first.trigger)].kind != "periodic"
    if is_view and first.messages[1:] and not others:
        return False
    return any(term.contains_kind("some") for part in group.parts for term in part.row[1:])


def about_votes(transactions: TransactionAnalysis) -> Iterator[Question]:
    """Ask whether an effect that a part may lack decides the vote."""
    system, votes = transactions.system, transactions.votes
    alike: dict[tuple[str, str], dict[str, list[Effect]]] = {}
    for (role, part), effects in votes.unanswered.items():
        alike.setdefault((role, effects[0].head.id), {})[part] = effects
    for (role, _), by_part in alike.items():
        yield _vote_question(system, role, by_part)
    optional = transactions.channel_guarantees.stated.optional
    for visit in (visit for group in transactions.groups for visit in group.visits):
        for write in votes.effects_of(visit.role, visit.arrival):
            if _may_keep_its_value(write) and (visit.role, write.head.id) not in optional:
                yield _kept_value_question(transactions, visit.arrival, write)


def _vote_question(
    system: AnalysisGraph, role: str, by_part: Mapping[str, Sequence[Effect]]
) -> Question:
    effects = [effect for own in by_part.values() for effect in own]

    def names(some: Sequence[Effect]) -> list[str]:
        return source_names(system, role, dict.fromkeys(effect.head.id for effect in some))

    answers = {
        assume_line_text("decides", [name]): f"{role} votes no unless the part changes {name}, "
        "whatever else it does. The transaction then aborts at all nodes"
        for name in names([effect for effect in effects if effect.is_write] or effects)
    }
    answers[assume_line_text("optional", names(effects))] = (
        "the transaction commits even if that does not happen"
    )
    text = (
        f"a row of {' or '.join(by_part)} may not change {' or '.join(names(effects))}, because of "
        "a condition or a lookup that no `refuse` rule covers. Must its transaction abort then?"
    )
    return _choice("vote", text, effects[0].unit.rule.span, system, role, answers)


def _kept_value_question(transactions: TransactionAnalysis, part: str, write: Effect) -> Question:
    role, table = write.unit.role, write.head.id
    text = (
        f"this write may leave {table} as it is, or change it only in part, but the transaction of "
        f"{part} still commits"
    )
    fix = "make the test a condition of the rule. If both cases may commit, write two rules"
    line = assume_line_text("optional", source_names(transactions.system, role, [table]))
    decides = (role, table) in transactions.channel_guarantees.stated.deciding
    return Question("vote", text, write.unit.rule.span, fix, () if decides else (line,), role)


def _may_keep_its_value(write: Effect) -> bool:
    """Return whether a conditional value decides how an update changes what it has read."""
    table = write.head.id
    changed = [
        write.args[place]
        for place in write.head.plain_value_columns
        if write.args[place] != ir.Var(f"{table}#{place}")
    ]

    def is_conditional(value: ir.HeadArg) -> bool:
        choices = (part for part in walk_expressions(value) if isinstance(part, ir.When))
        return any(bound_by(table, choice) for choice in choices)

    is_maximum = all(map(_is_plain_or_extreme, changed))
    return write.op == "<+-" and any(map(is_conditional, changed)) and not is_maximum


def _is_plain_or_extreme(value: ir.HeadArg) -> bool:
    """Return whether a value is no `when`, or only keeps the greater or lesser of two variables."""
    match value:
        case ir.When(ir.Binary("<", ir.Var() as left, ir.Var() as right), then, otherwise):
            return {left, right} == {then, otherwise}
    return not any(isinstance(part, ir.When) for part in walk_expressions(value))
