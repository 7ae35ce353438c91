"""What the ledger says about the votes of transactions, and about final results."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.commit.part_conflicts import conflicts_of
from bloomish.analysis.coordination.facts.effect_conditions import one_always_happens
from bloomish.analysis.coordination.facts.effects import Arrival, Effect
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.ledger import LedgerEntry
from bloomish.analysis.coordination.plan.plan_in_progress import PlanAttempt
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
    effects, name = message_effects(attempt, part)
    rules = effects.effect_rules_of(name)
    return [write for write in part.writes if write.unit.rule in rules]


def message_effects(attempt: PlanAttempt, part: Arrival) -> tuple[MessageEffects, str]:
    """Return the effects of all parts at a role, with the name that the role has for one."""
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
            yield replace(entry, reason=_vote_in_words(attempt, part))
        elif any(map(_computes, part.effects)):
            reason = "a part whose `int` overflows is rejected alone"
            entry = replace(entry, mechanism="no commit", basis="exception", reason=reason)
            yield replace(entry, exception="overflow")
        else:
            yield replace(entry, mechanism="no commit", basis="proved", reason="never refused")


def _vote_in_words(attempt: PlanAttempt, part: Arrival) -> str:
    """Say when a node votes no, and what a yes does not promise."""
    effects, name = message_effects(attempt, part)
    deciding = deciding_writes(attempt, part)
    cases = ["if its tick would fail"]
    if _may_meet_another_part(attempt, part):
        cases.insert(0, "if two parts of one transaction need the same row")
    if refusing := effects.refuse_rules_of(name):
        rules = " or ".join(rule.name for rule in refusing)
        return f"{part.role} votes no if {rules} matches, or {', or '.join(cases)}"
    if not deciding or one_always_happens(
        attempt.channel_guarantees.effects, deciding, finds_rows=False
    ):
        text = f"{part.role} refuses no row. It votes no only {', or '.join(cases)}"
    else:
        rules = " or ".join(dict.fromkeys(write.unit.rule.name for write in deciding))
        text = f"{part.role} votes no unless {rules} applies, or {', or '.join(cases)}"
    return ". ".join((text, *_gaps_of_vote(part, deciding)))


def _may_meet_another_part(attempt: PlanAttempt, part: Arrival) -> bool:
    transactions = attempt.transactions
    return any(
        (visit.role, visit.arrival) == (part.role, part.id)
        for commit in attempt.insertions_of(AtomicCommit)
        for group in transactions.transaction_candidates
        if group.is_transaction
        for conflict in conflicts_of(transactions, group, commit.locked_columns)
        for visit in (conflict.first, conflict.second)
    )


def _gaps_of_vote(part: Arrival, deciding: Sequence[Effect]) -> Iterator[str]:
    """Yield each way in which the writes of a part may differ from an inferred vote."""
    tables = ", ".join(dict.fromkeys(write.head.collection.name for write in deciding))
    covered = [{*write.body} for write in deciding]
    others = (write for write in part.writes if {*write.body} not in covered)
    if recorded := ", ".join(dict.fromkeys(write.head.collection.name for write in others)):
        yield f"The vote does not cover {recorded}, which a refused part may change"
    if any(map(_hides_a_choice, deciding)):
        yield f"A part commits whatever a function or a `when` computes for {tables}"
    if len({write.head.id for write in deciding if write.head.id in write.reads}) > 1:
        yield f"A part commits even if it finds its key in only one of {tables}"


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
