"""What a commit needs if the author has said when a part is refused, or what one transaction is."""

from collections.abc import Iterator, Sequence, Set
from itertools import product

from bloomish import ir
from bloomish.analysis.audit.ledger_checks import PLANNER_FAULT
from bloomish.analysis.audit.mechanisms import Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import WILDCARD, Test
from bloomish.analysis.audit.unconditional_effects import conditions_of, one_holds
from bloomish.ir.channel_refusals import matches_of
from bloomish.ir.walk import atoms_of


def refusals_of(rules: Rules, arrival: Arrival) -> list[Effect]:
    """Return the ways in which the `refuse` rules of a channel match one of its rows."""
    if arrival.kind != "channel":
        return []
    view = rules.names.get((arrival.role, matches_of(rules.declared[arrival.name].name)), "")
    return arrival.derived.get(view, [])


def accepted_writes(rules: Rules, arrival: Arrival) -> list[Effect]:
    """Return the writes that need a row which no `refuse` rule matches."""
    views = {refusal.head for refusal in refusals_of(rules, arrival)}
    return [
        write
        for write in arrival.writes
        if any(test.collection in views for test in write.tests)
        if all(test.negated for test in write.tests if test.collection in views)
    ]


def refusal_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the needs that the `refuse` rules decide the vote, and that each yes has its writes."""
    rules = mechanisms.rules
    refusals = refusals_of(rules, arrival)
    yield Need(
        "transaction",
        f"{arrival.role} must vote no exactly if a `refuse` rule of {arrival.name} matches",
        refusals[0].rule.span,
        PLANNER_FAULT,
        "the vote" if _decide_the_vote(mechanisms, arrival, refusals) else "",
    )
    writes = accepted_writes(rules, arrival)
    decides = (line.names for line in mechanisms.lines("decides"))
    named = {write.head for write in writes} & set[str]().union(*decides)
    refused = [case for one in refusals for case in _cases(arrival, conditions_of(rules, one))]
    for write in writes:
        if named and write.head not in named:
            continue
        cases = [
            case
            for other in writes
            if other.head in (named or {write.head})
            for tests in (conditions_of(rules, other),)
            for case in _cases(
                arrival, {one for one in tests if one.collection != refusals[0].head}
            )
        ]
        yield Need(
            "transaction",
            f"each row of {arrival.name} must be refused, or change {write.head}",
            write.rule.span,
            "write a `refuse` rule for each case in which this rule does not apply",
            "the rules" if one_holds([*refused, *cases]) else "",
        )


def _decide_the_vote(mechanisms: Mechanisms, arrival: Arrival, refusals: Sequence[Effect]) -> bool:
    """Return whether a node tries each `refuse` rule, and votes yes only if none has matched."""
    tried = [
        {copy.head for copy in mechanisms.copies_of(arrival.role, refusal.rule)}
        for refusal in refusals
    ]
    votes = [
        copy
        for effect in (*arrival.effects, *refusals)
        for rule in effect.rules
        for copy in mechanisms.copies_of(arrival.role, rule)
        if copy.head.endswith(".can")
    ]
    return (
        bool(votes)
        and not mechanisms.always_votes_yes(arrival)
        and all(
            any(atom.negated and atom.collection in heads for atom in atoms_of(vote))
            for vote, heads in product(votes, tried)
        )
    )


def _cases(arrival: Arrival, tests: Set[Test]) -> list[set[Test]]:
    """Return the ways to pass some tests, without those that ask for no row in a view of the row.

    A view lacks the row if one test of each of its rules fails.
    """
    cases = [set[Test]()]
    for test in tests:
        makers = [
            effect
            for effect in arrival.derived.get(test.collection, ())
            if test.negated
            and all(
                one in (WILDCARD, other) for one, other in zip(test.terms, effect.row, strict=True)
            )
        ]
        if not makers or len(makers) < len(arrival.derived[test.collection]):
            cases = [case | {test} for case in cases]
            continue
        for maker in makers:
            failing = [one for one in maker.tests if one.collection not in arrival.derived]
            cases = [
                case | {one._replace(negated=not one.negated)} for case in cases for one in failing
            ]
    return cases


def division_needs(mechanisms: Mechanisms, part: Message) -> Iterator[Need]:
    """Yield the need that the rows with different values of `per` are in different transactions."""
    if not (part.cause and part.send):
        return
    columns = [column.name for column in mechanisms.rules.declared[part.name].columns]
    copies = mechanisms.copies_of(part.cause.role, part.send.rule)
    heads = [copy.args for copy in copies if ".sent_" in copy.head]
    for line in mechanisms.lines("together"):
        for name in line.per if part.name in line.names else ():
            is_divided = bool(heads) and all(
                isinstance(tag, ir.TupleExpr) and row[columns.index(name)] in tag.items
                for tag, *row in heads
            )
            what = f"the rows of {part.name} must have a transaction for each {name}"
            yield Need("transaction", what, part.span, PLANNER_FAULT, str(line) * is_divided)
