"""Questions about writes: can one be repeated, can two be swapped, can a node refuse one?"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bloomish import ir
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import WILDCARD, Term, Test, contradict


def only_adds(write: Effect) -> bool:
    return write.rule.op in ("<=", "<+")


def has_values(rules: Rules, table: str) -> bool:
    """Return whether two different rows of a table compete for one key."""
    keys = rules.key_places(table)
    return any(
        place not in keys and not isinstance(column.type, ir.Lattice)
        for place, column in enumerate(rules.declared[table].columns)
    )


def is_idempotent(rules: Rules, arrival: Arrival, write: Effect) -> bool:
    """Return whether a late second copy of the row cannot change the table."""
    adds_the_same_row = is_merge(write) and not rules.loses_rows(write.head)
    return adds_the_same_row or ignores_known_rows(rules, arrival, write)


def ignores_known_rows(rules: Rules, arrival: Arrival, effect: Effect) -> bool:
    """Return whether an effect needs the absence of a row that its first copy adds for good."""
    for note in arrival.writes:
        noted = Test(note.head, note.row)
        absences = {test for test in effect.tests if contradict(test, noted)}
        if absences and not rules.loses_rows(note.head) and note.reads <= {note.head}:
            return True
    return False


def is_merge(write: Effect) -> bool:
    """Return whether a write adds the same row whenever it happens."""
    return only_adds(write) and not (write.reads or write.has_clock())


def do_conflict(rules: Rules, first: Effect, second: Effect) -> bool:
    """Return whether the order of two writes, by two rows, may change the tables."""
    if first.head != second.head:
        return first.head in second.reads or second.head in first.reads
    if all(is_merge(write) for write in (first, second)):
        return has_values(rules, first.head)
    return not all(write.rule.op == "<-" and _is_plain(write) for write in (first, second))


def _is_plain(write: Effect) -> bool:
    return write.reads <= {write.head}


def is_increment(rules: Rules, arrival: Arrival, write: Effect) -> bool:
    """Return whether a write adds a number to a row without a test, or begins such a row."""
    own = [other for other in arrival.writes if other.head == write.head]
    columns = rules.declared[write.head].columns
    keys = rules.key_places(write.head)
    values = [place for place in range(len(columns)) if place not in keys]
    updates = [other for other in own if other.rule.op == "<+-"]
    return (
        bool(updates)
        and not refusable_writes(rules, own)
        and all(columns[place].type != ir.Plain("str") for place in values)
        and all(_is_sum(update.row[place]) for update in updates for place in values)
    )


def increments(rules: Rules, arrival: Arrival) -> list[Effect]:
    return [write for write in arrival.writes if is_increment(rules, arrival, write)]


def adds_up_values(rules: Rules, arrival: Arrival) -> bool:
    """Return whether a node adds a value of each row to a total."""
    return any(map(adds_a_value, increments(rules, arrival)))


def adds_a_value(write: Effect) -> bool:
    """Return whether a write adds a value of the arriving row to a stored one."""
    sums = filter(_is_sum, write.row)
    return any(
        amount.has("column") and not amount.has("stored") for total in sums for amount in total.args
    )


def _is_sum(value: Term) -> bool:
    return value.name in ("+", "-") and value.args[0].has("stored") != value.args[-1].has("stored")


def guards_of(rules: Rules, effect: Effect) -> set[Test]:
    """Return the tests of an effect that the state or the facts of its node can fail.

    Fetching the value of a key is no guard, unless rows are deleted.  Nor is a delete of whatever
    row is there.
    """
    guards = set()
    for test in effect.tests:
        name = test.collection
        if name and test.negated:
            is_guard = True
        elif name not in rules.changing:
            is_guard = test.has("stored")
        elif name in rules.events:
            is_guard = False
        else:
            is_guard = _may_miss(rules, effect, test)
        if is_guard:
            guards.add(test)
    return guards


def _may_miss(rules: Rules, effect: Effect, lookup: Test) -> bool:
    name = lookup.collection
    keys = rules.key_places(name)
    is_matched = any(
        term != WILDCARD and not any(part.name == f"{name} {place}" for part in term.parts())
        for place, term in enumerate(lookup.terms)
        if place not in keys
    )
    if effect.rule.op == "<-" and effect.head == name:
        return is_matched
    is_deleted = any(rule.op == "<-" for _, rule in rules.producers[name]) or (
        rules.kind(name) != "table" and any(map(_filters, rules.producers[name]))
    )
    only_tests = not any(
        part.name.startswith(f"{name} ") for term in lookup.terms for part in term.parts()
    )
    return is_matched or is_deleted or only_tests


def _filters(producer: tuple[str, ir.Rule]) -> bool:
    """Return whether the rule of a view does more than to show or aggregate one collection."""
    return len(producer[1].body) > 1


def refusable_writes(rules: Rules, writes: Sequence[Effect]) -> list[Effect]:
    """Return the guarded writes, without those of a table that changes in either case."""
    guards = {write: guards_of(rules, write) for write in writes}
    total = {
        write.head
        for write in writes
        for other in writes
        if write.head == other.head and _are_alternatives(guards[write], guards[other], other)
    }
    return [write for write in writes if guards[write] and write.head not in total]


def _are_alternatives(guards: set[Test], others: set[Test], other: Effect) -> bool:
    """Return whether `other` happens whenever the only guard of a write fails."""
    opposites: Iterable[Test] = others or other.tests
    return (
        len(guards) == 1
        and len(others) <= 1
        and any(contradict(guard, test) for guard in guards for test in opposites)
    )
