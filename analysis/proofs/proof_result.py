"""The result of a search for a proof: its methods and promises, or the gap that it left."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from bloomish.analysis.proofs.kernel import Theorem
from bloomish.analysis.proofs.normal_form import Place
from bloomish.analysis.proofs.protocol_promises import Promise

NO_PROOF = "no proof"


class ProofGap(NamedTuple):
    """A fact that could not be proved, the collection that it is about, and the reason."""

    fact: str
    place: Place
    why: str = NO_PROOF

    @property
    def has_reason(self) -> bool:
        """Whether more is known than that no proof was found."""
        return self.why != NO_PROOF

    @property
    def is_about_a_key(self) -> bool:
        """Whether a key conflict may reject a row, or stop a node."""
        return self.fact in ("ACCEPTS", "GOES ON")


@dataclass(frozen=True, slots=True)
class Proof:
    """The methods and promises that a proof uses.

    If `gap` is set, the proof has failed, and the object is falsy.
    """

    methods: frozenset[str] = frozenset()
    promises: frozenset[Promise] = frozenset()
    gap: ProofGap | None = None
    theorems: tuple[Theorem, ...] = ()
    """The theorems that the kernel has checked for this proof."""

    @property
    def theorem(self) -> Theorem | None:
        """The theorem that the kernel has checked, if this proof is about a single claim."""
        return self.theorems[0] if len(self.theorems) == 1 else None

    def __bool__(self) -> bool:
        return self.gap is None


def proof_by(method: str, *promises: Promise | None) -> Proof:
    return Proof(frozenset([method]), frozenset(filter(None, promises)))


def missing_proof(fact: str, place: Place, why: str = NO_PROOF) -> Proof:
    return Proof(gap=ProofGap(fact, place, why))


def combine_proofs(proofs: Iterable[Proof]) -> Proof:
    """Combine `proofs` into one proof.

    If one of them has failed, return the first such failure.
    """
    methods: set[str] = set()
    promises: set[Promise] = set()
    theorems: list[Theorem] = []
    for proof in proofs:
        if not proof:
            return proof
        methods |= proof.methods
        promises |= proof.promises
        theorems += proof.theorems
    return Proof(frozenset(methods), frozenset(promises), None, tuple(theorems))


def first_proof(attempts: Iterable[Proof], fact: str, place: Place) -> Proof:
    """Return the first attempt that is a proof.

    If all fail, return the most informative gap.  A gap in another place is preferred, and then a
    gap with a specific reason.
    """
    gaps = [ProofGap(fact, place)]
    for proof in attempts:
        if proof.gap is None:
            return proof
        gaps.append(proof.gap)
    same = (gap for gap in gaps if gap.fact == fact)
    return Proof(gap=max(same, key=lambda gap: (gap.place is not place, gap.has_reason)))
