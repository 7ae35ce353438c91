"""The search for the word of a verdict, such as `monotone`.

In each function, `places` has the places that one verdict is about.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bloomish.analysis.proofs.facts import Sources, is_behind_a_log, vanishes
from bloomish.analysis.proofs.kernel import Fact
from bloomish.analysis.proofs.normal import Place
from bloomish.analysis.proofs.proof import Proof, every
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.result import Word


class Judgement(NamedTuple):
    """A verdict such as `monotone`, the facts that it needs, and their proof.

    The verdict holds only if the proof has no gap.
    """

    word: Word
    facts: tuple[str, ...]
    proof: Proof


def one_outcome(prover: Prover, places: Sequence[Place]) -> Judgement:
    """Try the verdicts that promise the same final rows in every run."""
    if not (ends := every(map(prover.ends, places))):
        return Judgement("eventual", (), ends)
    if any(map(is_behind_a_log, places)):
        return _checked(prover, places, "ordered", ("LOGGED",))
    passing = [place for place in places if place.passing]
    if all(map(prover.keeps, places)) or not all(map(vanishes, passing)):
        word: Word = "snapshot" if any(place.cells for place in passing) else "monotone"
        return _checked(prover, places, word, ("ENDS", "KEEPS"))
    return _checked(prover, places, "eventual", ("ENDS",))


def convergent(prover: Prover, places: Sequence[Place], shared: Sources) -> Judgement:
    """Prove that `places` depend only on the `shared` places and on the node's own inputs."""
    return _checked(prover, places, "convergent", (), shared)


def snapshot(prover: Prover, places: Sequence[Place], shared: Sources) -> Judgement:
    return _checked(prover, places, "snapshot", ("BELOW",), shared)


def local(prover: Prover, places: Sequence[Place]) -> Judgement:
    return _checked(prover, places, "local", ())


def _checked(
    prover: Prover,
    places: Sequence[Place],
    word: Word,
    facts: tuple[str, ...],
    shared: Sources | None = None,
) -> Judgement:
    """Return the verdict `word` with the proof that the kernel accepted, or with the gap."""
    final = ("KEEPS",) if any(place.collection.final for place in places) else ()
    proof = every(prover.prove(Fact.WORD(place, word, shared)) for place in places)
    return Judgement(
        word, tuple(dict.fromkeys(("ACCEPTS", *facts, *final))), prover.unless_vacuous(proof)
    )
