"""Decides from the statuses of its nodes whether a cluster is quiescent.

A cluster is *quiescent* if all of this holds:

1. No node has been active for a while: see `TickLoop.idle_seconds`.
2. Every row that was sent to a running node has arrived, and no insert waits.
3. After that, each node has ticked until its rules wanted no further tick.

Timers and heartbeats go on at quiescence.  A slow node is therefore seldom seen between two ticks,
and all nodes at once may never be.  So the third condition compares the statuses of two moments.
"""

from collections.abc import Mapping

from bloomish.runtime.network.node_status import Status

Statuses = Mapping[str, Status]


class QuiescenceDetector:
    """Follows a cluster until it has been idle for `window` seconds, and has no work left."""

    def __init__(self, window: float) -> None:
        self._window = window
        self._first: Statuses = {}
        """The statuses with which the first two conditions held.  No node has been active since."""
        self._since = 0.0
        """When the `_first` statuses were asked for."""

    def is_quiescent(self, statuses: Statuses, asked: float, answered: float) -> bool:
        """Take the statuses of all running nodes, and when they were asked for and answered."""
        has_restarted = _incarnations(statuses) != _incarnations(self._first)
        if has_restarted or not self._all_nodes_are_idle(statuses, answered - self._since):
            self._first = {}
            if not (
                self._all_nodes_are_idle(statuses, answered - asked) and _all_rows_arrived(statuses)
            ):
                return False
            self._first = statuses
            self._since = asked
        return all(
            not status["pending"] or status["settled"] > self._first[name]["settled"]
            for name, status in statuses.items()
        )

    def _all_nodes_are_idle(self, statuses: Statuses, more: float) -> bool:
        """Return whether all nodes have been idle for the window and `more` seconds."""
        return all(
            status["idle_seconds"] >= self._window + more and not status["unanswered_inserts"]
            for status in statuses.values()
        )


def _incarnations(statuses: Statuses) -> dict[str, int]:
    return {name: status["incarnation"] for name, status in statuses.items()}


def _all_rows_arrived(statuses: Statuses) -> bool:
    """Return whether all rows have arrived.  A node that has lost its disk counts as down."""
    up = {name: status for name, status in statuses.items() if not _refuses_rows(status)}
    for name, status in up.items():
        if any(peer in up for peer in status["unacknowledged"]):
            return False
        for peer, number in status["outstanding"].items():
            if not number or peer not in up:
                continue
            incarnation, position = up[peer]["received"].get(name, (0, 0))
            if incarnation != status["incarnation"] or position < number:
                return False
    return True


def _refuses_rows(status: Status) -> bool:
    guards = status["guards"]
    return bool(guards and guards["guarded"] and guards["witnesses"])
