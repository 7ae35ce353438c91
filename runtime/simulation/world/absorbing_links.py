"""Lets simulated nodes send a standing row only once to a peer that absorbs repetitions.

These are the decisions of `node/step/absorbing_peers.py`.  A simulation has no connections, so a
sender learns at its resend timer what a handshake would tell it.  A frame with absorbed rows counts
as dropped if it has not arrived by then.  Lattice values are sent whole, because simulated frames
may overtake each other.  On an absorbed channel, that has the same effect as increases in order.

A peer that compares its tables gets no rows of their mirrors again.  It is told to fetch them.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from bloomish.runtime.network.framing import START_OF_ROWS, channels_in_frame
from bloomish.runtime.simulation.world.catch_up_rounds import CatchUpRounds
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode

PATIENCE = SECOND // 20
"""A frame that has been under way for longer counts as dropped."""


@dataclass(slots=True)
class _Link:
    """What a sender knows of one receiver."""

    incarnation: int
    absorbed: frozenset[str]
    under_way: dict[bytes, int] = field(default_factory=dict)
    """The frames with absorbed rows that have not arrived, each with the time when it was sent."""


class AbsorbingLinks:
    """The links of a simulated cluster on which some standing rows need no repetitions."""

    def __init__(self, nodes: Mapping[str, SimulatedNode], rounds: CatchUpRounds) -> None:
        self._rounds = rounds
        self._nodes = nodes
        self._links: dict[str, dict[str, _Link]] = {}
        """By sender and receiver."""

    def on_start(self, sender: SimulatedNode) -> None:
        """Let a node that starts learn what its peers absorb."""
        self._links[sender.name] = {
            name: self._greet(sender, receiver)
            for name, receiver in self._nodes.items()
            if sender.repeated & receiver.absorbed_at_start
        }

    def on_send(self, sender: str, frames: Iterable[tuple[str, bytes]], now: int) -> None:
        """Note the frames that a node hands to the network."""
        if not (links := self._links.get(sender)):
            return
        for receiver, body in frames:
            link = links.get(receiver) if body.startswith(START_OF_ROWS) else None
            if link is not None and not link.absorbed.isdisjoint(channels_in_frame(body)):
                link.under_way.setdefault(body, now)

    def on_arrival(self, sender: str, receiver: str, body: bytes) -> None:
        """Note a frame that has reached its receiver."""
        if link := self._links.get(sender, {}).get(receiver):
            link.under_way.pop(body, None)

    def begin_anew(self, sender: SimulatedNode, now: int) -> int:
        """Queue the absorbed rows for each peer that may have lost some.  Return their number."""
        links = self._links.get(sender.name, {})
        rows = 0
        for name, link in links.items():
            receiver = self._nodes[name]
            absorbed = receiver.absorbed & sender.repeated
            has_changed = (link.incarnation, link.absorbed) != (receiver.incarnation, absorbed)
            if has_changed or min(link.under_way.values(), default=now) < now - PATIENCE:
                fetched = self._rounds.tell_to_fetch(sender, name)
                sender.evaluator.set_absorbed(name, absorbed - fetched, False)
                rows += sender.evaluator.resend_absorbed(name)
                links[name] = self._greet(sender, receiver)
        return rows

    def awaits_arrivals(self, sender: str) -> bool:
        """Return whether some frame of a node may yet turn out to be dropped."""
        return any(link.under_way for link in self._links.get(sender, {}).values())

    @staticmethod
    def _greet(sender: SimulatedNode, receiver: SimulatedNode) -> _Link:
        absorbed = receiver.absorbed & sender.repeated
        sender.evaluator.set_absorbed(receiver.name, absorbed, False)
        return _Link(receiver.incarnation, absorbed)
