"""Compares checksums in virtual time, as `node/replica/checksum_exchange.py` does in real time.

A member answers a question at once, unless it is down, paused or cut off.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from bloomish.runtime.node.replica.divergence_checksums import PERIOD
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode

POLL = round(PERIOD / 4 * SECOND)
"""The time between two checks for rows to sum."""
ROUND_TRIP = SECOND // 500
"""The time between the two requests that bring the members' logs to one position."""


@dataclass
class ChecksumExchange:
    """Compares the checksums of one replica, from its start until its next restart."""

    node: SimulatedNode
    answering: Callable[[Iterable[str]], list[SimulatedNode]]
    """A function that selects, from given nodes, the nodes that would answer this replica now."""
    wake: Callable[[SimulatedNode], None]
    at: Callable[..., None]
    """See `World.at`."""
    asked: float = 0.0

    def compare_if_due(self, now: int) -> None:
        """Compute the checksums that are due, and compare them with those of the other members."""
        replica = self.node.core.replica
        seconds = now / SECOND
        if replica.checksums.start_if_due(seconds):
            self.wake(self.node)
        if replica.checksums.unmet and self.node.name in replica.members:
            self._align_log_positions(now)
        while replica.checksums.step(timer=lambda: seconds):
            pass
        if seconds - self.asked >= PERIOD and (wanted := replica.checksums.wanted(replica.members)):
            self.asked = seconds
            if replica.compare_checksums(
                {node.name: node.core.replica.checksums.sums for node in self.answering(wanted)}
            ):
                self.wake(self.node)

    def _align_log_positions(self, now: int) -> None:
        """Bring the logs of all members to one position.  Members with lower names go first."""
        replica = self.node.core.replica
        names = sorted(replica.members)
        heard = [node.name for node in self.answering(names)]
        if len(heard) > 1 and replica.checksums.unmet > sum(
            member < self.node.name for member in heard
        ):
            self.at(now + ROUND_TRIP, self._pause_logs, heard, self._pause_logs(heard, None))

    def _pause_logs(self, members: Sequence[str], goal: Sequence[int] | None) -> list[int]:
        """Pause the logs of these members, and return the furthest round of each log."""
        stops = []
        for member in self.answering(members):
            stops.append(member.core.replica.checksums.pause_logs(goal))
            self.wake(member)
        return [max(rounds) for rounds in zip(*stops, strict=True)]
