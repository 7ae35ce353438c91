"""What several steps ask of rules that rise: the premises RISES and KEEPS."""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable

from bloomish.analysis.proofs.kernel import Claim, Fact, Premises, require
from bloomish.analysis.proofs.normal import Place

Reads = Callable[[Place, int], tuple[Place, ...]]
"""A hint: the places with which a rule rises, given its head and its number there."""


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


def standing(
    place: Place, numbers: Iterable[int], reads: Reads, inner: Collection[Place] = ()
) -> Premises:
    """Yield that some rules of a place never take back a row, if the `inner` places lose none."""
    for i in numbers:
        found = reads(place, i)
        require(not any(one.passing for one in found))
        yield from (Fact.KEEPS(one) for one in found if one not in inner)
        yield Fact.RISES(place, i, found, False)
