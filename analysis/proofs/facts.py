"""The steps of a proof that need no solver.  They also put the others together, up to the words."""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from typing import cast

from bloomish import ir
from bloomish.analysis.proofs.core import is_ignored, shape
from bloomish.analysis.proofs.forms import are_names, head_of
from bloomish.analysis.proofs.kernel import Claim, Fact, Premises, proves, require
from bloomish.analysis.proofs.normal import Place, Role, in_one_tick, reach, slice_of, upstream
from bloomish.checks.ephemeral import is_ephemeral, is_volatile
from bloomish.checks.type_relations import FLOAT
from bloomish.ir.walk import atoms_of, mentions
from bloomish.lattices.structure import leaves

Reads = Callable[[Place, int], tuple[Place, ...]]
"""A hint: the places with which a rule rises, given its head and its number there."""
Sources = frozenset[Place]


@proves(Fact.WORD)
def worded(place: Place, word: str, shared: Sources | None) -> Premises:
    """Give a word the facts that it promises.  A final output must also keep its rows."""
    if word == "local":
        places = slice_of(place)
        require(not any(one.given or one.kind in ("channel", "input") for one in places))
        yield from accepts(places)
    elif shared is not None:
        require(word == "convergent" or (word == "snapshot" and place.passing))
        yield (Fact.FOLLOWS if word == "convergent" else Fact.BELOW)(place, shared)
    else:
        require(word in ("monotone", "eventual", "snapshot", "ordered"))
        require(word == "ordered" or not is_behind_a_log(place))
        # Rows that share a tick are merged, so each such event shows only a part of the end.
        require(word != "monotone" or not (place.passing and place.cells))
        yield Fact.ENDS(place)
    # Of a passing place, all rows are known, but not those of the last tick.
    lasts = word in ("eventual", "convergent") and place.passing and not vanishes(place)
    if lasts or word == "monotone" or (word == "snapshot" and shared is None):
        yield Fact.KEEPS(place)
    lattices = not place.mixes or is_ordered(slice_of(place)) or ends_empty(place)
    require(lattices, "of the keys 1, 1.0 and True, a map keeps the one that came first")
    yield Fact.KEEPS(place) if place.collection.final else None


def is_behind_a_log(place: Place) -> bool:
    return any(one.promise and one.name in one.promise.ordered for one in upstream(place))


def vanishes(place: Place) -> bool:
    """Return whether a passing place is a live view that is empty at rest."""
    return place.sudden and place.name not in place.role.events


# ------------------------------------------------------------------------ ENDS


@proves(Fact.ENDS)
def empty(place: Place) -> Premises:
    require(ends_empty(place))
    yield from accepts([place])


def ends_empty(place: Place, depth: int = 3) -> bool:
    """Return whether a place needs a row of a table that each tick empties, as a request is."""
    role, rules = place.role, place.rules
    if place.arrives or place.opaque or not rules or not depth:
        return False
    if place.is_view and not place.facts:
        return all(any(ends_empty(p, depth - 1) for p in role.positives(r)) for r in rules)
    return (
        any(r.op == "<-" and r.body == (head_of(r),) and are_names(r.args) for r in rules)
        and all(rule.op == "<-" or role.is_prompted(rule) for rule in rules)
        and not any(one.kind == "periodic" for one in in_one_tick(place.reads()))
    )


@proves(Fact.ENDS)
def composed(place: Place) -> Premises:
    """Compose the nodes: each computes a monotone function from its arrivals to its sends.

    At rest the messages are the least fixed point of these functions (Kahn, 1974).
    """
    yield from _functions(place, places := upstream(place))
    yield from accepts(places)


def _functions(place: Place, places: list[Place]) -> Premises:
    yield from map(Fact.FUNCTION, (*(one for one in places if one.opaque), place))
    for one in places:
        if one.arrives or one.mixes:
            yield from (one.promise, one.collection if one.mixes else None)
            yield from map(Fact.FUNCTION, (*([] if one.given else one.senders), *one.needs))
            yield from (Fact.KEEPS(other) for other in one.needs if not other.passing)


@proves(Fact.FUNCTION)
def source(place: Place) -> Premises:
    require(place.constant or not place.rules)
    yield None


@proves(Fact.FUNCTION, "cursor")
def cursor(place: Place) -> Premises:
    """Use that a cursor ends behind the last of its steps."""
    require(place.is_cursor)
    yield None


@proves(Fact.FUNCTION)
def view(place: Place) -> Premises:
    """Use that at rest a view follows from the ends of what it reads."""
    places = reach([place], lambda one: one.reads() if one.is_view else ())
    require(place.is_view and not any(one.passing for one in places))
    yield from (Fact.FUNCTION(one) for one in places if not one.is_view)


@proves(Fact.FUNCTION)
def calm(place: Place, inner: Collection[Place], reads: Reads) -> Premises:
    """Use CALM: positive rules, with any recursion, compute a monotone function."""
    require(place in inner)
    yield from map(Fact.FUNCTION, (yield from rising(inner, reads)))


def rising(
    inner: Collection[Place], reads: Reads, joins: bool = False
) -> Generator[Claim, None, list[Place]]:
    """Yield that the rules of some places rise with what passes or grows.  Return the others."""
    outer: dict[Place, None] = {}
    for place in inner:
        require(not place.opaque)
        for i in range(len(place.rules)):
            yield Fact.RISES(place, i, found := reads(place, i), joins)
            outer |= dict.fromkeys(one for one in found if one not in inner)
    yield from (Fact.KEEPS(one) for one in outer if not one.passing)
    return [*outer]


def standing(place: Place, numbers: Iterable[int], reads: Reads) -> Premises:
    """Yield that some rules of a place never take back a row that they have derived."""
    for i in numbers:
        require(not any(one.passing for one in reads(place, i)))
        yield from map(Fact.KEEPS, reads(place, i))
        yield Fact.RISES(place, i, reads(place, i), False)


@proves(Fact.RISES)
def positive(place: Place, number: int, reads: tuple[Place, ...], joins: bool) -> Premises:
    """Use a rule's form.  Without `joins`, a passing row gives the same rows in any tick."""
    found = shape(place.role, place.rules[number])
    require(found and found.reads == reads and (joins or not found.joins))
    yield from found.promises if found else ()


@proves(Fact.FUNCTION)
def above(place: Place, sources: Sources) -> Premises:
    """Take places that only grow for tables into which any rows arrive."""
    require(not any(one.passing or one.role is not place.role for one in sources))
    yield Fact.FUNCTION(place.role.normal.cut(sources).own(place))
    for one in (one for one in place.role.places.values() if one in sources):
        yield from (Fact.FUNCTION(one), Fact.KEEPS(one))


# ------------------------------------------------------------ logs and cursors


def is_ordered(places: Iterable[Place], by_log: bool = False) -> bool:
    """Return whether places follow from one log or cursor and from constants alone."""
    places = [*places]
    sources = [place for place in places if place.arrives]
    return (
        len({place.sequence for place in sources}) == 1
        and all(place.sequence for place in sources)
        and not (by_log and not all(p.promise or p.needs[0].promise for p in sources))
        and not any(place.opaque or place.volatile for place in places)
    )


@proves(Fact.FUNCTION, "a log that waits")
def waiting(place: Place) -> Premises:
    """Let a program that derives the `busy` of its log answer for waiting long enough."""
    guards = [one.promise for one in slice_of(place) if one.promise]
    busy = [place.role.places.get(f"{guard.scope}.busy") for guard in guards]
    require(is_ordered(slice_of(place)) and busy and all(one and one.rules for one in busy))
    yield from guards


def ordered_rules(place: Place) -> list[tuple[Place, ir.Rule]]:
    """Return the rules behind a place that follows from one log, but those for its snapshots."""
    role, places = place.role, slice_of(place)
    require(is_ordered(places))
    pairs = [(one, rule) for one in places for rule in one.rules]
    pairs = [pair for pair in pairs if not any(p.restores for p in role.positives(pair[1]))]
    idle = (atom for _, rule in pairs if not role.is_prompted(rule) for atom in atoms_of(rule))
    waits = any(atom.negated and role.places[atom.collection].passing for atom in idle)
    require(not waits, "a rule waits for a tick without a command")
    return pairs


@proves(Fact.FUNCTION)
def idle(place: Place) -> Premises:
    """Show that each command has all its effects by the next tick."""
    role, pairs = place.role, ordered_rules(place)
    for head, rule in pairs:
        kept = head.table or (head is place and place.passing)
        if role.is_prompted(rule):
            require(head.table or rule.op == "<=")
        elif not kept or not any(one.arrives for one in in_one_tick(role.read(rule))):
            require(rule.op == "<=")
        else:  # an empty tick repeats the last one if nothing is staged, and the first has no match
            below = {*slice_of(head)}
            require(any(map(_starts_empty, role.positives(rule))))
            for other in (other for one, other in pairs if one in below):
                passes = any(one.passing for one in role.read(other))
                require(other.op == "<=" and (role.is_prompted(other) or not passes))
    yield None


def _starts_empty(place: Place, depth: int = 6) -> bool:
    """Return whether a place has no rows in a first tick in which nothing arrives."""
    if place.facts or place.kind == "roster" or not depth:
        return False
    early = (rule for rule in place.rules if rule.op == "<=")
    return all(any(_starts_empty(p, depth - 1) for p in place.role.positives(r)) for r in early)


# ----------------------------------------------------------------------- KEEPS


@proves(Fact.KEEPS)
def stays(place: Place) -> Premises:
    require(place.constant or place.is_sent or (place.table and not place.loses_rows))
    yield place.promise


@proves(Fact.KEEPS)
def grows(place: Place, inner: Collection[Place], reads: Reads) -> Premises:
    """Use that views grow if their rules rise with what grows."""
    outer = yield from rising(inner, reads)
    require(place in inner and not any(one.passing for one in (*inner, *outer)))


@proves(Fact.KEEPS)
def hands_over(place: Place, reads: Reads) -> Premises:
    """Show that each rule of a passing place derives events, or rows that stay."""
    role = place.role

    def is_event(rule: ir.Rule) -> bool:
        written = (one for one in role.written.rules if one.name == rule.name)
        passes = is_volatile(rule) or any(read.passing for read in role.positives(rule))
        return passes and all(is_ephemeral(role.written, one, role.events) for one in written)

    require(place.passing)
    yield from standing(place, [i for i, r in enumerate(place.rules) if not is_event(r)], reads)


# --------------------------------------------------------------------- ACCEPTS


def accepts(places: Iterable[Place]) -> Iterator[Claim]:
    """Yield that no key conflict rejects a row for these places, or stops their nodes."""
    places = [*places]
    rejecting = {role: conflicts(role) for role in dict.fromkeys(one.role for one in places)}
    keyed = (keyed for one in places for keyed in rejecting[one.role][1].get(one, ()))
    yield from map(Fact.KEY, dict.fromkeys((*keyed, *(one for one in places if one.is_copy))))
    yield from (Fact.GOES_ON(one) for keyed, _ in rejecting.values() for one in keyed)


def conflicts(role: Role) -> tuple[list[Place], dict[Place, list[Place]]]:
    """Return the places in which two rows could have one key, and those that reject each place.

    A conflict among constants does not count: it stops the first tick of every run.
    """
    if conflicts not in role.known:
        keyed = [
            place
            for place in role.places.values()
            if place.rules or (place.senders and not place.given)
            if not (place.is_cursor or place.is_copy or place.constant)
            if not {*place.plain} <= {*place.key}
        ]
        rejecting: dict[Place, list[Place]] = {}
        for place in keyed:
            atoms = ((rule, atom) for rule in place.rules for atom in atoms_of(rule))
            read = (role.places[a.collection] for r, a in atoms if not _only_deletes(role, r, a))
            for cause in (p for p in in_one_tick([place, *read]) if p.arrives or p is place):
                rejecting.setdefault(cause, []).append(place)
        role.known[conflicts] = keyed, rejecting
    return cast("tuple[list[Place], dict[Place, list[Place]]]", role.known[conflicts])


def _only_deletes(role: Role, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether one more arrival can only make a rule delete more, which is no conflict."""
    read = role.places[atom.collection]
    alone = read.arrives and not (atom.negated or read.rules or read.cells)
    return rule.op == "<-" and alone and not mentions(rule, ir.Aggregate)


@proves(Fact.KEY)
def grouped(place: Place, reads: Reads) -> Premises:
    """Use that the only rule derives one row for each key, which stays or replaces the old one."""
    adding = [rule for rule in place.rules if rule.op != "<-"]
    require(len(adding) == 1 and not place.arrives and not place.cells)
    (rule,), checker = adding, place.role.checker
    require(rule.op == "<+-" or not place.facts)
    for i, (arg, type_) in enumerate(zip(rule.args, place.types, strict=True)):
        require(isinstance(arg, ir.Aggregate) != (i in place.key))
        if isinstance(arg, ir.Aggregate):
            ranked = {arg.value, arg.by or arg.value} if arg.name == "index" else set()
            require(ranked <= {rule.args[k] for k in place.key})
        elif FLOAT in leaves(type_):  # two large ints become one float
            require(checker.expr(arg, checker.rule(rule)) == type_)
    if place.table and rule.op != "<+-":
        yield from standing(place, range(len(place.rules)), reads)


@proves(Fact.KEY, "promise")
def guarded(place: Place) -> Premises:
    guards = [place.guard] if place.guard or place.rules else [one.guard for one in place.senders]
    require(guards and all(guards))
    yield from guards


@proves(Fact.KEY, "log")
def skipped(place: Place) -> Premises:
    """Use that all replicas of a log skip the same commands."""
    require(is_ordered(places := slice_of(place), by_log=True) and not place.is_copy)
    yield from (one.promise or one.needs[0].promise for one in places if one.arrives)


@proves(Fact.GOES_ON)
def prompted(place: Place) -> Premises:
    """Use that only arrivals bring new rows, and that a conflict shows in their tick."""
    adding = [rule for rule in place.rules if rule.op != "<-"]
    require(all(map(place.role.is_prompted, adding)))
    require(place.table or (not place.facts and all(rule.op == "<=" for rule in place.rules)))
    yield from can_reject(place)


def can_reject(place: Place) -> Premises:
    """Yield that a node can reject all that feeds a place.  A log skips, but a cursor cannot."""
    for one in in_one_tick([place, *place.reads()]):
        require(one.promise or not one.needs)
        yield one.promise if one.makers else None


@proves(Fact.GOES_ON)
def keyed(place: Place) -> Premises:
    yield Fact.KEY(place)


# ----------------------------------------------------------------- SAME, BELOW


@proves(Fact.FOLLOWS)
def follows(place: Place, shared: Sources) -> Premises:
    normal = place.role.normal
    cut = upstream(normal.cut(shared).own(place))
    places = [*map(normal.own, cut)]
    used = [one for one in places if one in shared]
    require(used and all(one.role.is_replicated for one in used))
    yield from map(Fact.SHARED, used)
    yield from _functions(cut[0], cut)
    yield from accepts(places)


@proves(Fact.SAME)
def same(place: Place, shared: Sources) -> Premises:
    """Show that all nodes compute one function of the same rows."""
    if ends_empty(place):
        yield Fact.ENDS(place)
        return
    normal = place.role.normal
    own = normal.cut(shared).own(place)
    places = reach([own], lambda one: [] if one.promise else one.reads() + one.needs)
    for one in places:
        require(not one.opaque and not any(_asks_where(one.role, rule) for rule in one.rules))
    for one in places:
        if one.arrives and one.kind != "periodic" and (one.promise or not one.needs):
            yield Fact.SHARED(normal.own(one))
        yield one.collection if one.mixes else None
    yield Fact.FUNCTION(own)
    for needed in (other for one in places for other in one.needs):
        yield from (Fact.FUNCTION(needed), Fact.KEEPS(needed))
    yield from accepts(map(normal.own, places))


def _asks_where(role: Role, rule: ir.Rule) -> bool:
    """Return whether a rule reads the address of its node, which a message also has."""
    heard = (atom for atom in atoms_of(rule) if role.places[atom.collection].kind == "channel")
    return mentions(rule, ir.Here) or not all(is_ignored(rule, atom.args[0]) for atom in heard)


@proves(Fact.BELOW)
def below(
    place: Place, shared: Sources, inner: Collection[Place], reads: Reads, following: Sources
) -> Premises:
    """Show that rules that rise lead to a place, from functions of the inputs."""
    require(place in inner and all(one.passing and not one.given for one in inner))
    require(place.kind != "output" or place.name in place.role.events)  # a view takes rows back
    outer = yield from rising(inner, reads, joins=True)
    for one in reach((p for p in outer if p.passing), lambda p: () if p.table else p.reads()):
        negated = (a.collection for rule in one.rules for a in atoms_of(rule) if a.negated)
        require(one.table or not any(one.role.places[name].passing for name in negated))
    for one in (*outer, *(sent for p in inner for sent in p.senders if sent not in inner)):
        yield Fact.FOLLOWS(one, shared) if one in following else Fact.ENDS(one)
    yield from accepts([*inner, *(one for one in outer if one.passing)])
