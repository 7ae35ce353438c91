"""What the ledger says about the votes of transactions, and about final results."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination import ledger
from bloomish.analysis.coordination.commit.message_effects import MessageEffects
from bloomish.analysis.coordination.declared_intent import assume_line_text
from bloomish.analysis.coordination.ledger import LedgerEntry
from bloomish.analysis.coordination.mechanisms.atomic_commit import AtomicCommit
from bloomish.analysis.coordination.mechanisms.queues_and_logs import Order
from bloomish.analysis.coordination.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.subtraction.effects import Arrival, Effect
from bloomish.analysis.streams.batch_equivalent import holds_results_of_a_wait
from bloomish.ir.walk import mentions, walk_expressions


def voters(attempt: PlanAttempt) -> list[Arrival]:
    """Return the arrivals that are parts of transactions, or that a commit takes like parts."""
    commits = attempt.insertions_of(AtomicCommit)
    uncommitted = attempt.transactions.transaction_channels.channels - attempt.entries_of(
        AtomicCommit
    )
    return [
        part
        for part in attempt.channel_guarantees.effects.arrivals.values()
        if part.id in uncommitted
        or any(part.id in commit.entries and part.role in commit.taking_roles for commit in commits)
    ]


def deciding_writes(attempt: PlanAttempt, part: Arrival) -> list[Effect]:
    """Return the writes of which one must happen, for a node to vote yes."""
    effects, name = _message_effects(attempt, part)
    rules = effects.effect_rules_of(name)
    return [write for write in part.writes if write.unit.rule in rules]


def _message_effects(attempt: PlanAttempt, part: Arrival) -> tuple[MessageEffects, str]:
    system = attempt.channel_guarantees.system
    program = system.program(part.role)
    ids = {system.collection_id(part.role, one.name): one.name for one in program.collections}
    names = (ids[one.id] for one in voters(attempt) if one.role == part.role)
    return MessageEffects(program, frozenset(names)), ids[part.id]


def vote_entries(attempt: PlanAttempt) -> Iterator[LedgerEntry]:
    committed = attempt.entries_of(AtomicCommit)
    for part in voters(attempt):
        entry = LedgerEntry("vote", part.id, ledger.COMMIT, role=part.role)
        if part.id in committed:
            yield from _entries_of_vote(attempt, part, entry)
        elif any(map(_computes, part.effects)):
            reason = "a part whose `int` overflows is rejected alone"
            entry = replace(entry, mechanism="no commit", basis="exception", reason=reason)
            yield replace(entry, exception="overflow")
        else:
            yield replace(entry, mechanism="no commit", basis="proved", reason="never refused")


def _entries_of_vote(
    attempt: PlanAttempt, part: Arrival, entry: LedgerEntry
) -> Iterator[LedgerEntry]:
    deciding = deciding_writes(attempt, part)
    tables = [*dict.fromkeys(write.head.collection.name for write in deciding)]
    rules = " or ".join(dict.fromkeys(write.unit.rule.name for write in deciding))
    unless = f"unless {rules} applies, or " if rules else "only "
    yield replace(entry, reason=f"refused {unless}if its tick would fail")
    exception = replace(entry, basis="exception")
    covered = [{*write.body} for write in deciding]
    others = (write for write in part.writes if {*write.body} not in covered)
    if recorded := [*dict.fromkeys(write.head.collection.name for write in others)]:
        reason = f"the vote does not cover {', '.join(recorded)}, which a refused part may change"
        line = assume_line_text("decides", recorded)
        yield replace(exception, reason=reason, exception="recorded", otherwise=line)
    if any(map(_hides_a_choice, deciding)):
        reason = f"a part commits whatever a function or a `when` computes for {', '.join(tables)}"
        yield replace(exception, reason=reason, exception="computed")
    looking_up = {write.head.id for write in deciding if write.head.id in write.reads}
    if len(tables) > 1 and len(looking_up) > 1:
        reason = f"a part commits even if it finds its key in only one of {', '.join(tables)}"
        yield replace(exception, reason=reason, exception="second table")


def _hides_a_choice(write: Effect) -> bool:
    """Return whether an update may keep the old value, by a test that is no condition."""
    values = (write.args[at] for at in write.head.plain_value_columns if write.op == "<+-")
    return any(mentions(value, ir.When, ir.Call) for value in values)


def _computes(effect: Effect) -> bool:
    parts = (part for value in (*effect.args, *effect.body) for part in walk_expressions(value))
    return any(isinstance(part, ir.Binary) and part.op in ("+", "-", "*") for part in parts)


def final_output_entries(attempt: PlanAttempt) -> Iterator[LedgerEntry]:
    """Yield an exception for each final output whose rows depend on which arrival came first."""
    effects = attempt.channel_guarantees.effects
    system = effects.system
    ordered = attempt.entries_of(Order) | attempt.entries_of(AtomicCommit)
    taking_turns = [
        effect.head.id
        for arrival in effects.arrivals.values()
        if arrival.id in ordered
        for effect in arrival.effects
        if effect.reads or effect.op == "<+-"
    ]
    for id in sorted(system.downstream_collections(taking_turns)):
        if system.nodes[id].collection.final:
            reason = "its rows depend on the order in which messages take turns"
            yield LedgerEntry("table", id, "final", "exception", reason, exception="turns")


def deleted_result_entries(attempt: PlanAttempt) -> Iterator[LedgerEntry]:
    """Yield an exception for each table that a waiting rule fills, and another rule deletes from.

    The written rule would bring a deleted row back in the next tick.  The waiting rule does not.
    """
    system = attempt.result.inference.system
    for id in sorted({unit.head for unit in system.units if unit.op == "<-"}):
        sources = (use.node for unit in system.producers[id] for use in unit.positives)
        if any(holds_results_of_a_wait(system.nodes[one].collection) for one in sources):
            reason = (
                "a waiting rule adds each row once, so a deletion before that has no effect, "
                "and a deletion after that is for good"
            )
            yield LedgerEntry("table", id, ledger.WAIT, "exception", reason, exception="added once")
