"""The questions about transactions: a yes without its write, and a reply that a commit swallows."""

from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import permutations, product

from bloomish import ir
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.commit.vote_entries import (
    deciding_writes,
    message_effects,
    voters,
)
from bloomish.analysis.coordination.facts.effect_conditions import one_always_happens
from bloomish.analysis.coordination.facts.effect_properties import bound_by
from bloomish.analysis.coordination.facts.effects import Arrival, Effect
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.intent.intent_guesses import guess_about_messages, source_names
from bloomish.analysis.coordination.intent.transaction_detection import (
    TransactionAnalysis,
    TransactionCandidate,
)
from bloomish.analysis.coordination.plan.ledger import Question
from bloomish.analysis.coordination.plan.plan_in_progress import PlanAttempt
from bloomish.analysis.dependency_graph_queries import MONITORS, RuleNode, reachable_from
from bloomish.ir.channel_refusals import accepted_of
from bloomish.ir.walk import walk_expressions


def about_transactions(attempt: PlanAttempt) -> Iterator[Question]:
    transactions = attempt.transactions
    parts = transactions.transaction_channels.channels
    committed = attempt.entries_of(AtomicCommit)
    for part in voters(attempt):
        yield from _about_kept_values(parts, deciding_writes(attempt, part))
        if part.id in parts & committed:
            yield from _about_missed_writes(attempt, part)
            yield from _about_hidden_refusals(attempt, part)
    for group in transactions.transaction_candidates:
        if group.is_transaction and group.guessed and committed & {*group.collections}:
            yield from _about_awaited_replies(transactions, group)


def _about_missed_writes(attempt: PlanAttempt, part: Arrival) -> Iterator[Question]:
    """Ask about a write that may not happen, although no `refuse` rule matches."""
    effects = attempt.channel_guarantees.effects
    rules, name = message_effects(attempt, part)
    refusals = [
        effect
        for rule in rules.refuse_rules_of(name)
        for unit in effects.system.units_of_rule(part.role, rule.name)
        for effect in effects.effects_of(unit)
    ]
    if not refusals:
        return
    accepted = rules.writes_after(accepted_of(name))
    by_table: dict[str, list[Effect]] = {}
    for write in part.writes:
        if write.unit.rule in accepted:
            by_table.setdefault(write.head.id, []).append(write)

    def is_certain(tables: Iterable[str]) -> bool:
        writes = (write for table in tables for write in by_table[table])
        return one_always_happens(effects, (*refusals, *writes))

    declared = {effects.system.collection_id(part.role, one) for one in rules.declared_vote_tables}
    named = [table for table in by_table if table in declared]
    missed = [table for table in named or by_table if not is_certain(named or [table])]
    if not missed:
        return
    enough = [table for table in by_table if is_certain([table])] or [*by_table]
    line = assume_line_text("decides", source_names(effects.system, part.role, enough))
    (channel,) = source_names(effects.system, part.role, [part.id])
    for table in missed:
        text = (
            f"a row of {part.id} may pass its `refuse` rules, and still not change {table}, "
            "because this rule has a condition or looks up a row. The transaction then commits"
        )
        fix = f'refuse that case with `{channel}.refuse("reason") <= ...`, or drop the condition'
        lines = (line,) * (not named and is_certain(enough))
        yield Question("vote", text, by_table[table][0].unit.rule.span, fix, lines)


def _about_hidden_refusals(attempt: PlanAttempt, part: Arrival) -> Iterator[Question]:
    """Ask about a conditional write that another write hides from an inferred vote.

    A write that only keeps the greatest or least value is left to the guess `decides`.
    """
    system = attempt.channel_guarantees.system
    rules, name = message_effects(attempt, part)
    for guarded, other in rules.independent_effect_pairs(name):
        writes = [write for write in part.writes if write.head.collection.name == guarded.head]
        is_certain = one_always_happens(
            attempt.channel_guarantees.effects, writes, finds_rows=False
        )
        if is_certain or any(map(_keeps_an_extreme, writes)):
            continue
        channel, table, rest = source_names(
            system,
            part.role,
            [part.id, *(system.collection_id(part.role, rule.head) for rule in (guarded, other))],
        )
        text = (
            f"if this rule does not apply, {part.role} still votes yes for {part.id}, because it "
            f"changes {rest}"
        )
        fix = (
            f'say when the row is refused, with `{channel}.refuse("reason") <= ...`, or write '
            f"`{assume_line_text('decides', [table])}`"
        )
        yield Question("vote", text, guarded.span, fix, (assume_line_text("decides", [rest]),))
        return


def _keeps_an_extreme(write: Effect) -> bool:
    """Return whether an update writes a value because it is greater or less than the stored one."""
    table = write.head.id
    return write.op == "<+-" and any(
        {test.left, test.right} == {write.args[place], ir.Var(f"{table}#{place}")}
        for test in (literal.test for literal in write.body if isinstance(literal, ir.Condition))
        if isinstance(test, ir.Binary) and test.op in ("<", "<=", ">", ">=")
        for place in write.head.plain_value_columns
    )


def _about_awaited_replies(
    transactions: TransactionAnalysis, group: TransactionCandidate
) -> Iterator[Question]:
    """Ask about a rule that needs the reply to a refused part, and the reply to another part.

    That other part is aborted, so its node never replies.
    """
    for refused, aborted in product(filter(transactions.may_refuse, group.parts), group.parts):
        if refused is aborted and not any(term.is_multi_valued for term in refused.row):
            continue
        effects, name = transactions.effects(refused)
        despite = [
            visit
            for visit in refused.effects
            if visit.sender and not visit.table
            if all(
                effects.may_hold_without(visit.sender.rule, one)
                for one in effects.vote_rules_of(name)
            )
        ]
        replies = [_replies(group, sent) for sent in (despite, aborted.effects)]
        if waiting := _rule_for_both(transactions, group.cause.role, replies):
            guess = guess_about_messages(transactions.system, group)
            text = (
                f"this rule waits for the replies to {refused.arrival} and {aborted.arrival}. But "
                f"they are guessed to be a transaction, so if {refused.role} refuses its part, "
                f"{aborted.role} never replies"
            )
            fix = f"if your own rules handle a refusal, write `{guess.other.line}`"
            yield Question("reply", text, waiting.rule.span, fix, (guess.taken.line,))
            return


def _replies(group: TransactionCandidate, sent: Sequence[Visit]) -> set[str]:
    """Return the channels on which some messages, or their effects, return to the sender."""

    def onward(visit: Visit) -> Sequence[Visit]:
        return () if visit.role == group.cause.role else visit.effects

    return {one.arrival for one in reachable_from(sent, onward) if one.role == group.cause.role}


def _rule_for_both(
    transactions: TransactionAnalysis, role: str, replies: Sequence[Set[str]]
) -> RuleNode | None:
    """Return a rule of a role that joins or counts the rows of two kinds of replies."""
    system = transactions.system
    first, second = (
        system.downstream_collections(ids, lambda unit: unit.op not in ("<~", "<-"))
        for ids in replies
    )
    for unit in system.units:
        if unit.role == role and system.nodes[unit.head].kind not in MONITORS:
            read = [use.node for use in unit.positives]
            pairs = permutations(read * (2 if unit.aggregates else 1), 2)
            if any(one in first and other in second for one, other in pairs):
                return unit
    return None


def _about_kept_values(parts: Set[str], deciding: Iterable[Effect]) -> Iterator[Question]:
    """Ask about the writes that count as a yes, although they may keep the old value."""
    for write in deciding:
        if write.op == "<+-" and (channels := write.events & parts) and _may_keep_its_value(write):
            text = (
                f"this write may leave {write.head.id} as it is, or change it only in part, but "
                f"the transaction of {min(channels)} still commits"
            )
            fix = "make the test a condition of the rule. If both cases may commit, write two rules"
            yield Question("vote", text, write.unit.rule.span, fix)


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
    return any(map(is_conditional, changed)) and not is_maximum


def _is_plain_or_extreme(value: ir.HeadArg) -> bool:
    """Return whether a value is no `when`, or only keeps the greater or lesser of two variables."""
    match value:
        case ir.When(ir.Binary("<", ir.Var() as left, ir.Var() as right), then, otherwise):
            return {left, right} == {then, otherwise}
    return not any(isinstance(part, ir.When) for part in walk_expressions(value))
