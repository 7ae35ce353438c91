"""The guesses about transactions that change nothing in a plan, but that its author must see.

`transaction_detection.py` guesses which messages get a commit.  All other messages stay apart, and
all rows of one firing stay together.  Earlier releases did the same in silence, so these guesses do
not fail `--strict`.
"""

from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from itertools import permutations

from bloomish.analysis.coordination.commit.fan_out import fan_outs
from bloomish.analysis.coordination.facts.effect_conditions import (
    excludes_all,
    one_always_happens,
)
from bloomish.analysis.coordination.facts.effects import Effect
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.intent.intent_guesses import guess_about_messages, source_names
from bloomish.analysis.coordination.intent.transaction_detection import (
    TransactionAnalysis,
    TransactionCandidate,
)
from bloomish.analysis.coordination.order.log_placement import is_protocol_owned
from bloomish.analysis.coordination.plan.coordination_plan import Answer, Guess
from bloomish.analysis.dependency_graph_queries import reachable_from

Finding = Guess | str
"""A guess, or a warning that it is probably not what the author means."""


def about_separate_writes(
    transactions: TransactionAnalysis, committed: Set[str], printed: Sequence[Guess]
) -> Iterator[Finding]:
    """Guess `apart` wherever one row writes at two nodes, and one write has a condition."""
    if not transactions.system.closed:
        return
    settled = [
        {*group.collections}
        for group in transactions.transaction_candidates
        if group.is_stated
        or (group.is_transaction and not committed.isdisjoint(group.collections))
        or guess_about_messages(transactions.system, group) in printed
    ]
    lines = {guess.taken.line for guess in printed}
    for cause in transactions.channel_guarantees.message_paths.visits:
        pairs = [
            (first, second)
            for first, second in _writes_at_two_nodes(transactions, cause)
            if not any({first.arrival, second.arrival} <= names for names in settled)
            if not _is_answered(transactions, {first.arrival, second.arrival})
        ]
        if not pairs:
            continue
        visits = dict.fromkeys(visit for pair in pairs for visit in pair)
        parts = tuple(visit for visit in cause.effects if visit in visits)
        write = _conditional_writes(transactions, pairs[0][0])[0]
        why = f"one row writes at two nodes, and {write.unit.rule.name} has a condition"
        group = TransactionCandidate(cause, parts, cause in visits, False, why)
        guess = replace(guess_about_messages(transactions.system, group), is_only_printed=True)
        if guess.taken.line not in lines:
            lines.add(guess.taken.line)
            yield guess
            yield from _declined_row_warnings(transactions, pairs, guess)


def _writes_at_two_nodes(
    transactions: TransactionAnalysis, cause: Visit
) -> Iterator[tuple[Visit, Visit]]:
    """Yield each visit that may lack a write, with one at another node that writes anyway."""
    system = transactions.system
    sent = [
        visit
        for visit in cause.effects
        if any(visit.writes()) and not visit.is_reply
        if not is_protocol_owned(system, visit.role, visit.arrival)
    ]
    for first, second in (*permutations(sent, 2), *zip(sent, sent, strict=True)):
        pair = [*dict.fromkeys((first, second))]
        if first.table == second.table and transactions.has_different_effects_per_node(pair):
            if _conditional_writes(transactions, first):
                yield first, second
    if not any(cause.writes()) or system.nodes[cause.arrival].kind == "periodic":
        return
    for visit in sent:
        # A node that passes its own state on, or that learns the outcome, needs no transaction.
        later = reachable_from([visit], lambda one: one.effects)
        if visit.table or visit.is_repeated or any(one.role == cause.role for one in later):
            continue
        if _conditional_writes(transactions, visit):
            yield visit, cause
        elif _conditional_writes(transactions, cause) and _is_always_sent(transactions, visit):
            yield cause, visit


def _is_answered(transactions: TransactionAnalysis, pair: Set[str]) -> bool:
    """Return whether a line says what becomes of two collections.  `together` leaves others out."""
    stated = transactions.channel_guarantees.stated
    return any(line & pair for line in stated.together) or any(
        pair <= line or (len(line) == 1 and line <= pair) for line in stated.apart
    )


def _conditional_writes(transactions: TransactionAnalysis, visit: Visit) -> list[Effect]:
    """Return the writes to those tables that some row leaves unchanged."""
    effects = transactions.channel_guarantees.effects
    writes = effects.arrivals[visit.role, visit.arrival].writes
    return [
        write
        for write in writes
        if not one_always_happens(effects, (one for one in writes if one.head is write.head))
    ]


def _is_always_sent(transactions: TransactionAnalysis, visit: Visit) -> bool:
    """Return whether a message leaves even if its cause writes nothing."""
    assert visit.sender
    effects, _ = transactions.effects(visit.causes[0])
    return not (visit.tests - visit.causes[0].tests or effects.is_guarded(visit.sender.rule))


def _declined_row_warnings(
    transactions: TransactionAnalysis, pairs: Sequence[tuple[Visit, Visit]], guess: Guess
) -> Iterator[str]:
    """Yield a warning if a node shows that it has declined a row, and tells no other node."""
    effects = transactions.channel_guarantees.effects
    for declining, other in pairs:
        arrival = effects.arrivals[declining.role, declining.arrival]
        instead = [
            effect
            for effect in arrival.effects
            if not effect.is_write and excludes_all(effects, effect, arrival.writes)
        ]
        if instead and not any(effect.is_send for effect in instead):
            yield (
                f"{instead[0].unit.rule.name} shows a row of {declining.arrival} that changes no "
                f"table, but {other.arrival} takes effect anyway: write `{guess.other.line}`, or "
                f"`{guess.taken.line}` if that is fine"
            )
            return


def about_firings(transactions: TransactionAnalysis, committed: Set[str]) -> Iterator[Finding]:
    """Guess that the rows which a timer sends from a table are one transaction."""
    system = transactions.system
    for group in transactions.transaction_candidates:
        cause = group.cause
        channels = {part.arrival for part in group.parts}
        if not (
            group.is_transaction and channels <= committed and _is_one_firing(transactions, group)
        ):
            continue
        if channels & transactions.channel_guarantees.stated.per.keys():
            continue
        line = (
            f'assume("together", {", ".join(source_names(system, cause.role, group.collections))}'
        )
        column = next(iter(_varying_columns(transactions, group)), "id")
        timer = system.nodes[cause.arrival].collection.name
        per_column = Answer(
            f'{line}, per="{column}")',
            f"one transaction for each {column}. Any column that all these channels have will do",
        )
        yield Guess(
            cause.role,
            system.program(cause.role).name,
            f"are all rows of one firing of {timer} one transaction?",
            "no line names a column that divides them",
            Answer(f"{line}, per=())", "one transaction: a refusal of one row aborts all rows"),
            per_column,
            is_only_printed=True,
        )
        read = {touch.table for touch in cause.touches if not touch.writes}
        for write in cause.writes():
            if write.how == "delete" and write.table in read:
                yield (
                    f"if one row of a firing of {timer} is refused, no row takes effect, but "
                    f"{write.unit.rule.name} deletes them all: write `{per_column.line}`"
                )


def _is_one_firing(transactions: TransactionAnalysis, group: TransactionCandidate) -> bool:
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


def _varying_columns(transactions: TransactionAnalysis, group: TransactionCandidate) -> list[str]:
    """Return the columns that all parts have, and in which the rows of one firing differ."""
    first, *others = (
        [
            column.name
            for column, term in zip(
                transactions.system.nodes[part.arrival].columns, part.row, strict=True
            )
            if term.is_multi_valued and term != part.at
        ]
        for part in group.parts
    )
    return [name for name in first if all(name in columns for columns in others)]
