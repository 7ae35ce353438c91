"""The result of `check` as plain data, from which all reports are printed."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal as OneOf
from typing import cast, get_args

from bloomish import ir
from bloomish.analysis.points_of_order import DerivationStep
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.analysis.services.report_data import Explained
from bloomish.ir.notebook_display import Displayed, display_module
from bloomish.ir.text import collection_text, rule_text

Word = OneOf[
    "monotone", "snapshot", "eventual", "convergent", "ordered", "local", "protocol",
    "accepted", "needs coordination", "free", "escrow", "commit", "query",
]  # fmt: skip
Evidence = OneOf["proved", "assumed", "witness", "not proved", "accepted"]
Cost = OneOf[
    "nothing", "persist", "rewrite", "delivery", "watermark", "seal", "consensus", "atomic commit",
]  # fmt: skip
COSTS: tuple[Cost, ...] = (
    "nothing", "persist", "rewrite", "delivery", "watermark", "seal", "consensus", "atomic commit",
)  # fmt: skip
"""Costs of a fix, from the cheapest to the most expensive."""
HarmKind = OneOf[
    "broken invariant", "copies differ", "torn request", "interference", "repeated effect",
    "endless tick", "failing tick", "lost message",
]  # fmt: skip
HARMS: tuple[HarmKind, ...] = get_args(HarmKind)
"""The kinds of harm, in the order in which a report shows them."""


def assumption_text(assumption: ir.Assume) -> str:
    """Return what a program assumes about columns, as it is written."""
    if assumption.kind == "watermark":
        return f'assume("ends", {assumption.collection}, below="{assumption.key[0]}")'
    kind = assumption.kind
    key = " ".join(assumption.key)
    value = " ".join(assumption.value)
    return f'assume("{kind}", {assumption.collection}, key="{key}", value="{value}")'


@dataclass(frozen=True, slots=True)
class Edit:
    """A new declaration, rule or assumption of a role.

    A declaration or rule replaces the one with the same name, if there is one.
    """

    role: str
    part: ir.Collection | ir.Rule | ir.Assume

    @property
    def name(self) -> str:
        """The name of the edited collection or rule.  For an assumption, that of its collection."""
        return self.part.collection if isinstance(self.part, ir.Assume) else self.part.name

    def __str__(self) -> str:
        part = self.part
        if isinstance(part, ir.Assume):
            return assumption_text(part)
        return collection_text(part) if isinstance(part, ir.Collection) else rule_text(part)


@dataclass(frozen=True, slots=True)
class Fix:
    """A change that would remove a point of order.  Its text uses the names in the user's rule.

    Its `edits` can be applied to the program.
    """

    cost: Cost
    text: str
    detects_termination: bool = False
    """Whether nodes must first detect that no message is under way any more."""
    edits: tuple[Edit, ...] = ()
    changes: bool = False
    """Whether the fixed program may have an outcome that the present one cannot have.  `text` says
    which outcome."""
    promises: bool = False
    """Whether the fix is right only under an assumption about the data, such as unique ids.  `text`
    names the assumption."""
    confirmed: bool = False
    """Whether the program has been checked with the edits, and the point of order was gone."""
    leaves: tuple[str, ...] = ()
    """The other points of order that still affect the same collections after this fix."""
    is_likely_meant: bool = False
    """Whether the fix `changes` the program into what its author most likely wanted."""

    @property
    def comes_last(self) -> bool:
        """Whether a report lists this fix after those that keep the program's meaning."""
        return self.changes and not self.is_likely_meant

    @property
    def is_coordination(self) -> bool:
        """Whether `coordinate` can insert this fix, so that the user need not edit a rule."""
        return self.cost in ("delivery", "seal", "consensus", "atomic commit")


@dataclass(frozen=True, slots=True)
class Hop:
    """One step of a path: a collection, and the rule that leads to it."""

    collection: str
    rule: str = ""
    protocol: str = field(default="", compare=False)
    """The protocol that the rule belongs to, if that comes with bloomish."""


@dataclass(frozen=True, slots=True)
class Point:
    """A point of order: a rule whose effect depends on the schedule.

    Order or completeness matters only among rows that agree in the columns of `gate`; an empty
    scope means the whole collection. `entry` is the path from a channel or input to the head of the
    rule.  `inference` is the label of the inference rule that found the point. `guards` names what
    guards the order, if the rule belongs to a protocol that declares it.

    `missing` is the fact about the rule that has no proof. `why` says what could go wrong without
    that fact. It is known to go wrong only if the point has a `counterexample`. `rejects` says that
    `why` warns of a key conflict.
    """

    id: str
    kind: str
    role: str
    rule: str
    text: str
    span: ir.Span
    why: str
    inference: str
    gate: tuple[str, ...]
    source: str
    entry: tuple[Hop, ...]
    fixes: tuple[Fix, ...]
    guards: tuple[str, ...] = ()
    missing: str = ""
    counterexample: Counterexample | None = None
    rejects: bool = False

    @property
    def reason(self) -> str:
        """The explanation: what goes wrong if a run has shown it, or else what is not proved."""
        is_open = self.missing and self.counterexample is None and not self.guards
        return f"not proved that {self.missing}" if is_open else self.why


class _FoundWhenRead:
    """The field `path` of a flag.  A function in place of the path is called at the first read."""

    def __get__(self, flag: Flag, owner: type[Flag]) -> tuple[Hop, ...]:
        if flag is None:
            raise AttributeError("path")  # tells `dataclass` that the field has no default
        if callable(path := vars(flag)["path"]):
            path = vars(flag)["path"] = path()
        return cast(tuple[Hop, ...], path)

    def __set__(self, flag: Flag, path: tuple[Hop, ...] | Callable[[], tuple[Hop, ...]]) -> None:
        vars(flag)["path"] = path


@dataclass(frozen=True)
class Flag:
    """A point of order that affects a verdict, with the path from the channel to the collection.

    A program with a log has thousands of flags, and hardly any of their paths is read.
    """

    point: Point
    path: _FoundWhenRead = _FoundWhenRead()

    def with_point(self, point: Point) -> Flag:
        """Return the flag with another point, without looking for its path."""
        return self if point is self.point else Flag(point, vars(self)["path"])

    def __getstate__(self) -> dict[str, object]:
        return {"point": self.point, "path": self.path}


@dataclass(frozen=True, slots=True)
class Schedule:
    """The ticks of a run, and what a collection holds in the end, as text."""

    ticks: tuple[str, ...]
    end: str


@dataclass(frozen=True, slots=True)
class RunDescription:
    """What the text of a report says about some runs."""

    why: str = ""
    """A reason for their end that these very runs show, or "" if none is known."""
    cause: OneOf["order", "repeat", "timeout"] = "order"
    """What decides how they end.  Coordination only settles an order."""
    leaves: str = ""
    """What may still happen after coordination."""


@dataclass(frozen=True, slots=True)
class Counterexample:
    """What refutes a verdict.

    These are two schedules of the same messages after which a collection differs, or one schedule
    after which two replicas differ.
    """

    schedules: tuple[Schedule, ...]
    collection: str = ""
    inputs: tuple[str, ...] = ()
    """The rows that come from outside, as text."""
    shares_an_id: bool = False
    """Whether the runs differ only because two requests have one id."""
    reading: RunDescription = field(default=RunDescription(), compare=False)


@dataclass(frozen=True, slots=True)
class Harm:
    """One run that is wrong by itself, and not merely different from another run.

    `subject` is the invariant, collection, input or rule that `kind` is about.  `points` has the id
    of the point of order that is to blame, if there is one.  `fix` is set if this kind of harm has
    a fix of its own.
    """

    kind: HarmKind
    subject: str
    span: ir.Span
    counterexample: Counterexample
    points: tuple[str, ...] = ()
    fix: Fix | None = None


@dataclass(frozen=True, slots=True)
class Assumption:
    """A promise of the program on which a proof rests: an `assume`, a `protocol`, or a mark."""

    text: str
    span: ir.Span


@dataclass(frozen=True, slots=True)
class ProofStep:
    """A step of a proof.  It concludes a `fact` about some collections.

    `premises` are the numbers of earlier steps, from 1.  `questions` counts the questions to the
    solver.
    """

    fact: str
    collections: tuple[str, ...]
    name: str
    statement: str
    premises: tuple[int, ...] = ()
    questions: int = 0


@dataclass(frozen=True, slots=True, repr=False)
class Verdict(Displayed):
    """What a user may rely on for one output, durable table or unread collection.

    `label` says how far replicas may disagree, such as `Diverge`. It is "" without replicas. `own`
    says that the content also depends on the inputs of the node that holds it.

    A green verdict has the `evidence` "proved", or "assumed" if it `assumes` something. `facts` are
    the names of what holds, and `proof` says by which methods. A flagged verdict has the evidence
    "witness" if a `counterexample` was run, else "not proved". Then `proof` says what is missing.
    An `accepted` verdict has the author's reason as its `advice`, and its races in `assumes`.
    """

    collection: str
    role: str
    kind: ir.Kind
    word: Word
    mode: str
    span: ir.Span
    advice: str
    flags: tuple[Flag, ...] = ()
    label: str = ""
    own: bool = False
    counterexample: Counterexample | None = None
    evidence: Evidence = "not proved"
    facts: tuple[str, ...] = ()
    assumes: tuple[Assumption, ...] = ()
    proof: str = ""
    steps: tuple[ProofStep, ...] = ()
    """The proof of a green verdict, if an explanation was asked for."""
    protocol: str = ""
    """If the collection is internal to a protocol that comes with bloomish: that protocol."""
    has_replicas: bool = True
    """For a flagged verdict: whether its nodes are replicas, unlike shards or clients."""

    @property
    def points(self) -> tuple[Point, ...]:
        return tuple(flag.point for flag in self.flags)


@dataclass(frozen=True, slots=True)
class Invariance:
    """Whether replicas that each keep an invariant still keep it after merging."""

    collection: str
    role: str
    confluent: bool
    span: ir.Span
    why: str
    fixes: tuple[Fix, ...] = ()


@dataclass(frozen=True, slots=True)
class Derivation:
    """How a rule got its mode, one step per inference rule."""

    role: str
    rule: str
    head: str
    mode: str
    text: str
    span: ir.Span
    steps: tuple[DerivationStep, ...]


@dataclass(frozen=True, slots=True, repr=False)
class Report(Displayed):
    """The result of `check` for a program or deployment.

    `points` has only the points of order that affect a verdict. `modes` covers all collections.
    `agreed` names the collections whose rows depend on the schedule, but are equal at all replicas.
    `too_large` names the collections that depend on too many rules to try schedules.
    `notes` has rules that may lose a row without any effect on a verdict.
    `only_unproved` names the flagged collections that lack a proof although no race is known.
    `searched` names the flagged collections for which runs were tried; it is None without a search.
    `harms` has the runs that are wrong by themselves, the worst first.
    `convergent_races` has two runs for each `convergent` collection whose rows a timer decides.
    `costs` has the rules that may read many more rows than they derive, the likely ones first.
    Each has a `head`, a `table`, a `span`, a `text`, a `fix`, `is_likely` and its `operations`.
    `services` has the reports on the services, whose operations also have verdicts.
    `source` has the other roles as data, from which a notebook draws the picture.
    `planned` has them as the default plan runs them, if that matters for the shared tables.
    """

    name: str
    roles: tuple[str, ...]
    verdicts: tuple[Verdict, ...]
    points: tuple[Point, ...]
    modes: dict[str, str]
    invariants: tuple[Invariance, ...] = ()
    derivations: tuple[Derivation, ...] = ()
    warnings: tuple[str, ...] = ()
    replicas: dict[str, int] = field(default_factory=dict)
    agreed: frozenset[str] = frozenset()
    too_large: tuple[str, ...] = ()
    notes: tuple[Point, ...] = ()
    only_unproved: frozenset[str] = frozenset()
    searched: frozenset[str] | None = None
    harms: tuple[Harm, ...] = ()
    services: tuple[Explained, ...] = field(default=(), compare=False)
    source: ir.Program | ir.Deployment | None = field(default=None, compare=False)
    convergent_races: tuple[Counterexample, ...] = ()
    costs: tuple[CostNote, ...] = field(default=(), compare=False)
    planned: ir.Deployment | None = field(default=None, compare=False)

    @property
    def needs_coordination(self) -> bool:
        return any(verdict.word == "needs coordination" for verdict in self.verdicts)

    @property
    def unguarded(self) -> tuple[Point, ...]:
        """The points of order that need coordination, because no protocol guards them."""
        points = {
            flag.point.id: flag.point
            for verdict in self.verdicts
            if verdict.word == "needs coordination"
            for flag in verdict.flags
            if not flag.point.guards
        }
        return tuple(points.values())

    @property
    def races(self) -> Report:
        """The same report, without the flagged verdicts for which no race is known."""
        remaining = (
            verdict for verdict in self.verdicts if verdict.collection not in self.only_unproved
        )
        return replace(self, verdicts=tuple(remaining))

    @property
    def status(self) -> int:
        """The exit status of `check`: 1 if coordination is needed, else 0."""
        return int(self.needs_coordination)

    def why(self, cause: str = "all") -> str:
        """Return one cause with all its runs, paths and fixes, as `bloomish check --why` does.

        `cause` names a point of order, a line, a collection or an operation; or it is "cost".
        """
        return str(display_module().why(self, cause))

    def rivals(self, point: Point) -> tuple[Point, ...]:
        """Return the other unguarded points of the collections that `point` affects."""
        affected = (
            verdict
            for verdict in self.verdicts
            if point.id in (other.id for other in verdict.points)
        )
        others = {
            other.id: other for verdict in affected for other in verdict.points if not other.guards
        }
        return tuple(other for id, other in others.items() if id != point.id)

    def with_points(self, points: Mapping[str, Point]) -> Report:
        """Return the report with `points` replacing the points that have the given ids."""

        def flags(verdict: Verdict) -> tuple[Flag, ...]:
            return tuple(
                flag.with_point(points.get(flag.point.id, flag.point)) for flag in verdict.flags
            )

        return replace(
            self,
            verdicts=tuple(replace(verdict, flags=flags(verdict)) for verdict in self.verdicts),
            points=tuple(points.get(point.id, point) for point in self.points),
        )

    def verdict(self, collection: str) -> Verdict:
        """Return the verdict on a collection; a KeyError lists the collections that have one."""
        for verdict in sorted(self.verdicts, key=lambda verdict: verdict.collection != collection):
            if collection in (verdict.collection, verdict.collection.rpartition(".")[2]):
                return verdict
        known = ", ".join(verdict.collection for verdict in self.verdicts)
        raise KeyError(f"no verdict on {collection!r}; there is one on {known}")
