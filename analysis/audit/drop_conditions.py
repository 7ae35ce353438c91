"""What must hold if a rule, a line or an exception lets a plan drop a mechanism.

Each condition is necessary, and none is sufficient.  So the audit never objects to a right plan.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache

from bloomish.analysis.audit.mechanisms import LOG, Mechanisms
from bloomish.analysis.audit.message_trees import Message, counting_writes_behind
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules, reachable
from bloomish.analysis.audit.symbolic_terms import Term
from bloomish.analysis.audit.write_commutativity import only_adds, stored_cells
from bloomish.analysis.coordination.plan.ledger import LedgerEntry

PHASES = {"<=": 0, "<-": 1, "<+": 2, "<+-": 2}
"""The order in which the writes of one tick take effect."""


def condition_of(
    mechanisms: Mechanisms, entry: LedgerEntry, rows: Sequence[Message]
) -> tuple[str, str, bool] | None:
    """Return the ground that an entry names, its condition, and whether some rows meet that."""
    if entry.basis == "stated":
        return f"`{entry.line}`", "the program must have that line", _is_stated(mechanisms, entry)
    if entry.basis == "proved":
        text, holds = RULES.get(entry.rule, ("the closed list must have it", lambda *_: False))
        return f'the rule "{entry.rule}"', text, all(holds(mechanisms, row) for row in rows)
    if entry.topic == "channel" and entry.exception in EXCEPTIONS:
        text, holds = EXCEPTIONS[entry.exception]
        # One sender that signs its rows is enough to change what a channel can promise.
        quantifier = any if entry.exception == "signed" else all
        is_met = quantifier(holds(mechanisms, row) for row in rows)
        return f'the exception "{entry.exception}"', text, is_met
    return None


def _is_stated(mechanisms: Mechanisms, entry: LedgerEntry) -> bool:
    _, kind, *spellings = re.findall(r"[\w.]+", entry.line) if '"' in entry.line else ("", "")
    names = {name.rpartition(".")[2] for name in spellings}
    return any(
        line.is_stated and any(name.rpartition(".")[2] in names for name in line.names)
        for line in mechanisms.lines(kind)
    )


# ---------------------------------------------------------------------- channels


def _is_sent_for_ever(mechanisms: Mechanisms, row: Message) -> bool:
    rules = mechanisms.rules
    may_stop = row.send and (
        any(map(rules.loses_rows, row.send.reads))
        or any(test.negated and test.collection in row.send.reads for test in row.send.tests)
    )
    is_caused = row.path[0].arrival.kind == "input"
    return not (is_caused or may_stop) and _is_not_counted(mechanisms, row)


def _is_not_counted(mechanisms: Mechanisms, row: Message) -> bool:
    passed = row.cause.roles if row.cause else set()
    return not any(
        value.name in ("+", "-", "*") and f"{write.head} {place}" in stored_cells(value.args)
        for write in counting_writes_behind(mechanisms.rules, row.arrival, passed)
        if write.rule.op == "<+-"
        for place, value in enumerate(write.row)
    )


def _is_acknowledged(mechanisms: Mechanisms, row: Message) -> bool:
    def is_listed(other: Message) -> bool:
        entries = mechanisms.entries("channel", other.name)
        return any(entry.rule == "until acknowledged" for entry in entries)

    if row.cause and is_listed(row.cause):
        return True  # the row is the acknowledgement
    return any(map(is_listed, row.onward)) and _only_merges(mechanisms, row)


def _only_merges(mechanisms: Mechanisms, row: Message) -> bool:
    """Return whether a row only adds to growing tables, also behind relays."""
    return all(
        only_adds(write) and not (write.negates or mechanisms.rules.loses_rows(write.head))
        for write in row.arrival.writes
    ) and all(onward.is_reply or _only_merges(mechanisms, onward) for onward in row.onward)


def _is_read(mechanisms: Mechanisms, row: Message) -> bool:
    return not any(
        later.arrival.writes or (later.arrival.shows and not _has_returned(later))
        for later in row.consequences()
    )


def _has_returned(row: Message) -> bool:
    """Return whether a row may be back at its asker, who may also be outside the cluster."""
    source = row.path[0]
    return source.arrival.kind == "channel" or any(hop.role == row.role for hop in row.path[:-2])


def _is_signed(mechanisms: Mechanisms, row: Message) -> bool:
    logs = {claim.role for claim in mechanisms.claims if claim.mechanism == LOG}
    return any(hop.cause and hop.cause.role in logs and hop.signatures for hop in row.path)


# ---------------------------------------------------------------------- arrivals


def _is_confluent(mechanisms: Mechanisms, row: Message) -> bool:
    affected = mechanisms.rules.downstream(effect.head for effect in row.arrival.effects)
    words = {mechanisms.verdicts[name] for name in affected if name in mechanisms.verdicts}
    return words <= {"monotone", "eventual", "protocol"}


def _is_on_no_cycle(mechanisms: Mechanisms, row: Message) -> bool:
    """Return whether a tick with this row equals some serial order of the tick's rows.

    Rows that share a tick see each other's `<=`, but no other write.  That equals a serial order,
    unless the rows form a cycle in which each must come before the next.
    """
    rules = mechanisms.rules
    arrivals = {
        arrival.name: arrival
        for arrival in rules.arrivals
        if arrival.role == row.role and arrival.kind != "standing"
    }

    @cache
    def later_than(name: str) -> list[str]:
        first = arrivals[name]
        return [other.name for other in arrivals.values() if _comes_before(rules, first, other)]

    return row.name not in reachable(later_than(row.name), later_than)


def _comes_before(rules: Rules, first: Arrival, second: Arrival) -> bool:
    """Return whether a row of `first` must come before one of `second` in the same tick."""
    unseen = {write.head for write in second.writes if write.rule.op != "<="} & _consulted(first)
    seen = {write.head for write in first.writes if write.rule.op == "<="} & _consulted(second)
    overwritten = {
        one.head
        for one in first.writes
        for other in second.writes
        if one.head == other.head and PHASES[one.rule.op] <= PHASES[other.rule.op]
        if not (only_adds(one) and only_adds(other) or one.rule.op == other.rule.op == "<-")
    }
    tables = unseen | seen | overwritten
    if first is not second:
        return bool(tables)
    return first.kind != "periodic" and not all(_has_own_key(rules, first, one) for one in tables)


def _consulted(arrival: Arrival) -> set[str]:
    """Return the tables that an arrival reads.  A delete that only finds its row reads nothing."""
    return {
        table
        for effect in arrival.effects
        for table in effect.reads
        if effect.rule.op != "<-" or table != effect.head or table in effect.negates
    }


def _has_own_key(rules: Rules, arrival: Arrival, table: str) -> bool:
    """Return whether two different rows of an arrival never use the same key of a table."""
    first = int(arrival.kind == "channel")
    width = len(rules.declared[arrival.name].columns)
    keys = {key for effect in arrival.effects for key in _keys_used(rules, effect, table)}
    same = [terms[0] for terms in zip(*keys, strict=False) if len(set(terms)) == 1]
    parts = {part for term in same for part in term.parts()}
    return all(Term("column", str(place)) in parts for place in range(first, width))


def _keys_used(rules: Rules, effect: Effect, table: str) -> Iterator[tuple[Term, ...]]:
    """Yield the keys at which an effect reads or writes a table.  A view hides its key."""
    rows = [test.terms for test in effect.tests if test.collection == table]
    if table in effect.reads and not rows:
        yield ()
    for row in (*rows, effect.row) if effect.head == table else rows:
        yield tuple(row[place] for place in rules.key_places(table))


Condition = tuple[str, Callable[[Mechanisms, Message], bool]]
RULES: dict[str, Condition] = {
    "for ever": ("a timer must repeat each row for ever, and no node count it", _is_sent_for_ever),
    "until acknowledged": ("its rows must only merge, and be acknowledged", _is_acknowledged),
    "any order": ("its rows must only merge", _only_merges),
    "held": ("no node may count a second copy", _is_not_counted),
    "row by row": ("the rows of a tick must have a serial order", _is_on_no_cycle),
    "confluent": ("all that depends on it must be monotone or eventual", _is_confluent),
}
EXCEPTIONS: dict[str, Condition] = {
    "read": ("its rows must change no table, and show only at the asker", _is_read),
    "signed": ("a replica must sign its rows with `here`", _is_signed),
}
