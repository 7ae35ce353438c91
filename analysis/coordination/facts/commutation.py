"""Whether two arrivals commute.  Only shapes that are known here do."""

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.analysis.coordination.facts.effect_properties import (
    bound_by,
    grows,
    is_left_as_it_is,
    is_spent,
    keeps_all_columns,
    tests_of,
)
from bloomish.analysis.coordination.facts.effects import Arrival, Effect, Effects, key_places
from bloomish.ir.walk import mentions, variables_of


def order_dependencies(
    effects: Effects, first: Arrival, second: Arrival
) -> Iterator[tuple[str, Effect]]:
    """Yield each effect that may depend on the order of two rows, with the table that causes it."""
    for arrival, other in dict.fromkeys(((first, second), (second, first))):
        for effect in arrival.effects:
            tables = {*effect.reads, *[effect.head.id] * effect.is_write} & other.written
            for table in sorted(tables):
                writes = [
                    write
                    for one in dict.fromkeys((arrival, other))
                    for write in (*one.writes, *one.followers)
                    if write.head.id == table
                ]
                if effect.head.id == table and _commute(effects, writes):
                    continue
                if arrival is other and _tells_copies(effects, table, effect, arrival):
                    continue
                yield table, effect
        yield from _onlookers(effects, arrival, other)


def _onlookers(effects: Effects, early: Arrival, late: Arrival) -> Iterator[tuple[str, Effect]]:
    """Yield the third rules that can tell that one row has come, and not yet the other."""
    for effect in effects.all:
        if not (effect.reads & early.written and effect.events.isdisjoint((early.id, late.id))):
            continue
        if any(mentions(literal, ir.Now) for literal in effect.body):
            continue  # a timeout waits for the other row
        complete = _needed_in_full(effects, effect) - {effect.head.id}
        if (effect.reads - complete) & early.written:
            yield from ((table, effect) for table in sorted(complete & late.written))
        for table in sorted(effect.reads & early.written & late.written):
            is_tested = any(bound_by(table, test) for test in tests_of(effect.body))
            if is_tested and effect.is_write and not (effect.events or grows(effects, table)):
                yield table, effect


def _needed_in_full(effects: Effects, effect: Effect) -> set[str]:
    """Return the collections that an effect negates or aggregates, also in its views."""
    rules = (effect.unit, *effects.view_rules(atom.collection for atom in effect.atoms))
    sources = {use.node for unit in rules for use in unit.negatives}
    for unit in (unit for unit in rules if unit.aggregates):
        aggregates = (arg for arg in unit.rule.args if isinstance(arg, ir.Aggregate))
        values = {name for arg in aggregates for name in variables_of(arg)}
        sources.update(
            use.node for use in unit.positives if not values or values & variables_of(use.atom)
        )
    return {id for source in sources for id in effects.below(source)}


def _tells_copies(effects: Effects, table: str, effect: Effect, arrival: Arrival) -> bool:
    """Return whether a table of known ids only tells copies of one row from each other."""
    guards = [atom for atom in effect.atoms if atom.collection == table]
    if not (guards and all(atom.negated for atom in guards) and grows(effects, table)):
        return False
    return is_spent(arrival, effect) and all(
        effect.trigger and keeps_all_columns(effects, effect, one.args) for one in guards
    )


def _commute(effects: Effects, writes: Sequence[Effect]) -> bool:
    """Return whether some writes leave the same rows in their table, in any order."""
    table = writes[0].head
    blind = [write for write in writes if table.id not in write.reads]
    if len(blind) == len(writes):
        are_merges = not table.plain_value_columns and all(write.adds for write in writes)
        return are_merges or all(write.op == "<-" for write in writes)
    updates = [write for write in writes if write.op == "<+-"]
    firsts = [write for write in writes if write.adds and _only_guards_its_key(write)]
    if len(updates) + len(firsts) < len(writes):
        return False
    if not updates:
        return grows(effects, table.id)
    if firsts and {first.events for first in firsts} != {update.events for update in updates}:
        return False  # an update that comes first finds no row
    extremes = {_kept_extremes(update) for update in updates}
    return all(any(_begins_like(first, update) for update in updates) for first in firsts) and (
        all(map(_is_increment, updates)) or (len(extremes) == 1 and all(extremes))
    )


def _begins_like(first: Effect, update: Effect) -> bool:
    """Return whether the first row of a key gets its values from what an update would have used."""
    return all(
        variables_of(mine) == variables_of(theirs) - bound_by(update.head.id, theirs)
        for mine, theirs in zip(first.args, update.args, strict=True)
    )


def _only_guards_its_key(write: Effect) -> bool:
    return all(
        atom.negated and all(atom.args[at] == write.args[at] for at in key_places(write.head))
        for atom in write.atoms
        if atom.collection == write.head.id
    )


def _is_increment(update: Effect) -> bool:
    """Return whether an update only adds to numbers, whatever they are."""
    table = update.head.id

    def is_sum(place: int) -> bool:
        old = ir.Var(f"{table}#{place}")
        match update.args[place]:
            case ir.Binary("+" | "-" as op, left, right):
                pairs = [(left, right), *[(right, left)] * (op == "+")]
                is_number = update.head.columns[place].type in (ir.Plain("int"), ir.Plain("float"))
                return is_number and any(a == old and not bound_by(table, b) for a, b in pairs)
        return update.args[place] == old

    is_tested = any(bound_by(table, test) for test in tests_of(update.body))
    return not is_tested and all(map(is_sum, update.head.plain_value_columns))


def _kept_extremes(update: Effect) -> tuple[tuple[int, str], ...]:
    """Return the columns of which an update keeps the greatest, the least, or the union.

    It merges each value, or it happens only for a newer version.  Otherwise there are none.
    """
    places = update.head.plain_value_columns
    olds = {place: ir.Var(f"{update.head.id}#{place}") for place in places}
    tests = [test for test in tests_of(update.body) if bound_by(update.head.id, test)]
    if not tests:
        merges = tuple((place, _merge_of(update.args[place], olds[place])) for place in places)
        return merges if all(how for _, how in merges) else ()
    changed = [place for place in places if not is_left_as_it_is(update, place)]
    if tests[1:] or changed[1:]:
        return ()
    choices = (
        (place, _merge_of(ir.When(tests[0], new, olds[place]), olds[place]))
        for place in changed
        if not isinstance(new := update.args[place], ir.Aggregate)
    )
    return tuple((place, how) for place, how in choices if how)


def _merge_of(value: ir.HeadArg, old: ir.Var) -> str:
    """Return "greatest", "least" or "union" if a value merges `old` with another, or ""."""
    match value:
        case ir.When(ir.Binary("<" | "<=" | ">" | ">=" as op, left, right), then, otherwise):
            if {left, right} == {then, otherwise} and old in (left, right):
                return "least" if (then == left) == op.startswith("<") else "greatest"
        case ir.Binary("|", left, right) if old in (left, right):
            return "union"
    return ""
