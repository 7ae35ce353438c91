"""Where a vote may not do what the author means.

`message_effects.py` says what a node votes on.
"""

from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.commit.part_conflicts import LockedColumns, conflicts_of
from bloomish.analysis.coordination.facts.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.facts.effect_conditions import excludes_all
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_name_of
from bloomish.analysis.coordination.intent.intent_guesses import source_names
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.coordination.plan.coordination_plan import Answer, Guess
from bloomish.ir.text import expr_text


def guesses_about_votes(transactions: TransactionAnalysis, committed: Set[str]) -> Iterator[Guess]:
    """Yield a guess for each role at which one effect of a part may hold without another.

    The rules do not show which effect matters.  If a debit also counts attempts, the effect with
    the condition must decide.  If a credit also updates a highest amount, the one without must.
    """
    guarantees = transactions.channel_guarantees
    doubts: dict[str, list[_PartialEffect]] = {}
    for role, effects, name, entry in _voting_entries(guarantees, committed):
        pairs = (
            [*effects.independent_effect_pairs(name)]
            if entry in transactions.transaction_channels.channels
            else []
        )
        if pairs:
            # Propose a rule that tests only the row which it overwrites, as a debit does.
            guarded, other = max(pairs, key=lambda pair: effects.reads_only_replaced_row(pair[0]))
            tables = [rule.head for rule in effects.effect_rules_of(name)]
            doubts.setdefault(role, []).append(_PartialEffect(name, tables, guarded, other))
    for role, found in doubts.items():
        yield _vote_guess(role, guarantees.system.program(role), found)


class _PartialEffect(NamedTuple):
    """The part `entry` changes some `tables`, and `other` may apply although `guarded` does not."""

    entry: str
    tables: Sequence[str]
    guarded: ir.Rule
    other: ir.Rule


def _vote_guess(role: str, program: ir.Program, doubts: Sequence[_PartialEffect]) -> Guess:
    declared = {
        collection.name: source_name_of(program, collection) for collection in program.collections
    }

    def names(collections: Iterable[str]) -> list[str]:
        return [declared[name] for name in dict.fromkeys(collections)]

    every = names(table for doubt in doubts for table in doubt.tables)
    guarded = names(doubt.guarded.head for doubt in doubts)
    first = doubts[0]
    return Guess(
        role,
        program.name,
        f"which tables must {' and '.join(names(doubt.entry for doubt in doubts))} change, for "
        f"{role} to vote yes?",
        f"{first.other.name} may apply although {first.guarded.name} does not. Name the tables "
        "whose change is the purpose of the message",
        Answer(
            assume_line_text("decides", every),
            f"any of them: the transaction commits even if {first.guarded.name} does not apply",
        ),
        Answer(
            assume_line_text("decides", guarded),
            f"the transaction aborts unless {first.guarded.name} applies",
        ),
    )


def recorded_outcome_warnings(
    transactions: TransactionAnalysis, committed: Set[str]
) -> Iterator[str]:
    """Yield a warning for each part that writes one of two words, both of which count as a yes."""
    guarantees = transactions.channel_guarantees
    for role, effects, name, entry in _voting_entries(guarantees, committed):
        if entry not in transactions.transaction_channels.channels:
            continue
        voting = effects.vote_rules_of(name)
        writes = [
            write
            for write in guarantees.effects.arrivals[role, entry].writes
            if write.unit.rule in voting
            if write.unit.rule.head not in effects.declared_vote_tables
        ]
        for first, second in combinations(writes, 2):
            words = [
                " or ".join(map(expr_text, pair))
                for pair in zip(first.args, second.args, strict=False)
                if all(map(_is_word, pair)) and pair[0] != pair[1]
            ]
            if first.head is not second.head or not words:
                continue
            if excludes_all(guarantees.effects, first, [second]):
                channel, table = source_names(guarantees.system, role, [entry, first.head.id])
                yield (
                    f"{role} votes yes for {entry}, whether it writes {words[0]} into {table}: say "
                    f'which is a refusal, with `{channel}.refuse("reason") <= ...`, or write '
                    f"`{assume_line_text('decides', [table])}` if both may commit"
                )
                break


def _is_word(value: ir.HeadArg) -> bool:
    return isinstance(value, ir.Const) and isinstance(value.value, str | bool)


def conflicting_part_warnings(
    transactions: TransactionAnalysis, locks: LockedColumns
) -> Iterator[str]:
    """Yield a warning for each transaction whose own parts are in each other's way."""
    for group in transactions.transaction_candidates:
        conflicts = conflicts_of(transactions, group, locks)
        if not (group.is_transaction and locks.keys() >= {*group.collections}):
            continue
        if found := next((conflict for conflict in conflicts if conflict.is_certain), None):
            names = " and ".join(dict.fromkeys((found.first.arrival, found.second.arrival)))
            where = f"one row of {found.subject}" if found.subject else "one lock"
            yield (
                f"a transaction always aborts if two of its rows of {names} need {where} at "
                f"{found.first.role}: send one row for each key, with the total of its amounts"
            )


def diverging_copy_warnings(guarantees: ChannelGuarantees, committed: Set[str]) -> Iterator[str]:
    """Yield a warning for each table of copies that a refused part changes.

    Only the nodes that have refused a part take it, and they take it without a lock.
    """
    for role, effects, name, entry in _voting_entries(guarantees, committed):
        is_spread = guarantees.message_paths.is_spread(role, entry)
        if not is_spread:
            continue
        for rule in effects.rules_despite_refusal(name):
            if (
                guarantees.stated.declared_kind(
                    table := guarantees.system.collection_id(role, rule.head)
                )
                == "copies"
            ):
                yield (
                    f"{rule.name} changes {table} also if {role} refuses {entry}, so its copies "
                    f"may differ after an abort: give {rule.name} the conditions of the refusal"
                )


def _voting_entries(
    guarantees: ChannelGuarantees, committed: Set[str]
) -> Iterator[tuple[str, MessageEffects, str, str]]:
    """Yield each role that votes, its effects, and an entry's name in the role and in the graph."""
    system = guarantees.system
    if not committed:
        return
    for role in system.roles:
        program = system.program(role)
        ids = {
            collection.name: system.collection_id(role, collection.name)
            for collection in program.collections
        }
        voted = [
            name
            for name, id in ids.items()
            if id in committed and guarantees.message_paths.visits_at_role(role, [id])
        ]
        effects = MessageEffects(program, frozenset(voted))
        yield from ((role, effects, name, ids[name]) for name in voted)
