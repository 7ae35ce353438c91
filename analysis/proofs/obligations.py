"""The steps of a proof that ask the solver about one node."""

from __future__ import annotations

from functools import cache

from bloomish import ir
from bloomish.analysis.logic.clauses import SymbolicRelation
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
    or_,
)
from bloomish.analysis.logic.values import is_chain
from bloomish.analysis.proofs.growth import Reads, standing
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.keys import can_reject, conflicts
from bloomish.analysis.proofs.logs import busy_of, ordered_rules
from bloomish.analysis.proofs.normal import REMOVING, Place, in_one_tick, slice_of, upstream
from bloomish.analysis.proofs.origins import ObligationEncoder, State
from bloomish.analysis.proofs.sequences import is_ordered, keeps_lanes_apart
from bloomish.analysis.proofs.ticks import Batch, Node, Tick, bases, is_state, nothing
from bloomish.checks.ephemeral import is_volatile
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import mentions


@proves(Fact.FUNCTION)
def merge(place: Place, pause: int) -> Premises:
    """Conclude that a place is a function, because two ticks end as one with both their arrivals.

    Premises: the solver shows that for any state and any two batches.  The node settles in `pause`
    empty ticks, and in as many after each timer.  It does not sleep before that.
    Reason: take a run at rest, and merge its last two ticks, again and again.  One tick with all
    arrivals is left.
    """
    node = Node(place.role)
    places = _awake(place)
    question = node.question
    timers = [source for source in places if source.kind == "periodic"]
    settle: list[Batch] = [nothing] * pause
    for timer in timers:
        settle += [node.one_row([timer], TRUE), *[nothing] * pause]
    if not pause or (timers and not place.passing):
        settle.append(nothing)
    first, second = node.batch(timers=False), node.batch(timers=False)
    # If a reply implies a message, that message was really sent.  So counting it as sent does not
    # change the final rows.
    possible_replies = places if place.is_sent and not place.cells else ()
    sent = [
        question.implied(place, reply, node.here, replies)
        for reply in possible_replies
        if reply.senders and place not in reply.senders and place in upstream(reply)
        for replies in (*first(reply), *second(reply))
    ]

    def end(*batches: Batch) -> SymbolicRelation:
        """Return the final rows of the place, after these batches arrive and the node settles."""
        state = node.state
        rows = [*sent]
        for batch in (*batches, *settle):
            tick = Tick(node, state, batch)
            state = tick.after
            if place.passing:
                rows.append(question.rows(place.collection, tick.content(place)))
        return question.union(place.collection, rows) if place.passing else tick.content(place)

    def timed(*batches: Batch) -> Batch:
        """Return the union of `batches`, together with arbitrary timer events."""
        return _together(node.batch(messages=False), *batches)

    yield from _equal(question, place, end(timed(first), timed(second)), end(timed(first, second)))


@proves(Fact.FUNCTION)
def merge_states(place: Place, totals: bool) -> Premises:
    """Conclude that a place is a function, because two ticks leave the same state as one.

    Premises: the solver shows that for each state that feeds the place, and no rule reads a clock.
    With `totals`, the solver is told that the totals of two disjoint sets add up.
    Reason: without clocks, equal states end alike.  The rest is as for `merge`.
    """
    node = Node(place.role)
    places = _awake(place)
    require(
        not place.passing
        and not any(source.kind == "periodic" or source.volatile for source in places)
    )
    first, second = node.batch(), node.batch()
    apart = Tick(node, node.state, first).then(second)
    together = Tick(node, node.state, _together(first, second))
    for source in filter(is_state, places):
        for goal in _equal(node.question, source, apart.after(source), together.after(source)):
            if totals:
                node.question.values.add_disjoint_union_axioms()
            yield goal


def _together(*batches: Batch) -> Batch:
    """Return one batch with the arrivals of all `batches`."""
    return lambda place: [rows for batch in batches for rows in batch(place)]


def _equal(
    question: ObligationEncoder, place: Place, relation: SymbolicRelation, other: SymbolicRelation
) -> Premises:
    """Yield the goals that show that two relations have the same rows and cells."""
    yield from question.below(place, relation, other)
    yield from question.below(place, other, relation)


def _awake(place: Place) -> list[Place]:
    """Return `place` and all places of its role that feed it: its slice.

    Raise Unsupported if the node may sleep although an empty tick would still change the slice.
    """
    role = place.role
    places = slice_of(place)
    for source in places:
        waits = any(rule.name in role.sleepless for rule in source.rules)
        require(not waits, "a rule waits for a tick without a message")
        # An event may leave a lattice value unchanged, so that the node goes to sleep.  But an
        # overwriting rule would have reset that value in the next empty tick.
        staged = [rule for rule in source.rules if source.cells and rule.op in ("<+", "<+-")]
        resets = any(rule.op == "<+-" and not role.is_prompted(rule) for rule in staged)
        raised = any(read.passing for rule in staged for read in role.positives(rule))
        require(not (resets and raised), "an overwrite waits for a tick without a message")
    return places


@proves(Fact.PACED)
def pace(place: Place, within: bool, waits: bool) -> Premises:
    """Conclude that an empty tick before a command changes neither the state nor what is shown.

    Premises: the solver shows that at the start, and after any tick.  If the log `waits`, it may
    assume that `busy` is empty, and must show that it stays so.  With `within`, the place must
    also have the same rows within the tick of the command.
    Reason: remove the empty ticks of a run one by one, down to those that the log waits for.
    """
    ordered_rules(place)
    places = slice_of(place)
    logs = [source for source in places if source.sequence and not source.restores]
    busy = busy_of(logs[0]) if waits and len(logs) == 1 else None
    if busy is not None:
        ordered_rules(busy)
        require(
            {source.sequence for source in slice_of(busy) if source.arrives} == {logs[0].sequence}
        )
        places = [*dict.fromkeys(places + slice_of(busy))]
        yield logs[0].promise
    for is_first in (False, True):
        node = Node(place.role)
        question = node.question
        command = node.slot(logs)
        before = [] if is_first else [Tick(node, node.state, node.slot(logs))]
        state = before[0].after if before else cache(node.start)
        idle = Tick(node, state, nothing)
        direct = Tick(node, state, command)
        late = idle.then(command)
        if busy is not None:
            question.theory.assume(
                not_(question.rows(busy.collection, idle.content(busy)).exists_match())
            )
            yield question.never(idle.then(nothing).content(busy).has(*question.row(busy)))
        for source in filter(is_state, places):
            yield from _equal(question, source, late.after(source), direct.after(source))
        if within:
            yield from _equal(question, place, late.content(place), direct.content(place))
        elif place.passing:
            shown = _shown(place, *before, idle, late), _shown(place, *before, direct)
            yield from _equal(question, place, *shown)


def _shown(place: Place, *ticks: Tick) -> SymbolicRelation:
    """Return the union of the rows that `place` has in each of `ticks`."""
    question = ticks[0].node.question
    rows = [question.rows(place.collection, tick.content(place)) for tick in ticks]
    return question.union(place.collection, rows)


@proves(Fact.KEEPS)
def keeps(place: Place) -> Premises:
    """Conclude that a place keeps its rows, because each tick shows no more than the next one.

    Premises: the solver shows that for any state and any two batches.
    Reason: by induction over the ticks.
    """
    node = Node(place.role)
    tick = Tick(node, node.state, node.batch())
    later = tick.then(node.batch())
    yield from node.question.below(place, tick.content(place), later.content(place))


@proves(Fact.RISES)
def rises(place: Place, number: int, reads: tuple[Place, ...], joins: bool) -> Premises:
    """Conclude that a rule derives no less from greater `bases`.

    Premises: the solver shows that for any two states of which one is below the other.  It may
    assume that a sealed group does not grow.
    Reason: this is the definition of RISES.
    """
    role = place.role
    rule = place.rules[number]
    require(reads == bases(role, rule) and rule.op not in REMOVING and not is_volatile(rule))
    require(
        not any(
            read.opaque or read.kind == "periodic" or (read.passing and not joins) for read in reads
        )
    )
    node = Node(role)
    question = node.question
    later = node.any_state()
    for read in reads:
        _assume_below(question, read, node.state(read), later(read))
    for rows, complete, guard in role.seals:
        if rows in reads and complete in reads and not complete.cells:
            xs = question.variables(rows)
            named = dict(
                zip((rows.collection.columns[i].name for i in rows.plain), xs, strict=True)
            )
            group = (named[column.name] for column in complete.collection.columns)
            sealed = and_(later(rows).has(*xs), node.state(complete).has(*group))
            ended = later(rows)._replace(has=question.theory.define(xs, sealed))
            _assume_below(question, rows, ended, node.state(rows))
            yield guard
    moments = (node.views(base, reads) for base in (node.state, later))
    before, after = (
        question.union(place.collection, [node.clause(rule, moment)]) for moment in moments
    )
    yield from question.below(place, before, after)


@proves(Fact.FUNCTION)
def refresh(place: Place) -> Premises:
    """Conclude that a table which rules only overwrite is a function of what they read.

    Premises: each place that the rules read is a FUNCTION, and KEEPS its rows or its keys.  The
    solver shows that the rules never stop deriving a key.
    Reason: at rest the table has the rows that the rules derive from the final rows of those
    places.  For all other keys it has its facts.
    """
    require(place.table and not (place.arrives or place.volatile))
    require(all(rule.op == "<+-" for rule in place.rules))
    reads = dict.fromkeys(base for rule in place.rules for base in bases(place.role, rule))
    require(not any(read.passing for read in reads))
    yield from map(Fact.FUNCTION, reads)
    node = Node(place.role)
    question = node.question
    later = node.any_state()
    for read in reads:
        if read.table and read.loses_rows and all(rule.op != "<-" for rule in read.rules):
            old, new = (question.rows(read.collection, rows(read)) for rows in (node.state, later))
            stays = new.exists_match(
                new.terms(read.key), old.terms(read.key)
            )  # overwriting keeps a key
            question.theory.assume(forall(old.variables, implies(old.condition, stays)))
        else:
            yield Fact.KEEPS(read)
            _assume_below(question, read, node.state(read), later(read))
    key = [term for i, term in zip(place.plain, question.row(place), strict=True) if i in place.key]

    def derives(moment: State) -> Term:
        """Return the formula that some rule derives the key in the state `moment`."""
        clauses = [node.clause(rule, moment) for rule in place.rules]
        return or_(*(clause.exists_match(clause.terms(place.key), key) for clause in clauses))

    yield question.never(derives(node.views(node.state)), not_(derives(node.views(later))))


def _assume_below(
    question: ObligationEncoder, place: Place, low: SymbolicRelation, high: SymbolicRelation
) -> None:
    """Assume that `high` has all rows of `low`, with lattice values that are no less."""
    theory = question.theory
    values = question.values
    xs = question.variables(place)
    theory.assume(forall(xs, implies(low.has(*xs), high.has(*xs))))
    for i in place.cells:
        type_ = place.types[i]
        atom = free = theory.variables(values.atom_sorts(type_))
        # In a totally ordered lattice, it is enough to compare with the value in `low` itself.
        if is_chain(type_) and atom:
            atom = [low.cells[i](*xs).term]
            free = []
        mine, theirs = (
            values.has_atom(relation.cells[i](*xs), type_, atom) for relation in (low, high)
        )
        theory.assume(forall(xs + free, implies(and_(low.has(*xs), mine), theirs)))


def _conflict(
    question: ObligationEncoder, place: Place, has: Function, bound: bool = False
) -> Term:
    """Return the formula that two different rows have the same key."""
    make = question.theory.variable if bound else question.theory.constant
    first = [make(sort) for sort in question.sorts(place.collection)]
    second = [
        term if i in place.key else make(term.sort)
        for i, term in zip(place.plain, first, strict=True)
    ]
    both = and_(has(*first), has(*second), not_(all_equal(first, second)))
    return exists([*dict.fromkeys(first + second)], both) if bound else both


def conflicts_in(place: Place, tick: Tick, bound: bool = False) -> list[Term]:
    """Return formulas for a key conflict in a place: one for this tick, one for the next state."""
    moments = [tick.content(place), *([tick.after(place)] if is_state(place) else [])]
    return [_conflict(tick.node.question, place, rows.has, bound) for rows in moments]


@proves(Fact.KEY)
def key_by_origin(place: Place) -> Premises:
    """Conclude that no two rows that a place can ever have are in conflict.

    Premises: the solver shows that for all rows that their origin allows.
    Reason: the origin holds of every row in every run.
    """
    question = ObligationEncoder(place.role.normal)
    here = question.node(place.role)
    yield question.never(
        _conflict(question, place, lambda *row: question.origin(place)(here, *row))
    )


@proves(Fact.REJECTS)
def key_without_facts(place: Place) -> Premises:
    """Conclude that copies of rows from outside conflict only with facts.

    Premises: each rule copies one input.  The solver shows that no two such copies are in conflict.
    Reason: a row that contradicts a fact is rejected in every run, and no other row is.
    """
    require(place.table and not (place.arrives or place.opaque or place.is_copy))
    for read in place.reads():
        derived = read.makers or read.facts or read.senders or read.given or read.opaque
        require(read.kind in ("input", "channel") and not derived and not read.cells)
    for rule in place.rules:
        require(rule.op == "<=" and len(rule.body) == 1 and is_positive(rule.body[0]))
        require(not is_volatile(rule) and not mentions(rule, ir.Aggregate, ir.Here))
    question = ObligationEncoder(place.role.normal)
    here = question.node(place.role)
    rows = [question.possible(place.role, rule, here) for rule in place.rules]
    yield question.never(_conflict(question, place, question.union(place.collection, rows).has))


@proves(Fact.KEY)
def key_by_rules(place: Place, reads: Reads) -> Premises:
    """Conclude that a place has no conflict, because the rows of one moment have none.

    Premises: the solver shows that for any state.  The place is a view, or its rows replace the old
    ones, or no rule takes a row back.
    Reason: the rows of each key are then all derived in one tick.
    """
    ops = {rule.op for rule in place.rules} - {"<-"}
    replaces = ops == ({"<+-"} if place.table else {"<="})
    require(not place.arrives and not place.opaque and (place.table or replaces))
    if not replaces:
        yield from standing(place, range(len(place.rules)), reads)
    node = Node(place.role)
    question = node.question
    passing = node.batch()
    read = node.views(lambda source: passing(source)[0] if source.passing else node.state(source))
    clauses = [node.clause(rule, read) for rule in place.rules if rule.op != "<-"]
    clauses += [] if place.table and replaces else question.facts(place)
    yield question.never(_conflict(question, place, question.union(place.collection, clauses).has))


@proves(Fact.KEY)
def key_by_tick(place: Place) -> Premises:
    """Conclude that no tick has a conflict in a place.

    Premises: the solver shows that for any state without a conflict, and any batch.  If there is
    only one cursor, it passes one row at a time.  So does each of its lanes, if no rule joins two
    lanes.
    Reason: by induction over the ticks.
    """
    node = Node(place.role)
    places = slice_of(place)
    steps = [source for source in places if source.sequence and not source.is_log]
    if any(step_place.lanes for step_place in steps) and not keeps_lanes_apart(places):
        steps = [step_place for step_place in steps if not step_place.lanes]
    batch = node.batch()
    step = node.one_row(steps)
    tick = Tick(node, node.state, lambda source: step(source) or batch(source))
    yield from map(node.question.never, conflicts_in(place, tick))
    yield from (Fact.KEY(rows) for step_place in steps for rows in step_place.needs if rows.is_copy)


@proves(Fact.KEY)
def key_by_sender(place: Place) -> Premises:
    """Conclude that no tick has a conflict in a place, from what one tick of a sender can send.

    Premises: the solver shows that for any state without a conflict, and any batch.  The batch's
    rows of FIFO logs are among those that their sender derives in one tick, from any state.
    Reason: by induction over the ticks.  A tick takes at most one message of each sender.
    """
    logs = [source for source in slice_of(place) if source.is_fifo_log]
    require(logs)
    node = Node(place.role)
    tick = Tick(node, node.state, node.messages(logs))
    yield from map(node.question.never, conflicts_in(place, tick))


@proves(Fact.GOES_ON)
def goes_on(place: Place, depth: int) -> Premises:
    """Conclude that an empty tick has no conflict in a place.

    Premises: the solver shows that after any `depth` ticks that had no conflict, and also after
    fewer ticks from the start.  The node can reject every arrival.  A log delivers one slot
    per tick.
    Reason: a node that rejects enough arrivals then always finds a tick that succeeds.
    """
    yield from can_reject(in_one_tick([place, *place.reads()]))
    places = slice_of(place)
    logs = [
        source for source in places if source.sequence and source.promise and not source.restores
    ]
    sequences = dict.fromkeys(log.sequence for log in logs) if is_ordered(place) else {}
    keyed = (
        [conflicting for conflicting in conflicts(place.role)[0] if conflicting in places]
        if sequences
        else [place]
    )
    yield from (log.promise for log in logs if sequences)
    # For the rows of one shard, the logs of the other shards deliver nothing.
    for sequence in sequences or [""]:
        node = Node(place.role)
        own = [log for log in logs if log.sequence == sequence]
        for length in range(depth + 1):
            state = node.state if length == depth else cache(node.start)
            fine = list[Term]()
            for _ in range(length):
                good = Tick(node, state, node.slot(own) if own else node.batch())
                fine += (
                    not_(term)
                    for keyed_place in keyed
                    for term in conflicts_in(keyed_place, good, bound=True)
                )
                state = good.after
            for conflict in conflicts_in(place, Tick(node, state, nothing)):
                yield node.question.never(*fine, conflict)
