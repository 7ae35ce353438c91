"""All mechanisms in one list, and the planner that walks down that list.

The planner inserts the first mechanism that is wanted, lets the prover judge the result, and begins
again at the top.  It ends when no mechanism is wanted.  To add a mechanism, add its record here.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from bloomish.analysis.coordination import points, prices, streams
from bloomish.analysis.coordination.attempt import Analysed, Attempt, Request, analysed
from bloomish.analysis.coordination.delivery import for_guarantees, with_guarantees
from bloomish.analysis.coordination.plan import Mechanism, Price
from bloomish.analysis.coordination.rewrite import rewritten
from bloomish.analysis.coordination.seal.plan import SealPlan
from bloomish.analysis.findings import PointKind


@dataclass(frozen=True, slots=True)
class Record:
    """All that bloomish knows of one mechanism."""

    name: Mechanism
    wanted: Callable[[Attempt], object] | None
    """Returns a true value if the mechanism is wanted now.  If None, the record before it inserts
    this mechanism, too."""
    insert: Callable[[Attempt], Attempt]
    price: Callable[..., Price]
    proof: str
    """The module under `analysis` that knows what the mechanism guarantees."""
    judge: str
    """The module under `runtime.simulation.coordinated` that tests this guarantee in each run."""
    option: str = ""
    """The value of `--with` that forces the mechanism."""
    is_once: bool = False
    """Whether one insertion does all that the mechanism can do for a program."""


def planned(start: Analysed, request: Request) -> Attempt:
    """Insert the mechanisms that a deployment needs."""
    attempt = Attempt.begin(start, request)
    may_lower_aim = request.proved
    while record := _next(attempt):
        if record.is_once:
            attempt.tried.add(record.name)
        attempt = record.insert(attempt)
        if may_lower_aim and "watermark" not in attempt.tried and _is_stuck(attempt):
            attempt = _for_known_races(attempt)
            may_lower_aim = False
    return attempt


def _next(attempt: Attempt) -> Record | None:
    untried = (
        mechanism
        for mechanism in MECHANISMS
        if not (mechanism.is_once and mechanism.name in attempt.tried)
    )
    return next(
        (mechanism for mechanism in untried if mechanism.wanted and mechanism.wanted(attempt)), None
    )


def _is_stuck(attempt: Attempt) -> bool:
    """Return whether races remain that are given up, and that a durable table would not fix."""
    kinds = {point.kind for point in attempt.result.whole.races.unguarded}
    return bool(kinds) and not attempt.open and PointKind.FORGOTTEN.value not in kinds


def _for_known_races(stuck: Attempt) -> Attempt:
    """Where no plan has a proof, return one that removes every known race, or else `stuck`."""
    races = stuck.start.whole.races
    request = replace(stuck.request, proved=False, may_wait=False)
    lower = planned(replace(stuck.start, report=races), request) if races.status else stuck
    return stuck if lower.unguarded else lower.in_place_of(stuck)


def _after_waits(start: Analysed, request: Request) -> Attempt:
    return planned(start, replace(request, may_wait=False))


def _with_rewrites(attempt: Attempt) -> Attempt:
    """Change the types of channels.  All other mechanisms then plan for the changed program."""
    now = attempt.result
    rewrites = []
    while found := rewritten(now.deployed, now.inference.system, now.report):
        now = analysed(found[0], attempt.request.proved)
        rewrites.append(found[1])
    if not rewrites:
        return attempt
    return replace(Attempt.begin(now, attempt.request), insertions=rewrites).in_place_of(attempt)


def _with_watermarks(attempt: Attempt) -> Attempt:
    return streams.with_windows(attempt, _after_waits).in_place_of(attempt)


def _with_rounds(attempt: Attempt) -> Attempt:
    return streams.or_rounds(attempt, _after_waits).in_place_of(attempt)


def _with_rest(attempt: Attempt) -> Attempt:
    return streams.or_rest(attempt, _after_waits).in_place_of(attempt)


MECHANISMS = (
    Record(
        "watermark",
        streams.wants_windows,
        _with_watermarks,
        prices.watermark,
        proof="streams.batch",
        judge="windows",
        is_once=True,
    ),
    Record(
        "time order",
        None,
        _with_watermarks,
        prices.time_order,
        proof="streams.batch",
        judge="sorted_run",
    ),
    Record(
        "rewrite",
        lambda attempt: attempt.open and not (attempt.insertions or attempt.request.mechanism),
        _with_rewrites,
        prices.rewrite,
        proof="fixes.tried",
        judge="shadow",
        is_once=True,
    ),
    Record(
        "delivery",
        points.for_delivery,
        points.with_deliveries,
        prices.delivery,
        proof="verdicts.deliveries",
        judge="ledger",
    ),
    Record(
        "seal",
        points.for_seals,
        points.with_seals,
        SealPlan.price,
        proof="proofs.promises",
        judge="sealed",
        option="seal",
    ),
    Record(
        "local order",
        points.for_orders,
        points.with_orders,
        prices.queue,
        proof="proofs.promises",
        judge="meant",
        option="fifo",
    ),
    Record(
        "consensus",
        None,
        points.with_orders,
        prices.log,
        proof="proofs.replicas",
        judge="replicas",
        option="paxos",
    ),
    Record(
        "one voice",
        None,
        points.with_orders,
        prices.voice,
        proof="proofs.promises",
        judge="meant",
    ),
    Record(
        "atomic commit",
        points.for_commits,
        points.with_commits,
        prices.commit,
        proof="proofs.promises",
        judge="ledger",
        option="2pc",
    ),
    Record(
        "atomic commit",
        points.for_stated_commits,
        points.with_stated_commits,
        prices.commit,
        proof="proofs.promises",
        judge="ledger",
        is_once=True,
    ),
    Record(
        "delivery",
        for_guarantees,
        with_guarantees,
        prices.delivery,
        proof="verdicts.evidence",
        judge="meant",
        is_once=True,
    ),
    Record(
        "rounds",
        streams.wants_rounds,
        _with_rounds,
        prices.rounds,
        proof="streams.batch",
        judge="batch",
        is_once=True,
    ),
    Record(
        "rest",
        streams.wants_rest,
        _with_rest,
        prices.rest,
        proof="streams.batch",
        judge="batch",
        is_once=True,
    ),
)
"""From the cheapest to the dearest, but for two exceptions.  A stream's waits come first, because
the other mechanisms must not order its rows.  Channels become FIFO once all orders are known."""

FORCED = {mechanism.option: mechanism.name for mechanism in MECHANISMS if mechanism.option}
"""For each value of `--with`: the mechanism."""
