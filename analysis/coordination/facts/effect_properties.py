"""Whether an effect is monotone or idempotent.

Each function says yes only for shapes that it knows, unless its docstring says otherwise.
"""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.coordination.facts.effects import (
    Arrival,
    Effect,
    Effects,
    column_of,
    key_places,
)
from bloomish.ir.walk import conjuncts, mentions, variables_of, walk_expressions

CLOCKS = (ir.Now, ir.Random, ir.TickNumber)


def tests_of(body: Iterable[ir.Literal]) -> list[ir.Expr]:
    """Return the conditions of a body, without `and`."""
    conditions = (literal for literal in body if isinstance(literal, ir.Condition))
    return [test for condition in conditions for test in conjuncts(condition.test)]


def has_clock(effects: Effects, effect: Effect, *kinds: type) -> bool:
    """Return whether an effect reads a clock or draws a number, also in a view."""
    views = effects.view_rules(atom.collection for atom in effect.atoms)
    parts: list[ir.HeadArg | ir.Literal | ir.Rule] = [*effect.args, *effect.body]
    parts += (unit.rule for unit in views)
    return any(mentions(part, *(kinds or CLOCKS)) for part in parts)


def is_timed(effects: Effects, effect: Effect) -> bool:
    """Return whether only timers cause an effect, or it is that of a standing rule."""
    return all(effects.nodes[event].kind == "periodic" for event in effect.events)


def bound_by(collection: str, expr: ir.HeadArg | ir.Literal) -> set[str]:
    """Return the variables of an expression that a collection binds."""
    return {name for name in variables_of(expr) if column_of(name)[0] == collection}


def keeps_all_columns(effects: Effects, effect: Effect, values: Iterable[ir.HeadArg]) -> bool:
    """Return whether some values differ for each two rows of an effect's arrival."""
    assert effect.trigger
    kept = {name for value in values for name in _variables_kept_in(value)}
    for test in tests_of(effect.body):
        match test:
            case ir.Binary("==", ir.Var(name), value) | ir.Binary("==", value, ir.Var(name)):
                kept |= {name} if variables_of(value) <= kept else set()
    node = effects.nodes[effect.trigger.collection]
    places = node.keys or range(len(node.columns))  # no tick has two rows with one key
    columns = (effect.trigger.args[at] for at in places if at or node.kind != "channel")
    return all(variables_of(column) <= kept for column in columns)


def _variables_kept_in(value: ir.HeadArg) -> set[str]:
    if isinstance(value, ir.TupleExpr):
        return {name for item in value.items for name in _variables_kept_in(item)}
    return {value.name} if isinstance(value, ir.Var) else set()


def is_maximum(column: ir.Column) -> bool:
    return isinstance(column.type, ir.Lattice) and column.type.name == "Max"


def is_reply(effects: Effects, send: Effect) -> bool:
    """Return whether a rule sends to an address that its message has brought."""
    sources = {column_of(name)[0] for name in variables_of(send.args[0])}
    is_brought = any(
        effects.nodes[event].kind == "channel"
        for source in sources - {""}
        for event in effects.events_below(source)
    )
    senders = {unit.role for event in send.events for unit in effects.system.producers[event]}
    receivers = {arrival.role for arrival in effects.receivers[send.head.id]}
    return is_brought and (
        receivers <= senders or not receivers.isdisjoint(_origins(effects, send))
    )


def is_read(effects: Effects, channel: str) -> bool:
    """Return whether a request or its answer changes no table, and ends only at the asker."""

    def only_passes_on(arrival: Arrival) -> bool:
        return 0 < len(arrival.sends) == len(arrival.effects)

    def is_answer(arrival: Arrival) -> bool:
        return all(_returns(effects, send, arrival) for send in effects.producers[arrival.id])

    return all(
        not arrival.written and (only_passes_on(arrival) or is_answer(arrival))
        for arrival in effects.reached_by(channel)
    )


def _returns(effects: Effects, send: Effect, to: Arrival) -> bool:
    is_only_asker = effects.system.sizes[to.role] == 1 and to.role in _origins(effects, send)
    return is_only_asker or is_reply(effects, send)


def _origins(effects: Effects, send: Effect) -> set[str]:
    """Return the other roles whose rows lead to a rule."""
    before = effects.system.upstream_collections(send.events, lambda id: True)
    return {effects.nodes[id].role for id in before} - {send.unit.role}


# ---------------------------------------------------------------------- monotone


def grows(effects: Effects, table: str) -> bool:
    """Return whether nothing deletes or overwrites the rows of a table, and no keys conflict."""
    writers = effects.system.producers[table]
    return not effects.nodes[table].plain_value_columns and all(
        unit.op in ("<=", "<+") for unit in writers
    )


def is_monotone(effects: Effects, effect: Effect) -> bool:
    """Return whether later states of the tables can only add to what an effect derives."""
    on_state = [atom for atom in effect.atoms if effects.below(atom.collection) & effects.changing]
    views = [
        unit
        for unit in effects.view_rules(atom.collection for atom in on_state)
        if effects.below(unit.head) & effects.changing
    ]
    negated = [atom.collection for atom in on_state if atom.negated]
    negated += (use.node for unit in views for use in unit.negatives)
    heads = (*effect.args, *(arg for unit in views for arg in unit.rule.args))
    if not on_state:
        return True
    return (
        all(grows(effects, table) for table in effect.reads)
        and not any(effects.below(id) & effects.changing for id in negated)
        and not any(isinstance(arg, ir.Aggregate) for arg in heads)
        and not any(mentions(unit.rule, *CLOCKS) for unit in views)
        and not any(
            unit.conditions or not effects.nodes[unit.head].lattices
            for unit in views
            if any(effects.nodes[use.node].lattices for use in unit.uses)
        )
        and _hides_lattice_values(effects, effect)
    )


def _hides_lattice_values(effects: Effects, effect: Effect) -> bool:
    """Return whether lattice values only go into lattice columns, or are tested for a threshold."""

    def has_cell(expr: ir.HeadArg) -> bool:
        columns = map(column_of, variables_of(expr))
        return any(id and place in effects.nodes[id].lattices for id, place in columns)

    def is_threshold(test: ir.Expr) -> bool:
        match test:
            case ir.Binary(">" | ">=", ir.Size(), least):
                return not has_cell(least)
            case ir.Method("contains", _, elements):
                return not any(map(has_cell, elements))
        return not has_cell(test)

    # `each` may take the elements of a growing set, but not those of a difference.
    sources = (literal.source for literal in effect.body if isinstance(literal, ir.Each))
    plain: list[ir.HeadArg] = [source for source in sources if not isinstance(source, ir.Var)]
    plain += (arg for place, arg in enumerate(effect.args) if place not in effect.head.lattices)
    return all(map(is_threshold, tests_of(effect.body))) and not any(map(has_cell, plain))


def merges(effects: Effects, channel: str, for_ever: bool = False) -> bool:
    """Return whether the rows of a channel are only shown, passed on, or added to growing tables.

    Then neither the order of the rows nor a second copy changes any table.  Rows that are sent
    `for_ever` may also be joined with growing tables, since a later copy meets each new row.
    """

    def is_merge(effect: Effect) -> bool:
        if effect.trigger is None or has_clock(effects, effect):
            return False
        if effect.is_write:
            return grows(effects, effect.head.id) and not effect.reads
        may_join = for_ever or not effect.reads or _is_sent_anyway(effects, effect)
        return may_join and (is_monotone(effects, effect) or _is_only_shown(effect))

    reached = effects.reached_by(channel)
    return not any(_feeds_a_protocol(effects, arrival) for arrival in reached) and all(
        is_merge(effect) for arrival in reached for effect in arrival.effects
    )


def _is_sent_anyway(effects: Effects, send: Effect) -> bool:
    """Return whether a standing rule sends the same rows to all other nodes of a role."""
    roles = {send.unit.role, *(arrival.role for arrival in effects.receivers[send.head.id])}
    for other in effects.producers[send.head.id]:
        to = other.args[0]
        if not isinstance(to, ir.Var):
            continue
        rest = {*other.body} - {*send.body, ir.Condition(ir.Binary("!=", to, ir.Here()))}
        if not other.events and other.args[1:] == send.args[1:] and len(rest) == 1:
            match [*rest]:
                case [ir.Atom(id, args, negated=False)] if args == (to,):
                    roster = effects.nodes[id].collection
                    if roster.kind == "roster" and roles == {roster.role}:
                        return True
    return False


def _is_only_shown(effect: Effect) -> bool:
    return effect.head.kind == "output" and not effect.head.collection.final


def only_shows(effects: Effects, channel: str) -> bool:
    """Return whether the rows of a channel only appear in outputs that are not final."""
    return all(
        all(map(_is_only_shown, arrival.effects)) and not _feeds_a_protocol(effects, arrival)
        for arrival in effects.receivers[channel]
    )


def _feeds_a_protocol(effects: Effects, arrival: Arrival) -> bool:
    return any(
        arrival.id in effects.below(use.node)
        for unit in effects.of_protocols
        if unit.role == arrival.role
        for use in unit.uses
    )


# ---------------------------------------------------------------------- idempotent


def writes_with(arrival: Arrival, effect: Effect) -> Iterator[Effect]:
    """Yield the writes that happen whenever an effect does, unless they have happened before."""
    for write in arrival.writes:
        own_guards = {a for a in write.atoms if a.negated and a.collection == write.head.id}
        if {*write.body} - own_guards <= {*effect.body}:
            yield write


def is_spent(arrival: Arrival, effect: Effect) -> bool:
    """Return whether the first copy of a row keeps an effect from happening for the second."""
    return any(_falsifies(write, effect) for write in writes_with(arrival, effect))


def _falsifies(write: Effect, effect: Effect) -> bool:
    table = write.head.id
    if any(bound_by(table, arg) for arg in write.key):
        return False  # the second copy may find another row
    for atom in (atom for atom in effect.atoms if atom.collection == table):
        pairs = [*zip(atom.args, write.args, strict=True)]
        if atom.negated:
            if write.op != "<-" and all(isinstance(a, ir.Wild) or a == new for a, new in pairs):
                return True
        elif all(atom.args[place] == write.args[place] for place in key_places(write.head)):
            if write.op == "<-":
                return True
            if write.head.plain_value_columns and any(
                _must_differ(effect, old, new) for old, new in pairs
            ):
                return True
    return False


def _must_differ(effect: Effect, old: ir.Expr, new: ir.HeadArg) -> bool:
    """Return whether an effect needs the value `old` of a column to be other than `new`."""
    if isinstance(old, ir.Const) and isinstance(new, ir.Const):
        return old != new
    return not variables_of(old) <= variables_of(new) and any(
        isinstance(test, ir.Binary)
        and test.op in ("!=", "<", ">")
        and {test.left, test.right} == {old, new}
        for test in tests_of(effect.body)
    )


def is_idempotent(effects: Effects, channel: str) -> bool:
    """Return whether a second copy, right after the first, changes at most a time stamp."""
    arrivals = [*effects.receivers[channel]]
    for arrival in arrivals:  # the list grows while it is read
        if _feeds_a_protocol(effects, arrival):
            return False
        writes = (write for table in arrival.written for write in effects.producers[table])
        if any(not (one.events or one.adds or has_clock(effects, one, ir.Now)) for one in writes):
            return False  # a standing rule may use up the first copy
        for effect in arrival.effects:
            if is_spent(arrival, effect) and not _may_begin_later(effects, arrival, effect):
                continue
            if not _derives_the_same_again(effects, arrival, effect):
                return False
            if effect.is_send:
                arrivals += (to for to in effects.receivers[effect.head.id] if to not in arrivals)
    return True


def _may_begin_later(effects: Effects, arrival: Arrival, effect: Effect) -> bool:
    """Return whether a copy that does not have an effect may let the next copy have it."""
    return any(
        _may_change_a_match(effects, write, atom, effect)
        for write in (*arrival.writes, *arrival.followers)
        if write.is_write and not {*effect.body} <= {*write.body}
        if not any(_falsifies(other, effect) for other in writes_with(arrival, write))
        for atom in effect.atoms
    )


def _may_change_a_match(effects: Effects, write: Effect, atom: ir.Atom, effect: Effect) -> bool:
    """Return whether an atom of an effect may get a new match in the tick after a write."""
    table = write.head.id
    if table not in effects.below(atom.collection) or (write.op == "<=" and write.events):
        return False  # the tick of the write already sees a row of `<=`
    if atom.collection != table:
        return True
    if write.op == "<-" or (atom.negated and write.adds):
        return atom.negated and write.op == "<-"
    others = [literal for literal in effect.body if literal is not atom]
    changed = (at for at in write.head.plain_value_columns if not is_left_as_it_is(write, at))
    for place in changed:
        name = f"{table}#{place}"
        kept_at = place if effect.head is write.head else -1
        uses = (*others, *(arg for at, arg in enumerate(effect.args) if at != kept_at))
        if atom.args[place] not in (ir.Wild(), ir.Var(name)):
            return True
        if effect.op != "<-" and any(name in variables_of(use) for use in uses):
            return True
        if any(name in variables_of(other) for other in others):
            return True
    is_update = any(
        own.collection == table
        and not own.negated
        and all(own.args[at] == write.args[at] for at in key_places(write.head))
        for own in write.atoms
    )
    return not (atom.negated or is_update or _has_the_same_result(write, effect))


def is_left_as_it_is(write: Effect, place: int) -> bool:
    return write.args[place] == ir.Var(f"{write.head.id}#{place}")


def _has_the_same_result(first: Effect, second: Effect) -> bool:
    """Return whether an effect derives the row that another has, apart from what it leaves."""
    return (
        first.head is second.head
        and second.op != "<-"
        and all(
            mine == theirs or is_left_as_it_is(second, place)
            for place, (mine, theirs) in enumerate(zip(first.args, second.args, strict=True))
        )
    )


def _repeats_the_first(arrival: Arrival, send: Effect) -> bool:
    """Return whether a rule only derives, for a known row, what another has for a new one."""
    known = {atom for atom in send.atoms if atom.collection in arrival.written}
    return any(
        _has_the_same_result(first, send)
        and is_spent(arrival, first)
        and all(
            literal in send.body
            or (
                isinstance(literal, ir.Atom) and literal.collection in {a.collection for a in known}
            )
            for literal in first.body
        )
        for first in arrival.effects
    )


def _derives_the_same_again(effects: Effects, arrival: Arrival, effect: Effect) -> bool:
    head = effect.head
    is_overwrite = effect.op == "<+-"
    stamps = [at for at in head.plain_value_columns if is_overwrite]
    stamps += (at for at in head.lattices if is_maximum(head.columns[at]))
    lasting = (arg for at, arg in enumerate(effect.args) if not (at in stamps and effect.is_write))
    if any(mentions(arg, *CLOCKS) for arg in lasting) or has_clock(effects, effect, ir.Random):
        return False
    is_harmless = not effect.is_write and _repeats_the_first(arrival, effect)
    if not is_harmless and any(
        _may_change_a_match(effects, write, atom, effect)
        for write in (*arrival.writes, *arrival.followers)
        if write.is_write
        for atom in effect.atoms
    ):
        return False
    if not effect.is_write:
        return not any(_changes_value(effects, arrival, arg) for arg in effect.args)
    is_undone = any(
        other.head is head and (other.op == "<-") != (effect.op == "<-")
        for other in (*arrival.writes, *arrival.followers)
    )
    return (
        not is_undone
        and (effect.reads & arrival.written) <= {head.id}
        and not any(
            _changes_value(effects, arrival, arg) and not is_left_as_it_is(effect, place)
            for place, arg in enumerate(effect.args)
        )
    )


def _changes_value(effects: Effects, arrival: Arrival, arg: ir.HeadArg) -> bool:
    """Return whether a value comes from a table that the arrival writes."""
    sources = {column_of(name)[0] for name in variables_of(arg)} - {""}
    return any(effects.below(source) & arrival.written for source in sources)


def counts(effects: Effects, arrival: Arrival, write: Effect) -> bool:
    """Return whether each copy of a row may compute a new value from the last one.

    A no may lead to a question, but must drop no mechanism.
    """
    computed = (
        part
        for arg in write.args
        for part in walk_expressions(arg)
        if not isinstance(part, ir.Var) and not _is_merge_of_values(part)
    )
    is_computed = any(_changes_value(effects, arrival, part) for part in computed) or any(
        effects.is_view(source) and effects.below(source) & {write.head.id}
        for arg in write.args
        if write.op != "<-"
        for source in {column_of(name)[0] for name in variables_of(arg)} - {""}
    )
    return is_computed and not is_spent(arrival, write)


def _is_merge_of_values(expr: ir.HeadArg) -> bool:
    """Return whether an expression is `a | b`, or the greater or the lesser of two values."""
    match expr:
        case ir.When(ir.Binary("<" | "<=" | ">" | ">=", left, right), then, otherwise):
            return {left, right} == {then, otherwise}
        case ir.Binary("|" | "<" | "<=" | ">" | ">="):
            return True
    return False
