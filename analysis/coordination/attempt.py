"""A plan while it is made: what is inserted so far, and which points of order are still open."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish.analysis.analysis_graph import AnalysisGraph, RuleNode
from bloomish.analysis.coordination.commit.claims import Transactions
from bloomish.analysis.coordination.kept import Kept
from bloomish.analysis.coordination.ladder import Ladder, logs_of
from bloomish.analysis.coordination.plan import (
    Inserted,
    Insertion,
    LogKind,
    Mechanism,
    Proposal,
    Refusal,
)
from bloomish.analysis.coordination.splice import without_unused_channels
from bloomish.analysis.findings import PointKind
from bloomish.analysis.mode_inference import Inference, infer_modes
from bloomish.analysis.modes import NONDET
from bloomish.analysis.result import Point, Report
from bloomish.analysis.verdicts.evidence import Evidence
from bloomish.analysis.verdicts.verdict import Judge
from bloomish.notation.cluster import CompiledCluster

IN_A_STREAM = "its rows wait for their window, so no log can order them"
LOSSES = (PointKind.SENT_ONCE.value, PointKind.FORGOTTEN.value)
"""Kinds of points at which a crash loses a row."""
ECHO = "echo"
"""The kind of a point at which each copy sends the same row."""
Place = tuple[str, str]
"""A role, and the name of one of its rules."""


@dataclass(frozen=True, slots=True)
class Request:
    """What the user asks for: the options of `coordinate`."""

    mechanism: Mechanism | None = None
    """The only mechanism to insert; None: the cheapest that works."""
    log: LogKind = "paxos"
    shards: int = 1
    proved: bool = True
    """Whether to coordinate every rule that lacks a proof.  If False, only known races count."""
    refused: Mapping[Place, str] = field(default_factory=dict)
    """The rules for which nothing may be inserted, each with the reason.  The reason is "" if the
    rule feeds a rule that waits for a window or a round."""
    kept: Kept = field(default_factory=Kept)
    may_wait: bool = True
    """Whether waits for windows, rounds or rest may still be inserted."""
    earlier_windows: bool = False
    """Whether a stream gets the windows and the order that release 0.7 gave it."""
    lookups_wait: bool = True
    """Whether a lookup for a final output gets the order of time.  Release 0.8 gave it none."""


@dataclass(frozen=True, slots=True)
class Analysed:
    """A deployment and what the analyser says about it."""

    deployed: CompiledCluster
    inference: Inference
    report: Report
    """The report with only those verdicts that count for the plan."""
    whole: Report
    agreed: Sequence[Point] = ()
    """The points of order that no verdict flags, because all replicas learn the result."""


def analysed(deployed: CompiledCluster, proved: bool = True) -> Analysed:
    """Analyse a deployment.  If `proved` is False, only the known races count as flagged."""
    system = AnalysisGraph(deployed.deployment)
    judge = Judge(infer_modes(system), Evidence(system, system.sizes))
    report = judge.report()
    counted = report if proved else report.races
    agreed = judge.agreed_points(report)
    return Analysed(deployed, judge.inference, counted, report, agreed)


def place_of(point: Point) -> Place:
    return point.role, point.rule


@dataclass(slots=True)
class Attempt:
    """The insertions into the deployment `start` so far, and their `result`."""

    start: Analysed
    request: Request
    result: Analysed
    transactions: Transactions
    insertions: list[Insertion] = field(default_factory=list)
    proposals: list[Proposal] = field(default_factory=list)
    refusals: dict[Place, Refusal] = field(default_factory=dict)
    """Why nothing is inserted for a rule."""
    given_up: set[Place] = field(default_factory=set)
    unsealed: set[str] = field(default_factory=set)
    """The roles at which a seal does not help."""
    tried: set[Mechanism] = field(default_factory=set)
    """The mechanisms that get only one turn, and have had it."""

    @classmethod
    def begin(cls, start: Analysed, request: Request) -> Attempt:
        """Return an attempt that has inserted nothing yet."""
        ladder = Ladder(start.inference.system, request.kept, request.log != "paxos")
        transactions = Transactions(ladder)
        new = cls(start, request, start, transactions, given_up={*request.refused})
        for point in start.report.unguarded:
            if (why := request.refused.get(place_of(point))) is not None:
                new.refuse(point, why or f"{IN_A_STREAM}: {point.why}")
        new.proposals += (
            Proposal(point.id, point.rule, fix.text)
            for point in new.open
            for fix in point.fixes
            if fix.cost in ("persist", "rewrite")
        )
        return new

    def copy(self) -> Attempt:
        return replace(
            self,
            insertions=[*self.insertions],
            refusals={**self.refusals},
            given_up={*self.given_up},
            unsealed={*self.unsealed},
        )

    def in_place_of(self, other: Attempt) -> Attempt:
        """Return this attempt as the one that goes on with the task of another."""
        tried = self.tried | other.tried
        return replace(self, start=other.start, request=other.request, tried=tried)

    @property
    def ladder(self) -> Ladder:
        return self.transactions.ladder

    @property
    def unguarded(self) -> Sequence[Point]:
        """Return the points of order that nothing settles yet."""
        return self.result.report.unguarded

    @property
    def open(self) -> list[Point]:
        """Return those of the `unguarded` points for which something may still be inserted."""
        return [point for point in self.unguarded if place_of(point) not in self.given_up]

    @property
    def interfering(self) -> list[Point]:
        """Return the points that are not flagged, but need their rows one at a time."""
        return [point for point in self.result.agreed if self.ladder.interferes(*place_of(point))]

    @property
    def echoing(self) -> list[Point]:
        """Return a point for each rule that needs a log only for one voice."""
        if not self.ladder.stated.tables:
            return []
        system = self.result.inference.system
        echoes = self.ladder.echoes_without_a_log(logs_of(self.insertions))
        return [
            _echo_point(f"V{number}", unit, why)
            for number, (unit, why) in enumerate(echoes.items(), 1)
            if system.units_of_rule(unit.role, unit.rule.name)
            if unit.head not in self.transactions.claim.channels
            if unit.role not in self.transactions.claim.roles
        ]

    def refuse(self, point: Point, why: str) -> None:
        """Insert nothing for a point.  Of several reasons, the plan gives the first."""
        self.refusals.setdefault(place_of(point), Refusal(point.id, point.rule, point.span, why))
        self.given_up.add(place_of(point))

    def take(self, step: Inserted, points: Sequence[Point]) -> bool:
        """Go on from a step for some points, if the prover finds that it helps.

        Otherwise drop the step, give these points up, and return False.
        """
        before = result = self.result
        for refusal in reversed(step.refusals):
            self.refuse(next(point for point in points if point.id == refusal.point), refusal.why)
        if step.insertions:
            deployed = without_unused_channels(before.deployed, step.deployed)
            result = analysed(deployed, self.request.proved)
        if not _helps(before, result, points):
            self.given_up.update(map(place_of, points))
            return False
        self.insertions = [
            insertion for insertion in self.insertions if not _is_replaced(insertion, result)
        ]
        self.insertions += step.insertions
        self.result = result
        return True

    def all_refusals(self) -> tuple[Refusal, ...]:
        """Return the reason for each rule that is still flagged."""
        first: dict[Place, Point] = {}
        for point in self.unguarded:
            first.setdefault(place_of(point), point)
        return tuple(
            self.refusals.get(at) or self._without_effect(point) for at, point in first.items()
        )

    def _without_effect(self, point: Point) -> Refusal:
        flagged = _flagged(self.result.report)
        left = (at for at in self.refusals if at in flagged)
        others = " and ".join(rule for role, rule in left if role == point.role)
        before = f" before {others} can be settled" if others else ""
        why = f"no coordination that can be inserted settles it{before}: {point.why}"
        return Refusal(point.id, point.rule, point.span, why)


def _echo_point(id: str, unit: RuleNode, why: str) -> Point:
    return Point(
        id=id,
        kind=ECHO,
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


def _is_replaced(insertion: Insertion, result: Analysed) -> bool:
    """Return whether a later insertion, such as a log, has taken over a channel."""
    producers = result.inference.system.producers
    return insertion.mechanism == "delivery" and not any(
        unit.role == insertion.role
        for channel in insertion.entries
        for unit in producers.get(channel, ())
    )


def _helps(before: Analysed, after: Analysed, points: Sequence[Point]) -> bool:
    """Return whether an insertion settles one of its points, if it has any, and adds none.

    A rule that depends on a point may have a point of its own, which shows only once the first
    point is settled.  Such a point does not count as added.
    """
    flagged = _flagged(after.report)
    known = _flagged(before.report)
    hidden = {
        (conclusion.unit.role, conclusion.unit.rule.name)
        for conclusion in before.inference.conclusions
        if conclusion.mode is NONDET
    }
    # A rule may both lose rows and depend on order, and one step settles only one of the two.
    left = {(*place_of(point), point.kind in LOSSES) for point in after.report.unguarded}
    agreed = set(map(place_of, after.agreed))

    def is_left(point: Point) -> bool:
        is_agreed = point in before.agreed and place_of(point) in agreed
        return is_agreed or (*place_of(point), point.kind in LOSSES) in left

    return (
        (not all(map(is_left, points)) if points else after is not before)
        and len(flagged - (hidden - known)) <= len(known)
        and _affected(after.report) <= _affected(before.report)
    )


def _flagged(report: Report) -> set[Place]:
    """Return the rules whose points nothing settles yet."""
    return set(map(place_of, report.unguarded))


def _affected(report: Report) -> int:
    """Count the user's collections that need coordination.

    The tables of a protocol are flagged for as long as any rule that feeds the protocol is.
    """
    flagged = (verdict for verdict in report.verdicts if verdict.word == "needs coordination")
    return sum(not verdict.protocol for verdict in flagged)
