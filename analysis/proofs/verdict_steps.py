"""The proof steps that need no solver, from a verdict down to the form of a rule.

`kernel.py` defines steps, and the facts that stand in capitals here.  Read a proof from its top.
For example, a recursive view of stored messages is monotone by these steps:

1. `worded` concludes the verdict.  For "monotone", it needs ENDS and KEEPS, and no harm from a key
   conflict.
2. `composed` concludes ENDS, the same end in all runs, if each node computes a FUNCTION of its
   arrivals.
3. `calm` concludes FUNCTION if each rule RISES: more input never makes the rule derive less.
4. `positive` concludes RISES from the form of a rule.

A *place* is a collection of one role: see `Place` in `normal_form.py`.  The steps use these words:

- A place is `passing` if it may have rows that last for only one tick, as a channel does.
- The `cells` of a place are its lattice columns.
- A place is `given` if proofs treat it as an input, and ignore the rules that fill it.
- `shared` is a set of places that get the same rows at all nodes of their role.  It is None unless
  the step is part of a proof that compares replicas.
"""

from collections.abc import Collection

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.key_conflict_steps import no_conflict_claims
from bloomish.analysis.proofs.log_determined_collections import is_ordered
from bloomish.analysis.proofs.monotonicity_premises import (
    Reads,
    monotonicity_claims,
    no_retraction_claims,
)
from bloomish.analysis.proofs.normal_form import (
    NormalRole,
    Place,
    same_tick_dependencies,
    slice_of,
    upstream,
)
from bloomish.analysis.proofs.pattern_rewrites import are_distinct_variables, head_as_atom
from bloomish.analysis.proofs.syntactic_monotonicity import as_monotone_rule
from bloomish.checks.ephemeral_collections import is_ephemeral, is_volatile

Sources = frozenset[Place]


@proves(Fact.WORD)
def worded(place: Place, word: str, shared: Sources | None) -> Premises:
    """Conclude that the word of a verdict is right.

    Premises: the facts that the word promises.  A `final=True` output must also keep its rows.
    Reason: this is the definition of the words.
    """
    if word == "local":
        places = slice_of(place)
        require(not any(source.given or source.kind in ("channel", "input") for source in places))
        yield from no_conflict_claims(places)
    elif shared is not None:
        require(word == "convergent" or (word == "snapshot" and place.passing))
        yield (Fact.FOLLOWS if word == "convergent" else Fact.BELOW)(place, shared)
    else:
        require(word in ("monotone", "eventual", "snapshot", "ordered"))
        require(word == "ordered" or not is_behind_a_log(place))
        # Lattice values that arrive in one tick are merged, so each event shows only a part of the
        # final value.
        require(word != "monotone" or not (place.passing and place.cells))
        yield Fact.ENDS(place)
    # For a passing place, ENDS covers all rows that it ever has, but does not say which of them are
    # left in the last tick.
    lasts = (
        word in ("eventual", "convergent") and place.passing and not is_empty_at_quiescence(place)
    )
    if lasts or word == "monotone" or (word == "snapshot" and shared is None):
        yield Fact.KEEPS(place)
    lattices = not place.has_any_keyed_map or is_ordered(place) or ends_empty(place)
    require(lattices, "of the keys 1, 1.0 and True, a map keeps the one that came first")
    yield Fact.KEEPS(place) if place.collection.final else None


def is_behind_a_log(place: Place) -> bool:
    """Return whether a place depends on a log, in its own role or in another one."""
    return any(source.is_log for source in upstream(place))


def is_empty_at_quiescence(place: Place) -> bool:
    """Return whether a place of one-tick rows is empty at quiescence.

    That holds if the place has rows only in ticks in which something arrives, and does not deliver
    these rows as events.
    """
    return place.sudden and place.name not in place.role.events


# ------------------------------------------------------------------------ ENDS


@proves(Fact.ENDS)
def empty(place: Place) -> Premises:
    """Conclude that a place ends empty.

    Premises: each of its rows needs a table that only arrivals fill, and that each tick empties.
    No conflict stops its node.
    Reason: at quiescence nothing new arrives, so that table is empty.
    """
    require(ends_empty(place))
    yield from no_conflict_claims([place])


def ends_empty(place: Place, depth: int = 3) -> bool:
    """Return whether a place ends empty, because each tick empties a table that it needs.

    An example is a table of requests that are deleted as soon as they are answered.
    """
    role = place.role
    rules = place.rules
    if place.arrives or place.opaque or not rules or not depth:
        return False
    if place.is_view and not place.facts:
        return all(
            any(ends_empty(read, depth - 1) for read in role.places_read_positively(rule))
            for rule in rules
        )
    return (
        any(
            rule.op == "<-"
            and rule.body == (head_as_atom(rule),)
            and are_distinct_variables(rule.args)
            for rule in rules
        )
        and all(rule.op == "<-" or role.is_arrival_triggered(rule) for rule in rules)
        and not any(source.kind == "periodic" for source in same_tick_dependencies(place.reads()))
    )


@proves(Fact.ENDS, Fact.FOLLOWS)
def composed(place: Place, shared: Sources | None = None) -> Premises:
    """Conclude that a place has one end, because each node is a function of its arrivals.

    Premises: the place, and each place with rows that are sent to it, are FUNCTIONs.  Each place
    that feeds a cursor, queue or seal is a FUNCTION too, and KEEPS its rows.  A seal gets its rows
    IN TIME.  A view whose windows are closed is a FUNCTION.  No conflict loses an arrival.  For
    FOLLOWS, the `shared` places count as inputs, and must be SHARED.
    Reason: no send is taken back, so each node's function is monotone.  At quiescence the messages
    are the least fixed point of these functions (Kahn, 1974).
    """
    normal = place.role.normal
    cut = upstream(normal.with_extra_sources(shared or frozenset()).own(place))
    places = [*map(normal.own, cut)]
    if shared is not None:
        used = [source for source in places if source in shared]
        require(used and all(source.role.is_replicated for source in used))
        yield from map(Fact.SHARED, used)
    yield from _determinism_premises(cut[0], cut)
    yield from no_conflict_claims(places)


def _determinism_premises(place: Place, places: list[Place]) -> Premises:
    """Yield the premises that make a place a function of the inputs.

    `places` has all places that feed it.
    """
    yield from map(Fact.FUNCTION, (*(source for source in places if source.opaque), place))
    for source in places:
        if source.arrives or source.has_any_keyed_map:
            yield from (source.promise, source.collection if source.has_any_keyed_map else None)
            yield from map(
                Fact.FUNCTION, (*([] if source.given else source.senders), *source.needs)
            )
            growing = () if source.is_result else source.needs
            yield from (Fact.KEEPS(other) for other in growing if not other.passing)
            yield from _watermark_promises(source.role) if source.is_result else ()
            yield from map(Fact.IN_TIME, source.needs if source.promise else ())


def _watermark_promises(role: NormalRole) -> Premises:
    """Yield the clients' promises that they send no row that is older than a watermark."""
    programs = role.normal.programs.values()
    yield from (
        assumption
        for program in programs
        for assumption in program.assumptions
        if assumption.kind == "watermark"
    )


@proves(Fact.FUNCTION, method="cursor")
def cursor(place: Place) -> Premises:
    """Conclude that a cursor is a function of its steps.

    Premises: its rule has the exact form that `pattern_rewrites.py` describes.
    Reason: the cursor ends just past the last row that it has stepped over.
    """
    require(place.is_cursor)
    yield None


@proves(Fact.FUNCTION)
def view(place: Place) -> Premises:
    """Conclude that a place without a memory of its own is a function if all that it reads is one.

    Premises: it is a constant, or has no rules.  Or it is a view that no passing row feeds, and
    each other place that feeds it is a FUNCTION.
    Reason: at quiescence it follows from its facts, its arrivals, and the final rows of the places
    that it reads.
    """
    if place.rules and not place.constant:
        places = reachable_from([place], lambda source: source.reads() if source.is_view else ())
        require(place.is_view and not any(source.passing for source in places))
        yield from (Fact.FUNCTION(source) for source in places if not source.is_view)


@proves(Fact.FUNCTION)
def calm(place: Place, inner: Collection[Place], reads: Reads) -> Premises:
    """Conclude that rules which only rise compute a function, with any recursion (CALM).

    Premises: each rule of the `inner` places RISES.  Every other place that these rules read is a
    FUNCTION, and either KEEPS its rows or has only one-tick rows.
    Reason: no rule derives a row that the least fixed point lacks, and at quiescence each rule has
    derived all of its rows.
    """
    require(place in inner)
    yield from map(Fact.FUNCTION, (yield from monotonicity_claims(inner, reads)))


@proves(Fact.RISES)
def positive(place: Place, number: int, reads: tuple[Place, ...], joins: bool) -> Premises:
    """Conclude from the form of a rule that it rises with what it reads.

    Premises: `syntactic_monotonicity.py` finds its shape.  Unless `joins` is set, what a one-tick
    row derives does not depend on the tick in which it arrives.
    Reason: joins, projections and monotone uses of lattices keep each match when rows are added.
    """
    found = as_monotone_rule(place.role, place.rules[number])
    require(found and found.reads == reads and (joins or not found.joins))
    yield from found.promises if found else ()


@proves(Fact.FUNCTION)
def above(place: Place, sources: Sources) -> Premises:
    """Conclude that a place is a function, with some places below it taken for sources.

    Premises: each source is a FUNCTION and KEEPS its rows.  The place is a FUNCTION if any rows
    arrive in the sources.
    Reason: the rows that a source gains are one possible order of such arrivals, and together they
    are the source's final rows.
    """
    require(not any(source.passing or source.role is not place.role for source in sources))
    yield Fact.FUNCTION(place.role.normal.with_extra_sources(sources).own(place))
    for other in place.role.places.values():
        if other in sources:
            yield from (Fact.FUNCTION(other), Fact.KEEPS(other))


@proves(Fact.FUNCTION)
def recomputed(place: Place, tables: Sources) -> Premises:
    """Conclude that a place is a function, with some tables below it taken for views.

    Premises: only `<=` rules over state fill these tables.  As views, they KEEP their rows, and the
    place is a FUNCTION.
    Reason: if the view never loses a row, it has the same rows as the table in every tick.
    """
    require(all(table.kind == "table" and table.role is place.role for table in tables))
    require(
        not any("@" in other.name or other.guard or other.promise for other in (place, *tables))
    )
    normal = place.role.normal.with_views(tables)
    for table in place.role.places.values():
        if table not in tables:
            continue
        view = normal.own(table)
        require(view.is_view)
        yield Fact.KEEPS(view)
    yield Fact.FUNCTION(normal.own(place))


# ----------------------------------------------------------------------- KEEPS


@proves(Fact.KEEPS)
def stays(place: Place) -> Premises:
    """Conclude that a place keeps its rows, because no rule takes one away.

    Premises: it is a constant, the rows sent on a channel, or a table without `<-` and `<+-`.  Or
    only the rules of a module fill it, and that module names it in `protocol(sealed=...)`.
    Reason: only these two operators remove a row or lower a cell.  A module promises that a sealed
    collection loses no row, but not which rows it gets.
    """
    if place.constant or place.is_sent or (place.table and not place.loses_rows):
        yield place.promise
    else:
        seals = (guard for *named, guard in place.role.seals if place in named and guard.scope)
        require((guard := next(seals, None)) and place.guard and not place.passing)
        yield guard


@proves(Fact.KEEPS)
def grows(place: Place, inner: Collection[Place], reads: Reads) -> Premises:
    """Conclude that places take no row back, because their rules rise with what grows.

    Premises: each rule of the `inner` places derives events, or RISES with places that have no
    one-tick rows.  Those places are `inner` too, or KEEP their rows.
    Reason: an event that was delivered cannot be taken back.  Each other row is derived again in
    every tick: by induction over the ticks, and over the rounds of a recursion.
    """
    require(place in inner)
    for inner_place in inner:
        require(inner_place.passing or not inner_place.opaque)
        lasting = (
            i for i, rule in enumerate(inner_place.rules) if not _derives_events(inner_place, rule)
        )
        yield from no_retraction_claims(inner_place, lasting, reads, inner)


def _derives_events(place: Place, rule: ir.Rule) -> bool:
    """Return whether a rule derives one-tick events, which no reader treats as a live view."""
    role = place.role
    if not place.passing or not (
        is_volatile(rule) or any(read.passing for read in role.places_read_positively(rule))
    ):
        return False
    written = (
        written_rule for written_rule in role.written.rules if written_rule.name == rule.name
    )
    return all(is_ephemeral(role.written, written_rule, role.events) for written_rule in written)
