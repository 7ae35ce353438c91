"""The search for the cheapest coordination that settles every point of order.

One attempt inserts mechanism after mechanism, the cheapest first, and analyses the program again
after each.  An early choice can spoil a later one:

- A stream is sealed hour by hour, for hourly totals.  Then nobody can say when a day is complete,
  so a daily total cannot be sealed any more.  Seals for whole days serve both totals.
- One rule of a role waits for a seal, and another one needs a log.  A log cannot deliver what a
  seal holds back, so the second rule stays flagged.  One log, and no seal, settles both rules.
- A cheap mechanism settles some rules of a role, and leaves others that a log alone would settle.

So the search tries several strategies and keeps the attempt with the best score.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from operator import attrgetter

from bloomish import ir
from bloomish.analysis.coordination.choose import choose, logs_would_do
from bloomish.analysis.coordination.commit.claims import Transactions
from bloomish.analysis.coordination.commit.commit import insert_transactions
from bloomish.analysis.coordination.delivery import insert_deliveries, with_guarantees
from bloomish.analysis.coordination.kept import Kept
from bloomish.analysis.coordination.ladder import Ladder, logs_of
from bloomish.analysis.coordination.log.order import LogOptions
from bloomish.analysis.coordination.log.turn import insert_orders
from bloomish.analysis.coordination.plan import (
    Inserted,
    Insertion,
    LogKind,
    Mechanism,
    Proposal,
    Refusal,
)
from bloomish.analysis.coordination.rewrite import rewritten
from bloomish.analysis.coordination.seal.seal import insert_seals
from bloomish.analysis.coordination.splice import without_unused_channels
from bloomish.analysis.findings import PointKind
from bloomish.analysis.graph import System
from bloomish.analysis.inference import Inference, infer
from bloomish.analysis.modes import NONDET
from bloomish.analysis.result import Point, Report
from bloomish.analysis.verdicts.evidence import Evidence
from bloomish.analysis.verdicts.verdict import Judge
from bloomish.ir.walk import mentions
from bloomish.notation.cluster import CompiledCluster

IN_A_STREAM = "its rows wait for their window, so no log can order them"
Pass = Callable[[CompiledCluster, Inference, Report, Sequence[Point]], Inserted]
"""Inserts one mechanism for the points of order that it is given."""


@dataclass(frozen=True, slots=True)
class Request:
    """What the user asks for: the options of `coordinate`."""

    mechanism: Mechanism | None = None
    """The only mechanism to insert; None: the cheapest that works."""
    log: LogKind = "paxos"
    shards: int = 1
    proved: bool = True
    """Whether to coordinate every rule that lacks a proof.  If False, only known races count."""
    agreed: bool = False
    """Whether `now()` and `random()` behind a log get agreed values."""
    refused: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """Maps `(role, rule)` to the reason why nothing may be inserted for that rule.  The reason is
    "" if the rule feeds a rule that waits for a window or a round."""
    kept: Kept = field(default_factory=Kept)


@dataclass(frozen=True, slots=True)
class Strategy:
    """How one attempt chooses between mechanisms."""

    never_seal_by: frozenset[str] = frozenset()
    """Columns that must not divide a stream into parts."""
    never_seal_at: frozenset[str] = frozenset()
    """Roles that get a log where they could have a seal."""
    only_logs: bool = False
    """Whether every point gets an order, also where another mechanism is cheaper."""


@dataclass(frozen=True, slots=True, order=True)
class Score:
    """The cost of an attempt.  Less is better, and the fields are compared in order."""

    flagged_rules: int
    rules_in_logs_or_commits: int


@dataclass(frozen=True, slots=True)
class Analysed:
    """A deployment and what the analyser says about it."""

    deployed: CompiledCluster
    inference: Inference
    report: Report
    """The report with only those verdicts that count for the search."""
    whole: Report


def analysed(deployed: CompiledCluster, proved: bool = True) -> Analysed:
    """Analyse a deployment.  If `proved` is False, only the known races count as flagged."""
    system = System(deployed.deployment)
    judge = Judge(infer(system), Evidence(system, system.sizes))
    report = judge.report()
    return Analysed(deployed, judge.inference, report if proved else report.races, report)


@dataclass(slots=True)
class Attempt:
    """The insertions that one strategy has made so far, and the resulting deployment."""

    result: Analysed
    ladder: Ladder
    insertions: list[Insertion] = field(default_factory=list)
    proposals: list[Proposal] = field(default_factory=list)
    refusals: dict[tuple[str, str], Refusal] = field(default_factory=dict)
    """(role, rule) -> why nothing is inserted for it."""
    too_fine: frozenset[str] = frozenset()
    """Columns that divide sealed streams into parts too small for a later question."""
    sealed: frozenset[str] = frozenset()
    """Roles for which a seal was tried, whether it helped or not."""

    @property
    def unguarded(self) -> Sequence[Point]:
        """Return the points of order that nothing settles yet."""
        return self.result.report.unguarded

    @property
    def score(self) -> Score:
        dearer = (i for i in self.insertions if i.mechanism not in ("delivery", "seal"))
        return Score(len(self.unguarded), sum(len(i.rules) for i in dearer))

    @property
    def streams_that_end_for_good(self) -> int:
        """Count the seals that close a whole stream, after which nothing more can be added."""
        seals = (i for i in self.insertions if i.mechanism == "seal" and i.entries)
        return sum(not seal.gate for seal in seals)

    @property
    def sealed_and_flagged(self) -> frozenset[str]:
        """Return the roles with a rule that is still flagged, although a seal was tried there."""
        return frozenset(point.role for point in self.unguarded) & self.sealed

    def all_refusals(self) -> tuple[Refusal, ...]:
        """Return the reason for each rule that is still flagged."""
        first: dict[tuple[str, str], Point] = {}
        for point in self.unguarded:
            first.setdefault((point.role, point.rule), point)
        return tuple(
            self.refusals.get(at) or self._without_effect(point) for at, point in first.items()
        )

    def _without_effect(self, point: Point) -> Refusal:
        others = " and ".join(rule for role, rule in self.refusals if role == point.role)
        before = f" before {others} can be settled" if others else ""
        why = f"no coordination that can be inserted settles it{before}: {point.why}"
        return Refusal(point.id, point.rule, point.span, why)


def best_attempt(start: Analysed, request: Request) -> Attempt:
    """Try the strategies that can help and return the attempt with the best score."""
    rewrites: list[Insertion] = []
    while request.mechanism is None and (
        found := rewritten(start.deployed, start.inference.system, start.report)
    ):
        start = analysed(found[0], request.proved)
        rewrites.append(found[1])
    best = _with_logs_at_last(start, request)
    clocks = (mentions(unit.rule, ir.Now, ir.Random) for unit in start.inference.system.units)
    if best.unguarded and request.mechanism in (None, "consensus", "local order") and any(clocks):
        # Time stamps change the commands that a log stores.  So they are added only to a plan that
        # fails without them.
        stamped = _with_logs_at_last(start, replace(request, agreed=True))
        best = min(stamped, best, key=attrgetter("score"))
    best.insertions[:0] = rewrites
    return best


def _with_logs_at_last(start: Analysed, request: Request) -> Attempt:
    best = _best_of_all(start, request)
    points = start.report.unguarded
    if (
        request.mechanism is None
        and best.unguarded
        and logs_would_do(start.inference, points, best.ladder)
    ):
        logs = attempt(start, request, Strategy(only_logs=True))
        best = best if logs.unguarded else logs
    return best


def _best_of_all(start: Analysed, request: Request) -> Attempt:
    attempts = [attempt(start, request, Strategy())]
    if request.mechanism in (None, "seal"):
        attempts += _with_coarser_seals(start, request, attempts[0])
    best = min(attempts, key=attrgetter("score"))
    if request.mechanism is None and best.sealed_and_flagged:
        strategy = Strategy(never_seal_at=best.sealed_and_flagged)
        attempts.append(attempt(start, request, strategy))
    return min(attempts, key=attrgetter("score"))


def _with_coarser_seals(start: Analysed, request: Request, last: Attempt) -> Iterator[Attempt]:
    """Yield attempts with larger and larger parts, as long as each is better than the last.

    An attempt is rejected if it ends more streams as a whole, because such a stream can never go
    on, unlike one that ends day by day.  The exception is a stream for a `final=True` output, which
    only a seal can settle.
    """
    columns: frozenset[str] = frozenset()
    while last.too_fine - columns:
        columns |= last.too_fine
        coarser = attempt(start, request, Strategy(never_seal_by=columns))
        if coarser.score >= last.score:
            return
        final = any(point.kind == PointKind.FINAL_OUTPUT.value for point in last.unguarded)
        if coarser.streams_that_end_for_good > last.streams_that_end_for_good and not final:
            return
        yield coarser
        last = coarser


def attempt(start: Analysed, request: Request, strategy: Strategy) -> Attempt:
    """Insert one mechanism after the other until nothing is flagged or nothing helps."""
    state = Attempt(start, Ladder(start.inference.system, request.kept))
    transactions = Transactions(state.ladder)
    given_up = set(request.refused)
    for point in (one for one in state.unguarded if (one.role, one.rule) in given_up):
        why = request.refused[point.role, point.rule] or f"{IN_A_STREAM}: {point.why}"
        state.refusals[point.role, point.rule] = Refusal(point.id, point.rule, point.span, why)
    # The state to fall back to, if the later insertions leave too much flagged.
    best, inserted = start, 0
    while points := [p for p in state.unguarded if (p.role, p.rule) not in given_up]:
        now = state.result
        forced = "consensus" if strategy.only_logs else request.mechanism
        unsealed = strategy.never_seal_at
        choice = choose(now.inference, now.report, points, forced, unsealed, transactions)
        passes = _passes(state, request, strategy, transactions)
        state.too_fine |= choice.too_fine
        if not state.insertions and not state.refusals:
            state.proposals += choice.proposals
        cheapest = next((mechanism for mechanism in passes if choice.points.get(mechanism)), None)
        mine = choice.points[cheapest] if cheapest else []
        step = Inserted(now.deployed)
        if cheapest == "seal":
            state.sealed |= {point.role for point in mine}
        if cheapest:
            step = passes[cheapest](now.deployed, now.inference, now.report, mine)
        for refusal in (*choice.refusals, *step.refusals):
            role = next(p.role for p in points if p.id == refusal.point)
            state.refusals[role, refusal.rule] = refusal
            given_up.add((role, refusal.rule))
        if not cheapest:
            break
        result = now
        if step.insertions:
            result = analysed(without_unused_channels(now.deployed, step.deployed), request.proved)
        if not _helps(now, result, mine):
            given_up |= {(p.role, p.rule) for p in mine}
            continue
        state.insertions += step.insertions
        state.result = result
        if len(_flagged(result.report)) <= len(_flagged(best.report)):
            best, inserted = result, len(state.insertions)
    state.result = best
    state.insertions = [i for i in state.insertions[:inserted] if not _is_replaced(i, best)]
    return state


def _is_replaced(insertion: Insertion, result: Analysed) -> bool:
    """Return whether a later insertion, such as a log, has taken over a channel."""
    producers = result.inference.system.producers
    return insertion.mechanism == "delivery" and not any(
        unit.role == insertion.role
        for channel in insertion.entries
        for unit in producers.get(channel, ())
    )


def _helps(before: Analysed, after: Analysed, points: Sequence[Point]) -> bool:
    """Return whether an insertion settles one of its points, and adds none.

    An insertion that does not help is dropped.  A rule that depends on a point may have a point of
    its own, which shows only once the first point is settled.  Such a point does not count as
    added.
    """
    flagged = _flagged(after.report)
    known = _flagged(before.report)
    hidden = {
        (one.unit.role, one.unit.rule.name)
        for one in before.inference.conclusions
        if one.mode is NONDET
    }
    return (
        any((point.role, point.rule) not in flagged for point in points)
        and len(flagged - (hidden - known)) <= len(known)
        and _affected(after.report) <= _affected(before.report)
    )


def _flagged(report: Report) -> set[tuple[str, str]]:
    """Return the rules whose points nothing settles yet."""
    return {(point.role, point.rule) for point in report.unguarded}


def _affected(report: Report) -> int:
    """Count the user's collections that need coordination.

    The tables of a protocol are flagged for as long as any rule that feeds the protocol is.
    """
    flagged = (one for one in report.verdicts if one.word == "needs coordination")
    return sum(not one.protocol for one in flagged)


def _passes(
    state: Attempt, request: Request, strategy: Strategy, transactions: Transactions
) -> dict[Mechanism, Pass]:
    """Return the pass that inserts each mechanism, from the cheapest to the dearest.

    One pass inserts both logs and queues, because the ladder decides which of them a role gets.
    """
    options = LogOptions(
        state.ladder,
        logs_of(state.insertions),
        request.log,
        request.shards,
        request.proved,
        request.agreed,
        request.mechanism,
    )
    parts = transactions.claim.channels
    orders = partial(insert_orders, options=options, parts=parts)
    return {
        "delivery": insert_deliveries,
        "seal": partial(insert_seals, coarse=strategy.never_seal_by),
        "local order": orders,
        "consensus": orders,
        "atomic commit": partial(
            insert_transactions, transactions=transactions, log=request.log, proved=request.proved
        ),
    }


def with_channel_guarantees(best: Attempt) -> Attempt:
    """Make channels durable or FIFO, as the inserted orders and the durable tables need them."""
    system = best.result.inference.system
    needs = [
        need
        for need in best.ladder.needs(best.insertions, best.result.whole.notes)
        if need.channel in system.nodes and system.producers[need.channel]
        for declared in (system.nodes[need.channel].collection,)
        if not (declared.fifo if need.rung == "fifo" else declared.durable)
    ]
    if not needs:
        return best
    step = with_guarantees(best.result.deployed, best.ladder.system, needs)
    raised = {need.channel for need in needs}
    earlier = {one.entries[0]: one for one in best.insertions if one.mechanism == "delivery"}
    rest = (i for i in best.insertions if i.mechanism != "delivery" or i.entries[0] not in raised)
    added = (
        replace(one, points=old.points, rules=old.rules)
        for one in step.insertions
        for old in (earlier.get(one.entries[0], one),)
    )
    return replace(best, result=analysed(step.deployed), insertions=[*rest, *added])
