"""The virtual network: decides when a message arrives, how often, or that it is lost.

A message holds all rows that one tick of a node sends to one other node.  Each link draws random
numbers from a stream of its own, and each message takes the same count of them.  So if one fault is
left out, the rest of the run changes as little as possible.  Shrinking a failure relies on this.
"""

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.framing import (
    START_OF_ROWS,
    MessageKind,
    count_rows,
    pack,
    rows_in_frame,
)
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    LinkFault,
    MessageFault,
    ScheduledFault,
)

Rows = Mapping[str, Sequence[Row]]

FASTEST, SLOWEST = SECOND // 5_000, SECOND // 500
"""The range of normal latencies: 0.2 to 2 ms."""
LOOPBACK = SECOND // 50_000
"""The latency of a message from a node to itself."""
REORDERED = SECOND // 50
"""The longest extra delay of the fault `reorder`: enough to be overtaken."""
DELAYED = 2 * SECOND
"""The longest extra delay of the faults `delay` and `duplicate`."""


class VirtualMessage(NamedTuple):
    """One frame on its way from a node to another; `number` counts the messages of this link."""

    sender: str
    receiver: str
    number: int
    body: bytes

    @property
    def rows(self) -> Rows:
        """The rows in the frame, by the wire name of their channel."""
        return rows_in_frame(self.body)

    @property
    def id(self) -> str:
        return f"{self.sender}>{self.receiver}#{self.number}"


Arrival = tuple[int, VirtualMessage]


@dataclass(slots=True)
class VirtualLink:
    """One direction between two nodes."""

    chance: random.Random
    sent: int = 0


@dataclass
class VirtualNetwork:
    """All links between the nodes of a simulated run.

    `rates` says how often to draw a new fault.  `planned` lists faults to repeat.  `happened`
    collects the message faults that took effect.
    """

    seed: int
    rates: FaultRates
    planned: Iterable[ScheduledFault] = ()
    happened: list[MessageFault] = field(default_factory=list)
    healed: bool = False
    """When True, no more faults happen."""

    def __post_init__(self) -> None:
        self._links: dict[tuple[str, str], VirtualLink] = {}
        self.delays: dict[tuple[str, str], int] = {}
        """The extra time that each message of a slow link takes."""
        self.is_sparing = False
        """While this holds, no new fault is drawn."""
        self._draws_faults = self.rates.has_message_faults
        self.partitions = [fault for fault in self.planned if isinstance(fault, LinkFault)]
        self._planned_for: dict[tuple[str, str, int], list[MessageFault]] = {}
        for fault in self.planned:
            if isinstance(fault, MessageFault):
                key = (fault.sender, fault.receiver, fault.number)
                self._planned_for.setdefault(key, []).append(fault)

    def send(
        self, now: int, sender: str, receiver: str, body: bytes
    ) -> tuple[VirtualMessage, list[Arrival]]:
        """Send a frame; return the message and its arrivals: none, one or several."""
        link = self._links.get((sender, receiver))
        if link is None:
            chance = random.Random(f"link/{self.seed}/{sender}/{receiver}")
            link = self._links[sender, receiver] = VirtualLink(chance)
        link.sent += 1
        message = VirtualMessage(sender, receiver, link.sent, body)
        if sender == receiver:
            return message, [(now + LOOPBACK, message)]
        draw = link.chance.random
        latency = FASTEST + int(draw() * (SLOWEST - FASTEST))
        if self.delays:
            latency += self.delays.get((sender, receiver), 0)
        which_fault = draw()
        extra_delay = draw()
        faults: Iterable[MessageFault] = ()
        if self._planned_for:
            faults = self._planned_for.get((sender, receiver, link.sent), ())
        elif self._draws_faults and not (self.healed or self.is_sparing):
            faults = self._draw_fault(message, which_fault, extra_delay)
        if faults:
            self.happened += faults
            return message, list(self._arrival_times(now + latency, message, faults))
        return message, [(now + latency, message)]

    def _draw_fault(
        self, message: VirtualMessage, which_fault: float, extra_delay: float
    ) -> list[MessageFault]:
        """Return the fault of a message, at most one.

        Both numbers are between 0 and 1.  Each kind of fault owns a part of that interval, as long
        as its rate; `which_fault` selects the kind whose part it falls into.
        """
        rates = self.rates
        name = (message.sender, message.receiver, message.number)
        edge = rates.loss
        if which_fault < edge:
            return [MessageFault("drop", *name)]
        edge += rates.duplicate
        if which_fault < edge:
            return [MessageFault("duplicate", *name, 1 + int(extra_delay * DELAYED))]
        edge += rates.delay
        if which_fault < edge:
            return [MessageFault("delay", *name, 1 + int(extra_delay * DELAYED))]
        edge += rates.reorder
        if which_fault < edge:
            return [MessageFault("delay", *name, 1 + int(extra_delay * REORDERED))]
        edge += rates.split
        if which_fault < edge and count_rows(message.body) > 1:
            return [MessageFault("split", *name)]
        return []

    @staticmethod
    def _arrival_times(
        time: int, message: VirtualMessage, faults: Iterable[MessageFault]
    ) -> Iterator[Arrival]:
        """Yield the arrivals of a message that would arrive at `time` without these faults."""
        extra_times = {fault.kind: fault.extra for fault in faults}
        if "drop" in extra_times:
            return
        time += extra_times.get("delay", 0)
        if "split" in extra_times and message.body.startswith(START_OF_ROWS):
            single_rows = [(wire, row) for wire, rows in message.rows.items() for row in rows]
            for position, (wire, row) in enumerate(single_rows):
                body = pack([MessageKind.ROWS, message.sender, {wire: [row]}])
                yield time + position * (SLOWEST + 1), message._replace(body=body)
        else:
            yield time, message
        if "duplicate" in extra_times:
            yield time + extra_times["duplicate"], message

    def cuts_at(self, now: int) -> list[LinkFault]:
        """Return the partitions that separate nodes now."""
        return [cut for cut in self.partitions if cut.start <= now < cut.end and not self.healed]

    def is_link_up(self, sender: str, receiver: str, now: int) -> bool:
        """Return whether no partition separates the two nodes now."""
        if self.healed or not self.partitions:
            return True
        return not any(
            fault.start <= now < fault.end and fault.blocks_direction(sender, receiver)
            for fault in self.partitions
        )
