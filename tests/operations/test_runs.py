"""The operator is a fault: seeded runs of `runs.py`, and the faults that they must find."""

from collections import Counter
from dataclasses import replace

import pytest

from bloomish import ir
from bloomish.programs.log.interface import ADD, REMOVE
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.node.recovery import view_remedy, view_rules
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.node.replica import log_state, sender_sessions
from bloomish.runtime.node.step import core, durable_delivery, runtime_rules
from bloomish.runtime.operate import restored_state
from tests.operations.__main__ import main
from tests.operations.machines import Machine, Software
from tests.operations.runs import STEPS, Run, play, software
from tests.operations.workloads import WORKLOADS

LOST = "no (answer|acknowledged write|agreement|spreading|backup)"
"""What a run waits for in vain if a write is lost."""
LONG = pytest.mark.campaign


@pytest.mark.slow
@pytest.mark.sample("coordinated-12", "service-9")
@pytest.mark.parametrize(
    ("name", "seeds"),
    [
        ("coordinated", 12),
        ("service", 9),
        ("coordinated", 30),
        ("shared_state", 25),
        ("service", 18),
    ],
)
def test_nothing_is_lost(name: str, seeds: int) -> None:
    happened: Counter[str] = Counter()
    for seed in range(seeds):
        try:
            happened += play(name, seed, STEPS if seed < seeds // 6 else 2)
        except AssertionError as failure:
            raise AssertionError(f"seed {seed}: {failure}") from failure
    everything = {"replace", "add", "remove", "restore", "switch", "crash before a sync", "write"}
    assert everything <= happened.keys()
    assert name != "coordinated" or happened["suspended view"]
    assert happened["learner"] and (name != "service" or happened["snapshot as a file"])


@pytest.mark.slow
def test_a_node_that_finds_its_old_name_in_a_snapshot_holds_no_log_and_can_be_added() -> None:
    run = Run(WORKLOADS["service"](), software("service"), seed=1)
    run.faulty = False
    run.found()
    first, _, last = run._machines()
    run.world.run(1)
    run._retire(last.name)
    last.crash()
    (newcomer := Machine(run.world, last.name, "new disk", "", run.version)).start()
    run._wait("snapshot", lambda: newcomer.up and newcomer.members())
    newcomer.crash()
    run._change(REMOVE, (last.name,), None)
    newcomer.start()
    run.world.run(9)
    assert last.name in newcomer.members() and not first.rows("needed")
    run._catch_up(newcomer)


@pytest.mark.slow
def test_a_single_replica_takes_in_a_machine_with_the_next_version() -> None:
    run = Run(WORKLOADS["coordinated"](), software("coordinated"), seed=1)
    run.faulty = False
    run.found()
    for name in run.software.founders[1:]:
        run._change(REMOVE, (name,), None)
        run.world.all.pop(name).crash()
    newcomer = Machine(run.world, name, "new disk", "", "2")
    newcomer.start()
    run._change(ADD, (name, "new disk"), "new disk")
    first, run.version = run._machines()[0], "2"
    first.crash()
    first.installed = "2"
    first.start()
    run._judge()


@pytest.mark.slow
def test_a_machine_with_the_next_version_follows_the_epochs_while_it_waits() -> None:
    run = Run(WORKLOADS["coordinated"](), software("coordinated"), seed=1)
    run.faulty = False
    run.found()
    first, *others = run._machines()
    newcomer = Machine(run.world, run.software.names[3], "new disk", "", "2")
    newcomer.start()
    run._change(ADD, (newcomer.name, "new disk"), "new disk")
    run._wait("members", newcomer.members)
    for machine in others:
        run._change(REMOVE, (machine.name,), None)
        run.world.all.pop(machine.name).crash()
    first.crash()
    first.installed = run.version = "2"
    first.start()
    run._judge()


@pytest.mark.campaign
def test_nothing_is_lost_in_a_campaign(capsys: pytest.CaptureFixture[str]) -> None:
    with capsys.disabled():
        assert main(["--seeds", "60"]) == 0


def sessions_by_name_alone(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(sender_sessions, "session_of", lambda node, disk, now: node)


def restored_senders_keep_their_sessions(patch: pytest.MonkeyPatch) -> None:
    sessions_by_name_alone(patch)
    patch.setattr(restored_state, "session_of", lambda node, disk, now: node)


def fixed_rosters(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(runtime_rules, "bind_rosters_to_members", lambda program: program)


def tokens_begin_again(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(restored_state, "FENCE", ())


def health_counts_no_votes(patch: pytest.MonkeyPatch) -> None:
    states = log_state.LogStateReader.log_states
    patch.setattr(
        log_state.LogStateReader,
        "log_states",
        lambda self: (replace(s, votes=True) for s in states(self)),
    )


def any_member_may_lead(patch: pytest.MonkeyPatch) -> None:
    """Whoever has the name of a member watches itself, even with another disk."""

    def planted(program: ir.Program) -> ir.Program:
        def unguarded(rule: ir.Rule) -> ir.Rule:
            if not rule.head.endswith("detector.watched"):
                return rule
            return replace(rule, body=tuple(x for x in rule.body if isinstance(x, ir.Atom)))

        return replace(program, rules=tuple(map(unguarded, program.rules)))

    following = runtime_rules.bind_rosters_to_members
    patch.setattr(
        runtime_rules, "bind_rosters_to_members", lambda program: following(planted(program))
    )


def answers_before_the_sync(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(core, "regained_tables", lambda program: frozenset(_durable(program)))


def unwitnessed_answers_before_the_sync(patch: pytest.MonkeyPatch) -> None:
    """Let no member notice that a crash has taken votes."""
    answers_before_the_sync(patch)
    patch.setattr(sender_sessions, "STARTED", "no input")


def messages_wait_for_who_has_left(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(durable_delivery.DurableDelivery, "drop", lambda self, nodes: None)
    if is_engine_built():
        patch.setattr(f"{core.__package__}.native_delivery.NativeDelivery.drop", lambda *_: None)


def no_view_is_suspended(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(view_remedy.SuspendedViews, "for_stored_rows", lambda *_: [])


def views_resume_by_the_clock(patch: pytest.MonkeyPatch) -> None:
    """Let a replica that restarts try a view again at another place of the log than the others."""
    holding = view_rules._suspension_state_rules
    patch.setattr(
        view_rules,
        "_suspension_state_rules",
        lambda graph, needed, brief: holding(graph, (), brief),
    )


OTHER_RULES = (fixed_rosters, any_member_may_lead, views_resume_by_the_clock)


def _durable(program: ir.Program) -> list[str]:
    return [one.name for one in program.collections if one.durable]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plant", "name", "seed", "symptom"),
    [
        pytest.param(sessions_by_name_alone, "coordinated", 0, LOST, marks=LONG),
        pytest.param(restored_senders_keep_their_sessions, "coordinated", 0, LOST, marks=LONG),
        pytest.param(fixed_rosters, "shared_state", 0, LOST, marks=LONG),
        (tokens_begin_again, "shared_state", 2, "fencing token"),
        (health_counts_no_votes, "coordinated", 3, "a member has no vote"),
        (any_member_may_lead, "coordinated", 3, "is no member"),
        pytest.param(answers_before_the_sync, "coordinated", 8, "older copy", marks=LONG),
        pytest.param(unwitnessed_answers_before_the_sync, "coordinated", 20, LOST, marks=LONG),
        (messages_wait_for_who_has_left, "shared_state", 19, "those who have left"),
        (no_view_is_suspended, "coordinated", 2, "total"),
        pytest.param(views_resume_by_the_clock, "coordinated", 126, "no agreement", marks=LONG),
    ],
)
def test_a_fault_that_is_put_back_in_is_found(plant, name, seed, symptom, monkeypatch) -> None:
    """The search begins at a seed that has shown the fault."""
    workload, planted = WORKLOADS[name](), software(name)
    plant(monkeypatch)
    if plant in OTHER_RULES:
        planted = Software(workload.version)
    with pytest.raises((AssertionError, UnrecoverableTick), match=symptom):
        for one in range(seed, seed + 100):
            Run(workload, planted, one).run()
