"""Histograms of how long a node's work takes."""

from bisect import bisect_left
from dataclasses import dataclass, field

BOUNDS = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0)
"""The upper bounds of the buckets, in seconds.  One more bucket has no bound."""


@dataclass(slots=True)
class Histogram:
    """How many durations fell into each bucket, and their sum."""

    counts: list[int] = field(default_factory=lambda: [0] * (len(BOUNDS) + 1))
    seconds: float = 0.0

    def add(self, seconds: float, times: int = 1) -> None:
        """Count a duration."""
        self.counts[bisect_left(BOUNDS, seconds)] += times
        self.seconds += seconds * times

    def count_above(self, bound: float) -> int:
        """Return how many durations were longer than one of the `BOUNDS`."""
        return sum(self.counts[bisect_left(BOUNDS, bound) + 1 :])


@dataclass(slots=True)
class Latencies:
    """The durations that a node measures."""

    tick: Histogram = field(default_factory=Histogram)
    """The duration of a series of ticks, without the disk."""
    commit: Histogram = field(default_factory=Histogram)
    answer: Histogram = field(default_factory=Histogram)
    """The time from a client's question to its answer."""
