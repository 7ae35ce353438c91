"""Searches for counterexamples, which can only withdraw a verdict.  Nothing here is trusted."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import cache

from bloomish import ir
from bloomish.analysis.logic.clauses import Clause
from bloomish.analysis.logic.formulas import TRUE, Term, and_, equal, forall, implies, not_, or_
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.values import UnsupportedRule
from bloomish.analysis.proofs import search
from bloomish.analysis.proofs.keys import conflicts
from bloomish.analysis.proofs.normal import Place, slice_of
from bloomish.analysis.proofs.obligations import conflicts_in
from bloomish.analysis.proofs.origins import assumed
from bloomish.analysis.proofs.sequences import follows_a_log
from bloomish.analysis.proofs.ticks import Node, Tick, nothing

LATE_CONFLICT = "a key conflict can come a tick after its command, too late for the log to skip it"


def is_refuted(place: Place, assumption: ir.Assume) -> bool:
    """Return whether the rules are certain to break an assumption.

    They must break it at the start, or as soon as any row arrives in one particular input.

    A proof that relies on this assumption would hold only for runs that never get such a row.
    """
    for maker in place.senders or [place]:
        if search.is_large(maker) or assumption.kind not in ("fd", "injective"):
            continue
        sources = [[source] for source in slice_of(maker) if source.arrives and not source.given]
        for arriving in ([], *sources):
            with suppress(UnsupportedRule):
                node = Node(maker.role)
                rows = [*_first_rows(node, maker, arriving)]
                if maker.role.normal.sizes.get(maker.role.name, 1) > 1:
                    other = Node(maker.role, node.question)
                    node.question.theory.assume(not_(equal(node.here, other.here)))
                    rows += _first_rows(other, maker, [])
                holds = and_(*_obeyed(node, place, assumption, rows))
                if solve(node.question.theory, holds, search.SOME, "narrow").result == "unsat":
                    return True
    return False


def _first_rows(node: Node, place: Place, arriving: list[Place]) -> Iterator[Clause]:
    """Yield the rows of `place` in the first ticks, if one row arrives in each of `arriving`."""
    tick = Tick(node, cache(node.start), node.one_row(arriving, TRUE))
    for _ in range(1 + search.delay(place)):
        yield node.question.rows(place.collection, tick.content(place))
        tick = tick.then(nothing)


def _obeyed(node: Node, place: Place, assumption: ir.Assume, rows: list[Clause]) -> Iterator[Term]:
    """Yield formulas that say that `rows` obey an assumption: the key determines the values."""
    for stated, key, value in assumed(place):
        columns = (i for i in value if stated == assumption and {i, *key} <= {*place.plain})
        for i in columns:
            for row in rows:
                given = node.question.theory.unknown(
                    ("assumed", i), row.terms(key), row.row[i].term.sort
                )
                yield forall(row.variables, implies(row.condition, equal(row.row[i].term, given)))


def stops_a_log(place: Place) -> bool:
    """Return whether the first two commands of a log can cause a conflict in an empty tick."""
    if search.is_large(place) or not follows_a_log(place):
        return False
    places = slice_of(place)
    node = Node(place.role)
    logs = [source for source in places if source.sequence and not source.restores]
    keyed = [conflicting for conflicting in conflicts(place.role)[0] if conflicting in places]
    tick = Tick(node, cache(node.start), nothing)
    accepted = list[Term]()
    late = list[Term]()
    try:
        for _ in range(2):
            tick = tick.then(node.slot(logs))
            accepted += (
                not_(term)
                for keyed_place in keyed
                for term in conflicts_in(keyed_place, tick, bound=True)
            )
            for _ in range(max(1, search.delay(place))):
                tick = tick.then(nothing)
                late += conflicts_in(place, tick)
    except UnsupportedRule:
        return False
    stops = and_(*accepted, or_(*late))
    return solve(node.question.theory, stops, search.USUAL, "narrow").result == "sat"
