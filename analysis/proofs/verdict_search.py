"""The search for the word of a verdict, such as `monotone`.

In each function, `places` has the places that one verdict is about.
"""

from collections.abc import Sequence
from typing import NamedTuple

from bloomish.analysis.check_result import Word
from bloomish.analysis.proofs.kernel import Fact
from bloomish.analysis.proofs.normal_form import Place
from bloomish.analysis.proofs.proof_result import Proof, combine_proofs
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.proofs.verdict_steps import Sources, is_behind_a_log, is_empty_at_quiescence


class Judgement(NamedTuple):
    """A verdict such as `monotone`, the facts that it needs, and their proof.

    The verdict holds only if the proof has no gap.
    """

    word: Word
    facts: tuple[str, ...]
    proof: Proof


def prove_one_outcome(prover: Prover, places: Sequence[Place]) -> Judgement:
    """Try the verdicts that promise the same final rows in every run."""
    if not (ends := combine_proofs(map(prover.prove_unique_end, places))):
        return Judgement("eventual", (), ends)
    if any(map(is_behind_a_log, places)):
        return _kernel_checked_judgement(prover, places, "ordered", ("LOGGED",))
    passing = [place for place in places if place.passing]
    if all(map(prover.prove_no_retraction, places)) or not all(
        map(is_empty_at_quiescence, passing)
    ):
        word: Word = "snapshot" if any(place.cells for place in passing) else "monotone"
        return _kernel_checked_judgement(prover, places, word, ("ENDS", "KEEPS"))
    return _kernel_checked_judgement(prover, places, "eventual", ("ENDS",))


def prove_convergent(prover: Prover, places: Sequence[Place], shared: Sources) -> Judgement:
    """Prove that `places` depend only on the `shared` places and on the node's own inputs."""
    return _kernel_checked_judgement(prover, places, "convergent", (), shared)


def prove_snapshot(prover: Prover, places: Sequence[Place], shared: Sources) -> Judgement:
    return _kernel_checked_judgement(prover, places, "snapshot", ("BELOW",), shared)


def prove_local(prover: Prover, places: Sequence[Place]) -> Judgement:
    return _kernel_checked_judgement(prover, places, "local", ())


def _kernel_checked_judgement(
    prover: Prover,
    places: Sequence[Place],
    word: Word,
    facts: tuple[str, ...],
    shared: Sources | None = None,
) -> Judgement:
    """Return the verdict `word` with the proof that the kernel accepted, or with the gap."""
    final = ("KEEPS",) if any(place.collection.final for place in places) else ()
    proof = combine_proofs(prover.prove(Fact.WORD(place, word, shared)) for place in places)
    return Judgement(
        word, tuple(dict.fromkeys(("ACCEPTS", *facts, *final))), prover.reject_if_vacuous(proof)
    )
