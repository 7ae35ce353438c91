"""The facts that each green word needs.  `places` are those that one verdict is about."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bloomish.analysis.logic.clauses import cell_places
from bloomish.analysis.proofs.normal import Place, slice_of, upstream
from bloomish.analysis.proofs.proof import Proof, by, every, missing
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.result import Word


class Judgement(NamedTuple):
    """A word, the facts behind it, and their proof.  The word holds only if that has no gap."""

    word: Word
    facts: tuple[str, ...]
    proof: Proof


def one_outcome(prover: Prover, places: Sequence[Place]) -> Judgement:
    """Try the words that promise the same end in every run."""
    ends = every(map(prover.ends, places))
    if not ends:
        return Judgement("eventual", (), ends)
    if any(one.promise and one.name in one.promise.ordered for p in places for one in upstream(p)):
        return Judgement("ordered", ("ACCEPTS", "LOGGED"), ends)
    passing = [place for place in places if place.passing]
    kept = every(map(prover.keeps, places))
    if kept or not all(place.sudden for place in passing):  # all its rows are known, not the last
        # Rows that share a tick are merged, so each event shows only a part of the end.
        partial = any(cell_places(place.collection) for place in passing)
        facts = ("ACCEPTS", "ENDS", "KEEPS")
        return Judgement("snapshot" if partial else "monotone", facts, every([ends, kept]))
    return Judgement("eventual", ("ACCEPTS", "ENDS"), ends)


def convergent(prover: Prover, places: Sequence[Place], shared: frozenset[Place]) -> Judgement:
    """Prove that places follow from what all nodes share, and from their own inputs."""
    found = every(prover.follows(place, shared) for place in places)
    if found and not all(prover.keeps(one) or one.sudden for one in places if one.passing):
        found = missing("KEEPS", places[0])
    return Judgement("convergent", ("ACCEPTS",), found)


def snapshot(prover: Prover, places: Sequence[Place], shared: frozenset[Place]) -> Judgement:
    below = (prover.below(one, shared) if one.passing else missing("BELOW", one) for one in places)
    return Judgement("snapshot", ("ACCEPTS", "BELOW"), every(below))


def local(prover: Prover, places: Sequence[Place]) -> Judgement:
    sliced = [one for place in places for one in slice_of(place)]
    if any(one.given or one.collection.kind in ("channel", "input") for one in sliced):
        return Judgement("local", (), missing("ENDS", places[0]))
    return Judgement("local", ("ACCEPTS",), every([by("core"), prover.accepts(sliced)]))


def completed(prover: Prover, places: Sequence[Place], found: Judgement) -> Judgement:
    """Add what every word needs: a final output keeps its rows, and a map is a lattice."""
    for place in places if found.proof else ():
        if place.mixes and not prover.is_ordered(slice_of(place)) and not prover.ends_empty(place):
            why = "opaque: of the keys 1, 1.0 and True, a map keeps the one that came first"
            return found._replace(proof=missing("ENDS", place, why))
        if place.collection.final:
            facts = tuple(dict.fromkeys((*found.facts, "KEEPS")))
            found = Judgement(found.word, facts, every([found.proof, prover.keeps(place)]))
    return found
