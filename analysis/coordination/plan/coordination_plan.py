"""What is inserted into a deployment, what is not, and why: frozen data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.coordination.plan.ledger import LedgerEntry, Question
from bloomish.analysis.coordination.plan.rule_locations import RuleLocations, has_source
from bloomish.ir.errors import location_text
from bloomish.notation.cluster import CompiledCluster

if TYPE_CHECKING:
    from bloomish.analysis.check_result import Point
    from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode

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


Detail = tuple[str, str]
"""A label, and the text that a plan prints after it."""


@dataclass(frozen=True, kw_only=True)
class Insertion:
    """One mechanism at one role.  Each mechanism is a subclass: see `mechanism.py`."""

    mechanism: ClassVar[str]
    """The name of the mechanism in JSON."""
    priced_per: ClassVar[str] = "operation"
    """What `Price.messages` is counted for."""
    default_reason: ClassVar[str] = "depends on the order in which rows arrive"
    """Why one of `rules` needs the mechanism, if `check` has not flagged that rule."""
    summary_labels: ClassVar[tuple[str, ...]] = ("warning",)
    """The labels of those `details` that the short plan shows, too."""

    # What the mechanism does for the rows of `entries`.  `subtraction/` adds the rest.
    has_log: ClassVar[bool] = False
    """Senders submit the rows to a log."""
    has_queue: ClassVar[bool] = False
    """The rows enter a queue, so their channels must be FIFO."""
    carries_entries: ClassVar[bool] = False
    """The mechanism delivers the rows reliably, so their channels need nothing more."""
    carried_as: ClassVar[str] = ""
    """What the ledger calls the mechanism, if it decides when the rows take effect."""
    deduplicates_entries: ClassVar[bool] = False
    """What several replicas send arrives once, in the order of their log."""

    role: str
    points: tuple[str, ...] = ()
    """The points of order that this insertion settles, by their ids in the report."""
    rules: tuple[str, ...] = ()
    """The rules of these points."""
    entries: tuple[str, ...] = ()
    """The graph names of the collections whose rows go through this insertion."""
    reasons: tuple[str, ...] = ()
    """For each entry: why its rows go through the insertion.  It may be empty."""
    gate: tuple[str, ...] = ()
    """The columns that divide the work: rows with different values never meet."""
    inserted: tuple[str, ...] = ()
    """The names of the inserted rules."""
    warning: str = ""
    replica_groups: tuple[str, ...] = ()
    """Those of the `awaited_roles` whose nodes are `replicated`."""
    to_replicate: tuple[str, ...] = ()
    """For each of the other `awaited_roles`: its form with `replicated`."""

    @property
    def what(self) -> str:
        """What is inserted, in one sentence."""
        raise NotImplementedError

    def own_price(self) -> Price:
        """Return the price, as if no role were `replicated`."""
        raise NotImplementedError

    @property
    def price(self) -> Price:
        price = self.own_price()
        if not self.replica_groups:
            return price
        roles = " or ".join(self.replica_groups)
        up = f"A node of {roles} is up as long as a majority of the group is"
        return replace(price, stops=f"{price.stops}. {up}")

    @property
    def title(self) -> str:
        """The name of the mechanism in the text of a plan."""
        return self.mechanism

    @property
    def auxiliary_name(self) -> str:
        """What `entries` get, if the insertion only changes channels; otherwise "".

        A plan lists all such insertions of a role in one line.
        """
        return ""

    @property
    def roles(self) -> list[str]:
        """The roles in `role`.  A wait for windows or rounds may have several."""
        return self.role.split(", ")

    @property
    def taking_roles(self) -> list[str]:
        """The roles at which the rows of `entries` pass this insertion."""
        return self.roles

    @property
    def scope(self) -> str:
        """The `gate`, in words."""
        return f"per ({', '.join(self.gate)})"

    @property
    def is_for_races(self) -> bool:
        """Whether `rules` need the mechanism only if they have a race."""
        return bool(self.rules)

    def explain_point(self, point: Point) -> str:
        """Return why the rule of a point needs this insertion."""
        return point.why

    def explain_rule(self, rule: str) -> str:
        """Return why a rule that `check` has not flagged needs this insertion."""
        return self.default_reason

    def details(self) -> Iterator[Detail]:
        """Yield what a plan says about this insertion, besides its rules, entries and price."""
        if self.gate:
            yield "scope", self.scope

    def awaited_roles(self, system: AnalysisGraph) -> list[str]:
        """Return the roles of which one dead node stops some work."""
        return []

    def roles_of(self, rules: Mapping[str, Sequence[RuleNode]]) -> list[str]:
        """Return the roles that read or produce `entries`, given the rules of each collection."""
        return [rule_node.role for entry in self.entries for rule_node in rules.get(entry, ())]

    def is_obsolete_in(self, system: AnalysisGraph) -> bool:
        """Return whether a later insertion, such as a log, has taken over this one's job."""
        return False


@dataclass(frozen=True, slots=True)
class InsertionRefusal:
    """A point of order for which nothing is inserted, and the reason.

    `point` is "" if no rule is flagged, but the plan would break a guarantee.
    """

    point: str
    rule: str
    span: ir.Span
    why: str

    def place(self, locations: RuleLocations) -> str:
        """Return the source line.  If `rule` is no written rule, its name follows."""
        if not has_source(self.span):
            return self.rule
        line = location_text(self.span)
        return line if self.rule in locations.sources else f"{line}: {self.rule}"

    def reason(self, locations: RuleLocations) -> str:
        """Return `why`, with source lines in place of the ids of rules."""
        return locations.with_meaning(self.rule, self.span).rewrite(self.why)

    def describe(self, locations: RuleLocations) -> str:
        return f"{self.place(locations)}: {self.reason(locations)}"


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
    warnings: tuple[str, ...] = ()
    """The guarantees that the plan cannot give, and those that cost more than one may expect."""
    rule_locations: RuleLocations = field(default_factory=RuleLocations, compare=False)
    """The plan's fields call rules by their ids.  What is printed has their source lines."""
    ledger: tuple[LedgerEntry, ...] = ()
    """What each channel, arrival and vote has got, and why it has no more."""
    questions: tuple[Question, ...] = ()
    """What only the author can answer.  A question gives the status 1."""
    broken_guarantees: tuple[str, ...] = ()
    """Those `warnings` that are about guarantees, and not about costs."""

    @property
    def breaks_a_guarantee(self) -> bool:
        return bool(self.broken_guarantees)

    @property
    def unwritten_lines(self) -> tuple[tuple[str, str], ...]:
        """Each line on which the plan relies although it is not written, after its role.

        Such a line is inferred, or is the first answer to an open question.
        """
        return (
            *dict.fromkeys((one.role, one.line) for one in self.ledger if one.basis == "inferred"),
            *((one.role, one.answers[0].line) for one in self.questions if one.answers),
        )

    def __repr__(self) -> str:
        """Return a line for each insertion, refusal and warning."""
        rewrite = self.rule_locations.rewrite
        lines = [
            f"{insertion.title} at {insertion.role}: {rewrite(insertion.what, insertion.roles)}"
            for insertion in self.insertions
        ]
        lines += (
            f"nothing inserted: {refusal.describe(self.rule_locations)}"
            for refusal in self.refusals
        )
        lines += (f"warning: {rewrite(warning)}" for warning in self.warnings)
        lines += (f"question: {question.text}" for question in self.questions)
        return "\n".join(lines) or "nothing to insert"


@dataclass(frozen=True, slots=True)
class InsertionResult:
    """The result of one pass: the new deployment, what was inserted, and what was refused."""

    deployed: CompiledCluster
    insertions: tuple[Insertion, ...] = ()
    refusals: tuple[InsertionRefusal, ...] = ()
    carried: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For the label of each new channel: the user's channels whose rows it carries."""
