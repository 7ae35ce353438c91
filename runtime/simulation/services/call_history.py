"""What happened in a run of a service: the calls of clients, their answers, and the log."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.call_effects import wire_form
from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    MachineCall,
    MachineState,
    outcome_text,
)

Tables = Mapping[str, list[Row]]
FEED = "the feed"
"""The key under which `Tables` holds a replica's stored changes. The key is absent if the replica
has forgotten some changes.
"""


class ServiceViolation(NamedTuple):
    """A broken promise, and the evidence."""

    promise: str
    text: str


def same_rows(first: tuple[Row, ...], second: tuple[Row, ...]) -> bool:
    """Return whether two answers are equal.  Unlike in Python, 1 and True differ here.

    In a column of `Any`, a client cannot tell a set from a sorted tuple.
    """
    return len(first) == len(second) and order_key(wire_form(first)) == order_key(wire_form(second))


@dataclass(frozen=True)
class ReplicaView:
    """The state that a replica read when it answered a call without waiting for the log."""

    position: int
    pending: tuple[MachineCall, ...]
    time: float
    """What `now()` returned."""
    moment: float = 0.0
    """The true time of the answer, if it is known."""
    setback: float = 0.0
    """By how many seconds the replica's clock has been set back while its process was down."""


@dataclass(frozen=True)
class RecordedAnswer:
    """What a client was told."""

    kind: Literal["ok", "refused", "failed"]
    rows: tuple[Row, ...] = ()
    reason: str = ""
    token: str = ""
    status: int = REFUSED_STATUS

    def __str__(self) -> str:
        return outcome_text(self.kind, self.rows, self.reason, self.status)

    def is_explained_by(self, outcome: CallOutcome) -> bool:
        """Return whether a call with this outcome on one machine may get this answer."""
        if self.kind == "failed":
            return outcome.kind == "failed" or outcome.may_fail
        if self.kind == "refused":
            is_same = (self.reason, self.status) == (outcome.reason, outcome.status)
            return outcome.kind == "refused" and is_same
        return outcome.kind == "ok" and same_rows(self.rows, outcome.rows)


@dataclass
class ClientCall:
    """A call of a client with all its attempts.  `begin` and `end` count the events of the run."""

    session: str
    call: MachineCall
    begin: int
    node: str
    """The replica that got the last attempt."""
    latest: bool = False
    end: int | None = None
    answer: RecordedAnswer | None = None
    """The answer that the client got; None while the outcome is unknown."""
    sight: ReplicaView | None = None
    """The state that the replica read for its answer.  None if the log gave the answer, or if the
    answer was remembered from an earlier attempt.
    """
    refused_alone: bool = False
    """Whether a replica without a majority has refused the call, by its arguments alone."""
    lost_session: bool = False
    """Whether the call's session has given up earlier calls that only an unreachable replica
    has.
    """
    logged: float = float("inf")
    """The agreed time when the client stopped trying."""
    abandoned: bool = False
    """Whether an attempt still had no reply when the client stopped trying."""

    @property
    def has_failed(self) -> bool:
        return self.answer is not None and self.answer.kind == "failed"

    def __str__(self) -> str:
        call = f"{self.call}{' latest' * self.latest}"
        return f"{self.session} at {self.node}: {call} -> {self.answer or 'unknown'}"


@dataclass(frozen=True)
class LoggedCall:
    """A call in the log.  A call in a bundle has the time at which its replica ran it."""

    call: MachineCall
    agreed: float
    bundled: bool = False
    failed: bool = False
    """Whether the replicas could not compute it."""
    group: int = 0
    """The group whose log has decided it."""


@dataclass
class ServiceHistory:
    """A whole run."""

    exchanges: list[ClientCall] = field(default_factory=list)
    log: dict[int, tuple[LoggedCall, ...]] = field(default_factory=dict)
    """The calls at each position."""
    reached: dict[int, int] = field(default_factory=dict)
    """The event at which the first replica ran each position."""
    moments: dict[int, float] = field(default_factory=dict)
    """The true time of that event, if it is known."""
    bases: list[tuple[str, int, Tables]] = field(default_factory=list)
    """The tables that replicas had after some positions."""
    lost: dict[str, MachineCall] = field(default_factory=dict)
    """By id, the calls that were pending on a disk that is gone."""
    free: frozenset[str] = frozenset()
    """The operations that replicas may answer early."""
    escrow: frozenset[str] = frozenset()
    """Those of them that spend rights."""

    is_partitioned: bool = False
    """If true, `log` has the calls of all groups, and `bases` has only the final tables."""
    has_whole_log: bool = False
    has_wrong_clock: bool = False
    """Whether a clock was so wrong that two groups may not have taken over each other's time."""
    quiescent_at: int = 0
    """The number of an event that happened before the final tables were read."""
    begun: dict[int, int] = field(default_factory=dict)
    """For each log position: the number of an event before which no replica had run it."""
    times: dict[str, set[float]] = field(default_factory=dict)
    """Maps the text of a query to the times at which replicas have run it."""
    copies: dict[str, set[MachineState | None]] = field(default_factory=dict)
    """Maps the text of a query to the copied tables with which replicas have run it."""
    copy_reads: list[MachineCall] = field(default_factory=list)
    """The calls that have read copies, each at its first run."""
    shared_states: list[tuple[MachineState, float]] = field(default_factory=list)
    """Each state of the copied tables in group 0, with the time at which it began."""

    def record_shared_state(self, state: MachineState, moment: float) -> None:
        if not self.shared_states or self.shared_states[-1][0] != state:
            self.shared_states.append((state, moment))

    def record_query_time(self, query: MachineCall) -> None:
        self.times.setdefault(str(query), set()).add(query.time)
        self.copies.setdefault(str(query), set()).add(query.copies)
