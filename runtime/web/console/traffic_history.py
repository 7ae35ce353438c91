"""What has happened in a cluster between two polls: traffic, and changes of nodes."""

from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import CallCounts, Status, Statuses, TrafficStatus
from bloomish.runtime.node.status.latency_histograms import BOUNDS
from bloomish.runtime.node.status.traffic_counters import LEASE
from bloomish.runtime.operate.cluster.status_polling import node_state_label

HISTORY_SECONDS = 600.0
"""Charts show this many seconds of the past."""
RECENT = 60.0
"""Tables sum up this many seconds of the past."""
CHANGES = 20
"""How many changes of nodes are kept."""
ALL = ""
"""The key under which all calls are counted together.  The key of one operation is `ROLE NAME`."""
OUTCOMES = ("ok", "refused", "failed")
_BECAME = {
    "down": "does not answer",
    "unknown": "has not answered in time",
    "loading": "checks and loads its rows",
    "leads": "leads",
    "no vote": "has no vote",
    "up": "is up",
}


@dataclass
class TrafficInterval:
    """The traffic of all nodes during some seconds."""

    end: float
    seconds: float
    outcomes: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    durations: dict[str, Counter[int]] = field(default_factory=lambda: defaultdict(Counter))
    """How many calls fell into each bucket of `BOUNDS`."""
    failures: dict[str, str] = field(default_factory=dict)
    """By operation: why its last call has failed, if its node says so."""
    channels: Counter[str] = field(default_factory=Counter)
    work: dict[tuple[str, str], tuple[int, float]] = field(default_factory=dict)
    """For each node and kind of work (`tick` or `commit`): the count, and the total seconds."""

    def add(self, node: str, role: str, before: TrafficStatus, now: TrafficStatus) -> None:
        """Add what a node has counted between two reports."""
        for name, counts in now["calls"].items():
            earlier = before["calls"].get(name, {"outcomes": {}, "durations": ()})
            if counts["outcomes"].get("failed", 0) > earlier["outcomes"].get("failed", 0):
                self.failures[f"{role} {name}"] = counts.get("last_failure", "")
            for key in (ALL, f"{role} {name}"):
                self.outcomes[key] += Counter(counts["outcomes"]) - Counter(earlier["outcomes"])
                self.durations[key] += _buckets(counts) - _buckets(earlier)
        self.channels += Counter(now["channels"]) - Counter(before["channels"])
        for kind in ("tick", "commit"):
            old, new = before["latencies"][kind], now["latencies"][kind]
            times = sum(new["counts"]) - sum(old["counts"])
            self.work[node, kind] = times, new["seconds"] - old["seconds"]

    def as_json(self) -> dict[str, Any]:
        """Return the counts for JSON, with the median and the 99th percentile of each operation."""
        calls = {
            key: {outcome: counts[outcome] for outcome in OUTCOMES}
            | {"median": latency_quantile(self.durations[key], 0.5)}
            | {"p99": latency_quantile(self.durations[key], 0.99)}
            for key, counts in self.outcomes.items()
            if counts
        }
        return {"end": self.end, "seconds": self.seconds, "calls": calls, "channels": self.channels}


class TrafficHistory:
    """The last minutes of a cluster."""

    def __init__(self) -> None:
        self._intervals: deque[TrafficInterval] = deque()
        self.changes: deque[dict[str, Any]] = deque(maxlen=CHANGES)
        """The newest first."""
        self._time = 0.0
        self._statuses: Statuses = {}
        self._last_answers: dict[str, Status] = {}
        self._counts: dict[str, TrafficStatus] = {}
        """The last counts of each node.  A node that is inside a long call misses some polls."""

    def add(self, time: float, statuses: Statuses) -> None:
        """Record the statuses of the next poll."""
        interval = TrafficInterval(time, time - self._time)
        roles = {group: role for role, all_ in declared_roles(statuses).items() for group in all_}
        for name, status in statuses.items():
            before = self._statuses.get(name, status)
            for text in _node_changes(before, status, self._last_answers.get(name)):
                self.changes.appendleft({"time": time, "node": name, "text": text})
            if not isinstance(status, str):
                self._last_answers[name] = status
            if new := traffic_counts(status):
                old = self._counts.get(name)
                self._counts[name] = new
                if old and old["id"] == new["id"]:
                    interval.add(name, roles[role_name(name)], old, new)
        if 0 < interval.seconds < LEASE:  # after a longer pause, the nodes have stopped counting
            self._intervals.append(interval)
        while self._intervals and self._intervals[0].end < time - HISTORY_SECONDS:
            self._intervals.popleft()
        self._time = time
        self._statuses = statuses

    def intervals_after(self, time: float) -> list[TrafficInterval]:
        """Return the intervals that have ended after a time."""
        return [interval for interval in self._intervals if interval.end > time]

    def last_minute(self) -> TrafficInterval:
        """Return the last minute as one interval."""
        return _merge_intervals(self._time, self.intervals_after(self._time - RECENT))


def traffic_counts(status: Status | str) -> TrafficStatus | None:
    """Return the counts in a status.  A node that is down has none."""
    return None if isinstance(status, str) else status.get("traffic")


def latency_quantile(buckets: Counter[int], share: float) -> float | None:
    """Estimate a latency quantile in seconds, such as the median for `share` 0.5.

    Return None if there were no calls.
    """
    left = share * buckets.total()
    for place, count in sorted(buckets.items()):
        if left <= count:
            low, high = (0.0, *BOUNDS)[place], (*BOUNDS, BOUNDS[-1])[place]
            return low + (high - low) * left / count
        left -= count
    return None


def _buckets(counts: CallCounts) -> Counter[int]:
    return Counter(dict(enumerate(counts["durations"])))


def _merge_intervals(end: float, intervals: Sequence[TrafficInterval]) -> TrafficInterval:
    total = TrafficInterval(end, sum(interval.seconds for interval in intervals))
    for interval in intervals:
        for key in interval.outcomes:
            total.outcomes[key] += interval.outcomes[key]
            total.durations[key] += interval.durations[key]
        total.failures |= interval.failures
        total.channels += interval.channels
        for work, (times, seconds) in interval.work.items():
            times_before, seconds_before = total.work.get(work, (0, 0.0))
            total.work[work] = times_before + times, seconds_before + seconds
    return total


def _node_changes(before: Status | str, now: Status | str, last: Status | None) -> Iterator[str]:
    """Yield what has happened to a node since the poll `before`.  `last` is its last answer."""
    if last is not None and not isinstance(now, str):
        if reported_versions(last) != reported_versions(now):
            yield f"runs version {', '.join(reported_versions(now))}"
        elif last["incarnation"] != now["incarnation"]:
            yield "has restarted"
    if (was := node_state_label(before)) != (state := node_state_label(now)):
        yield "leads no more" if (was, state) == ("leads", "up") else _BECAME[state]


def reported_versions(status: Status, key: Literal["version", "newest"] = "version") -> list[str]:
    """Return the program versions that a node's logs report under `key`."""
    return sorted({log[key] for log in status["logs"]} - {""})
