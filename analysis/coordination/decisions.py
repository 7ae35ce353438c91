"""The table that decides what each point of order gets, and the loop that walks down it.

The first row that fits a point decides it.  The prover then judges the program again, because an
insertion may uncover points that it had hidden.  These get their rows in the same way.

What a row has inserted stays.  A point that is flagged in spite of its insertion gets nothing more:
it is refused, or runs without a proof.  See `PlanAttempt.take`.

Some conditions are known only from a proof, so a row may try its mechanism before it decides.  A
log finds its entries in that way, and a seal the size of its parts.  No row calls the table.  A
wait rewrites the program as it is written, so the walk then begins again.  That happens only once.

`docs/reference/mechanisms.md` describes the rows, in the same order.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from bloomish.analysis.coordination.attempt.mechanism import Mechanism
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    AnalysedDeployment,
    PlanAttempt,
    PlanRequest,
)
from bloomish.analysis.coordination.channels.channel_rewrites import wants_rewrites, with_rewrites
from bloomish.analysis.coordination.channels.delivery_mechanism import Delivery
from bloomish.analysis.coordination.channels.reliable_delivery import (
    points_needing_delivery,
    with_deliveries,
)
from bloomish.analysis.coordination.channels.rewrite_mechanism import Rewrite
from bloomish.analysis.coordination.commit import commit_selection as commits
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.order.deduplication_mechanism import OutputDeduplication
from bloomish.analysis.coordination.order.mechanism import Consensus, Queue, SoftReads
from bloomish.analysis.coordination.order.order_selection import points_needing_order, with_orders
from bloomish.analysis.coordination.order.soft_state import (
    rules_reading_soft_state,
    with_soft_reads,
)
from bloomish.analysis.coordination.seal import seal_selection as seals
from bloomish.analysis.coordination.seal.held_events import (
    rules_that_would_fire_again,
    with_single_firings,
)
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.waits import stream_wait_selection as waits
from bloomish.analysis.coordination.waits.mechanism import (
    Quiescence,
    Rounds,
    TimeOrder,
    Watermark,
)


@dataclass(frozen=True, slots=True)
class Decision:
    """A row of the table.  Its mechanisms are inserted at once, and judged together."""

    fits: Callable[[PlanAttempt], object]
    """Returns a true value if there is something to decide."""
    insert: Callable[[PlanAttempt], PlanAttempt]
    """Returns the attempt to go on with.  Unless `is_once` is set, it must settle or give up the
    points that it fits.  `PlanAttempt.take` does one of the two."""
    mechanisms: tuple[type[Mechanism], ...] = ()
    """What it may insert.  Each of them checks the finished plan."""
    is_once: bool = False
    """Whether one run decides all that this row can decide for a program."""


def decide(start: AnalysedDeployment, request: PlanRequest) -> PlanAttempt:
    """Insert what the table gives the points of a deployment."""
    attempt = PlanAttempt.begin(start, request)
    left = [*DECISIONS]
    while decision := next((one for one in left if one.fits(attempt)), None):
        if decision.is_once:
            left.remove(decision)
        decided = decision.insert(attempt)
        if decided.request is not attempt.request:  # a wait has rewritten the program
            left = [*DECISIONS]
        attempt = decided
    return replace(attempt, start=start, request=request)


def listed_mechanisms() -> list[type[Mechanism]]:
    return [*dict.fromkeys(one for decision in DECISIONS for one in decision.mechanisms)]


DECISIONS: tuple[Decision, ...] = (
    # A stream's waits come first, because the other mechanisms must not order its rows.
    Decision(waits.wants_windows, waits.with_windows, (Watermark, TimeOrder), is_once=True),
    Decision(wants_rewrites, with_rewrites, (Rewrite,), is_once=True),
    Decision(waits.may_have_rounds, waits.with_rounds, (Rounds,), is_once=True),
    Decision(points_needing_delivery, with_deliveries, (Delivery,)),
    Decision(seals.points_needing_seals, seals.with_seals, (Seal,)),
    # This completes a seal.  The rows below then treat the seal's events like any others.
    Decision(rules_that_would_fire_again, with_single_firings, is_once=True),
    Decision(waits.prefers_quiescence, waits.with_quiescence, (Quiescence,), is_once=True),
    Decision(rules_reading_soft_state, with_soft_reads, (SoftReads,), is_once=True),
    Decision(points_needing_order, with_orders, (OutputDeduplication, Consensus, Queue)),
    Decision(commits.points_needing_commit, commits.with_commits, (AtomicCommit,)),
    Decision(
        commits.for_stated_commits, commits.with_stated_commits, (AtomicCommit,), is_once=True
    ),
    # Only the prover can tell whether an order leaves a final output flagged.  If it does not,
    # clients must not be made to end their input.  So this row cannot come earlier.
    Decision(
        waits.needs_quiescence,
        partial(waits.with_quiescence, is_last=True),
        (Quiescence,),
        is_once=True,
    ),
    # These insert no mechanism.  They explain the orders and refusals that a wait concerns.
    Decision(waits.has_waits, waits.with_notes_on_waits, is_once=True),
    Decision(waits.may_advise_rounds, waits.with_advice_on_rounds, is_once=True),
)
"""From the cheapest mechanism to the dearest, unless a comment says otherwise."""
