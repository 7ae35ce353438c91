"""What the solver must prove about one node.

Each obligation yields the formulas that say how it could fail.  It holds if none can be satisfied.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache

from bloomish import ir
from bloomish.analysis.logic.clauses import Clause, Relation, cell_places, plain_places
from bloomish.analysis.logic.formulas import (
    TRUE,
    Function,
    Term,
    all_equal,
    and_,
    exists,
    forall,
    implies,
    not_,
)
from bloomish.analysis.proofs.normal import Place, Role, reach, slice_of, upstream
from bloomish.analysis.proofs.search import SETTLING, delay
from bloomish.analysis.proofs.ticks import (
    Batch,
    Node,
    Question,
    State,
    Tick,
    is_inlined,
    is_state,
    nothing,
)

Failures = Iterator[Term]


def merge(question: Question, place: Place, more: int = 0) -> Failures:
    """Show that two ticks end as one tick does that has the arrivals of both.

    Take a run at rest, and merge its last two ticks, again and again.  One tick with all arrivals
    is left.  So the end is a function of the set of arrivals.

    The node gets `more` ticks to settle.
    """
    node, places = Node(question, place.role), slice_of(place)
    timers = [one for one in places if one.collection.kind == "periodic"]
    pause = [nothing] * min(delay(place) + more, SETTLING)
    settle: list[Batch] = [*pause]
    for timer in timers:
        settle += [_one_row(question, [timer], TRUE), *pause]
    if not pause or (timers and not place.passing):
        settle.append(nothing)
    first, second = node.batch(timers=False), node.batch(timers=False)
    # A message that a reply implies was really sent, so counting it changes no fixed point.
    sent = [
        question.implied(place, reply, node, replies)
        for reply in places
        if place.name.endswith("~") and not cell_places(place.collection)
        if reply.senders and place not in reply.senders and place in upstream(reply)
        for replies in (*first(reply), *second(reply))
    ]

    def end(*batches: Batch) -> Relation:
        state, rows = node.state, [*sent]
        for batch in (*batches, *settle):
            tick = Tick(node, state, batch)
            state = tick.after
            if place.passing:
                rows.append(question.rows(place.collection, tick.content(place)))
        return question.union(place.collection, rows) if place.passing else tick.content(place)

    def timed(*batches: Batch) -> Batch:
        fired = node.batch(messages=False)
        return lambda one: [rows for batch in (fired, *batches) for rows in batch(one)]

    apart, together = end(timed(first), timed(second)), end(timed(first, second))
    yield from question.exceeds(place, apart, together)
    yield from question.exceeds(place, together, apart)


def merge_states(question: Question, place: Place) -> Failures:
    """Show that two ticks leave the same state as one tick that has the arrivals of both.

    Without clocks and timers, equal states end alike.  So this implies `merge`, with fewer ticks.
    """
    node = Node(question, place.role)
    first, second = node.batch(), node.batch()
    apart = Tick(node, node.state, first).then(second)
    together = Tick(node, node.state, lambda one: [*first(one), *second(one)])
    for one in filter(is_state, slice_of(place)):
        yield from question.exceeds(one, apart.after(one), together.after(one))
        yield from question.exceeds(one, together.after(one), apart.after(one))


def merge_totals(question: Question, place: Place) -> Failures:
    """Show `merge_states`, given that the totals of two disjoint sets add up to that of both."""
    for failure in merge_states(question, place):
        question.values.add_totals()
        yield failure


def _one_row(question: Question, places: Sequence[Place], there: Term | None = None) -> Batch:
    """Return a batch with at most one row for each of these places."""

    @cache
    def arrivals(place: Place) -> Sequence[Relation]:
        if place not in places:
            return []
        make = question.theory.constant
        row = [question.values.of_type(c.type, make) for c in place.collection.columns]
        return [question.union(place.collection, [Clause((), there or make("Bool"), row)])]

    return arrivals


def keeps(question: Question, place: Place) -> Failures:
    """Show that what a place has in one tick, it also has in the next."""
    node = Node(question, place.role)
    tick = Tick(node, node.state, node.batch())
    return question.exceeds(place, tick.content(place), tick.then(node.batch()).content(place))


def bases(role: Role, rule: ir.Rule) -> list[Place]:
    """Return the places that a rule reads, directly or through views."""
    sealed = [place for seal in role.seals for place in seal[:2]]
    found = reach(role.read(rule), lambda one: one.reads() if is_inlined(one, sealed) else ())
    return [place for place in found if not place.constant and not is_inlined(place, sealed)]


def rises(question: Question, role: Role, rule: ir.Rule) -> Failures:
    """Show that a rule derives no less from greater `bases`.  Sealed groups do not grow."""
    node, theory, head = Node(question, role), question.theory, role.places[rule.head]
    later: State = cache(lambda place: question.free(place, node.here))
    places = bases(role, rule)
    for place in places:
        _assume_below(question, place, node.state(place), later(place))
    for rows, complete, guard in role.seals:
        if rows in places and complete in places and not cell_places(complete.collection):
            question.promises.add(guard)
            names = [rows.collection.columns[i].name for i in plain_places(rows.collection)]
            group = [names.index(column.name) for column in complete.collection.columns]
            xs = theory.variables(question.sorts(rows.collection))
            sealed = and_(later(rows).has(*xs), node.state(complete).has(*(xs[i] for i in group)))
            ended = later(rows)._replace(has=theory.define(xs, sealed))
            _assume_below(question, rows, ended, node.state(rows))
    moments = (node.views(base, places) for base in (node.state, later))
    before, after = (question.union(head.collection, [node.clause(rule, m)]) for m in moments)
    return question.exceeds(head, before, after)


def _assume_below(question: Question, place: Place, low: Relation, high: Relation) -> None:
    theory, values = question.theory, question.values
    xs = theory.variables(question.sorts(place.collection))
    theory.assume(forall(xs, implies(low.has(*xs), high.has(*xs))))
    for i in cell_places(place.collection):
        type_ = place.collection.columns[i].type
        atom = theory.variables(values.atom_sorts(type_))
        mine, theirs = (values.has_atom(one.cells[i](*xs), type_, atom) for one in (low, high))
        theory.assume(forall(xs + atom, implies(and_(low.has(*xs), mine), theirs)))


def _conflict(question: Question, place: Place, has: Function, bound: bool = False) -> Term:
    """Return that two different rows have one key."""
    theory, plain = question.theory, plain_places(place.collection)
    make = theory.variable if bound else theory.constant
    one = [make(sort) for sort in question.sorts(place.collection)]
    other = [x if i in place.key else make(x.sort) for i, x in zip(plain, one, strict=True)]
    both = and_(has(*one), has(*other), not_(all_equal(one, other)))
    return exists([*dict.fromkeys(one + other)], both) if bound else both


def _moments(place: Place, tick: Tick) -> list[Relation]:
    return [tick.content(place), *([tick.after(place)] if is_state(place) else [])]


def key_by_origin(question: Question, place: Place) -> Failures:
    """Show that no two rows that a place can ever have are in conflict."""
    node = Node(question, place.role)
    yield _conflict(question, place, lambda *row: question.origin(place)(node.here, *row))


def key_without_facts(question: Question, place: Place) -> Failures:
    """Show that no two rows that the rules of a place can ever derive are in conflict."""
    node = Node(question, place.role)
    rows = [question.possible(place.role, rule, node.here) for rule in place.rules]
    yield _conflict(question, place, question.union(place.collection, rows).has)


def key_by_tick(question: Question, place: Place) -> Failures:
    """Show that no tick has a conflict in a place, or in its next state."""
    node = Node(question, place.role)
    batch, steps = node.batch(), _one_row(question, [p for p in slice_of(place) if p.is_step])
    for rows in _moments(place, Tick(node, node.state, lambda one: steps(one) or batch(one))):
        yield _conflict(question, place, rows.has)


def key_by_rules(question: Question, place: Place) -> Failures:
    """Show that what the rules of a place derive at one moment has no conflict."""
    node = Node(question, place.role)
    yield _conflict(question, place, node.view(place, node.views(node.state)).has)


def goes_on(question: Question, place: Place) -> Failures:
    """Show that an empty tick has no conflict, at the start and after a tick that had none."""
    node = Node(question, place.role)
    for rows in _moments(place, Tick(node, _start(question), nothing)):
        yield _conflict(question, place, rows.has)
    good = Tick(node, node.state, node.batch())
    fine = and_(*(not_(_conflict(question, place, r.has, True)) for r in _moments(place, good)))
    for rows in _moments(place, good.then(nothing)):
        yield and_(fine, _conflict(question, place, rows.has))


def _start(question: Question) -> State:
    def rows(place: Place) -> Relation:
        return question.union(place.collection, question.facts(place) if place.table else [])

    return cache(rows)


def pace(question: Question, place: Place) -> Failures:
    """Show that an empty tick before a command changes neither the state nor what is shown."""
    node, places = Node(question, place.role), slice_of(place)
    logs = [one for one in places if one.sequence and not one.restores]
    earlier, command = Tick(node, node.state, _one_row(question, logs)), _one_row(question, logs)
    for state, before in ((earlier.after, [earlier]), (_start(question), [])):
        idle, direct = Tick(node, state, nothing), Tick(node, state, command)
        late = idle.then(command)
        pairs = [(one, late.after(one), direct.after(one)) for one in places if is_state(one)]
        if place.passing:
            shown = [
                [question.rows(place.collection, tick.content(place)) for tick in (*before, *ticks)]
                for ticks in ((idle, late), (direct,))
            ]
            pairs.append((place, *(question.union(place.collection, rows) for rows in shown)))  # type: ignore[arg-type]
        for one, slow, fast in pairs:
            yield from question.exceeds(one, slow, fast)
            yield from question.exceeds(one, fast, slow)
