"""A node votes as the author has written it down, and a transaction is what the line says."""

from collections.abc import Iterator, Sequence, Set
from itertools import product

from bloomish import ir
from bloomish.analysis.audit.ledger_checks import PLANNER_FAULT
from bloomish.analysis.audit.mechanisms import Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import WILDCARD, Test, exclude_each_other
from bloomish.analysis.audit.unconditional_effects import (
    conditions_of,
    key_lookups_of,
    one_happens,
    one_holds,
)
from bloomish.analysis.audit.write_commutativity import has_values
from bloomish.ir.channel_refusals import matches_of
from bloomish.ir.walk import atoms_of


def refusals_of(rules: Rules, arrival: Arrival) -> list[Effect]:
    """Return the ways in which the `refuse` rules of a channel match one of its rows."""
    if arrival.kind != "channel":
        return []
    view = rules.names.get((arrival.role, matches_of(rules.declared[arrival.name].name)), "")
    return arrival.derived.get(view, [])


def accepted_effects(rules: Rules, arrival: Arrival) -> list[Effect]:
    """Return the effects that need a row which no `refuse` rule matches."""
    views = {refusal.head for refusal in refusals_of(rules, arrival)}
    return [
        effect
        for effect in arrival.effects
        if not views or any(test.collection in views for test in effect.tests)
        if all(test.negated for test in effect.tests if test.collection in views)
    ]


def required_effects(mechanisms: Mechanisms, arrival: Arrival) -> list[list[Effect]]:
    """Return groups of effects.  A part that commits must have one effect of each group."""

    def named_by(kind: str) -> set[str]:
        lines = (line.names for line in mechanisms.lines(kind) if line.role == arrival.role)
        return set[str]().union(*lines)

    effects = accepted_effects(mechanisms.rules, arrival)
    if deciding := [effect for effect in effects if effect.head in named_by("decides")]:
        return [deciding]
    optional = named_by("optional")
    return _by_row(mechanisms.rules, arrival, [one for one in effects if one.head not in optional])


def _by_row(rules: Rules, arrival: Arrival, effects: Sequence[Effect]) -> list[list[Effect]]:
    """Group some effects by their collection, and by the key of the row if a table has one."""
    groups: dict[object, list[Effect]] = {}
    for effect in effects:
        has_key = effect in arrival.writes and has_values(rules, effect.head)
        groups.setdefault((effect.head, has_key and rules.key_of(effect)), []).append(effect)
    return [*groups.values()]


def _hidden_refusals(rules: Rules, arrival: Arrival, voters: Sequence[Effect]) -> Iterator[Need]:
    """Yield an open need if one row of a table earns a yes, although another stays as it is."""
    for voter, others in product(voters, _by_row(rules, arrival, voters)):
        if voter.head == others[0].head and voter not in others:
            if all(exclude_each_other(voter.tests, other.tests) for other in others):
                continue
            lookups = (key_lookups_of(rules, one) for one in others if key_lookups_of(rules, voter))
            if not one_happens(rules, others, set(voter.tests).union(*lookups)):
                name = rules.declared[voter.head].name
                what = f"{arrival.role} must vote no if {arrival.name} does not change {name}"
                fix = "give the row that changes in any case a table of its own"
                yield Need("transaction", what, others[0].rule.span, fix)


def vote_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the needs that each yes has its effects, and that only the author's word is a no."""
    rules = mechanisms.rules
    refusals = refusals_of(rules, arrival)
    voters = [effect for effect in arrival.effects if mechanisms.is_voted_on(arrival, effect)]
    if refusals:
        yield Need(
            "transaction",
            f"{arrival.role} must vote no exactly if a `refuse` rule of {arrival.name} matches",
            refusals[0].rule.span,
            PLANNER_FAULT,
            "the vote" if _decide_the_vote(mechanisms, arrival, refusals) else "",
        )
    for voter in voters:
        if not mechanisms.line_about(voter.head, "decides"):
            what = f"no line lets {voter.head} decide the vote on {arrival.name}"
            yield Need("transaction", what, voter.rule.span, PLANNER_FAULT)
    refused = [case for one in refusals for case in _cases(arrival, conditions_of(rules, one))]
    views = {refusal.head for refusal in refusals}
    for group in required_effects(mechanisms, arrival):
        yield from _hidden_refusals(rules, arrival, group)
        tests = ({*conditions_of(rules, effect)} for effect in group)
        own = ({test for test in one if test.collection not in views} for one in tests)
        met_by = ""
        if one_holds([*refused, *(case for one in own for case in _cases(arrival, one))]):
            met_by = "the rules"
        elif voters and {*voters} <= {*group} and not mechanisms.always_votes_yes(arrival):
            met_by = "the vote"
        name = rules.declared[group[0].head].name
        yield Need(
            "transaction",
            f"each row of {arrival.name} must be refused, or change {group[0].head}",
            group[0].rule.span,
            f'write `assume("decides", {name})` or `assume("optional", {name})`, or a `refuse` '
            "rule for each case in which this rule does not apply",
            met_by,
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
    program = mechanisms.programs[arrival.role]

    def needs_no_match(rule: ir.Rule, heads: Set[str], above: Set[str]) -> bool:
        def is_behind(view: str) -> bool:
            makers = [one for one in program.rules if one.head == view and view not in above]
            return bool(makers) and all(
                needs_no_match(one, heads, {view, *above}) for one in makers
            )

        return any(
            atom.collection in heads
            if atom.negated
            else ".tried_" in atom.collection and is_behind(atom.collection)
            for atom in atoms_of(rule)
        )

    return (
        bool(votes)
        and not mechanisms.always_votes_yes(arrival)
        and all(needs_no_match(vote, heads, set()) for vote, heads in product(votes, tried))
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
