"""The steps about key conflicts that need no solver.

Together they prove what reports call ACCEPTS: no conflict loses an arrival or stops a node.
"""

from collections.abc import Iterable, Iterator, Set
from typing import cast

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.proofs.column_casts import is_identity_cast, is_injective_cast
from bloomish.analysis.proofs.kernel import Claim, Fact, Premises, proves, require
from bloomish.analysis.proofs.monotonicity_premises import Reads, no_retraction_claims
from bloomish.analysis.proofs.normal_form import NormalRole, Place, same_tick_dependencies
from bloomish.analysis.proofs.protocol_promises import is_shipped
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.type_relations import INT
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, walk_expressions


def no_conflict_claims(places: Iterable[Place]) -> Iterator[Claim]:
    """Yield the claims that no key conflict rejects a row for `places`, or stops their nodes."""
    places = [*places]
    rejecting = {
        role: possible_key_conflicts(role) for role in dict.fromkeys(place.role for place in places)
    }
    keyed = (keyed for place in places for keyed in rejecting[place.role][1].get(place, ()))
    yield from map(Fact.REJECTS, dict.fromkeys(keyed))
    yield from (Fact.KEY(place) for place in places if place.is_copy)
    yield from (Fact.GOES_ON(place) for keyed, _ in rejecting.values() for place in keyed)


def possible_key_conflicts(role: NormalRole) -> tuple[list[Place], dict[Place, list[Place]]]:
    """Return `(keyed, rejecting)`, which describe the possible key conflicts of a role.

    `keyed` lists the places in which two different rows could have the same key.  `rejecting` maps
    a place P to each place in `keyed` where a conflict may make the node reject a row that arrives
    in P.

    A conflict among constants is ignored, because it stops the first tick of every run.
    """
    if possible_key_conflicts not in role.known:
        keyed = [
            place
            for place in role.places.values()
            if place.rules or (place.senders and not place.given) or place.is_fifo_log
            if not (place.is_cursor or place.is_copy or place.constant)
            if not {*place.plain} <= {*place.key}
        ]
        rejecting: dict[Place, list[Place]] = {}
        for place in keyed:
            atoms = ((rule, atom) for rule in place.rules for atom in atoms_of(rule))
            read = (
                role.places[atom.collection]
                for rule, atom in atoms
                if not _only_deletes(role, rule, atom)
            )
            for cause in same_tick_dependencies([place, *read]):
                if cause.arrives or cause is place:
                    rejecting.setdefault(cause, []).append(place)
        role.known[possible_key_conflicts] = keyed, rejecting
    return cast("tuple[list[Place], dict[Place, list[Place]]]", role.known[possible_key_conflicts])


def _only_deletes(role: NormalRole, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether a further row for `atom` can only make `rule` delete more rows.

    A deletion never causes a key conflict.
    """
    read = role.places[atom.collection]
    alone = read.arrives and not (atom.negated or read.rules or read.cells)
    return rule.op == "<-" and alone and not mentions(rule, ir.Aggregate)


@proves(Fact.KEY)
def grouped(place: Place, reads: Reads) -> Premises:
    """Conclude from the form of its only rule that a place has one row for each key.

    Premises: the rule aggregates all columns outside the key, and no type conversion gives two
    groups the same key.  In a table, its rows replace the old ones, or the rule never takes one
    back.  A second rule may give constants to the keys for which the first rule has no match, as
    `or_zero` does.
    Reason: an aggregate gives one row for each group.
    """
    adding = [rule for rule in place.rules if rule.op != "<-"]
    if len(adding) == 2 and _supplies_missing_keys(place, *adding):
        adding.pop()
    require(len(adding) == 1 and not place.arrives and not place.cells)
    (rule,) = adding
    checker = place.role.checker
    require(rule.op == "<+-" or not place.facts)
    for i, (arg, type_) in enumerate(zip(rule.args, place.types, strict=True)):
        require(isinstance(arg, ir.Aggregate) != (i in place.key))
        if isinstance(arg, ir.Aggregate):
            values = {arg.value, arg.by or arg.value} if arg.kind.ranks else set()
            require(values <= {rule.args[position] for position in place.key})
        elif not isinstance(arg, ir.Const):
            require(
                is_injective_cast(checker.type_of(arg, checker.infer_variable_types(rule)), type_)
            )
    if place.table and rule.op != "<+-":
        yield from no_retraction_claims(place, range(len(place.rules)), reads)


def _supplies_missing_keys(place: Place, total: ir.Rule, zero: ir.Rule) -> bool:
    """Return whether the rule `zero` derives one row for each key that `total` has no row for."""
    role = place.role
    checker = place.role.checker
    if total.op != zero.op or (place.table and total.op != "<+-") or is_volatile(total):
        return False
    key = [zero.args[i] for i in place.key]
    types = [place.types[i] for i in place.key]
    others = (arg for i, arg in enumerate(zero.args) if i not in place.key)
    if not all(isinstance(arg, ir.Const) for arg in others) or is_volatile(zero):
        return False
    for arg, type_ in zip(key, types, strict=True):
        if isinstance(arg, ir.Aggregate):
            return False
        if not is_identity_cast(checker.type_of(arg, checker.infer_variable_types(zero)), type_):
            return False
    wanted = ("<=", tuple(total.args[i] for i in place.key), total.body)
    absent = (
        role.places[atom.collection]
        for atom in atoms_of(zero)
        if atom.negated and [*atom.args] == key
    )
    return any(
        absent_place.types == types and (rule.op, rule.args, rule.body) == wanted
        for absent_place in absent
        for rule in absent_place.rules
    )


@proves(Fact.KEY)
def ranked(place: Place) -> Premises:
    """Conclude from the form of its only rule that a rank is a key.

    Premises: the key has the rank, and the columns within which ranks are counted.  These columns
    and the ranked value determine all other columns, also through the keys of what the rule reads.
    In a table, its rows replace the old ones.
    Reason: different values have different ranks.
    """
    adding = [rule for rule in place.rules if rule.op != "<-"]
    require(len(adding) == 1 and not (place.arrives or place.cells or is_volatile(adding[0])))
    (rule,) = adding
    checker = place.role.checker
    require(rule.op == "<+-" or not (place.table or place.facts))
    ranks = [(i, arg) for i, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)]
    require(len(ranks) == 1)
    ((column, rank),) = ranks
    require(rank.kind.ranks and column in place.key and is_injective_cast(INT, place.types[column]))
    known = {
        part
        for i in place.key
        if not isinstance(arg := rule.args[i], ir.Aggregate)
        if is_injective_cast(
            checker.type_of(arg, checker.infer_variable_types(rule)), place.types[i]
        )
        for part in _nested_items(arg)
    }
    require(_is_determined_by(rank.by, known))
    known.update(_nested_items(rank.value))
    for atom in [*filter(is_positive, rule.body)] * len(rule.body):
        read = place.role.places[atom.collection]
        is_stored = (read.table or read.is_view) and not read.arrives and atom.at is None
        if is_stored and all(_is_determined_by(atom.args[i], known) for i in read.key):
            known.update(arg for arg in atom.args if isinstance(arg, ir.Var))
    require(
        all(_is_determined_by(arg, known) for arg in rule.args if not isinstance(arg, ir.Aggregate))
    )
    yield None


def _nested_items(value: ir.Expr | None) -> list[ir.Expr]:
    """Return an expression and, if it is a tuple, all its items at any depth."""
    inner = value.items if isinstance(value, ir.TupleExpr) else ()
    return [value, *(part for item in inner for part in _nested_items(item))] if value else []


def _is_determined_by(value: ir.Expr | None, known: Set[ir.Expr]) -> bool:
    """Return whether the values of the expressions `known` determine `value`."""
    parts = walk_expressions(value) if value and value not in known else ()
    return all(part in known for part in parts if isinstance(part, (ir.Var, ir.Wild)))


@proves(Fact.KEY, method="promise")
def guarded(place: Place) -> Premises:
    """Conclude that a place has no key conflict, because a protocol answers for it.

    Premises: each rule that fills it, or that sends to it, belongs to a protocol.
    Reason: this is a part of the promise of `protocol(...)`.
    """
    guards = (
        [place.guard]
        if place.rules or not place.senders
        else [sender.guard for sender in place.senders]
    )
    require(guards and all(guards))
    yield from guards


@proves(Fact.REJECTS, Fact.GOES_ON)
def unique(place: Place) -> Premises:
    """Conclude that a place without conflicts rejects no arrival, and stops no node.

    Premises: it has its KEY.
    Reason: no tick fails because of it.
    """
    yield Fact.KEY(place)


@proves(Fact.GOES_ON)
def prompted(place: Place) -> Premises:
    """Conclude that a conflict shows in the tick of an arrival, which the node can reject.

    Premises: each rule that adds rows needs an arrival of its own tick.  The node can leave that
    arrival out.
    Reason: the tick without arrivals adds no row, so it has no conflict.
    """
    adding = [rule for rule in place.rules if rule.op != "<-"]
    require(all(map(place.role.is_arrival_triggered, adding)))
    require(place.table or (not place.facts and all(rule.op == "<=" for rule in place.rules)))
    yield from rejectability_premises(
        source for source in same_tick_dependencies([place, *place.reads()]) if source.sudden
    )


@proves(Fact.GOES_ON)
def unchanged(place: Place) -> Premises:
    """Conclude that a view has a conflict only in a tick in which an arrival changes a table.

    Premises: it reads only constants, tables, and other views of these.  The tables have no facts.
    All their rules add rows at once, and need an arrival that the node can leave out.  While the
    tables are empty, so is the view.
    Reason: a tick without arrivals gives the view the rows of the last tick, which had no conflict.
    """
    role = place.role
    near = reachable_from([place], lambda source: () if source.table else source.reads())
    tables = {source for source in near if source.table and not source.constant}
    for source in near:
        require(not (source.given or source.arrives or source.opaque or source.timed))
        if source in tables:
            require(
                not source.facts
                and all(
                    rule.op == "<=" and role.is_arrival_triggered(rule) for rule in source.rules
                )
            )
        else:
            require(source.constant or source.is_view)
    empty = set(tables)
    views = [source for source in near if source.is_view and not (source.facts or source.constant)]
    for view in views * len(near):
        if all(empty.intersection(role.places_read_positively(rule)) for rule in view.rules):
            empty.add(view)
    require(place.is_view and place in empty)
    yield from rejectability_premises(
        source for source in same_tick_dependencies([place]) if source.sudden
    )


def rejectability_premises(places: Iterable[Place]) -> Premises:
    """Yield the promises which show that a node can reject arrivals in `places`, and still tick.

    A shipped log can skip a command.  A cursor, a seal and any other log derive their rows by
    rules, so the node cannot reject these rows.
    """
    for place in places:
        if place.needs or (place.promise and place.producing_rules):
            require(place.promise and place.sequence and is_shipped(place.promise))
            yield place.promise
