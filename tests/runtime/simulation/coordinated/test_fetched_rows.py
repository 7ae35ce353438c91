"""The judge follows a node that fetches rows, and objects to rows that no peer has had."""

import pytest

from bloomish.checks.local_queues import local_queues
from bloomish.runtime.node.catch_up.exchange import CatchUp
from bloomish.runtime.simulation.coordinated.load_with_original import load_with_original
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import PRESETS
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.targets.target_spec import TargetSpec

pytestmark = pytest.mark.slow
A, B, C = NODES = ("replica-0", "replica-1", "replica-2")
SOURCE = """
from bloomish import *
from bloomish import _

n, node, word, words = variables("n node word words")

class Replica(Program):
    replicas = roster("replica")
    add = input(word=str)
    told = channel(to=Address, word=str)
    seen = table(word=str)
    sets = table(words=SetUnion(str))
    told(node, word) <~ add(word) & replicas(node)
    seen(word) <= told(_, word)
    sets({word}) <= told(_, word)
    converged(seen, sets)

cluster = Cluster(replica=Replica * 3)
"""
LOSSES = f"losedisk {C} 0.5-1; losedisk {A} 2-2.5"


@pytest.fixture
def run(tmp_path):
    def judged(schedule):
        file = tmp_path / f"{tmp_path.name}.py"
        file.write_text(SOURCE)
        cluster = load_with_original(TargetSpec(str(file), coordinate=True))
        world = JudgedWorld(cluster, planned=parse_schedule(schedule, NODES))
        for tenths, node, word in ((1, A, "tea"), (2, B, "jam"), (16, C, "ham"), (35, A, "egg")):
            world.at(tenths * SECOND // 10, world.insert, node, "add", [(word,)])
        world.run(4 * SECOND)
        world.heal()
        world.judge_when_quiescent()
        return world

    return judged


@pytest.mark.parametrize("schedule", [LOSSES, f"join {C} 1"])
def test_it_follows_each_node_through_a_fetch(run, schedule):
    world = run(schedule)
    assert not world.violations
    assert any(seen.what == "fetched" for seen in world.shadows[C].observations)
    for node in NODES:
        assert world.shadows[node].follows
        assert len(world.rows(node, "seen")) == 4


@pytest.mark.parametrize("table", ["seen", "sets"])
def test_it_objects_to_a_fetched_row_that_no_peer_has_had(run, monkeypatch, table):
    merge = CatchUp.merge_piece

    def garble(self, is_alone):
        if self.piece.table.name == table:
            self.piece = self.piece._replace(frame=self.piece.frame.replace(b"tea", b"sea"))
        merge(self, is_alone)

    monkeypatch.setattr(CatchUp, "merge_piece", garble)
    first = run(LOSSES).violations[0]
    assert (first.kind, first.node, first.collection) == ("invented:", C, table)
    assert "sea" in first.what and "has not had it at any peer" in first.what


def test_it_objects_to_a_wrong_row_after_a_fetch(run):
    world = run(LOSSES)
    world.nodes[C].evaluator.restore(world.nodes[C]._fresh)
    world.insert(C, "add", [("oil",)])
    world.run(world.now + SECOND)
    assert ("lost:", C) in {(one.kind, one.node) for one in world.violations}


def test_joins_and_lost_disks_are_default_faults_if_the_plan_stores_nothing_else(tmp_path):
    file = tmp_path / f"{tmp_path.name}.py"
    file.write_text(SOURCE)
    cluster = load_with_original(TargetSpec(str(file), coordinate=True))
    assert cluster.original.is_changed
    settings = SimulationSettings(cluster, PRESETS["default"])
    results = [run_seed(settings, seed) for seed in range(40)]
    assert not [violation for result in results for violation in result.violations]
    assert {"join", "losedisk"} <= {fault.kind for result in results for fault in result.schedule}


COUNTER = """
from bloomish import *
from bloomish import _

counts, n, node = variables("counts n node")

class Replica(Program):
    replicas = roster("replica")
    add = input(n=int)
    kept = table(counts=GCounter)
    share = channel(to=Address, counts=GCounter)
    kept <= [((),)]
    kept(counts.increment(here, n)) <+ add(n) & (n > 0) & kept(counts)
    share(node, counts) <~ kept(counts) & replicas(node) & (node != here)
    kept(counts) <= share(_, counts)
    converged(kept)

cluster = Cluster(replica=Replica * 3)
"""


def test_it_follows_a_node_that_fetches_beside_its_queue(tmp_path):
    file = tmp_path / f"{tmp_path.name}.py"
    file.write_text(COUNTER)
    cluster = load_with_original(TargetSpec(str(file), coordinate=True))
    assert local_queues(cluster.members[0].program)
    settings = SimulationSettings(cluster, PRESETS["default"])
    results = [run_seed(settings, seed) for seed in range(20)]
    assert not [violation for result in results for violation in result.violations]
    assert {"join", "losedisk"} <= {fault.kind for result in results for fault in result.schedule}
