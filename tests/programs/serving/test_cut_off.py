"""A replica that is cut off stays useful: it sells after a restart, and refuses bad arguments."""

import pytest

from bloomish import ProgramError, Refused, Service, compile, simulate, table
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.services.reference_machine import Machine
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.services.programs import kiosk
from tests.services.simulated import cluster_of, under_all_faults

pytestmark = pytest.mark.slow
ALONE = "kiosk-2"
CUT = "partition kiosk-2|kiosk-0,kiosk-1 2-60"
DAY = 86_400


def go_to(run, second):
    run.go(second - run.world.now / SECOND)


def hired(run):
    """Hire ada, and go on until the cut begins."""
    run.ask(ALONE, "hire", "ada")
    run.ask(ALONE, "invite", "bo")
    go_to(run, 2.01)
    return run.acting_as("ada")


def skip(run, seconds):
    for node in run.world.nodes.values():
        node.skipped += seconds * SECOND


def answers_alone(run, user, name, *arguments):
    call = user.call(ALONE, name, *arguments)
    run.go(0.05)
    return call.exchange.answer is not None and call.exchange.node == ALONE


def set_clock(seconds):
    def change(node):
        node.clock_offset += seconds * SECOND

    return change


def copy_folder(node):
    node.folder_origin = "copy"


WHILE_DOWN = {
    "nothing": (set_clock(0), True),
    "20 days pass": (set_clock(20 * DAY), True),
    "the bound ends": (set_clock(21 * DAY + 1), False),
    "the clock goes back, but not to before the cut": (set_clock(-DAY), False),
    "the clock goes back to before the cut": (set_clock(-20 * DAY), False),
    "the folder is copied": (copy_folder, False),
}


@pytest.mark.parametrize("event", WHILE_DOWN)
def test_a_bound_survives_a_restart_unless_the_clock_or_the_folder_is_in_doubt(event):
    change, stays_open = WHILE_DOWN[event]

    @simulate(kiosk.cluster, seeds=1, schedule=f"{CUT}\nrestart {ALONE} 4.5-4.7")
    def story(run):
        ada = hired(run)
        skip(run, 10 * DAY)
        go_to(run, 4.3)  # after a pause, a replica turns requests away for two seconds
        assert answers_alone(run, ada, "sell", 1) and answers_alone(run, ada, "treat", "bo", 1)
        go_to(run, 4.6)
        change(run.world.nodes[ALONE])
        go_to(run, 5)
        assert answers_alone(run, ada, "sell", 2) == stays_open
        assert answers_alone(run, ada, "sold") == stays_open
        assert not answers_alone(run, ada, "treat", "bo", 1)  # `guests` has not asked for it
        run.world.nodes[ALONE].clock_offset = 0
        run.world.heal()
        run.quiet()
        assert run.rows("kiosk-0", "sales") == run.rows(ALONE, "sales")
        assert len(run.rows(ALONE, "sales")) == 4

    story()


def test_a_clock_that_has_gone_back_voids_the_bound_for_later_starts_too():
    @simulate(kiosk.cluster, seeds=1, schedule=f"{CUT}\nrestart {ALONE} 3-3.2")
    def story(run):
        ada = hired(run)
        run.world.nodes[ALONE].clock_offset -= SECOND // 5
        go_to(run, 3.5)
        assert not answers_alone(run, ada, "sold")
        run.world.heal()

    story()


def test_the_bound_of_a_month_begins_at_most_a_minute_before_the_cut():
    @simulate(kiosk.cluster, seeds=1, schedule=CUT.replace(" 2-", " 4-"))
    def story(run):
        run.ask(ALONE, "hire", "ada")
        skip(run, DAY)
        go_to(run, 4.01)
        skip(run, kiosk.MONTH - 60)
        go_to(run, 6.3)
        assert answers_alone(run, run.acting_as("ada"), "sold")
        run.world.heal()

    story()


def test_the_plan_says_which_bounds_survive():
    decisions = plan_service(compile(kiosk.Kiosk)).decisions
    assert decisions["sell"].reason.endswith("staff may be 2678400 s old; also after a restart")
    assert "restart" not in decisions["treat"].reason
    with pytest.raises(ProgramError, match="SRV09"):

        class Wrong(Service):
            members = table(user=str).stale(seconds=1, survives_restart="no")


def refusal(call):
    with pytest.raises(Refused) as refused:
        call.result()
    return refused.value.reason, refused.value.status


def test_without_a_majority_the_first_rule_on_arguments_refuses():
    @simulate(kiosk.cluster, seeds=1, schedule=CUT)
    def story(run):
        eve = run.acting_as("eve")
        assert refusal(eve.call(ALONE, "sell", 0)) == ("not staff", 403)
        ada = hired(run)
        ada.call(ALONE, "sell", 0)  # the replica has not noticed the cut yet
        go_to(run, 4)
        _, result, _ = run.outputs(ALONE, "serving.reply")[-1]
        assert result == ("refused", "not positive", (400,))
        for user in (ada, eve):
            for key in ({}, {"idempotency_key": "k"}, {"idempotency_key": "k"}):
                call = user.call(ALONE, "sell", 0, **key)
                assert refusal(call) == ("not positive", 400) and call.exchange.node == ALONE
            assert refusal(user.call(ALONE, "sell", 5)) == ("no whole packs", 409)
        assert run.world.now < 5 * SECOND
        assert not answers_alone(run, eve, "sell", 1)  # the log may know that eve was hired
        assert not answers_alone(run, eve, "treat", "bo", 0)  # the rule on arguments fails
        assert answers_alone(run, eve, "treat", "bo", 5)
        run.world.heal()
        run.quiet()
        assert not run.rows(ALONE, "sales") and not run.rows(ALONE, "serving.unvalidated_request")

    story()


def test_a_replica_that_has_drained_refuses_only_a_call_without_other_attempts():
    @simulate(kiosk.cluster, seeds=1, schedule=CUT)
    def story(run):
        ada = hired(run)
        run.insert(ALONE, "serving.leave", ("soon",))
        go_to(run, 4)
        assert answers_alone(run, ada, "sell", 0)
        keyed = ada.call(ALONE, "sell", 0, idempotency_key="k")
        run.go(0.05)
        assert keyed.exchange.answer is None
        run.world.heal()

    story()


def test_the_judge_notices_a_lone_refusal_that_the_arguments_do_not_explain(monkeypatch):
    monkeypatch.setattr(Machine, "refusal_of_arguments", lambda *arguments: None)

    @simulate(kiosk.cluster, seeds=1, schedule=CUT)
    def story(run):
        ada = hired(run)
        go_to(run, 4)
        refusal(ada.call(ALONE, "sell", 0))
        run.world.heal()

    with pytest.raises(AssertionError, match="its arguments alone give no refusal"):
        story()


@pytest.mark.sample("10")
@pytest.mark.parametrize("seed", range(40))
def test_the_promises_hold_under_all_faults(seed):
    result = run_seed(under_all_faults(cluster_of(kiosk.Kiosk)), seed)
    assert not result.violations and result.services[0].decided
