"""Every program of the project that gets coordination does what its original could have done."""

import pytest

from bloomish import coordinate
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import sampled
from tests.analysis.coordination.test_helps import check_plan
from tests.programs.decisions import golden, target

OF_THE_PROGRAM = ("invariant violated:", "never came:", "broken promise:", "replicas differ:")
"""Made-up rows may break what a program states, because they ignore what it expects of clients."""


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", sampled((n for n, lines in golden().items() if lines[1:]), 32))
def test_the_judge_has_no_objection(name):
    made = coordinate(target(name), nodes=3)
    check_plan(made)
    is_partial = any("must change all copies" in need.what for need in made.open_needs)
    announced = (*OF_THE_PROGRAM, *["copies differ:"] * is_partial)
    if made.runs:
        cluster = attach_original(
            target(name),
            made.deployed,
            verdicts_of(made),
            TargetSpec(name),
            unwritten=made.plan.unwritten_lines,
        )
        for seed, faults in enumerate(("none", "default,restart=2")):
            found = run_seed(SimulationSettings(cluster, parse_rates(faults), ticks=1_000), seed)
            assert [str(one) for one in found.violations if one.kind not in announced] == []
