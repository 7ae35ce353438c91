"""`sim` notices a log that stops although a majority is connected, and passes one that goes on."""

from dataclasses import replace
from functools import cache

import pytest

from bloomish import Cluster
from bloomish.programs import first_come_lock
from bloomish.runtime.simulation.coordinated.load_with_original import load_with_original
from bloomish.runtime.simulation.random.fault_rates import draw_faults, parse_rates
from bloomish.runtime.simulation.random.lasting_faults import EVERY, NO_PROGRESS, stalls
from bloomish.runtime.simulation.random.multi_seed_report import run_seeds
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME, SimulationSettings
from bloomish.targets.target_spec import TargetSpec
from tests.services.programs.chores import Chores

pytestmark = pytest.mark.slow

three, five = Cluster(chores=Chores * 3), Cluster(chores=Chores * 5)
TARGETS = {
    "timers and tasks": TargetSpec(f"{__name__}:three"),
    "five replicas": TargetSpec(f"{__name__}:five"),
    "groups": TargetSpec("tests.services.programs.ledger:two"),
    "inserted log": TargetSpec(first_come_lock.__name__, coordinate=True),
}


@cache
def settings_of(name, *without):
    """Return settings for a target that lacks the rules of some collections."""
    cluster = load_with_original(TARGETS[name], (), several=3)

    @cache
    def planted(program):
        rules = tuple(rule for rule in program.rules if not rule.head.endswith(without))
        return replace(program, rules=rules)

    if without:
        members = tuple(replace(one, program=planted(one.program)) for one in cluster.members)
        cluster = replace(cluster, members=members)
    return SimulationSettings(cluster, parse_rates("all"))


def trial(settings, seed):
    faults = draw_faults(settings.rates, settings.cluster.nodes, FAULTY_TIME, seed)
    return stalls(settings, seed, tuple(faults))


@pytest.mark.sample("timers and tasks", "groups")
@pytest.mark.parametrize("name", TARGETS)
def test_a_connected_majority_answers(name):
    for seed in range(6):
        assert trial(settings_of(name), seed) == []


@pytest.mark.campaign
@pytest.mark.parametrize("name", TARGETS)
def test_a_connected_majority_answers_for_many_seeds(name, many_seeds):
    for seed in many_seeds:
        assert trial(settings_of(name), seed) == []


@pytest.mark.parametrize(
    ("name", "without"),
    [
        ("timers and tasks", ("unheard_by", "lacks_majority")),
        ("groups", ("unheard_by", "lacks_majority")),
        ("inserted log", ("avoided_replica",)),
    ],
)
def test_a_log_that_ignores_links_in_one_direction_is_caught(name, without):
    settings = settings_of(name, *without)
    seed = next(seed for seed in range(EVERY - 1, 200, EVERY) if trial(settings, seed))
    assert trial(settings_of(name), seed) == []


def test_sim_reports_a_stall_with_its_faults_and_can_replay_it():
    settings = settings_of("inserted log", "avoided_replica")
    settings = replace(settings, rates=parse_rates("partition=1"))
    summary = run_seeds(settings, range(EVERY - 1, 200, EVERY), None)
    (stall,) = summary.last.violations
    assert stall.kind == NO_PROGRESS and "oneway" in summary.report["violations"][0]
    seed = summary.last.seed
    assert run_seeds(settings, [seed], summary.faults).last.violations == (stall,)
    assert not run_seeds(replace(settings, rates=parse_rates("none")), [seed], None).last.violations
