"""A wrong type of a column is put right before anything is inserted that costs messages."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    channel,
    coordinate,
    input,
    output,
    roster,
    table,
    variables,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import overlapping_inserts
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.fixes import fixable

n, name, to = variables("n name to")


class Scores(Program):
    board = channel(to=Address, name=str, n=int)


class Referee(Scores):
    watchers = roster("watcher")
    played = input(name=str, n=int)
    best = table(name=Key(str), n=Max(int), durable=True)

    best(name, n) <= played(name, n)
    Scores.board(to, name, n) <~ best(name, n) & watchers(to)


class Watcher(Scores):
    top = table(name=Key(str), n=Max(int), durable=True)

    top(name, n) <= Scores.board(_, name, n)


class Reporter(Scores):
    """Hands out each score that it hears of."""

    news = output(name=str, n=int)

    news(name, n) <= Scores.board(_, name, n)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    "target", [Cluster(referee=Referee, watcher=Watcher * 2), fixable.HighScore, fixable.Counted]
)
def test_one_word_of_type_costs_no_messages(target: Cluster | type[Program]) -> None:
    made = coordinate(target, nodes=2)
    (insertion,) = made.plan.insertions
    assert insertion.mechanism == "rewrite"
    assert "=Max(int)` in " in insertion.what
    assert insertion.price.messages == 0
    assert made.after.status == 0
    cluster = cluster_of_target(Target(TargetSpec("rewritten"), (), made.deployed), ())
    limits = ExplorationLimits(states=5_000, duplicates=0)
    assert len(outcomes(explore(cluster, overlapping_inserts(cluster, 1), limits))) == 1


def test_what_a_program_shows_keeps_its_type() -> None:
    made = coordinate(Cluster(referee=Referee, watcher=Reporter))
    assert all(one.mechanism != "rewrite" for one in made.plan.insertions)


def test_a_chosen_mechanism_is_the_only_one() -> None:
    made = coordinate(Cluster(referee=Referee, watcher=Watcher), "seal")
    assert all(one.mechanism != "rewrite" for one in made.plan.insertions)


def test_a_channel_that_only_clients_read_keeps_its_type() -> None:
    class Silent(Scores):
        pass

    made = coordinate(Cluster(referee=Referee, watcher=Silent))
    assert made.before.unguarded
    assert all(one.mechanism != "rewrite" for one in made.plan.insertions)
