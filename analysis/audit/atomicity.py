"""Guarantee 5: a transaction takes effect at all its nodes, or at none."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations

from bloomish.analysis.audit.mechanisms import COMMIT, Delivery, Line, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import SEVERAL, Test, exclude_each_other
from bloomish.analysis.audit.unconditional_effects import (
    key_lookups_of,
    missable_writes,
    one_happens,
)
from bloomish.analysis.audit.write_commutativity import guards_of, only_adds, refusable_writes


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield what each transaction needs, and the messages that may be one without a line."""
    for line in mechanisms.lines("together"):
        groups = {
            cause: parts
            for cause in messages
            if (parts := [part for part in cause.onward if part.name in line.names])
        }
        yield from _split_needs(groups)
        for cause, parts in groups.items():
            is_own_part = cause.name in line.names and cause.arrival.writes
            if is_own_part and not (cause.cause in groups and _are_several(groups[cause.cause])):
                parts = [cause, *parts]
            if _are_several(parts):
                yield from _commit_needs(mechanisms, parts)
    for message in messages:
        yield from _questions(mechanisms, message)


def _are_several(parts: Sequence[Message]) -> bool:
    """Return whether one row may cause two of these parts."""
    return any(
        part.cause in parts
        or any(sibling in parts for sibling in part.siblings)
        or (part.send and any(term.has(*SEVERAL) for term in part.send.row))
        for part in parts
    )


def _split_needs(groups: dict[Message, list[Message]]) -> Iterator[Need]:
    """Yield an open need for the parts of one row that leave in different ticks or nodes."""
    for (cause, parts), (other_cause, others) in permutations(groups.items(), 2):
        first, second = parts[0], others[0]
        assert first.send and second.send
        names = {cause.name, *(part.name for part in parts)}
        other_names = {other_cause.name, *(part.name for part in others)}
        if second.name in names or first.name in other_names:
            continue
        stored = {table for hop in cause.path for table in hop.arrival.written}
        source = other_cause.path[0]
        is_stored = source.is_repeated and any(
            hop.send and hop.send.reads & stored for hop in second.path
        )
        if is_stored or (source is cause.path[0] and not first.excludes(second)):
            what = " and ".join(sorted((first.name, second.name)))
            yield Need(
                "transaction",
                f"{what} belong together, so one node must send them in one tick",
                max(first, second, key=lambda part: len(part.path)).span,
                "let both rules begin with the same collection",
            )


def _commit_needs(mechanisms: Mechanisms, parts: Sequence[Message]) -> Iterator[Need]:
    rules = mechanisms.rules
    names = " and ".join(sorted({part.name for part in parts}))
    can_fail = any(_can_fail(rules, part.arrival) for part in parts)
    for part in parts:
        is_committed = mechanisms.order_of(part.arrival) == COMMIT
        met_by = COMMIT if is_committed else ""
        if not (can_fail or met_by):
            is_certain = not part.cause or part.is_repeated or not part.arrival.writes
            is_certain = is_certain or bool(mechanisms.delivery(part, Delivery.AT_MOST_ONCE))
            met_by = "parts that no node refuses or loses" if is_certain else ""
        cure = "see the list of what is refused, or remove the line"
        if not can_fail:
            cure = f"declare {part.name} with `durable=True`"
        yield Need("transaction", f"{names} must take effect together", part.span, cure, met_by)
        yield from _relay_needs(mechanisms, part, parts)
        if is_committed:
            yield from _vote_needs(mechanisms, part.arrival)
            yield from _missed_write_needs(mechanisms, part.arrival)
            yield from _isolation_needs(mechanisms, part.arrival)


def _can_fail(rules: Rules, arrival: Arrival) -> bool:
    """Return whether a row may lack a write, by the state of its node or by its own values."""
    return bool(arrival.writes) and (
        bool(refusable_writes(rules, arrival.writes) or missable_writes(rules, arrival.writes))
        or all(_has_test(rules, write) for write in arrival.writes)
    )


def _has_test(rules: Rules, write: Effect) -> bool:
    return any(test.negated or test.collection not in rules.events for test in write.tests)


def _relay_needs(mechanisms: Mechanisms, part: Message, parts: Sequence[Message]) -> Iterator[Need]:
    """Yield an open need if a node cannot refuse a part, but passes it on to one that can."""
    rules = mechanisms.rules
    if refusable_writes(rules, part.arrival.writes):
        return
    for onward in part.onward:
        if onward.is_reply or onward in parts:
            continue
        writes = onward.arrival.writes
        if (
            refusable_writes(rules, writes)
            or missable_writes(rules, writes)
            or (writes and _may_drop(rules, part.arrival))
        ):
            line = mechanisms.line_about(onward.name, "apart")
            yield Need(
                "transaction",
                f"{part.role} passes {part.name} on, so a vote must cover {onward.name}",
                onward.span,
                f'send {onward.name} directly, or state that it is "apart"',
                str(line or ""),
            )
        yield from _relay_needs(mechanisms, onward, parts)


def _may_drop(rules: Rules, gateway: Arrival) -> bool:
    """Return whether a node that writes nothing may also pass nothing on."""
    return not (gateway.writes or one_happens(rules, gateway.sends))


def _vote_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the need that a node votes no whenever it refuses a write.

    A node votes yes if any write of the coordinated program's vote would happen.
    """
    rules = mechanisms.rules
    voters = [write for write in arrival.writes if mechanisms.is_voted_on(arrival, write)]
    lines = [line for line in mechanisms.lines("decides") if line.names & arrival.written]
    refusable = refusable_writes(rules, arrival.writes)
    for write in refusable:
        is_record = only_adds(write) and write not in voters
        if is_record and any(voter in refusable for voter in voters):
            continue
        table = [other for other in refusable if other.head == write.head]
        hiding = [
            voter
            for voter in voters
            if not exclude_each_other(_tests_of_values(voter), _tests_of_values(write))
            if not any(guards_of(rules, other) <= set(voter.tests) for other in table)
            or _is_another_row(rules, voter, write)
        ]
        met_by = "the vote" if voters and not hiding else ""
        if lines and not any(voter.head == write.head for voter in hiding):
            met_by = met_by or str(lines[0])
        name = rules.declared[write.head].name
        cure = f'write `assume("decides", {name})`'
        if any(voter.head == write.head for voter in hiding):
            cure = "give the row that changes in any case a table of its own"
        yield Need("transaction", _vote_text(arrival, name), write.rule.span, cure, met_by)


def _missed_write_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield an open need if a node votes yes, though a row's own values keep a write from it."""
    rules = mechanisms.rules
    if any(line.names & arrival.written for line in mechanisms.lines("decides")):
        return
    voters = [write for write in arrival.writes if mechanisms.is_voted_on(arrival, write)]
    missable = missable_writes(rules, arrival.writes)
    has_conditional_vote = any(voter in missable for voter in voters)
    for write in missable:
        if only_adds(write) and write not in voters and has_conditional_vote:
            continue  # the write only records the part
        table = [other for other in missable if other.head == write.head]
        for voter in voters:
            given = set(voter.tests)
            if voter in missable and key_lookups_of(rules, voter):
                # A key that one table has is taken to be in the other table, too.
                given.update(*(key_lookups_of(rules, other) for other in table))
            is_other_kind = exclude_each_other(_equalities(voter), _equalities(write))
            if voter.head != write.head and not (is_other_kind or one_happens(rules, table, given)):
                name, other_name = (rules.declared[one.head].name for one in (write, voter))
                yield Need(
                    "transaction",
                    _vote_text(arrival, name),
                    write.rule.span,
                    f'write `assume("decides", {name})`. If the transaction may commit without '
                    f'that change, write `assume("decides", {other_name})`',
                )


def _vote_text(arrival: Arrival, table: str) -> str:
    return f"{arrival.role} must vote no if {arrival.name} does not change {table}"


def _equalities(write: Effect) -> list[Test]:
    tests = _tests_of_values(write)
    return [test for test in tests if test.terms[0].name == "==" and not test.negated]


def _tests_of_values(write: Effect) -> list[Test]:
    """Return the conditions on a row's own values, which tell one kind of part from another."""
    return [test for test in write.tests if not (test.collection or test.has("stored"))]


def _is_another_row(rules: Rules, voter: Effect, write: Effect) -> bool:
    """Return whether a voter changes another key of the table, also if the write is refused."""
    return (
        voter.head == write.head
        and rules.key_of(voter) != rules.key_of(write)
        and not guards_of(rules, write) <= set(voter.tests)
        and not exclude_each_other(voter.tests, write.tests)
    )


def _isolation_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the need that nothing takes away what a node has voted on, before the commit."""
    rules = mechanisms.rules
    for tested in refusable_writes(rules, arrival.writes):
        for other in rules.writers(tested.reads):
            for write in other.writes:
                is_harmless = only_adds(write) and write.head not in tested.negates
                if write.head in tested.reads and not is_harmless and other.kind != "standing":
                    yield Need(
                        "transaction",
                        f"{other.name} must not change {write.head} between a vote on "
                        f"{arrival.name} and its commit",
                        write.rule.span,
                        "make that change by a message from another role",
                        COMMIT if mechanisms.order_of(other) == COMMIT else "",
                    )


# ---------------------------------------------------------------------- together or apart?


def _questions(mechanisms: Mechanisms, message: Message) -> Iterator[Need]:
    """Yield a need for a line if a row may be refused, while a row of the same cause is not."""
    rules = mechanisms.rules
    if not refusable_writes(rules, message.arrival.writes) or message.is_reply:
        return
    for other in _companions(rules, message):
        pair = {message.name, other.name}
        answers = [line for line in mechanisms.lines("together") if line.names & pair]
        answers += (line for line in mechanisms.lines("apart") if _separates(line, pair))
        met_by = str(answers[0]) if answers else "`--with`" if mechanisms.plan.is_forced else ""
        names = ", ".join(sorted(pair))
        yield Need(
            "transaction",
            f"{message.role} may refuse {message.name}, so it must be known whether {other.name} "
            "takes effect then",
            other.span,
            f'write `assume("together", {names})` or `assume("apart", {names})`',
            met_by,
        )


def _separates(line: Line, pair: set[str]) -> bool:
    return pair <= line.names or (len(line.names) == 1 and line.names <= pair)


def _companions(rules: Rules, message: Message) -> Iterator[Message]:
    """Yield the writing messages that go to other nodes, whether or not a message is refused."""
    for other in message.siblings:
        is_copy = other.role == message.role and (other.is_spread or message.is_spread)
        is_elsewhere = (other.role, other.address) != (message.role, message.address)
        if other.arrival.writes and is_elsewhere and not (is_copy or other.is_reply):
            yield other
    if message.arrival.kind in ("periodic", "standing") or message.is_spread:
        return
    for sent in message.onward:
        assert sent.send
        changes_state = any(not only_adds(write) for write in sent.arrival.writes)
        if changes_state and not (sent.send.reads or sent.is_reply or sent.is_spread):
            yield sent
