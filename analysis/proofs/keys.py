"""The steps about key conflicts that need no solver.  Together they give ACCEPTS."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import cast

from bloomish import ir
from bloomish.analysis.proofs.casts import keeps_apart
from bloomish.analysis.proofs.growth import Reads, standing
from bloomish.analysis.proofs.kernel import Claim, Fact, Premises, proves, require
from bloomish.analysis.proofs.normal import Place, Role, in_one_tick
from bloomish.analysis.proofs.promises import is_shipped
from bloomish.ir.walk import atoms_of, mentions


def accepts(places: Iterable[Place]) -> Iterator[Claim]:
    """Yield that no key conflict rejects a row for these places, or stops their nodes."""
    places = [*places]
    rejecting = {role: conflicts(role) for role in dict.fromkeys(one.role for one in places)}
    keyed = (keyed for one in places for keyed in rejecting[one.role][1].get(one, ()))
    yield from map(Fact.REJECTS, dict.fromkeys(keyed))
    yield from (Fact.KEY(one) for one in places if one.is_copy)
    yield from (Fact.GOES_ON(one) for keyed, _ in rejecting.values() for one in keyed)


def conflicts(role: Role) -> tuple[list[Place], dict[Place, list[Place]]]:
    """Return the places in which two rows could have one key, and those that reject each place.

    A conflict among constants does not count: it stops the first tick of every run.
    """
    if conflicts not in role.known:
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
    """Conclude from the form of its only rule that a place has one row for each key.

    Premises: the rule aggregates all columns outside the key, and no column makes one key of two
    groups.  In a table, its rows replace the old ones, or the rule never takes one back.
    Reason: an aggregate gives one row for each group.
    """
    adding = [rule for rule in place.rules if rule.op != "<-"]
    require(len(adding) == 1 and not place.arrives and not place.cells)
    (rule,), checker = adding, place.role.checker
    require(rule.op == "<+-" or not place.facts)
    for i, (arg, type_) in enumerate(zip(rule.args, place.types, strict=True)):
        require(isinstance(arg, ir.Aggregate) != (i in place.key))
        if isinstance(arg, ir.Aggregate):
            ranked = {arg.value, arg.by or arg.value} if arg.name == "index" else set()
            require(ranked <= {rule.args[k] for k in place.key})
        elif not isinstance(arg, ir.Const):
            require(keeps_apart(checker.expr(arg, checker.rule(rule)), type_))
    if place.table and rule.op != "<+-":
        yield from standing(place, range(len(place.rules)), reads)


@proves(Fact.KEY, method="promise")
def guarded(place: Place) -> Premises:
    """Conclude that a place has no key conflict, because a protocol answers for it.

    Premises: each rule that fills it, or that sends to it, belongs to a protocol.
    Reason: this is a part of the promise of `protocol(...)`.
    """
    guards = (
        [place.guard] if place.rules or not place.senders else [one.guard for one in place.senders]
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
    require(all(map(place.role.is_prompted, adding)))
    require(place.table or (not place.facts and all(rule.op == "<=" for rule in place.rules)))
    yield from can_reject(one for one in in_one_tick([place, *place.reads()]) if one.sudden)


def can_reject(places: Iterable[Place]) -> Premises:
    """Yield the promises by which a node can take a tick without what arrives in these places.

    A shipped log skips a command.  A cursor, a seal and any other log derive their rows.
    """
    for one in places:
        if one.needs or (one.promise and one.makers):
            require(one.promise and one.sequence and is_shipped(one.promise))
            yield one.promise
