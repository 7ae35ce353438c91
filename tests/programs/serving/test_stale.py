"""No replica answers by the old rows of a stale table for longer than its bound."""

import pytest

from bloomish import ProgramError, Refused, Service, compile, simulate, table
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.programs.services.tracker import Tracker
from bloomish.runtime.node.status.clock_status import ClockJumpDetector
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.services.programs import club
from tests.services.simulated import cluster_of, under_all_faults

CUT = "partition club-2|club-0,club-1 3-60"


@pytest.mark.slow
def test_the_tracker_needs_no_log_for_half_of_its_operations():
    free = {"comment", "close_issue", "reopen", "add_label", "remove_label"}
    plan = plan_service(compile(Tracker))
    assert plan.free == free and len(plan.decisions) == 10


def test_an_answer_that_depends_on_stale_rows_reads_them_fresh():
    assert plan_service(compile(club.Club)).free == {"post", "like"}


def expelled_behind_a_cut(run):
    """Cut off the replica of a member, and expel that member.  Return the member and the time."""
    run.ask("club-0", "admit", "ada")
    run.go(2.9 - run.world.now / SECOND)
    run.go(0.11)
    run.ask("club-0", "expel", "ada", session="operator")
    return run.acting_as("ada"), run.world.now / SECOND


def answered_at(run, ada, name, *arguments):
    """Return the last time at which the replica behind the cut has answered a call at once."""
    last = 0.0
    for _ in range(20):
        call = ada.call("club-2", name, *arguments)
        run.go(0.1)
        if call.exchange.sight is not None and call.exchange.node == "club-2":
            last = call.exchange.sight.moment
    return last


@pytest.mark.slow
@pytest.mark.parametrize("question", [("post", 1, "hi"), ("feed",)], ids=["operation", "query"])
@pytest.mark.parametrize("step", [0, -3600], ids=["steady", "clock set back"])
def test_a_replica_that_is_cut_off_answers_only_within_the_bound(question, step):
    @simulate(club.cluster, seeds=1, schedule=CUT)
    def story(run):
        ada, expelled = expelled_behind_a_cut(run)
        run.world.nodes["club-2"].clock_offset += step * SECOND
        last = answered_at(run, ada, *question)
        assert last < expelled + 1 and (step or last > expelled)

    story()


@pytest.mark.slow
def test_the_judge_notices_an_answer_beyond_the_bound(monkeypatch):
    monkeypatch.setattr(ClockJumpDetector, "watch", lambda *arguments: None)

    @simulate(club.cluster, seeds=1, schedule=CUT)
    def story(run):
        ada, _ = expelled_behind_a_cut(run)
        run.world.nodes["club-2"].clock_offset -= 30 * SECOND
        answered_at(run, ada, "feed")

    with pytest.raises(AssertionError, match="stale rows were too old"):
        story()


def test_a_change_counts_at_once_in_its_session_and_a_new_permission_for_all():
    @simulate(club.cluster, seeds=1, faults="none")
    def story(run):
        ada = run.acting_as("ada")
        for node in run.nodes:
            run.ask("club-0", "admit", "ada", session="operator")
            assert ada.ask(node, "post", 1, "hi", session=None).rows
            ada.ask("club-0", "expel", "ada")
            with pytest.raises(Refused, match="forbidden"):
                ada.ask(node, "post", 2, "again")

    story()


@pytest.mark.slow
@pytest.mark.sample("10")
@pytest.mark.parametrize("seed", range(40))
def test_the_bound_holds_under_all_faults(seed):
    result = run_seed(under_all_faults(cluster_of(club.Club)), seed)
    assert not result.violations and result.services[0].decided


@pytest.mark.parametrize("seconds", [0, 0.5, True, "10", 31 * 86400 + 1])
def test_a_bound_is_a_number_of_seconds(seconds):
    with pytest.raises(ProgramError, match="SRV09"):

        class Wrong(Service):
            members = table(user=str).stale(seconds=seconds)
