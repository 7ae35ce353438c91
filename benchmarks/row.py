"""One figure: what was measured, beside its peer, and whether the target is met."""

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace
from statistics import fmean, quantiles

RESAMPLES = 2_000
FEWEST_TURNS = 10
"""With fewer turns, a bootstrap gives an interval that is much too narrow."""


@dataclass(frozen=True)
class Row:
    """One row of the table.

    `ratio` is our figure divided by the peer's. `target` describes what `met` judges. A row without
    a peer has `peer` and `ratio` None. A row without a target has `met` None.
    """

    name: str
    unit: str
    ours: float
    peer_name: str = ""
    peer: float | None = None
    ratio: float | None = None
    target: str = ""
    met: bool | None = None
    note: str = ""
    interval: tuple[float, float] | None = None
    """The 95 % confidence interval of `ratio`, if the two sides have taken enough turns."""


def at_most(name: str, unit: str, ours: float, limit: float, *, note: str = "") -> Row:
    """Return a figure that must not exceed a limit."""
    return Row(name, unit, ours, target=f"<= {limit:g}", met=ours <= limit, note=note)


def at_least(name: str, unit: str, ours: float, limit: float, *, note: str = "") -> Row:
    """Return a figure that must reach a limit."""
    return Row(name, unit, ours, target=f">= {limit:g}", met=ours >= limit, note=note)


def beside(
    name: str,
    unit: str,
    ours: float,
    peer_name: str,
    peer: float,
    *,
    at_most: float | None = None,
    at_least: float | None = None,
    note: str = "",
) -> Row:
    """Return a figure beside a peer's of the same run, with a limit for their ratio."""
    ratio = ours / peer if peer else float("inf")
    target, met = "", None
    if at_most is not None:
        target, met = f"<= {at_most:g}x", ratio <= at_most
    elif at_least is not None:
        target, met = f">= {at_least:g}x", ratio >= at_least
    return Row(name, unit, ours, peer_name, peer, ratio, target, met, note)


def paired(
    name: str,
    unit: str,
    ours: Sequence[float],
    peer_name: str,
    peer: Sequence[float],
    *,
    at_least: float | None = None,
    note: str = "",
) -> Row:
    """Return the means of two sides that have taken turns, with the interval of their ratio.

    A median of short turns would hide rare pauses, such as that for a snapshot.
    """
    row = beside(name, unit, fmean(ours), peer_name, fmean(peer), at_least=at_least, note=note)
    if len(ours) < FEWEST_TURNS:
        return row
    return replace(row, interval=_ratio_interval(ours, peer))


def _ratio_interval(ours: Sequence[float], peer: Sequence[float]) -> tuple[float, float]:
    """Return a bootstrap interval.  It draws whole turns, so a slow minute affects both sides."""
    turns = list(zip(ours, peer, strict=True))
    chance = random.Random(0)
    ratios = []
    for _ in range(RESAMPLES):
        our_sample, peer_sample = zip(*chance.choices(turns, k=len(turns)), strict=True)
        ratios.append(sum(our_sample) / sum(peer_sample))
    low, *_, high = quantiles(ratios, n=40)
    return low, high
