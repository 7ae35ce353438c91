"""Two speakers share only some commands.  Each schedule must give each row once, and in order."""
# fmt: off

import pytest

from bloomish import Cluster, Key, _, each, input, invariant, notin, scratch, table, variables
from bloomish.programs.log.sieve import SievingEar, Stamping, StampingForEach, Stamps
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.workload import Insert
from tests.analysis.coordination.sample import simulated

node, slot, slots = variables("node slot slots")
SLOTS = {"speaker-0": (1, 2, 3), "speaker-1": (1, 3)}
"""The slots of the commands that each speaker gets."""


class Speaker(StampingForEach):
    go = input(slots=tuple[int, ...])
    due = table(one=Key(int), slot=int, durable=True)
    mine = table(slot=int, durable=True)

    due <= [(0, 1)]
    mine(slot) <+ go(slots) & each(slot, slots)
    Stamping.delivered(slot) <= due(0, slot) & mine(_) & (slot <= 3)
    Stamping.delivered(slot) <= due(0, slot) & mine(_) & (slot <= 3) & go(_)  # makes it an event
    due(0, slot + 1) <+- Stamping.delivered(slot)
    StampingForEach.say(node, ("same",)) <= (
        Stamping.delivered(slot) & mine(slot) & Stamping.listeners(node)
    )


class Counting(SievingEar):
    got = scratch(slot=int)
    had = table(slot=int, durable=True)
    twice = invariant(slot=int)
    early = invariant(slot=int)

    had(slot) <+ got(slot)
    twice(slot) <= got(slot) & had(slot)
    early(3) <= got(3) & notin(had(1))


class Listener(Counting):
    Counting.got(slot) <= SievingEar.take(slot, _)


class Hasty(Counting):
    Counting.got(slot) <= Stamps.copy(_, _, slot, _)


class Complete(Listener):
    """Breaks its invariant once it has all rows, which shows that the search gets so far."""

    all_three = invariant(yes=bool)

    all_three(True) <= Counting.had(1) & Counting.had(2) & Counting.had(3)


def violations(listener):
    cluster = simulated(Cluster(speaker=Speaker * 2, listener=listener).compile())
    inserts = [Insert(0, one, "go", ((own,),)) for one, own in SLOTS.items()]
    limits = ExplorationLimits(states=4_000, crashes=1, stop_at_violation=True)
    return explore(cluster, inserts, limits).violations


@pytest.mark.slow
def test_no_schedule_repeats_a_row_or_reorders_the_rows_of_the_same_speakers():
    assert not violations(Listener)
    assert violations(Hasty)
    assert violations(Complete)
