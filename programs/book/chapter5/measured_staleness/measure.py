"""How long after a write are 99.9 % of the reads fresh, at LinkedIn and at Yammer?"""

from dataclasses import dataclass
from random import Random

from bloomish.runtime.simulation.story.measured import Measured

QUORUMS = ((1, 1), (1, 2), (2, 1), (2, 2), (3, 1), (1, 3))
"""How many of three replicas a read waits for, and how many a write waits for."""
TRIALS = 40_000


@dataclass(frozen=True)
class Delay:
    """How many milliseconds a message takes: mostly little, and now and then a lot."""

    often: float
    """The share of messages that take a little longer than `least` (a Pareto distribution)."""
    least: float
    shape: float
    rate: float
    """All others take `1 / rate` on average (an exponential distribution)."""

    def draw(self, chance: Random) -> float:
        if chance.random() < self.often:
            return self.least * chance.paretovariate(self.shape)
        return chance.expovariate(self.rate)


QUICK = Delay(0.9122, 0.235, 10, 1.66)
STORES = {
    "LinkedIn, SSDs": (QUICK, QUICK),
    "LinkedIn, disks": (Delay(0.38, 1.05, 1.51, 0.183), QUICK),
    "Yammer": (Delay(0.939, 3, 3.35, 0.0028), Delay(0.982, 1.5, 3.8, 0.0217)),
}
"""The delay of a write on its way to a replica, and that of all other messages."""
PUBLISHED = {
    "LinkedIn, SSDs": (1.85, 1.79, 0, 0, 0, 0),
    "LinkedIn, disks": (45.5, 43.3, 13.6, 0, 0, 0),
    "Yammer": (1364, 1352, 202, 0, 0, 0),
}
"""The waiting times in the table of the book, in milliseconds."""


def measure() -> Measured:
    """Compute the table of the book from the delays that were measured at both companies."""
    waits, reads = {}, {}
    for store, delays in STORES.items():
        waits[store], reads[store] = _waits(*delays)
    rows = [
        (
            *quorum,
            *(f"{_ms(waits[store][at])} ({PUBLISHED[store][at]:,})" for store in STORES),
            _ms(reads["Yammer"][at]),
        )
        for at, quorum in enumerate(QUORUMS)
    ]
    return Measured(
        ("R", "W", *STORES, "a read at Yammer"),
        rows,
        {
            "the delays explain the table in the book": all(
                published <= wait <= 1.4 * published
                for store in ("LinkedIn, disks", "Yammer")
                for wait, published in zip(waits[store], PUBLISHED[store], strict=True)
            ),
            "to ask two replicas instead of one saves more than a second at Yammer": (
                waits["Yammer"][0] - waits["Yammer"][2] > 1000
            ),
        },
    )


def _waits(write: Delay, other: Delay) -> tuple[list[float], list[float]]:
    """Return for each quorum how long 99.9 % of the reads must wait, and how long they take."""
    chance = Random("staleness")
    waits: list[list[float]] = [[] for _ in QUORUMS]
    times: list[list[float]] = [[] for _ in QUORUMS]
    for _ in range(TRIALS):
        arrives = [write.draw(chance) for _ in range(3)]
        confirmed = sorted(time + other.draw(chance) for time in arrives)
        asked = [other.draw(chance) for _ in range(3)]
        answered = sorted((time + other.draw(chance), at) for at, time in enumerate(asked))
        for number, (r, w) in enumerate(QUORUMS):
            # A read is fresh if a replica that it waits for got the write before the question.
            missing = min(arrives[at] - asked[at] for _, at in answered[:r])
            waits[number].append(max(0.0, missing - confirmed[w - 1]))
            times[number].append(answered[r - 1][0])
    return [_worst(one) for one in waits], [_worst(one) for one in times]


def _worst(times: list[float]) -> float:
    """Return the time that 99.9 % do not exceed."""
    return sorted(times)[round(0.999 * len(times))]


def _ms(time: float) -> str:
    return f"{time:.1f}" if 0 < time < 10 else f"{time:,.0f}"
