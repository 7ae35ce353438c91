"""The steps of a proof that ask the solver about one node."""

from functools import cache

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import SymbolicRelation
from bloomish.analysis.logic.smt_formulas import (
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
from bloomish.analysis.logic.value_encoding import is_totally_ordered_lattice
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.key_conflict_steps import (
    possible_key_conflicts,
    rejectability_premises,
)
from bloomish.analysis.proofs.log_determined_collections import is_ordered, keeps_cursor_lanes_apart
from bloomish.analysis.proofs.log_steps import busy_place, ordered_rules
from bloomish.analysis.proofs.monotonicity_premises import Reads, no_retraction_claims
from bloomish.analysis.proofs.normal_form import (
    REMOVING,
    Place,
    same_tick_dependencies,
    slice_of,
    upstream,
)
from bloomish.analysis.proofs.proof_obligations import ObligationEncoder, State
from bloomish.analysis.proofs.tick_encoding import (
    Batch,
    SymbolicNode,
    SymbolicTick,
    base_places,
    is_state,
    no_arrivals,
)
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import mentions


@proves(Fact.FUNCTION)
def merge(place: Place, pause: int) -> Premises:
    """Conclude that a place is a function, because two ticks end as one with both their arrivals.

    Premises: the solver shows that for any state and any two batches.  The node settles in `pause`
    empty ticks, and in as many after each timer.  It does not sleep before that.
    Reason: take a quiescent run, and merge its last two ticks, again and again.  One tick with all
    arrivals is left.
    """
    node = SymbolicNode(place.role)
    places = _slice_unaffected_by_sleep(place)
    question = node.question
    timers = [source for source in places if source.kind == "periodic"]
    settle: list[Batch] = [no_arrivals] * pause
    for timer in timers:
        settle += [node.single_row_batch([timer], TRUE), *[no_arrivals] * pause]
    if not pause or (timers and not place.passing):
        settle.append(no_arrivals)
    first, second = node.arbitrary_batch(timers=False), node.arbitrary_batch(timers=False)
    # If a reply implies a message, that message was really sent.  So counting it as sent does not
    # change the final rows.
    possible_replies = places if place.is_sent and not place.cells else ()
    sent = [
        question.messages_implied_by_replies(place, reply, node.here, replies)
        for reply in possible_replies
        if reply.senders and place not in reply.senders and place in upstream(reply)
        for replies in (*first(reply), *second(reply))
    ]

    def end(*batches: Batch) -> SymbolicRelation:
        """Return the final rows of the place, after these batches arrive and the node settles."""
        state = node.state
        rows = [*sent]
        for batch in (*batches, *settle):
            tick = SymbolicTick(node, state, batch)
            state = tick.after
            if place.passing:
                rows.append(question.rows(place.collection, tick.content(place)))
        return question.union(place.collection, rows) if place.passing else tick.content(place)

    def timed(*batches: Batch) -> Batch:
        """Return the union of `batches`, together with arbitrary timer events."""
        return _merge_batches(node.arbitrary_batch(messages=False), *batches)

    yield from _equality_goals(
        question, place, end(timed(first), timed(second)), end(timed(first, second))
    )


@proves(Fact.FUNCTION)
def merge_states(place: Place, totals: bool) -> Premises:
    """Conclude that a place is a function, because two ticks leave the same state as one.

    Premises: the solver shows that for each state that feeds the place, and no rule reads a clock.
    With `totals`, the solver is told that the totals of two disjoint sets add up.
    Reason: without clocks, equal states end alike.  The rest is as for `merge`.
    """
    node = SymbolicNode(place.role)
    places = _slice_unaffected_by_sleep(place)
    require(
        not place.passing
        and not any(source.kind == "periodic" or source.is_volatile for source in places)
    )
    first, second = node.arbitrary_batch(), node.arbitrary_batch()
    apart = SymbolicTick(node, node.state, first).next_tick(second)
    together = SymbolicTick(node, node.state, _merge_batches(first, second))
    for source in filter(is_state, places):
        for goal in _equality_goals(
            node.question, source, apart.after(source), together.after(source)
        ):
            if totals:
                node.question.values.add_disjoint_union_axioms()
            yield goal


def _merge_batches(*batches: Batch) -> Batch:
    """Return one batch with the arrivals of all `batches`."""
    return lambda place: [rows for batch in batches for rows in batch(place)]


def _equality_goals(
    question: ObligationEncoder, place: Place, relation: SymbolicRelation, other: SymbolicRelation
) -> Premises:
    """Yield the goals that show that two relations have the same rows and cells."""
    yield from question.inclusion_goals(place, relation, other)
    yield from question.inclusion_goals(place, other, relation)


def _slice_unaffected_by_sleep(place: Place) -> list[Place]:
    """Return `place` and all places of its role that feed it: its slice.

    Raise Unsupported if the node may sleep although an empty tick would still change the slice.
    """
    role = place.role
    places = slice_of(place)
    for source in places:
        waits = any(rule.name in role.rules_needing_empty_tick for rule in source.rules)
        require(not waits, "a rule waits for a tick without a message")
        # An event may leave a lattice value unchanged, so that the node goes to sleep.  But an
        # overwriting rule would have reset that value in the next empty tick.
        staged = [rule for rule in source.rules if source.cells and rule.op in ("<+", "<+-")]
        resets = any(rule.op == "<+-" and not role.is_arrival_triggered(rule) for rule in staged)
        raised = any(read.passing for rule in staged for read in role.places_read_positively(rule))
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
    busy = busy_place(logs[0]) if waits and len(logs) == 1 else None
    if busy is not None:
        ordered_rules(busy)
        require(
            {source.sequence for source in slice_of(busy) if source.arrives} == {logs[0].sequence}
        )
        places = [*dict.fromkeys(places + slice_of(busy))]
        yield logs[0].promise
    for is_first in (False, True):
        node = SymbolicNode(place.role)
        question = node.question
        command = node.log_slot_batch(logs)
        before = [] if is_first else [SymbolicTick(node, node.state, node.log_slot_batch(logs))]
        state = before[0].after if before else cache(node.start)
        idle = SymbolicTick(node, state, no_arrivals)
        direct = SymbolicTick(node, state, command)
        late = idle.next_tick(command)
        if busy is not None:
            question.theory.assume_axiom(
                not_(question.rows(busy.collection, idle.content(busy)).exists_match())
            )
            yield question.unsatisfiability_goal(
                idle.next_tick(no_arrivals).content(busy).has(*question.row(busy))
            )
        for source in filter(is_state, places):
            yield from _equality_goals(question, source, late.after(source), direct.after(source))
        if within:
            yield from _equality_goals(question, place, late.content(place), direct.content(place))
        elif place.passing:
            shown = (
                _rows_over_ticks(place, *before, idle, late),
                _rows_over_ticks(place, *before, direct),
            )
            yield from _equality_goals(question, place, *shown)


def _rows_over_ticks(place: Place, *ticks: SymbolicTick) -> SymbolicRelation:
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
    node = SymbolicNode(place.role)
    tick = SymbolicTick(node, node.state, node.arbitrary_batch())
    later = tick.next_tick(node.arbitrary_batch())
    yield from node.question.inclusion_goals(place, tick.content(place), later.content(place))


@proves(Fact.RISES)
def rises(place: Place, number: int, reads: tuple[Place, ...], joins: bool) -> Premises:
    """Conclude that a rule derives no less from greater `base_places`.

    Premises: the solver shows that for any two states of which one is below the other.  It may
    assume that a sealed group does not grow.
    Reason: this is the definition of RISES.
    """
    role = place.role
    rule = place.rules[number]
    require(reads == base_places(role, rule) and rule.op not in REMOVING and not is_volatile(rule))
    require(
        not any(
            read.opaque or read.kind == "periodic" or (read.passing and not joins) for read in reads
        )
    )
    node = SymbolicNode(role)
    question = node.question
    later = node.arbitrary_state()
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
            ended = later(rows)._replace(has=question.theory.define_function(xs, sealed))
            _assume_below(question, rows, ended, node.state(rows))
            yield guard
    moments = (node.view_state(base, reads) for base in (node.state, later))
    before, after = (
        question.union(place.collection, [node.clause(rule, moment)]) for moment in moments
    )
    yield from question.inclusion_goals(place, before, after)


@proves(Fact.FUNCTION)
def refresh(place: Place) -> Premises:
    """Conclude that a table which rules only overwrite is a function of what they read.

    Premises: each place that the rules read is a FUNCTION, and KEEPS its rows or its keys.  The
    solver shows that the rules never stop deriving a key.
    Reason: at quiescence the table has the rows that the rules derive from the final rows of those
    places.  For all other keys it has its facts.
    """
    require(place.table and not (place.arrives or place.is_volatile))
    require(all(rule.op == "<+-" for rule in place.rules))
    reads = dict.fromkeys(base for rule in place.rules for base in base_places(place.role, rule))
    require(not any(read.passing for read in reads))
    yield from map(Fact.FUNCTION, reads)
    node = SymbolicNode(place.role)
    question = node.question
    later = node.arbitrary_state()
    for read in reads:
        if read.table and read.loses_rows and all(rule.op != "<-" for rule in read.rules):
            old, new = (question.rows(read.collection, rows(read)) for rows in (node.state, later))
            stays = new.exists_match(
                new.terms(read.key), old.terms(read.key)
            )  # overwriting keeps a key
            question.theory.assume_axiom(forall(old.variables, implies(old.condition, stays)))
        else:
            yield Fact.KEEPS(read)
            _assume_below(question, read, node.state(read), later(read))
    key = [term for i, term in zip(place.plain, question.row(place), strict=True) if i in place.key]

    def derives(moment: State) -> Term:
        """Return the formula that some rule derives the key in the state `moment`."""
        clauses = [node.clause(rule, moment) for rule in place.rules]
        return or_(*(clause.exists_match(clause.terms(place.key), key) for clause in clauses))

    yield question.unsatisfiability_goal(
        derives(node.view_state(node.state)), not_(derives(node.view_state(later)))
    )


def _assume_below(
    question: ObligationEncoder, place: Place, low: SymbolicRelation, high: SymbolicRelation
) -> None:
    """Assume that `high` has all rows of `low`, with lattice values that are no less."""
    theory = question.theory
    values = question.values
    xs = question.variables(place)
    theory.assume_axiom(forall(xs, implies(low.has(*xs), high.has(*xs))))
    for i in place.cells:
        type_ = place.types[i]
        atom = free = theory.variables(values.atom_sorts(type_))
        # In a totally ordered lattice, it is enough to compare with the value in `low` itself.
        if is_totally_ordered_lattice(type_) and atom:
            atom = [low.cells[i](*xs).term]
            free = []
        mine, theirs = (
            values.has_atom(relation.cells[i](*xs), type_, atom) for relation in (low, high)
        )
        theory.assume_axiom(forall(xs + free, implies(and_(low.has(*xs), mine), theirs)))


def _key_conflict_formula(
    question: ObligationEncoder, place: Place, has: Function, bound: bool = False
) -> Term:
    """Return the formula that two different rows have the same key."""
    make = question.theory.new_variable if bound else question.theory.constant
    first = [make(sort) for sort in question.column_sorts(place.collection)]
    second = [
        term if i in place.key else make(term.sort)
        for i, term in zip(place.plain, first, strict=True)
    ]
    both = and_(has(*first), has(*second), not_(all_equal(first, second)))
    return exists([*dict.fromkeys(first + second)], both) if bound else both


def key_conflict_formulas(place: Place, tick: SymbolicTick, bound: bool = False) -> list[Term]:
    """Return formulas for a key conflict in a place: one for this tick, one for the next state."""
    moments = [tick.content(place), *([tick.after(place)] if is_state(place) else [])]
    return [_key_conflict_formula(tick.node.question, place, rows.has, bound) for rows in moments]


@proves(Fact.KEY)
def key_by_origin(place: Place) -> Premises:
    """Conclude that no two rows that a place can ever have are in conflict.

    Premises: the solver shows that for all rows that their origin allows.
    Reason: the origin holds of every row in every run.
    """
    question = ObligationEncoder(place.role.normal)
    here = question.arbitrary_node(place.role)
    yield question.unsatisfiability_goal(
        _key_conflict_formula(question, place, lambda *row: question.origin(place)(here, *row))
    )


@proves(Fact.REJECTS)
def key_without_facts(place: Place) -> Premises:
    """Conclude that copies of rows from outside conflict only with facts.

    Premises: each rule copies one input.  The solver shows that no two such copies are in conflict.
    Reason: a row that contradicts a fact is rejected in every run, and no other row is.
    """
    require(place.table and not (place.arrives or place.opaque or place.is_copy))
    for read in place.reads():
        derived = read.producing_rules or read.facts or read.senders or read.given or read.opaque
        require(read.kind in ("input", "channel") and not derived and not read.cells)
    for rule in place.rules:
        require(rule.op == "<=" and len(rule.body) == 1 and is_positive(rule.body[0]))
        require(not is_volatile(rule) and not mentions(rule, ir.Aggregate, ir.Here))
    question = ObligationEncoder(place.role.normal)
    here = question.arbitrary_node(place.role)
    rows = [question.derivable_rows(place.role, rule, here) for rule in place.rules]
    yield question.unsatisfiability_goal(
        _key_conflict_formula(question, place, question.union(place.collection, rows).has)
    )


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
        yield from no_retraction_claims(place, range(len(place.rules)), reads)
    node = SymbolicNode(place.role)
    question = node.question
    passing = node.arbitrary_batch()
    read = node.view_state(
        lambda source: passing(source)[0] if source.passing else node.state(source)
    )
    clauses = [node.clause(rule, read) for rule in place.rules if rule.op != "<-"]
    clauses += [] if place.table and replaces else question.fact_clauses(place)
    yield question.unsatisfiability_goal(
        _key_conflict_formula(question, place, question.union(place.collection, clauses).has)
    )


@proves(Fact.KEY)
def key_by_tick(place: Place) -> Premises:
    """Conclude that no tick has a conflict in a place.

    Premises: the solver shows that for any state without a conflict, and any batch.  If there is
    only one cursor, it passes one row at a time.  So does each of its lanes, if no rule joins two
    lanes.
    Reason: by induction over the ticks.
    """
    node = SymbolicNode(place.role)
    places = slice_of(place)
    steps = [source for source in places if source.sequence and not source.is_log]
    if any(step_place.lanes for step_place in steps) and not keeps_cursor_lanes_apart(places):
        steps = [step_place for step_place in steps if not step_place.lanes]
    batch = node.arbitrary_batch()
    step = node.single_row_batch(steps)
    tick = SymbolicTick(node, node.state, lambda source: step(source) or batch(source))
    yield from map(node.question.unsatisfiability_goal, key_conflict_formulas(place, tick))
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
    node = SymbolicNode(place.role)
    tick = SymbolicTick(node, node.state, node.fifo_batch(logs))
    yield from map(node.question.unsatisfiability_goal, key_conflict_formulas(place, tick))


@proves(Fact.GOES_ON)
def goes_on(place: Place, depth: int) -> Premises:
    """Conclude that an empty tick has no conflict in a place.

    Premises: the solver shows that after any `depth` ticks that had no conflict, and also after
    fewer ticks from the start.  The node can reject every arrival.  A log delivers one slot
    per tick.
    Reason: a node that rejects enough arrivals then always finds a tick that succeeds.
    """
    yield from rejectability_premises(same_tick_dependencies([place, *place.reads()]))
    places = slice_of(place)
    logs = [
        source for source in places if source.sequence and source.promise and not source.restores
    ]
    sequences = dict.fromkeys(log.sequence for log in logs) if is_ordered(place) else {}
    keyed = (
        [
            conflicting
            for conflicting in possible_key_conflicts(place.role)[0]
            if conflicting in places
        ]
        if sequences
        else [place]
    )
    yield from (log.promise for log in logs if sequences)
    # For the rows of one shard, the logs of the other shards deliver nothing.
    for sequence in sequences or [""]:
        node = SymbolicNode(place.role)
        own = [log for log in logs if log.sequence == sequence]
        for length in range(depth + 1):
            state = node.state if length == depth else cache(node.start)
            fine = list[Term]()
            for _ in range(length):
                good = SymbolicTick(
                    node, state, node.log_slot_batch(own) if own else node.arbitrary_batch()
                )
                fine += (
                    not_(term)
                    for keyed_place in keyed
                    for term in key_conflict_formulas(keyed_place, good, bound=True)
                )
                state = good.after
            for conflict in key_conflict_formulas(place, SymbolicTick(node, state, no_arrivals)):
                yield node.question.unsatisfiability_goal(*fine, conflict)
