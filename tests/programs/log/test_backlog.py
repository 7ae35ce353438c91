"""A speaker may have one message under way.  In each schedule, a row arrives or a gap is noted."""
# fmt: off

import pytest

from bloomish import Cluster, Key, _, input, invariant, notin, scratch, table, variables
from bloomish.programs.log.backlog import Limited, NotingEar
from bloomish.programs.log.sieve import SievingEar, Stamping, StampingForEach
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.workload import Insert
from tests.analysis.coordination.sample import simulated, with_limit

node, sent, slot, taken = variables("node sent slot taken")


class Speaker(Limited):
    go = input(n=int)
    due = table(one=Key(int), slot=int, durable=True)
    too_many = invariant(sent=int)

    due <= [(0, 1)]
    Stamping.delivered(slot) <= due(0, slot) & go(_)
    due(0, slot + 1) <+- Stamping.delivered(slot)
    StampingForEach.say(node, ("same",)) <= Stamping.delivered(_) & Stamping.listeners(node)
    too_many(sent) <= (
        Limited.backlog.sent(_, _, sent) & Limited.backlog.taken(_, _, taken) & (sent > taken + 1)
    )


class Counting(NotingEar):
    had = table(slot=int, durable=True)
    noted = scratch(first=int)
    twice = invariant(slot=int)

    noted(slot) <= NotingEar.backlog.missed(slot, _)
    had(slot) <+ SievingEar.take(slot, _)
    twice(slot) <= SievingEar.take(slot, _) & had(slot)


class Listener(Counting):
    unnoted = invariant(yes=bool)
    imagined = invariant(yes=bool)

    unnoted(True) <= Counting.had(3) & notin(Counting.had(2)) & notin(Counting.noted(_))
    imagined(True) <= Counting.had(2) & Counting.had(3) & Counting.noted(_)


class Hopeful(Counting):
    """Breaks its invariant if a row comes after a gap, which shows that the search gets so far."""

    skipped = invariant(yes=bool)

    skipped(True) <= Counting.had(3) & notin(Counting.had(2))


def violations(listener):
    deployed = Cluster(speaker=Speaker, listener=listener).compile()
    cluster = simulated(with_limit(deployed, "speaker", 1))
    inserts = [Insert(number, "speaker-0", "go", ((number,),)) for number in range(3)]
    limits = ExplorationLimits(states=4_000, crashes=1, stop_at_violation=True)
    return explore(cluster, inserts, limits).violations


@pytest.mark.slow
def test_no_schedule_exceeds_the_limit_or_hides_a_gap():
    assert not violations(Listener)
    assert violations(Hopeful)
