"""Under slow nodes and bursts, outboxes stay bounded and drain, and each message counts once."""

import pytest

from bloomish import simulate
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import InFlightMessages
from bloomish.runtime.simulation.random.fault_rates import draw_faults, parse_rates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, format_schedule, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import load as load_target
from tests.runtime.simulation.coordinated import trials
from tests.runtime.simulation.world.test_durable_channels import COUNTING, counts, load


@pytest.mark.slow
@simulate(COUNTING, coordinate=False, seeds=8, faults="overload,restart=3")
def test_each_event_counts_once_at_each_node(run):
    load(run)
    assert counts(run, "received") == [sum(counts(run, "sent"))] * 3
    assert all(not node.disk["-outbox"] for node in run.world.nodes.values())


@pytest.mark.slow
def test_the_judge_has_no_objection_to_generated_programs(monkeypatch):
    monkeypatch.setattr(trials, "RATES", parse_rates("overload,slow=4,burst=4"))
    found = [trials.outcome(seed) for seed in range(2, 6)]
    assert [one.violations for one in found if one.violations] == []
    assert any(one.kind == "passed" for one in found)


def test_the_faults_can_be_written_and_read():
    faults = tuple(draw_faults(parse_rates("slow=9,burst=9"), ["a"], SECOND, 1))
    assert {fault.kind for fault in faults} == {"slow", "burst"}
    assert parse_schedule(format_schedule(faults), ["a"]) == faults


def violations_after_a_burst():
    cluster = cluster_of_target(load_target(COUNTING))
    faults = parse_schedule("burst node-0 0.1-0.5; slow node-1 0-2", cluster.nodes)
    world = World(cluster, planned=faults, evaluator="reference")
    world.run(SECOND // 5)
    for value in range(20):
        world.insert("node-0", "event", [(value,)])
    world.run(SECOND * 2 // 5)
    assert world.rows("node-0", "sent") == [(0, 0)]
    world.run(SECOND)
    assert world.nodes["node-0"].delivery.backlogs()["node-1"].messages > 2
    world.heal()
    world.run(7 * SECOND)
    return {violation.kind for violation in world.violations}


def test_the_checks_notice_an_unbounded_outbox_and_a_stuck_one(monkeypatch):
    assert violations_after_a_burst() == set()
    with monkeypatch.context() as patch:
        patch.setattr(Core, "read_back_spilled", lambda core, disk: None)
        assert violations_after_a_burst() == {"no recovery"}
    monkeypatch.setattr(InFlightMessages, "is_full", lambda *_: False)
    monkeypatch.setattr("bloomish.runtime.simulation.world.world.SLOW_STEP", SECOND)
    assert violations_after_a_burst() == {"unbounded queue"}
