"""Searches for counterexamples, which can only withdraw a verdict.  Nothing here is trusted."""

from collections.abc import Iterator
from contextlib import suppress
from functools import cache

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import Clause
from bloomish.analysis.logic.smt_formulas import TRUE, Term, and_, equal, forall, implies, not_, or_
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.proofs import search_heuristics
from bloomish.analysis.proofs.key_conflict_steps import possible_key_conflicts
from bloomish.analysis.proofs.log_determined_collections import follows_a_log
from bloomish.analysis.proofs.normal_form import Place, slice_of
from bloomish.analysis.proofs.proof_obligations import assumed_dependencies
from bloomish.analysis.proofs.single_node_steps import key_conflict_formulas
from bloomish.analysis.proofs.tick_encoding import SymbolicNode, SymbolicTick, no_arrivals

LATE_CONFLICT = "a key conflict can come a tick after its command, too late for the log to skip it"


def is_refuted(place: Place, assumption: ir.Assume) -> bool:
    """Return whether the rules are certain to break an assumption.

    They must break it at the start, or as soon as any row arrives in one particular input.

    A proof that relies on this assumption would hold only for runs that never get such a row.
    """
    for maker in place.senders or [place]:
        if search_heuristics.is_large(maker) or assumption.kind not in ("fd", "injective"):
            continue
        sources = [[source] for source in slice_of(maker) if source.arrives and not source.given]
        for arriving in ([], *sources):
            with suppress(UnsupportedRule):
                node = SymbolicNode(maker.role)
                rows = [*_rows_of_first_ticks(node, maker, arriving)]
                if maker.role.normal.sizes.get(maker.role.name, 1) > 1:
                    other = SymbolicNode(maker.role, node.question)
                    node.question.theory.assume_axiom(not_(equal(node.here, other.here)))
                    rows += _rows_of_first_ticks(other, maker, [])
                holds = and_(*_assumption_formulas(node, place, assumption, rows))
                if (
                    solve(node.question.theory, holds, search_heuristics.SOME, "narrow").result
                    == "unsat"
                ):
                    return True
    return False


def _rows_of_first_ticks(
    node: SymbolicNode, place: Place, arriving: list[Place]
) -> Iterator[Clause]:
    """Yield the rows of `place` in the first ticks, if one row arrives in each of `arriving`."""
    tick = SymbolicTick(node, cache(node.start), node.single_row_batch(arriving, TRUE))
    for _ in range(1 + search_heuristics.longest_staged_chain(place)):
        yield node.question.rows(place.collection, tick.content(place))
        tick = tick.next_tick(no_arrivals)


def _assumption_formulas(
    node: SymbolicNode, place: Place, assumption: ir.Assume, rows: list[Clause]
) -> Iterator[Term]:
    """Yield formulas that say that `rows` obey an assumption: the key determines the values."""
    for stated, key, value in assumed_dependencies(place):
        columns = (i for i in value if stated == assumption and {i, *key} <= {*place.plain})
        for i in columns:
            for row in rows:
                given = node.question.theory.unknown(
                    ("assumed", i), row.terms(key), row.row[i].term.sort
                )
                yield forall(row.variables, implies(row.condition, equal(row.row[i].term, given)))


def can_stall_log(place: Place) -> bool:
    """Return whether the first two commands of a log can cause a conflict in an empty tick."""
    if search_heuristics.is_large(place) or not follows_a_log(place):
        return False
    places = slice_of(place)
    node = SymbolicNode(place.role)
    logs = [source for source in places if source.sequence and not source.restores]
    keyed = [
        conflicting
        for conflicting in possible_key_conflicts(place.role)[0]
        if conflicting in places
    ]
    tick = SymbolicTick(node, cache(node.start), no_arrivals)
    accepted = list[Term]()
    late = list[Term]()
    try:
        for _ in range(2):
            tick = tick.next_tick(node.log_slot_batch(logs))
            accepted += (
                not_(term)
                for keyed_place in keyed
                for term in key_conflict_formulas(keyed_place, tick, bound=True)
            )
            for _ in range(max(1, search_heuristics.longest_staged_chain(place))):
                tick = tick.next_tick(no_arrivals)
                late += key_conflict_formulas(place, tick)
    except UnsupportedRule:
        return False
    stops = and_(*accepted, or_(*late))
    return solve(node.question.theory, stops, search_heuristics.USUAL, "narrow").result == "sat"
