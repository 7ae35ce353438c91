"""Simulated nodes fetch what they lack, but only after a join or a lost disk."""

import pytest

from bloomish.cli.main import run
from bloomish.runtime.simulation.random.fault_rates import PRESETS
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

A, B, C = NODES = ("replica-0", "replica-1", "replica-2")
SOURCE = """
from bloomish import *
from bloomish import _

m, n, node, sender = variables("m n node sender")

class Replica(Program):
    replicas = roster("replica")
    bump = input(n=int)
    told = channel(to=Address, sender=Address, n=int, durable={is_durable})
    counts = table(sender=Key(Address), n=Max(int), durable=True)
    told(node, here, n + m) <~ bump(m) & counts(here, n) & replicas(node)
    counts(node, 0) <= replicas(node)
    counts(sender, n) <= told(_, sender, n)
    converged(counts)
    {more}

cluster = Cluster(replica=Replica * 3)
"""


@pytest.fixture
def source_of(tmp_path):
    def write(is_durable=True, more=""):
        file = tmp_path / f"{tmp_path.name}.py"
        file.write_text(SOURCE.format(is_durable=is_durable, more=more))
        return str(file)

    return write


def world_with(source, schedule, evaluator="auto"):
    world = World(
        load_cluster(source), planned=parse_schedule(schedule, NODES), evaluator=evaluator
    )
    world.at(SECOND // 10, world.insert, A, "bump", [(1,)])
    return world


def counts_of(world):
    return [dict(world.rows(node, "counts"))[A] for node in NODES]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("schedule", [f"join {C} 1", f"losedisk {C} 0.5-1"])
def test_an_empty_node_gets_the_earlier_rows_in_the_same_way_with_both_evaluators(
    source_of, schedule
):
    source = source_of()
    worlds = [world_with(source, schedule, evaluator) for evaluator in ("auto", "reference")]
    for world in worlds:
        world.run(3 * SECOND)
        assert counts_of(world) == [1, 1, 1]
    assert worlds[0].trace_hash() == worlds[1].trace_hash()


def test_a_node_that_joins_gets_no_earlier_message(source_of):
    world = world_with(
        source_of(more="heard = table(n=int); heard(n) <= told(_, _, n)"), f"join {C} 1"
    )
    world.run(9 * SECOND)
    assert [world.rows(node, "heard") for node in NODES] == [[(1,)], [(1,)], []]


def test_a_node_that_has_lost_its_disk_holds_its_inputs(source_of):
    world = world_with(source_of(), f"losedisk {A} 0.5-1; partition {A}|{C} 1-5")
    world.at(2 * SECOND, world.insert, A, "bump", [(10,)])
    world.run(4 * SECOND)
    assert counts_of(world) == [1, 1, 1]
    world.run(9 * SECOND)
    assert counts_of(world) == [11, 11, 11]


def test_it_holds_them_until_the_rules_bring_back_a_counter_that_cannot_be_merged(source_of):
    more = (
        "beat = periodic(3.0); "
        "told(node, sender, n) <~ beat(_) & counts(sender, n) & replicas(node); "
        "counts(sender, n) <= told(_, sender, n) & replicas(sender)"
    )
    world = world_with(source_of(False, more), f"losedisk {A} 0.5-1")
    assert not any(table.is_merged for table in world.cluster.sharing[A].tables)
    world.at(2 * SECOND, world.insert, A, "bump", [(10,)])
    world.run(9 * SECOND)
    assert counts_of(world) == [11, 11, 11]


def test_it_also_holds_a_timer_that_counts(source_of):
    more = (
        "beat = periodic(1.0); beats = table(n=int); beats <= beat; "
        "told(node, here, n + 10) <~ beat(_) & counts(here, n) & replicas(node)"
    )
    world = world_with(source_of(more=more), f"losedisk {A} 3.5-4; partition {A}|{B},{C} 4.2-6.5")
    world.run(int(9.9 * SECOND))
    assert counts_of(world) == [31 + 10 * len(world.rows(A, "beats"))] * 3
    assert world.rows(A, "beats")


def test_a_lost_message_still_shows_without_such_a_fault(source_of):
    world = world_with(source_of(is_durable=False), f"drop {A}>{B}#1; restart {B} 1-2")
    world.run(60 * SECOND)
    assert counts_of(world) == [1, 0, 1]


@pytest.mark.slow
def test_joins_and_lost_disks_are_default_faults_of_nodes_that_catch_up(source_of):
    settings = SimulationSettings(load_cluster(source_of()), PRESETS["default"])
    results = [run_seed(settings, seed) for seed in range(20)]
    assert not [violation for result in results for violation in result.violations]
    assert {"join", "losedisk"} <= {fault.kind for result in results for fault in result.schedule}


@pytest.mark.parametrize(
    "more",
    [
        "own = table(n=int, durable=True); own <= bump",
        "wrong = invariant(n=int); wrong(n) <= bump(n) & (n < 0)",
    ],
)
def test_they_are_not_if_a_disk_has_more_or_the_program_promises_more(source_of, more):
    assert not load_cluster(source_of(more=more)).nodes_that_catch_up


@pytest.mark.slow
def test_why_names_the_peer_of_a_fetched_row(source_of, tmp_path, capsys):
    trace = str(tmp_path / "run.jsonl")
    run(
        [
            "sim",
            "--no-coordinate",
            source_of(),
            "--seed",
            "1",
            "--schedule",
            f"join {C} 4",
            "--trace",
            trace,
        ]
    )
    run(["why", f'counts("{A}", _)', "--trace", trace, "--node", C])
    assert "fetched from replica-" in capsys.readouterr().out


GOSSIP = """
from bloomish import *
from bloomish import _

n, node = variables("n node")

class Replica(Program):
    replicas = roster("replica")
    add = input(n=int)
    tell = channel(to=Address, n=int)
    rows = table(n=int, durable=True)
    rows <= add
    tell(node, n) <~ rows(n) & replicas(node) & (node != here)
    rows(n) <= tell(_, n)

cluster = Cluster(replica=Replica * 3)
"""


@pytest.mark.slow
def test_nodes_that_compare_send_no_table_again_but_fetch_a_dropped_row(tmp_path):
    file = tmp_path / f"{tmp_path.name}.py"
    file.write_text(GOSSIP)
    schedule = f"join {C} 1; restart {B} 3-4; partition {A}|{B},{C} 5-6"
    world = World(load_cluster(str(file)), planned=parse_schedule(schedule, NODES))
    world.insert(A, "add", [(n,) for n in range(10_000, 15_000)])
    world.at(55 * SECOND // 10, world.insert, A, "add", [(0,)])
    world.run(2 * SECOND)
    assert len(world.rows(C, "rows")) == 5_000
    sizes = []
    send = world.network.send
    world.network.send = lambda *message: sizes.append(len(message[-1])) or send(*message)
    world.run(9 * SECOND)
    assert [len(world.rows(node, "rows")) for node in NODES] == [5_001] * 3
    assert max(sizes) < 1_000
