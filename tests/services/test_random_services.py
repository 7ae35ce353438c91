"""Random small services keep their promises under all faults, and their plans are never refuted.

pytest --tier campaign tests/services/test_random_services.py     1,500 runs
"""

from itertools import product

import pytest

from bloomish import compile
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.services.coordination_freedom_prover import QUICK, PairQuestion, Prover
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.ir.service_structure import Written
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.world.fault_schedule import format_schedule
from tests.services.programs.traps import Traps
from tests.services.random_services import machine_of, refutations, service, source
from tests.services.simulated import (
    cluster_of,
    fire_without_violations,
    groups_of,
    under_all_faults,
)


def judged_runs(number, runs, kind=""):
    is_as_declared = kind.endswith(("groups", "offline"))  # `cluster_of` frees all that it can
    settings = under_all_faults(
        (groups_of if is_as_declared else cluster_of)(service(number, kind))
    )
    for seed in range(100 * number, 100 * number + runs):
        result = run_seed(settings, seed)
        assert not result.violations, (
            f"{result.violations[0]}\nseed {seed}: {format_schedule(result.schedule)}\n"
            + source(number, kind)
        )
        assert result.services[0].decided
        yield result


def frees_by_brute_force(number, states, kind=""):
    plan, machine = plan_service(compile(cls := service(number, kind))), machine_of(cls)
    assert not refutations(machine, sorted(plan.free), states), source(number, kind)
    assert not refutations(machine.without_escrow_bounds(), sorted(plan.escrow), states), source(
        number, kind
    )
    return len(plan.escrow if kind == "escrow" else plan.free)


@pytest.mark.slow
@pytest.mark.sample("3")
@pytest.mark.parametrize("number", [0, 3, 4])
def test_runs_under_all_faults(number):
    assert len(list(judged_runs(number, 3))) == 3


@pytest.mark.slow
def test_runs_with_escrow():
    assert frees_by_brute_force(1, 12, "escrow")
    assert len(list(judged_runs(1, 3, "escrow"))) == 3


@pytest.mark.slow
@pytest.mark.sample("3")
@pytest.mark.parametrize("number", [3, 14])
def test_runs_with_writes_of_columns(number):
    assert frees_by_brute_force(number, 12, "columns")
    assert len(list(judged_runs(number, 2, "columns"))) == 2


@pytest.mark.slow
@pytest.mark.sample("0-refusals")
@pytest.mark.parametrize(("number", "kind"), [(0, "refusals"), (1, "refusals-groups")])
def test_runs_with_a_guard_and_with_or_refuse(number, kind):
    assert ".or_refuse(" in source(number, kind)
    assert len(list(judged_runs(number, 1, kind))) == 1


@pytest.mark.slow
def test_runs_with_the_word_offline():
    assert "offline=True" in source(1, "offline")
    assert len(list(judged_runs(1, 2, "offline"))) == 2


@pytest.mark.slow
def test_keys_with_a_prefix():
    assert sum(frees_by_brute_force(number, 4, "prefixes") for number in range(3, 9)) > 0


@pytest.mark.slow
@pytest.mark.sample("3-columns")
@pytest.mark.parametrize("kind", ["columns", ""])
@pytest.mark.parametrize("number", range(8))
def test_the_translation_by_key_proves_the_same(number, kind):
    prover, compared = Prover(Written(service(number, kind).ir)), 0
    for asked in product(("stable", "commuting", "independent"), prover.calls, prover.calls):
        machine, goal = prover.violation_formula(question := PairQuestion(*asked))
        if (result := solve(machine.theory, goal, QUICK).result) != "unknown":
            is_proved = prover.is_proved_by_key(question)
            assert is_proved == (result == "unsat"), f"{question}\n{source(number, kind)}"
            compared += 1
    assert compared


@pytest.mark.slow
def test_runs_with_groups():
    assert len(list(judged_runs(1, 3, "groups"))) == 3


@pytest.mark.slow
def test_such_runs_have_snapshots_new_disks_early_answers_and_forgotten_ids():
    rules = "order.installed_1 order.log.wishes_1 accepted_call_1 forgotten_batch_1 passed_batch_1"
    fire_without_violations(cluster_of(Traps), rules, 4)


@pytest.mark.slow
def test_brute_force_never_refutes_free():
    assert sum(frees_by_brute_force(number, 12) for number in range(5)) > 0


@pytest.mark.campaign
@pytest.mark.parametrize("number", range(25))
def test_campaign_with_groups(number):
    assert len(list(judged_runs(number, 10, "groups"))) == 10


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("number", "kind"),
    [(number, "") for number in range(100)]
    + [
        (number, kind)
        for kind in ("escrow", "columns", "prefixes", "refusals", "offline")
        for number in range(25)
    ],
)
def test_campaign(number, kind):
    frees_by_brute_force(number, 500, kind)
    assert len(list(judged_runs(number, 10, kind))) == 10
