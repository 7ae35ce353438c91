"""Questions about writes: can one be repeated, can two be swapped, can a node refuse one?"""

from collections.abc import Iterable, Sequence

from bloomish import ir
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import SEVERAL, WILDCARD, Term, Test, contradict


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
        is_tested = any(contradict(test, noted) for test in effect.tests)
        is_lasting = rules.declared[note.head].durable >= rules.declared[effect.head].durable
        if is_tested and is_lasting and not rules.loses_rows(note.head):
            if all(test in effect.tests or test.collection in rules.events for test in note.tests):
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


def changed_values(rules: Rules, write: Effect) -> dict[int, Term]:
    """Return the values that a write puts beside the key, without those that it only keeps."""
    keys = rules.key_places(write.head)
    return {
        place: value
        for place, value in enumerate(write.row)
        if place not in keys and value.cell != f"{write.head} {place}"
    }


def _updates(write: Effect) -> list[Term]:
    """Return the terms in which a write computes with what its table held.  A maximum is none."""
    return [
        part
        for value in write.row
        for part in value.parts()
        if write.head in write.reads and part.kind == "computed" and part.has("stored")
        if part.name not in ("greatest", "least")
    ]


def adds_a_value(write: Effect) -> bool:
    """Return whether a write combines an amount with what its table held."""
    return any(
        sum(arg.has("column", "stored") for arg in update.args) > 1 for update in _updates(write)
    )


def counting_writes(rules: Rules, arrival: Arrival) -> list[Effect]:
    """Return the writes that each of two equal rows would make anew, such as additions.

    A guard may tell the second row from the first, unless it only tests the total or other state.
    """
    return [
        write
        for write in arrival.writes
        if _updates(write) or _key_choosers(rules, write)
        if not any(
            _may_know_the_row(rules, arrival, write, guard) for guard in guards_of(rules, write)
        )
    ]


def _key_choosers(rules: Rules, write: Effect) -> set[str]:
    """Return the views of a table that choose the key of a write to it, such as a queue's head."""
    chosen = (term for term in rules.key_of(write) if not term.has(*SEVERAL))
    names = tables_of_cells(stored_cells(chosen))
    return names & rules.downstream([write.head]) - {write.head}


def _may_know_the_row(rules: Rules, arrival: Arrival, write: Effect, guard: Test) -> bool:
    """Return whether a guard tests what the first of two equal rows may have noted."""
    changed = rules.downstream(arrival.written)
    tested = {guard.collection}
    if not guard.collection:
        cells = stored_cells(guard.terms) - stored_cells(_updates(write))
        tested = tables_of_cells(cells)
    elif guard.collection == write.head:
        return guard.negated
    elif not guard.negated and guard.collection in _key_choosers(rules, write):
        return False
    values = changed_values(rules, write).values()
    if _updates(write) and all(value in _updates(write) for value in values):
        changed = rules.downstream(arrival.written - {write.head})  # a total names no row
    return not changed.isdisjoint(tested)


def stored_cells(terms: Iterable[Term]) -> set[str]:
    """Return the columns of changing collections on which some terms depend, as "table 1"."""
    return {part.name for term in terms for part in term.parts() if part.kind == "stored"}


def tables_of_cells(cells: Iterable[str]) -> set[str]:
    """Return the collections of some cells, such as "stock" for "stock 1"."""
    return {cell.partition(" ")[0] for cell in cells}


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
            is_guard = _may_miss(rules, effect, test) and not must_succeed(rules, effect, test)
        if is_guard:
            guards.add(test)
    return guards


def _may_miss(rules: Rules, effect: Effect, lookup: Test) -> bool:
    name = lookup.collection
    is_matched = _asks_for_a_value(rules, lookup)
    if effect.rule.op == "<-" and effect.head == name:
        return is_matched
    is_deleted = any(rule.op == "<-" for _, rule in rules.producers[name]) or (
        rules.kind(name) != "table" and any(map(_filters, rules.producers[name]))
    )
    only_tests = not any(
        part.name.startswith(f"{name} ") for term in lookup.terms for part in term.parts()
    )
    return is_matched or is_deleted or only_tests


def _asks_for_a_value(rules: Rules, lookup: Test) -> bool:
    """Return whether a lookup needs a certain value beside its key."""
    name = lookup.collection
    return any(
        term != WILDCARD and not any(part.name == f"{name} {place}" for part in term.parts())
        for place, term in enumerate(lookup.terms)
        if place not in rules.key_places(name)
    )


def must_succeed(rules: Rules, effect: Effect, lookup: Test) -> bool:
    """Return whether an effect has taken a lookup's key from a row that refers to that table."""
    table = lookup.collection
    if not table or lookup.negated or rules.kind(table) != "table":
        return False
    is_deleted = any(rule.op == "<-" for _, rule in rules.producers[table])
    if is_deleted or table in rules.from_protocols or _asks_for_a_value(rules, lookup):
        return False
    key = [lookup.terms[place] for place in rules.key_places(table)]
    return WILDCARD not in key and any(
        _refers_to(rules, found.collection, [*map(found.terms.index, key)], table)
        for found in effect.tests[: effect.tests.index(lookup)]
        if found.collection not in ("", table) and not found.negated and {*key} <= {*found.terms}
    )


def _refers_to(rules: Rules, source: str, places: Sequence[int], table: str) -> bool:
    """Return whether some columns of each row of `source` are a key that `table` has had."""
    if rules.kind(source) != "table" or source in rules.from_protocols:
        return False
    if rules.declared[source].durable > rules.declared[table].durable:
        return False  # a restart would empty only the table
    columns = {source: places, table: rules.key_places(table)}

    def key_in(name: str, row: Sequence[object]) -> tuple[object, ...]:
        return tuple(row[place] for place in columns[name])

    facts = [key_in(table, fact) for fact in rules.facts[table]]
    return all(key_in(source, fact) in facts for fact in rules.facts[source]) and all(
        any(
            key_in(test.collection, test.terms) == key_in(source, write.row)
            for test in write.tests
            if test.collection in columns and not test.negated
        )
        for arrival in rules.arrivals
        for write in arrival.writes
        if write.head == source and write.rule.op != "<-"
    )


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
