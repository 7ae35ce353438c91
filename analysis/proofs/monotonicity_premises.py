"""The premises RISES and KEEPS, which several steps need for monotone rules."""

from collections.abc import Callable, Collection, Generator, Iterable

from bloomish.analysis.proofs.kernel import Claim, Fact, Premises, require
from bloomish.analysis.proofs.normal_form import Place

Reads = Callable[[Place, int], tuple[Place, ...]]
"""A hint from the search.  Given a place and the index of one of its rules, it returns the places
in which that rule is monotone."""


def monotonicity_claims(
    inner: Collection[Place], reads: Reads, joins: bool = False
) -> Generator[Claim, None, list[Place]]:
    """Yield the claims that the rules of the `inner` places are monotone.

    These rules may read places outside `inner`.  Also yield the claim KEEPS for each of those
    places that is not passing, and return all of them.
    """
    outer: dict[Place, None] = {}
    for place in inner:
        require(not place.opaque)
        for i in range(len(place.rules)):
            yield Fact.RISES(place, i, found := reads(place, i), joins)
            outer |= dict.fromkeys(source for source in found if source not in inner)
    yield from (Fact.KEEPS(place) for place in outer if not place.passing)
    return [*outer]


def no_retraction_claims(
    place: Place, numbers: Iterable[int], reads: Reads, inner: Collection[Place] = ()
) -> Premises:
    """Yield the claims which show that some rules of a place never take back a row.

    `numbers` has the indices of these rules.

    The `inner` places are assumed to lose no rows.
    """
    for i in numbers:
        found = reads(place, i)
        require(not any(source.passing for source in found))
        yield from (Fact.KEEPS(source) for source in found if source not in inner)
        yield Fact.RISES(place, i, found, False)
