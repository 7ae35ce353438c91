"""The explorer counts states correctly, names its limits, and loses no outcome by reduction."""

import json
import random
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore.counterexamples import (
    ScheduledTick,
    TickSchedule,
    find_counterexample,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    ExploredOutcome,
    compare_endings,
    count_faults_before,
    outcomes,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.world.simulated_cluster import (
    ClusterMember,
    SimulatedCluster,
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import Insert, overlapping_inserts, random_inserts
from tests.runtime.evaluate.randomprograms import EXTERNALS, NODES, Features, case

SHARED = Path(__file__).parents[1]
PROGRAMS = SHARED.parents[2] / "programs"


def micro(name: str, rows: int = 2, **limits: int) -> tuple[StateSpace, list[ExploredOutcome]]:
    cluster = load_cluster(f"{SHARED / 'micro.py'}:{name}")
    space = explore(cluster, overlapping_inserts(cluster, rows), ExplorationLimits(**limits))  # type: ignore[arg-type]
    return space, outcomes(space)


# ------------------------------------------------------------ micro-programs

ONE = ["Grow", "View", "Live", "Threshold", "PersistentJoin", "LastByTime", "Gossip"]
MANY = [
    "Latched",
    "Final",
    "CountLatched",
    "EphemeralJoin",
    "Register",
    "Entangled",
    "Counter",
    "KeyRace",
]


@pytest.mark.parametrize("name", ONE)
def test_confluent_programs_have_one_outcome(name: str) -> None:
    space, found = micro(name)
    assert len(found) == 1 and not space.bounded and not space.violations


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("name", MANY)
def test_order_sensitive_programs_have_several(name: str) -> None:
    space, found = micro(name)
    assert len(found) > 1 and not space.bounded


def test_a_duplicate_counts_where_it_is_allowed() -> None:
    assert len(micro("Counter", rows=1, duplicates=0)[1]) == 1
    assert len(micro("Counter", rows=1, duplicates=1)[1]) == 2


def test_what_shares_a_tick_is_a_choice() -> None:
    space, _ = micro("TwoAtOnce")
    ((violated, path),) = space.violations.items()
    assert str(violated) == "broken(1, 2) at twoatonce-0"
    assert [len(move.taken) for move in path] == [2]


def test_a_node_that_cannot_go_on_is_named() -> None:
    ((violated, _),) = micro("Stuck")[0].violations.items()
    assert str(violated).startswith("stuck-0 cannot go on: ")
    assert "division by zero" in str(violated)


# ------------------------------------------------------------------ known counts


@pytest.mark.slow
@pytest.mark.parametrize(("name", "managers", "states"), [("three", 3, 288), ("five", 5, 8832)])
def test_two_phase_commit_has_the_states_of_its_specification(
    name: str, managers: int, states: int
) -> None:
    cluster = load_cluster(f"{SHARED / 'two_phase.py'}:{name}")
    inserts = [
        Insert(0, f"manager-{number}", "go", ((what,),))
        for number in range(managers)
        for what in ("prepare", "abort")
    ]
    inserts += [Insert(0, "tm-0", "decide", ((what,),)) for what in ("committed", "aborted")]
    space = explore(cluster, inserts, ExplorationLimits(step="action"))
    assert len(space.states) == states and not space.bounded


def test_a_quorum_has_one_outcome_and_an_overwriting_store_several() -> None:
    for name, most in (("quorum", 1), ("kvs", 20)):
        cluster = load_cluster(str(PROGRAMS / f"{name}.py"))
        found = outcomes(
            explore(cluster, overlapping_inserts(cluster, 1)[:3], ExplorationLimits(duplicates=0))
        )
        assert (len(found) == 1) == (most == 1)


def test_retry_loops_end() -> None:
    """A standing send is repeated until it is confirmed."""
    cluster = load_cluster(f"{SHARED / 'planted.py'}:patient")
    space = explore(cluster, overlapping_inserts(cluster, 1), ExplorationLimits(duplicates=0))
    (outcome,) = outcomes(space)
    assert not space.bounded and outcome.rows("client-0", "done") == ((1,),)


def test_dedalus_programs_are_explored_over_delays() -> None:
    path = str(PROGRAMS / "dedalus" / "broadcast_retry.ded")
    space = explore(load_cluster(path, ("a", "b")), [], ExplorationLimits(duplicates=0))
    (outcome,) = outcomes(space)
    assert not space.bounded
    assert outcome.content  # the copies of the message, wherever and whenever they arrived


def test_crashes_are_explored_when_asked() -> None:
    stand = [Insert(0, f"candidate-{n}", "stand", ((1,),)) for n in (0, 1)]
    for name, crashes, breaks in (
        ("forgetful", 0, False),
        ("forgetful", 1, True),
        ("durable", 1, False),
    ):
        cluster = load_cluster(f"{SHARED / 'planted.py'}:{name}")
        limits = ExplorationLimits(duplicates=0, crashes=crashes, stop_at_violation=True)
        space = explore(cluster, stand, limits)
        assert bool(space.violations) == breaks, name
        assert all("torn" in str(one) for one in space.violations)
    assert {count_faults_before(space, state) for state in range(len(space.states))} == {0, 1}


def test_what_changes_for_ever_belongs_to_no_outcome() -> None:
    space, _ = micro("Circle", rows=1)
    found = compare_endings(space)
    assert found.never_quiescent == {("circle-0", "coin")}
    (outcome,) = found.outcomes
    assert {name for _, name, rows in outcome.content if rows} == {"seen"}


def test_bounds_are_told() -> None:
    space, _ = micro("Grow", rows=8, states=50)
    assert any("50 states" in text for text in space.bounded)
    assert any("takes at most 2" in text for text in space.bounded)


# -------------------------------------------------------------------- reduction

PLAIN = Features(chance=False, failures=False, functions=False, periodic=False, fifo=())


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize(
    ("seed", "losses"),
    [*((seed, 0) for seed in (0, *range(2, 41))), (5466, 1)],  # 1 has too many states
)
def test_reduction_loses_no_outcome(seed: int, losses: int) -> None:
    assert compare_with_all_schedules(seed, losses, PLAIN)


@pytest.mark.slow
@pytest.mark.parametrize("fifo", [("c0",), ("c0", "c1")])
def test_reduction_loses_no_outcome_of_fifo_channels(fifo: tuple[str, ...]) -> None:
    features = replace(PLAIN, fifo=fifo)
    assert sum(compare_with_all_schedules(seed, 0, features) for seed in range(40)) > 30


def compare_with_all_schedules(seed: int, losses: int, features: Features) -> bool:
    """Return False if the program has too many states for that."""
    drawn = case(seed, features)
    members = tuple(ClusterMember(node, drawn.program, EXTERNALS) for node in NODES)
    cluster = SimulatedCluster("random", members, dict(drawn.rosters))
    inserts = random_inserts(cluster, seed, 2, 100)
    chosen = random.Random(seed).sample(inserts, min(3 - losses, len(inserts)))
    spaces = [
        explore(cluster, chosen, ExplorationLimits(2_000, seed % 2, losses=losses, reduce=reduce))
        for reduce in (False, True)
    ]
    if any(space.bounded for space in spaces):
        return False
    full, reduced = (
        {
            tuple((node, name, order_key(rows)) for node, name, rows in one.content)
            for one in outcomes(space)
        }
        for space in spaces
    )
    assert full == reduced
    assert set(map(str, spaces[0].violations)) == set(map(str, spaces[1].violations))
    return True


def test_what_is_repeated_for_another_node_may_end_before_it_comes_again() -> None:
    cluster = load_cluster(f"{SHARED / 'planted.py'}:calling")
    inserts = [Insert(0, "caller-0", name, ((1,),)) for name in ("start", "stop")]
    for reduce in (False, True):
        limits = ExplorationLimits(duplicates=0, reduce=reduce)
        ends = outcomes(explore(cluster, inserts, limits))
        assert any(
            end.rows("caller-0", "answered") and not end.rows("listener-0", "again") for end in ends
        )


def test_reduction_reduces() -> None:
    cluster = load_cluster(str(PROGRAMS / "quorum.py"))
    inserts = [Insert(0, f"voter-{n}", "cast", ((1,),)) for n in range(5)]
    full, reduced = (
        explore(cluster, inserts, ExplorationLimits(duplicates=0, reduce=reduce))
        for reduce in (False, True)
    )
    assert len(reduced.states) < 0.7 * len(full.states)
    assert len(outcomes(full)) == len(outcomes(reduced)) == 1


def test_what_another_node_passes_on_may_come_first() -> None:
    """So the node that waits for nobody else must not go first in every schedule."""
    cluster = load_cluster(f"{SHARED / 'micro.py'}:Relay", ("a", "b", "c"))
    inserts = [Insert(0, node, "spread", ((n,),)) for n, node in enumerate(cluster.nodes[:2])]
    ends = outcomes(explore(cluster, inserts, ExplorationLimits(duplicates=0)))
    for node in cluster.nodes:
        assert {end.rows(node, "first") for end in ends} == {((0, 0),), ((0, 1),)}
        assert {end.rows(node, "heard") for end in ends} == {((0,), (1,))}


# --------------------------------------------------------------------- witnesses


def test_a_schedule_for_one_node_has_all_that_led_to_it() -> None:
    asked = ScheduledTick("b", (("ask", (1,)),), (), ())
    tells = ScheduledTick("b", (), (), (("a", "tell", (1,)),))
    other = ScheduledTick("c", (("ask", (1,)),), (), ())
    hears = ScheduledTick("a", (("tell", (1,)),), (), ())
    schedule = TickSchedule((asked, tells, other, hears), ())
    assert schedule.causal_past("a").ticks == (asked, tells, hears)


def test_a_witness_shows_two_schedules_of_the_same_messages() -> None:
    searched = find_counterexample(load_cluster(f"{SHARED / 'micro.py'}:EphemeralJoin"), ["both"])
    found = searched.witness
    assert found is not None
    assert {one.collection for one in found.differences} == {"both"}

    def taken(ticks: object) -> list[str]:
        return sorted(str(row) for tick in ticks for row in tick.taken)  # type: ignore[attr-defined]

    assert taken(found.first.ticks) == taken(found.second.ticks)


def test_no_witness_says_what_was_explored() -> None:
    searched = find_counterexample(load_cluster(f"{SHARED / 'micro.py'}:PersistentJoin"), ["both"])
    assert searched.witness is None and searched.outcomes == 1 and searched.complete
    assert "inputs" in searched.bounds and searched.states > 10


# ------------------------------------------------------------------ command line


def test_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["explore", f"{SHARED / 'micro.py'}:Grow", "--rows", "2"]) == 0
    assert "1 outcome" in capsys.readouterr().out
    assert run(["explore", f"{SHARED / 'micro.py'}:Register", "--rows", "2"]) == 1
    text = capsys.readouterr().out
    assert "two schedules of the same messages end differently" in text
    assert run(["explore", f"{SHARED / 'micro.py'}:TwoAtOnce", "--rows", "2"]) == 1
    assert "VIOLATED: broken(1, 2)" in capsys.readouterr().out
    arguments = ["explore", str(PROGRAMS / "quorum.py"), "--duplicates", "0", "--format", "json"]
    assert run([*arguments, "--states", "100"]) == 3
    assert json.loads(capsys.readouterr().out)["bounded"] != []


@pytest.mark.slow
def test_nothing_is_claimed_where_no_schedule_came_to_its_end(
    capsys: pytest.CaptureFixture[str],
) -> None:
    arguments = ["explore", str(PROGRAMS / "multipaxos.py"), "--states", "50"]
    assert run([*arguments, "--duplicates", "0"]) == 3
    assert "limit reached: no schedule was followed to its end" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--coordinate", "--nodes", "a,b"], "is a cluster and names its nodes itself: grow-0"),
        (["--protocol"], "--protocol needs --coordinate"),
        (["--trust-verdicts", "--unreduced"], "--unreduced leaves no order out"),
    ],
)
def test_what_the_command_does_not_take(
    arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["explore", f"{SHARED / 'micro.py'}:Grow", *arguments]) == 2
    assert message in capsys.readouterr().err


# ------------------------------------------------------------- durable channels


@pytest.mark.parametrize(("channel", "agree"), [("plain", False), ("durable", True)])
def test_rows_that_are_sent_once_may_never_arrive(channel: str, agree: bool) -> None:
    """A result reaches all nodes, or, without a durable channel, perhaps only some."""
    cluster = load_cluster(f"{SHARED.parent / 'node' / 'scores.py'}:{channel}")
    result = [Insert(0, "node-0", "result", (("ada", 1),))]
    assert len(outcomes(explore(cluster, result, ExplorationLimits()))) == 1
    space = explore(cluster, result, ExplorationLimits(losses=1))
    for before, move in filter(None, space.came_from):
        assert not move.lost or space.states[before].in_flight >> move.taken[0] & 1
    ends = outcomes(space)
    assert (len(ends) == 1) == agree
    assert any(len({end.rows(node, "best") for node in cluster.nodes}) > 1 for end in ends) != agree


def test_a_durable_channel_delivers_each_row_once() -> None:
    cluster = load_cluster(f"{SHARED / 'deliveries.py'}:cluster")
    limits = ExplorationLimits(duplicates=1, crashes=1)
    (end,) = outcomes(explore(cluster, [Insert(0, "node-0", "event", ((1,),))], limits))
    assert {end.rows(node, "received") for node in cluster.nodes} == {((0, 1),)}
