"""The cheapest mechanism for each point of order.

The mechanism depends on what the rule asks:

- Does a rule send a row once that must not be lost?  The channel keeps the row until it arrives.
- Do two messages meet in one tick?  Nothing is inserted: the author must say
  how long one waits for the other.
- Does the rule need all rows, as a negation or a total does?  A seal, if all producers are known
  and each can say that it has finished.  Otherwise a log.  If the answer comes from a cycle of
  messages, no log can tell when it ends, so a log is only the last resort of `search.py`.
- Does a read with a parameter need all rows?  A log, if a seal would wait for all clients.
- Does an output declared `final=True` need all rows?  Only a seal, because the next command of a
  log could take back rows that the output has shown.
- Which of two competing messages comes first, if more may always come?  A log.  If one trigger
  sends messages to several nodes, and a node may refuse its message: atomic commit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from bloomish.analysis.coordination.commit.claims import Transactions
from bloomish.analysis.coordination.ladder import Ladder
from bloomish.analysis.coordination.meeting import kept_apart, only_by_chance
from bloomish.analysis.coordination.plan import Mechanism, Proposal, Refusal
from bloomish.analysis.coordination.seal.reads import would_wait_for_ever
from bloomish.analysis.coordination.seal.seal import sealable, too_fine
from bloomish.analysis.findings import PointKind
from bloomish.analysis.inference import Inference
from bloomish.analysis.result import Point, Report

QUESTIONS = (PointKind.LATCH.value, PointKind.EXPORT.value, PointKind.FINAL_OUTPUT.value)
"""Kinds of points that ask whether all rows have come."""

FORCED: Mapping[str, Mechanism] = {
    "paxos": "consensus",
    "2pc": "atomic commit",
    "seal": "seal",
    "fifo": "local order",
}
"""Value of the option `--with` -> the mechanism."""


@dataclass(slots=True)
class Choice:
    """The points of order by mechanism, and the points for which nothing is inserted."""

    points: dict[Mechanism, list[Point]] = field(default_factory=dict)
    refusals: list[Refusal] = field(default_factory=list)
    proposals: list[Proposal] = field(default_factory=list)
    too_fine: set[str] = field(default_factory=set)
    """The columns that divide sealed streams into parts that are too small for some point."""


def choose(
    inference: Inference,
    report: Report,
    points: Sequence[Point],
    forced: Mechanism | None,
    unsealed: Set[str],
    transactions: Transactions,
) -> Choice:
    """Return the mechanism for each point: `forced`, or else the cheapest that works.

    Roles in `unsealed` get no seals.
    """
    choice = Choice()
    chosen = {
        point.id: _mechanism(
            inference, report, point, forced, point.role not in unsealed, transactions
        )
        for point in points
    }
    ordered = {point.role for point in points if chosen[point.id] == "consensus"}
    for point in points:
        choice.proposals += (
            Proposal(point.id, point.rule, fix.text)
            for fix in point.fixes
            if fix.cost in ("persist", "rewrite")
        )
        mechanism = chosen[point.id]
        if mechanism != "seal" and point.kind in QUESTIONS:
            choice.too_fine |= too_fine(inference, point)
        if _is_batch(point) and point.role in ordered and mechanism == "seal" and forced is None:
            mechanism = "consensus"  # the role gets a log anyway, which also orders this point
        if isinstance(mechanism, Refusal):
            choice.refusals.append(mechanism)
        else:
            choice.points.setdefault(mechanism, []).append(point)
    return choice


def _mechanism(
    inference: Inference,
    report: Report,
    point: Point,
    forced: Mechanism | None,
    may_seal: bool,
    transactions: Transactions,
) -> Mechanism | Refusal:
    """Return the mechanism for one point, or the reason why none works."""
    if point.kind == PointKind.SENT_ONCE.value:
        return "delivery"
    if point.kind == PointKind.FORGOTTEN.value:
        return Refusal(point.id, point.rule, point.span, "a table must be durable: see `check`")
    if forced == "seal" or (forced is None and _is_final_view(inference, point)):
        why = sealable(inference, report, point)
        return Refusal(point.id, point.rule, point.span, why) if why else "seal"
    if forced is not None:
        return forced
    if transactions.needed_by(point):
        return "atomic commit"
    waits = _is_batch(point) and not _replaces(inference, point)
    if (
        may_seal
        and (point.kind in QUESTIONS or waits)
        and not would_wait_for_ever(inference, point)
    ):
        why = sealable(inference, report, point)
        if not why:
            return "seal"
        if _is_cycle(point):
            return Refusal(point.id, point.rule, point.span, why)
    for unit in inference.system.stated(point.role, point.rule):
        if apart := kept_apart(inference, unit):
            return Refusal(point.id, point.rule, point.span, only_by_chance(apart))
    return "consensus"


def logs_would_do(inference: Inference, points: Sequence[Point], ladder: Ladder) -> bool:
    """Return whether logs alone are enough: no point is a final view or needs a transaction."""
    transactions = Transactions(ladder)
    return not any(_is_final_view(inference, p) or transactions.needed_by(p) for p in points)


def _is_final_view(inference: Inference, point: Point) -> bool:
    """Return whether a point is the rule of a view that must never take back a row."""
    system = inference.system
    return any(system.is_final_view(unit.head) for unit in system.stated(point.role, point.rule))


def _is_batch(point: Point) -> bool:
    """Return whether a point aggregates the rows of one tick, but may be meant for all ticks."""
    return point.kind == PointKind.PARTIAL_TOTAL.value


def _replaces(inference: Inference, point: Point) -> bool:
    """Return whether a point's total feeds a `<-` or `<+-`, so that a later total replaces it."""
    system = inference.system
    queue = [unit.head for unit in system.stated(point.role, point.rule)]
    for node in queue:
        for unit in system.readers[node]:
            if unit.op in ("<-", "<+-"):
                return True
            if unit.op == "<=" and not system.nodes[unit.head].persisted and unit.head not in queue:
                queue.append(unit.head)
    return False


def _is_cycle(point: Point) -> bool:
    """Return whether a point can be settled only by detecting that a cycle of messages ended."""
    return any(fix.detects_termination for fix in point.fixes)
