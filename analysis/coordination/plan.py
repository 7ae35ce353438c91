"""What is inserted into a deployment, what is not, and why: frozen data."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal as OneOf

from bloomish import ir
from bloomish.notation.cluster import CompiledCluster

Mechanism = OneOf[
    "rewrite",
    "delivery",
    "watermark",
    "rounds",
    "rest",
    "time order",
    "seal",
    "local order",
    "consensus",
    "one voice",
    "atomic commit",
]
LogKind = OneOf["paxos", "sequencer", "contract"]
"""How several nodes keep a log.

- "paxos": Multi-Paxos.
- "sequencer": one node numbers the commands, and repeats them until all have them.
- "contract": like "sequencer", but without repetition.  It has few enough states to explore them
  all.
"""


@dataclass(frozen=True, slots=True)
class Price:
    """What an insertion costs."""

    messages: float
    """The number of messages per operation in this deployment."""
    formula: str
    """A formula in words that gives `messages` for any deployment."""
    round_trips: float
    """The time between a request and its effect."""
    stops: str
    """What stops working while some nodes are down."""


@dataclass(frozen=True, slots=True)
class Insertion:
    """One mechanism at one role."""

    mechanism: Mechanism
    role: str
    points: tuple[str, ...]
    """The points of order that this insertion settles, by their ids in the report."""
    rules: tuple[str, ...]
    """The rules of these points."""
    entries: tuple[str, ...]
    """The graph names of the collections whose rows go through this insertion."""
    gate: tuple[str, ...]
    """The columns that divide the work: rows with different values never meet."""
    what: str
    price: Price
    inserted: tuple[str, ...] = ()
    """The names of the inserted rules."""
    shards: int = 1
    together: tuple[str, ...] = ()
    """Kinds of commands that share a tick with others if they touch different keys."""
    apart: tuple[str, ...] = ()
    """The entries whose rows change only some nodes of the role."""
    whole: bool = False
    """Whether the log stays unsharded although shards were asked for, because the rules allow
    none."""
    reasons: tuple[str, ...] = ()
    """For each entry of a log: why its rows go through the log."""
    why_whole: str = ""
    """If `whole` is set: the rule that keeps the log from being sharded, and the reason."""
    agreed: tuple[str, ...] = ()
    """The rules in which `now()` and `random()` get agreed values."""
    waits: bool = False
    """Whether a log delivers a command only after a tick in which nothing changed."""
    layout: str = ""
    """For a log or a queue, what the role's nodes are: see `copies.RoleLayout`."""
    why_layout: str = ""
    only_sender: str = ""
    """If FIFO channels could replace this log: the single-node role that sends all writes."""
    reclaimed: tuple[str, ...] = ()
    """The tables that lose the rows of closed windows."""
    growing: tuple[str, ...] = ()
    """The tables and final outputs of a stream that are not in `reclaimed`, and so keep growing."""
    checked_keys: tuple[str, ...] = ()
    """The collections whose `Key` has become an invariant."""
    warning: str = ""
    windows: tuple[str, ...] = ()
    """Each rule that waits for a watermark, with the value that is its window."""
    has_log: bool = False
    """Whether senders submit the rows of `entries` to a log.  A queue is no log."""
    unordered: tuple[str, ...] = ()
    """The entries of a log on which a later row of one sender may overtake an earlier one."""
    bundled: tuple[str, ...] = ()
    """The FIFO channels whose rows of one tick pass a log or a queue as one command."""
    timers: tuple[str, ...] = ()
    """The entries of a log that are timers, and fire once for all replicas."""
    to_replicate: tuple[str, ...] = ()
    """For each role of which one dead node stops some work: its form with `replicated`."""


@dataclass(frozen=True, slots=True)
class Answer:
    """A line that the author can write, and what the plan then does."""

    line: str
    price: str


@dataclass(frozen=True, slots=True)
class Guess:
    """A question that the rules leave open.  The plan is that of the answer `taken`."""

    role: str
    program: str
    """The class into which the line belongs."""
    question: str
    why: str
    taken: Answer
    other: Answer
    between: Answer | None = None
    """A third answer: the transaction without the rows that an auditor only records."""


@dataclass(frozen=True, slots=True)
class InsertionRefusal:
    """A point of order for which nothing is inserted, and the reason.

    `point` is "" if no rule is flagged, but the plan would break a guarantee.
    """

    point: str
    rule: str
    span: ir.Span
    why: str


@dataclass(frozen=True, slots=True)
class Proposal:
    """A rewrite of the program that would make coordination unnecessary."""

    point: str
    rule: str
    text: str


@dataclass(frozen=True, slots=True)
class Unproved:
    """A collection that has no proof after the insertions, and what is missing."""

    collection: str
    why: str


@dataclass(frozen=True, slots=True, repr=False)
class CoordinationPlan:
    """All insertions, refusals and proposals for one target."""

    name: str
    insertions: tuple[Insertion, ...] = ()
    refusals: tuple[InsertionRefusal, ...] = ()
    proposals: tuple[Proposal, ...] = ()
    not_proved: tuple[Unproved, ...] = ()
    """The collections that `check` still flags after the insertions, only because a proof is
    missing."""
    needless: bool = False
    """Always False: no order is inserted into a target that `check` proves."""
    guesses: tuple[Guess, ...] = ()
    warnings: tuple[str, ...] = ()
    """The guarantees that the plan cannot give, and those that cost more than one may expect."""
    breaks_a_guarantee: bool = False
    """Whether rows may be counted twice, overtaken, or taken at once.  `warnings` says which."""

    def __repr__(self) -> str:
        """Return a line for each insertion, refusal and warning."""
        lines = [
            f"{insertion.mechanism} at {insertion.role}: {insertion.what}"
            for insertion in self.insertions
        ]
        lines += (f"refused: {refusal.rule}: {refusal.why}" for refusal in self.refusals)
        lines += (f"warning: {warning}" for warning in self.warnings)
        return "\n".join(lines) or "nothing to insert"


@dataclass(frozen=True, slots=True)
class InsertionResult:
    """The result of one pass: the new deployment, what was inserted, and what was refused."""

    deployed: CompiledCluster
    insertions: tuple[Insertion, ...] = ()
    refusals: tuple[InsertionRefusal, ...] = ()
    carried: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For the label of each new channel: the user's channels whose rows it carries."""
