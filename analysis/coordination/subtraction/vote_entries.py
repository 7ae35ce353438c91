"""What the ledger says about the votes of transactions, and about final results."""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.facts.effects import Arrival
from bloomish.analysis.coordination.intent.votes import effects_of_arrival
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.ledger import LedgerEntry
from bloomish.analysis.streams.batch_equivalent import holds_results_of_a_wait
from bloomish.ir.walk import mentions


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


def vote_entries(attempt: PlanAttempt) -> Iterator[LedgerEntry]:
    committed = attempt.entries_of(AtomicCommit)
    for part in voters(attempt):
        entry = LedgerEntry("vote", part.id, ledger.COMMIT, role=part.role)
        if part.id in committed:
            yield replace(entry, reason=_vote_in_words(attempt, part) + _hidden_choices(part))
        else:
            yield replace(entry, mechanism="no commit", basis="proved", reason="never refused")


def _vote_in_words(attempt: PlanAttempt, part: Arrival) -> str:
    """Say when a node votes no, and what a yes does not promise."""
    votes = attempt.transactions.votes
    effects, name = effects_of_arrival(attempt.transactions.system, part.role, part.id)
    cases = [f"if {rule.name} matches" for rule in effects.refuse_rules_of(name)]
    deciding = votes.deciding(part.role, part.id)
    if rules := " or ".join(dict.fromkeys(effect.unit.rule.name for effect in deciding)):
        cases.append(f"unless {rules} applies")
    if not cases:
        return f"{part.role} refuses no row. It votes no only if its tick would fail"
    text = f"{part.role} votes no {', '.join(cases)}, or if its tick would fail"
    others = dict.fromkeys(
        write.head.collection.name
        for write in votes.effects_of(part.role, part.id)
        if deciding and write.is_write
        if not any({*effect.body} <= {*write.body} for effect in deciding)
    )
    return f"{text}. A refused part may still change {', '.join(others)}" if others else text


def _hidden_choices(part: Arrival) -> str:
    """Name the tables whose update may keep the old value, by a test that is no condition."""
    tables = ", ".join(
        dict.fromkeys(
            write.head.collection.name
            for write in part.writes
            if write.op == "<+-" and any(mentions(arg, ir.When, ir.Call) for arg in write.args)
        )
    )
    return tables and f". A part commits whatever a function or a `when` computes for {tables}"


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
