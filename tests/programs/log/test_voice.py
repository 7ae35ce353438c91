"""Two speakers say the same three messages.  Each schedule must give them once, and in order."""
# fmt: off

import pytest

from bloomish import Cluster, Key, _, input, invariant, roster, scratch, table, variables
from bloomish.programs.log.voice import Ear, Speech, Voice
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.workload import Insert
from tests.analysis.coordination.sample import simulated

n, node, wanted = variables("n node wanted")


class Speaker(Voice):
    listeners = roster("listener")
    go = input(n=int)
    spoken = table(one=Key(int), count=int, durable=True)
    left = table(n=int, durable=True)

    spoken <= [(0, 0)]
    left(n) <+ go(n)
    Voice.say(node, n) <= spoken(0, n) & left(n) & listeners(node)
    spoken(0, n + 1) <+- spoken(0, n) & left(n)


class Counting(Ear):
    got = scratch(n=int)
    due = table(one=Key(int), n=int, durable=True)
    out_of_turn = invariant(n=int)

    due <= [(0, 0)]
    due(0, wanted + 1) <+- got(_) & due(0, wanted)
    out_of_turn(n) <= got(n) & due(0, wanted) & (n != wanted)


class Listener(Counting):
    Counting.got(n) <= Ear.take(n, _)


class Hasty(Counting):
    Counting.got(n) <= Speech.said(_, n, _)


def violations(listener):
    cluster = simulated(Cluster(speaker=Speaker * 2, listener=listener).compile())
    inserts = [Insert(0, f"speaker-{one}", "go", ((0,), (1,), (2,))) for one in range(2)]
    limits = ExplorationLimits(states=6_000, crashes=1, losses=1, stop_at_violation=True)
    return explore(cluster, inserts, limits).violations


@pytest.mark.slow
def test_no_schedule_repeats_or_reorders_a_message():
    assert not violations(Listener)
    assert violations(Hasty)
