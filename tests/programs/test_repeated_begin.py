"""A client repeats `begin`, while old messages are still on their way: nothing may be torn."""

import pytest

from bloomish.programs.two_phase_commit import Coordinator
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.scripted import Scripted
from tests.programs.test_two_phase_commit_scripts import (
    BOSS,
    PARTICIPANTS,
    ROSTERS,
    A,
    committed,
    decided,
    decisions,
    in_doubt,
    lacking_one_vote,
    let_doubt,
)

ALL_YES = [("t", one, True) for one in PARTICIPANTS]
ALL_ACKS = [("t", one) for one in PARTICIPANTS]


@pytest.mark.parametrize("crashes", [False, True])
@pytest.mark.parametrize("reason", ["vote", "give_up", "silence", "crash"])
def test_an_abort_stands(reason: str, crashes: bool) -> None:
    coordinator = lacking_one_vote()
    if reason == "crash":
        coordinator.restart()
        assert coordinator.hears("vote", ("t", A, True)) == {"decision": decisions(False, A)}
    else:
        assert let_doubt(coordinator, reason).rest() == decided(False)
    if crashes:
        coordinator.restart()
    assert coordinator.hears("begin", ("t",)) == {"result": [("t", False)]}
    assert coordinator.hears("vote", *ALL_YES) == {"decision": decisions(False, *PARTICIPANTS)}


def test_a_lost_transaction_may_commit_if_nobody_was_told_otherwise() -> None:
    coordinator = lacking_one_vote()
    coordinator.restart()
    assert len(coordinator.hears("begin", ("t",))["prepare"]) == len(PARTICIPANTS)
    assert coordinator.hears("vote", *ALL_YES) == decided(True)


@pytest.mark.parametrize("upgraded", [False, True])
def test_a_commit_stands_after_all_have_acknowledged_it(upgraded: bool) -> None:
    old_store = {"committed": [("t",)]}
    coordinator = Scripted(Coordinator, BOSS, ROSTERS, old_store) if upgraded else committed()
    coordinator.hears("ack", *ALL_ACKS)
    coordinator.restart()
    assert coordinator.hears("vote", *ALL_YES) == {}
    assert coordinator.hears("begin", ("t",)) == {"result": [("t", True)]}


def test_only_the_coordinator_that_has_the_vote_decides() -> None:
    assert in_doubt().hears("decision", ("t", False, "coordinator-1")) == {}


@pytest.mark.slow
@pytest.mark.parametrize("program", ["two_phase_commit", "paxos_commit"])
def test_a_client_repeats_itself_while_its_node_restarts(program: str) -> None:
    cluster = load_cluster(f"bloomish.programs.{program}")
    asked, step = cluster.nodes[0], SECOND // 500
    for seed in range(6):
        fall = SECOND // 2 + seed * step
        faults = (NodeFault("restart", asked, fall, fall + step),)
        run = World(cluster, seed, FaultRates(duplicate=0.5), faults)
        for time in (*range(SECOND // 2, SECOND // 2 + 12 * step, 3 * step), 2 * SECOND):
            run.at(time, run.insert, asked, "begin", [("t",)])
        run.run(3 * SECOND)
        told = {*run.outputs(asked, "result")}
        assert len(told) == 1
        assert all({*run.outputs(node, "done")} == told for node in PARTICIPANTS)
