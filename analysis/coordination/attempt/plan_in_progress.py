"""A plan while it is made: what is inserted so far, and which points of order are still open."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.editing.program_editing import (
    with_fifo,
    without_unused_channels,
)
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.shared_analyses import analysis_of
from bloomish.analysis.coordination.intent.channel_guarantees import (
    ChannelGuarantees,
    logged_arrivals_by_role,
)
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.coordination.plan.coordination_plan import (
    Insertion,
    InsertionRefusal,
    InsertionResult,
    LogKind,
    Proposal,
)
from bloomish.analysis.coordination.plan.ledger import LedgerEntry, Question
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.verdicts.verdict_assignment import VerdictJudge
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.inserted_waits import inserted_paths
from bloomish.notation.cluster import CompiledCluster

IN_A_STREAM = "its rows wait for their window, so no log can order them"
LOSSES = (PointKind.SENT_ONCE.value, PointKind.FORGOTTEN.value)
"""Kinds of points at which a crash loses a row."""
UNFLAGGED = "unflagged"
"""The kind of a point that a guarantee needs, although no verdict depends on it."""
RoleAndRule = tuple[str, str]
"""A role, and the name of one of its rules."""


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """What the user asks for: the options of `coordinate`."""

    option: str = ""
    """The value of `--with`: the only mechanism to insert.  If "", the cheapest that works."""
    log: LogKind = "paxos"
    shards: int = 1
    refused: Mapping[RoleAndRule, str] = field(default_factory=dict)
    """The rules for which nothing may be inserted, each with the reason.  The reason is "" if the
    rule feeds a rule that waits for a window or a round."""
    kept: StoredPlan = field(default_factory=StoredPlan)
    may_wait: bool = True
    """Whether waits for windows, rounds or quiescence may still be inserted."""
    seals_reads: bool = False
    """Whether a read gets a seal in place of an order, as some old exports need it."""


@dataclass(frozen=True, slots=True)
class AnalysedDeployment:
    """A deployment and what the analyser says about it."""

    deployed: CompiledCluster
    inference: Inference
    report: Report
    judge: VerdictJudge
    agreed: Sequence[Point] = ()
    """The points of order that no verdict flags, because all replicas learn the result."""

    def labelled_report(self) -> Report:
        """Return the whole report as `check` gives it, with labels and the tables of each log."""
        return self.judge.build_report()


def analyse_deployment(deployed: CompiledCluster) -> AnalysedDeployment:
    analysis = analysis_of(deployed.deployment)
    judge, report = analysis.judge, analysis.report
    return AnalysedDeployment(deployed, judge.inference, report, judge, judge.agreed_points(report))


def role_and_rule_of(point: Point) -> RoleAndRule:
    return point.role, point.rule


@dataclass(slots=True)
class PlanAttempt:
    """The insertions into the deployment `start` so far, and their `result`."""

    start: AnalysedDeployment
    request: PlanRequest
    result: AnalysedDeployment
    transactions: TransactionAnalysis
    insertions: list[Insertion] = field(default_factory=list)
    proposals: list[Proposal] = field(default_factory=list)
    refusals: dict[RoleAndRule, InsertionRefusal] = field(default_factory=dict)
    """Why nothing is inserted for a rule."""
    given_up: set[RoleAndRule] = field(default_factory=set)
    decided: set[tuple[str, str, str]] = field(default_factory=set)
    """The role, rule and kind of each point that has got its insertion."""
    unsealed: set[str] = field(default_factory=set)
    """The roles at which a seal does not help."""
    unproved: set[RoleAndRule] = field(default_factory=set)
    """The rules whose known race an insertion has removed, but without a proof."""
    stream: frozenset[str] = frozenset()
    """The collections behind a watermark."""
    without_time_order: Mapping[str, str] = field(default_factory=dict)
    """For some roles: why their rules cannot take the stream in the order of time."""
    ledger: list[LedgerEntry] = field(default_factory=list)
    questions: list[Question] = field(default_factory=list)

    @classmethod
    def begin(cls, start: AnalysedDeployment, request: PlanRequest) -> PlanAttempt:
        """Return an attempt that has inserted nothing yet."""
        judged = () if request.option else start.report.verdicts
        verdicts = {verdict.collection: verdict.word for verdict in judged}
        is_explored = request.log != "paxos"
        system = start.inference.system
        # An accepted result stays flagged while its rows may be lost.  The plan will keep them.
        verdicts |= {id: "accepted" for id in system.accepting_lines if verdicts.get(id) == FLAGGED}
        if request.kept.whole:  # if the prover saw that, stated copies would lose their log
            system = AnalysisGraph(with_fifo(start.deployed, request.kept.whole).deployment)
        guarantees = ChannelGuarantees(system, request.kept, is_explored, verdicts)
        transactions = TransactionAnalysis(guarantees)
        new = cls(start, request, start, transactions, given_up={*request.refused})
        for point in start.report.unguarded:
            if (why := request.refused.get(role_and_rule_of(point))) is not None:
                new.refuse_point(point, why or f"{IN_A_STREAM}: {point.why}")
        new.proposals += (
            Proposal(point.id, point.rule, fix.text)
            for point in new.open_points
            for fix in point.fixes
            if fix.cost in ("persist", "rewrite")
        )
        return new

    def copy(self) -> PlanAttempt:
        return replace(
            self,
            insertions=[*self.insertions],
            refusals={**self.refusals},
            given_up={*self.given_up},
            decided={*self.decided},
            unsealed={*self.unsealed},
            unproved={*self.unproved},
        )

    def insertions_of[InsertionType: Insertion](
        self, kind: type[InsertionType]
    ) -> list[InsertionType]:
        return [insertion for insertion in self.insertions if isinstance(insertion, kind)]

    def entries_of(self, kind: type[Insertion]) -> set[str]:
        """Return the collections whose rows go through an insertion of some type."""
        return {entry for insertion in self.insertions_of(kind) for entry in insertion.entries}

    @property
    def may_insert_waits(self) -> bool:
        """Whether waits may be inserted.  A program that was printed already has its waits."""
        roles = self.start.deployed.deployment.roles
        return self.request.may_wait and not any(inserted_paths(role.program) for role in roles)

    @property
    def has_watermark(self) -> bool:
        roles = self.start.deployed.deployment.roles
        return any(declared_watermarks(role.program) for role in roles)

    @property
    def channel_guarantees(self) -> ChannelGuarantees:
        return self.transactions.channel_guarantees

    @property
    def message_paths(self) -> MessagePaths:
        """The paths of the rows, on which the replicas of an inserted log count as one node."""
        logs = logged_arrivals_by_role(self.insertions)
        return self.channel_guarantees.replication_analysis(logs).ways

    @property
    def unguarded(self) -> Sequence[Point]:
        """Return the points of order that nothing settles yet."""
        return self.result.report.unguarded

    @property
    def open_points(self) -> list[Point]:
        """Return those of the `unguarded` points for which something may still be inserted."""
        return [point for point in self.unguarded if role_and_rule_of(point) not in self.given_up]

    @property
    def interfering_points(self) -> list[Point]:
        """Return the points that are not flagged, but need their rows one at a time."""
        return [
            point
            for point in self.result.agreed
            if self.channel_guarantees.has_same_tick_interference(*role_and_rule_of(point))
        ]

    @property
    def deduplication_points(self) -> list[Point]:
        """Return a point for each rule that needs a log only for output deduplication."""
        if not self.channel_guarantees.stated.tables:
            return []
        system = self.result.inference.system
        echoes = self.channel_guarantees.echoes_without_a_log(
            logged_arrivals_by_role(self.insertions)
        )
        return [
            unflagged_point(f"V{number}", unit, why)
            for number, (unit, why) in enumerate(echoes.items(), 1)
            if system.units_of_rule(unit.role, unit.rule.name)
            if unit.head not in self.transactions.transaction_channels.channels
            if unit.role not in self.transactions.transaction_channels.roles
        ]

    def note(self, findings: Iterable[Question | LedgerEntry]) -> None:
        """Add questions, and entries of the ledger."""
        found = [*findings]
        self.questions = [*self.questions, *(one for one in found if isinstance(one, Question))]
        self.ledger = [*self.ledger, *(one for one in found if isinstance(one, LedgerEntry))]

    def refuse_point(self, point: Point, why: str) -> None:
        """Insert nothing for a point.  Of several reasons, the plan gives the first."""
        self.refusals.setdefault(
            role_and_rule_of(point), InsertionRefusal(point.id, point.rule, point.span, why)
        )
        self.given_up.add(role_and_rule_of(point))

    def take(self, step: InsertionResult, points: Sequence[Point]) -> None:
        """Go on from a step that decides some points.  The prover then judges the program again.

        A point that is flagged in spite of its insertion is given up.  The points that an insertion
        does not list stay open, because they may have waited for the others.
        """
        before = self.result
        for refusal in reversed(step.refusals):
            self.refuse_point(
                next(point for point in points if point.id == refusal.point), refusal.why
            )
        if not step.insertions:
            self.given_up.update(map(role_and_rule_of, points))
            return
        self.result = analyse_deployment(without_unused_channels(before.deployed, step.deployed))
        system = self.result.inference.system
        staying = (one for one in self.insertions if not one.is_obsolete_in(system))
        self.insertions = [*staying, *step.insertions]
        listed = {id for insertion in step.insertions for id in insertion.points}
        self.decided.update(map(_place_of, [one for one in points if one.id in listed] or points))
        self.unproved |= _left_without_race(before, self.result, points)
        flagged = (*self.unguarded, *self.result.agreed)
        self.given_up |= self.unproved
        self.given_up |= {
            role_and_rule_of(one) for one in flagged if _place_of(one) in self.decided
        }

    def all_refusals(self) -> tuple[InsertionRefusal, ...]:
        """Return the reason for each rule that is still flagged."""
        first: dict[RoleAndRule, Point] = {}
        for point in self.unguarded:
            first.setdefault(role_and_rule_of(point), point)
        return tuple(
            self.refusals.get(at) or self._no_effect_refusal(point) for at, point in first.items()
        )

    def _no_effect_refusal(self, point: Point) -> InsertionRefusal:
        flagged = _flagged_rules(self.result.report)
        left = (at for at in self.refusals if at in flagged)
        others = " and ".join(rule for role, rule in left if role == point.role)
        before = f" before {others} can be settled" if others else ""
        why = f"no coordination that can be inserted settles it{before}: {point.why}"
        return InsertionRefusal(point.id, point.rule, point.span, why)


def unflagged_point(id: str, unit: RuleNode, why: str) -> Point:
    return Point(
        id=id,
        kind=UNFLAGGED,
        role=unit.role,
        rule=unit.rule.name,
        text=unit.rule.span.text,
        span=unit.rule.span,
        why=why,
        inference="",
        gate=(),
        source="",
        entry=(),
        fixes=(),
    )


def _place_of(point: Point) -> tuple[str, str, str]:
    """Return what identifies a point in all analyses.  Its id does not."""
    return point.role, point.rule, point.kind


def _left_without_race(
    before: AnalysedDeployment, after: AnalysedDeployment, points: Sequence[Point]
) -> set[RoleAndRule]:
    """Return the rules of those points that were known races, and now only lack a proof."""
    racing = _flagged_rules(before.report.races) - _flagged_rules(after.report.races)
    return racing & _flagged_rules(after.report) & {*map(role_and_rule_of, points)}


def _flagged_rules(report: Report) -> set[RoleAndRule]:
    """Return the rules whose points nothing settles yet."""
    return set(map(role_and_rule_of, report.unguarded))
