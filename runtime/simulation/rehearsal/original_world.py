"""Runs the original of a plan, with links of many speeds, and with chosen deviations."""

import random
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.framing import START_OF_ROWS, MessageKind, pack, rows_in_frame
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.rehearsal.declarations import Declarations
from bloomish.runtime.simulation.rehearsal.scripts import Step
from bloomish.runtime.simulation.rehearsal.stepped_world import Link, SteppedWorld
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster

LATENCIES = (600, 2_000, 6_000, 15_000, 30_000)
"""In microseconds.  The links differ widely, so that the races of the original show."""
TURN = 1_500
"""The microseconds between two rows that take turns: enough for a tick and its staged writes."""


class Part(NamedTuple):
    """A row on a channel of a transaction."""

    sender: str
    receiver: str
    wire: str
    row: str


@dataclass(frozen=True, slots=True)
class Deviation:
    """How one step departs from the plain delivery of all rows."""

    lost: Collection[Part] = ()
    is_skipped: bool = False
    """Whether the step's own row is lost, too, as a part at the node that has got it."""
    turns: int | None = None
    """If set, the rows of each message arrive one by one, in an order that this seed picks."""
    only: int | None = None
    """If set, only the row at this place of that order arrives."""


def with_plain_channels(program: ir.Program) -> ir.Program:
    """Return a program whose messages an `OriginalWorld` can take apart.

    Its links lose nothing and keep their order, so they do what durable and FIFO channels promise.
    """
    collections = (
        replace(one, durable=False, fifo=False) if one.kind == "channel" else one
        for one in program.collections
    )
    return replace(program, collections=tuple(collections))


class OriginalWorld(SteppedWorld):
    """Each link keeps its order, and has a new speed in each step.

    `deviations` has those of some steps, by their numbers.  With `is_deduplicated`, a row that
    several replicas send in one step arrives only from the first of them.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        declared: Declarations,
        seed: int = 0,
        cut: Collection[Link] = (),
        deviations: Mapping[int, Deviation] | None = None,
        is_deduplicated: bool = False,
    ) -> None:
        self.parts: defaultdict[int, dict[Part, None]] = defaultdict(dict)
        """The parts of transactions that each step has sent."""
        self.longest_message: defaultdict[int, int] = defaultdict(int)
        """The greatest number of rows that each step has sent in one message."""
        self._deviations = deviations or {}
        self._deviation = Deviation()
        self._ever_lost: set[Part] = set()
        self._speeds = random.Random(f"speeds/{seed}")
        self._has_repeats = seed % 4 != 3  # no link loses a row, so a run can do without them
        self._latencies: dict[Link, int] = {}
        self._deduplicated = declared.replicas if is_deduplicated else set()
        self._first_senders: dict[tuple[str, ...], str] = {}
        super().__init__(cluster, declared, seed, cut)

    def _take(self, step: Step | None) -> None:
        self._latencies.clear()
        self._first_senders.clear()
        self._deviation = self._deviations.get(len(self.sights), Deviation())
        self._ever_lost.update(self._deviation.lost)
        super()._take(None if self._deviation.is_skipped else step)

    def _arrivals(self, link: Link, frame: bytes, resend: bool) -> Iterator[tuple[int, bytes]]:
        if link not in self._latencies:
            self._latencies[link] = self._speeds.choice(LATENCIES) + self._speeds.randrange(600)
        for turn, body in enumerate(self._deviating(*link, frame, resend)):
            yield self._latencies[link] + turn * TURN, body

    def _deviating(self, sender: str, receiver: str, frame: bytes, resend: bool) -> Iterator[bytes]:
        """Yield the frames that arrive in place of one that is sent."""
        if not frame.startswith(START_OF_ROWS):
            yield frame
            return
        step, deviation = len(self.sights), self._deviation
        lost = self._ever_lost if resend else deviation.lost
        rows: list[tuple[str, Row]] = []
        for wire, sent in rows_in_frame(frame).items():
            if resend and (wire in self._declared.durable or not self._has_repeats):
                continue
            for row in sent:
                if (role := role_name(sender)) in self._deduplicated:
                    copy = (role, receiver, wire, repr(row))
                    if self._first_senders.setdefault(copy, sender) != sender:
                        continue
                if wire in self._declared.parts:
                    if (part := Part(sender, receiver, wire, repr(row))) in lost:
                        continue
                    if not resend:
                        self.parts[step][part] = None
                rows.append((wire, row))
        self.longest_message[step] = max(self.longest_message[step], len(rows))
        batches = [rows]
        if deviation.turns is not None and rows:
            random.Random(deviation.turns).shuffle(rows)
            chosen = rows if deviation.only is None else [rows[deviation.only % len(rows)]]
            batches = [[one] for one in chosen]
        for batch in filter(None, batches):
            by_wire: dict[str, list[Row]] = {}
            for wire, row in batch:
                by_wire.setdefault(wire, []).append(row)
            yield pack([MessageKind.ROWS, sender, by_wire])
