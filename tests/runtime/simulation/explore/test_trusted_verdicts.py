"""Trusting the verdicts leaves out schedules, but no outcome."""

import json
import random
from pathlib import Path

import pytest

from bloomish import check, ir
from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.main import run
from bloomish.ir.python_references import Externals
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.explore.verdict_based_pruning import trusted_collections
from bloomish.runtime.simulation.world.simulated_cluster import (
    ClusterMember,
    SimulatedCluster,
    cluster_of_target,
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import Insert, overlapping_inserts, random_inserts
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.alarms import ROSTERS
from tests.analysis.mutants import NODES, mutant
from tests.isolation import isolated
from tests.runtime.evaluate.randomprograms import EXTERNALS, Features, case

PROGRAMS = Path(__file__).parents[4] / "programs"
PLAIN = Features(chance=False, failures=False, functions=False, periodic=False, fifo=())


def ends(space: StateSpace) -> set[object]:
    return {
        tuple((node, name, order_key(rows)) for node, name, rows in one.content)
        for one in outcomes(space)
    }


def both(
    cluster: SimulatedCluster, program: ir.Program, seed: int
) -> tuple[StateSpace, StateSpace] | None:
    """Return the space without and with trust; None if nothing is trusted or it takes long.

    Trust is tested alone, and together with partial-order reduction.
    """
    believed = trusted_collections(cluster, check(program).modes, alone=True)
    rows = random_inserts(cluster, seed, 2, 100)
    chosen: list[Insert] = random.Random(seed).sample(rows, min(3, len(rows)))
    spaces = []
    for limits in (
        ExplorationLimits(2_000, seed % 2, reduce=False),
        ExplorationLimits(2_000, seed % 2, reduce=seed % 4 > 1, trusted=believed),
    ):
        space = explore(cluster, chosen, limits)
        if space.bounded or not believed:
            return None
        spaces.append(space)
    return spaces[0], spaces[1]


def compare(drawn: list[tuple[ir.Program, SimulatedCluster]]) -> None:
    states = [0, 0]
    compared = 0
    for seed, (program, cluster) in isolated(enumerate(drawn)):
        spaces = both(cluster, program, seed)
        if spaces is None:
            continue
        full, pruned = spaces
        assert ends(full) == ends(pruned), f"seed {seed}"
        assert set(map(str, full.violations)) == set(map(str, pruned.violations)), f"seed {seed}"
        compared += 1
        states[0] += len(full.states)
        states[1] += len(pruned.states)
    assert compared >= len(drawn) // 5
    assert states[1] < 0.8 * states[0]


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [14, pytest.param(100, marks=pytest.mark.campaign)])
def test_random_programs_end_in_the_same_ways(seeds: int) -> None:
    drawn = []
    for seed in range(seeds):
        one = case(seed, PLAIN)
        members = tuple(ClusterMember(node, one.program, EXTERNALS) for node in NODES)
        drawn.append((one.program, SimulatedCluster("random", members, dict(one.rosters))))
    compare(drawn)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [6, pytest.param(200, marks=pytest.mark.campaign)])
def test_changed_programs_end_in_the_same_ways(seeds: int) -> None:
    drawn = []
    for seed in range(seeds):
        program = mutant(seed)
        members = tuple(ClusterMember(node, program, Externals()) for node in NODES)
        drawn.append((program, SimulatedCluster("random", members, ROSTERS)))
    compare(drawn)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "several"), [("quorum", False), ("kvs", True)])
def test_clusters_end_in_the_same_ways(name: str, several: bool) -> None:
    target = str(PROGRAMS / f"{name}.py")
    cluster = load_cluster(target)
    believed = trusted_collections(cluster, check(target).modes, alone=False)
    rows = overlapping_inserts(cluster, 1)
    full, pruned = (
        explore(cluster, rows, ExplorationLimits(duplicates=0, trusted=places))
        for places in (frozenset[tuple[str, str]](), believed)
    )
    assert ends(full) == ends(pruned) and (len(ends(full)) > 1) == several
    assert len(pruned.states) < 0.7 * len(full.states)


def test_rows_that_cannot_be_together_are_not_taken_together() -> None:
    """Whichever comes second is rejected."""
    target = f"{Path(__file__).parents[1] / 'planted.py'}:divider"
    cluster = load_cluster(target)
    rows = [Insert(0, "divider-0", "number", ((key,),)) for key in (3, 7)]
    trusted = frozenset({("divider-0", "number")})
    full, pruned = (
        explore(cluster, rows, ExplorationLimits(duplicates=0, trusted=places))
        for places in (frozenset[tuple[str, str]](), trusted)
    )
    assert ends(full) == ends(pruned) and len(ends(full)) == 2


@pytest.mark.slow
def test_what_is_reached_decides() -> None:
    """Puts overwrite values, but acknowledgements reach only an output that grows."""
    target = str(PROGRAMS / "kvs.py")
    believed = trusted_collections(load_cluster(target), check(target).modes, alone=False)
    assert ("client-0", "ack") in believed or ("client-0", "Kvs.ack") in believed
    assert not any(node == "server-0" and name.endswith("put") for node, name in believed)


@pytest.mark.slow
def test_of_a_coordinated_program_its_own_verdicts_count() -> None:
    """The owner of a name is certain once claims are ordered; after that, order does not matter."""
    plain = str(PROGRAMS / "user_names.py")
    without = trusted_collections(load_cluster(plain), check(plain).modes, alone=False)
    target = load_target(TargetSpec(plain, coordinate=True), "contract")
    cluster = cluster_of_target(target)
    believed = trusted_collections(cluster, check(target).modes, alone=False)
    told = {("client-0", "belongs"), ("client-1", "belongs")}
    assert told <= believed and not told & without
    rows = overlapping_inserts(cluster, 1)
    full, pruned = (
        explore(cluster, rows, ExplorationLimits(duplicates=0, trusted=places))
        for places in (frozenset[tuple[str, str]](), believed)
    )
    assert ends(full) == ends(pruned) and len(ends(full)) > 1


@pytest.mark.slow
def test_the_command_trusts_a_coordinated_program(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["explore", str(PROGRAMS / "user_names.py"), "--coordinate", "--duplicates", "0"]
    assert run([*arguments, "--format", "json"]) == 0
    full = json.loads(capsys.readouterr().out)
    assert run([*arguments, "--trust-verdicts", "--format", "json"]) == 3
    trusting = json.loads(capsys.readouterr().out)
    assert trusting["trusting_verdicts"] is True
    assert trusting["outcomes"] == full["outcomes"]


def test_the_command_claims_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["explore", str(PROGRAMS / "quorum.py"), "--duplicates", "0"]
    assert run(arguments) == 0
    assert "trusting" not in capsys.readouterr().out
    assert run([*arguments, "--trust-verdicts"]) == 3
    assert "trusting verdicts: some schedules were left out" in capsys.readouterr().out
    assert run([*arguments, "--trust-verdicts", "--format", "json"]) == 3
    assert json.loads(capsys.readouterr().out)["trusting_verdicts"] is True
    assert run([*arguments, "--trust-verdicts", "--unreduced"]) == 2


def test_a_row_is_not_trusted_if_it_starts_a_race_at_another_node() -> None:
    cluster = load_cluster(f"{Path(__file__).parents[1] / 'planted.py'}:hasty")
    names = ["Wire.ask", "Wire.ok", "server.seen"]
    names += (f"client.{name}" for name in ("servers", "want", "open", "done", "answered"))
    modes = dict.fromkeys(names, "Grow")
    assert ("client-0", "want") in trusted_collections(cluster, modes, alone=False)
    racing = trusted_collections(cluster, {**modes, "server.seen": "Nondet"}, alone=False)
    assert ("client-0", "want") not in racing and ("client-0", "ok") in racing
