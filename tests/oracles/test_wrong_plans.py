"""No oracle can be loosened unnoticed: each must go on objecting to the wrong plans."""

import re
from dataclasses import replace
from pathlib import Path
from typing import get_args

import pytest

from bloomish import coordinate
from bloomish.analysis.audit.required_guarantees import Guarantee
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import make_request, plan_data
from bloomish.analysis.load_with_coordination import verdicts_of
from bloomish.runtime.simulation import coordinated as judging
from bloomish.runtime.simulation.coordinated.liveness_checks import needless_waits
from bloomish.runtime.simulation.coordinated.load_with_original import attach_original
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.rehearsal.laws import LawName
from bloomish.runtime.simulation.rehearsal.rehearse import rehearse
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.audit.deletions import open_needs
from tests.analysis.audit.programs import cluster
from tests.oracles.wrong_plans import FOUND, PLANTED, PlannedAs, without_coordination
from tests.runtime.simulation.coordinated.test_guarantees import OPEN_NEEDS
from tests.runtime.simulation.coordinated.test_judge import FAULTS
from tests.runtime.simulation.rehearsal.test_laws import HARMFUL

WRONG = PLANTED | FOUND


class Trial:
    """Shows a plan to the oracles.  The method of each returns the kinds of its objections."""

    def __init__(self, wrong):
        self._wrong, self._original = wrong, cluster(wrong.program)
        self._made = coordinate(self._original, wrong.mechanism)
        self._deployed = self._made.deployed

    def spoil(self):
        if isinstance(self._wrong.spoil, PlannedAs):
            misread = self._wrong.program.replace(*self._wrong.spoil)
            self._deployed = coordinate(cluster(misread), self._wrong.mechanism).deployed
            return
        is_bare = self._wrong.spoil is without_coordination
        self._deployed = self._original.compile() if is_bare else self._wrong.spoil(self._deployed)

    def audit(self):
        request = make_request(self._wrong.mechanism, "paxos", 1)
        plan = plan_data(as_deployment(self._original).deployment, self._made, request)
        if self._deployed is not self._made.deployed:
            plan = replace(plan, coordinated=self._deployed.deployment, verdicts={})
        return {need.guarantee for need in open_needs(plan)}

    def rehearsal(self):
        found = rehearse(
            as_deployment(self._original), self._deployed, self._made.plan.unwritten_lines
        )
        return {found.difference.law} if found.difference else set()

    def judge(self):
        world = self.run()
        waits = {wait.kind for wait, lines in needless_waits(world.cluster) if not lines}
        return waits | {violation.kind for violation in world.violations}

    def run(self):
        wrong, made = self._wrong, self._made
        spec = TargetSpec("wrong", coordinate=True, mechanism=wrong.mechanism)
        nodes = attach_original(
            self._original, self._deployed, verdicts_of(made), spec, (), made.plan.unwritten_lines
        )
        faults = parse_schedule(wrong.faults, nodes.nodes)
        world = JudgedWorld(nodes, 0, parse_rates(wrong.rates or "none"), faults)
        for second, node, collection, row in wrong.inserts:
            world.at(round(second * SECOND), world.insert, node, collection, [row])
        world.run(3 * SECOND, ticks=5_000)
        world.heal()
        world.run(4 * SECOND, ticks=5_000)
        world.judge_when_quiescent()
        return world


@pytest.mark.slow
@pytest.mark.parametrize("name", WRONG)
def test_an_oracle_objects(name):
    wrong = WRONG[name]
    trial = Trial(wrong)
    if wrong.spoil:
        assert not getattr(trial, wrong.oracle)(), "the oracle objects to the right plan, too"
        trial.spoil()
    if wrong.harm:
        node, collection, rows = wrong.harm
        assert sorted(trial.run().rows(node, collection)) == rows, "the plan is right now"
    if wrong.oracle is None:
        assert not trial.audit() | trial.rehearsal() | trial.judge(), "name the oracle in the case"
        pytest.xfail("the plan does harm, but no oracle objects")
    assert wrong.objection in getattr(trial, wrong.oracle)()


def test_each_kind_of_objection_has_a_wrong_plan():
    def planted_for(oracle):
        return {one.objection for one in WRONG.values() if one.oracle == oracle}

    sources = "".join(path.read_text() for path in Path(judging.__file__).parent.rglob("*.py"))
    of_the_judge = {kind for _, _, kind, _ in FAULTS.values()}
    of_the_judge |= {words.partition(":")[0] + ":" for _, words, _ in OPEN_NEEDS.values()}
    assert planted_for("judge") | of_the_judge == set(re.findall(r'"([a-z][a-z ]+:)"', sources))
    laws = planted_for("rehearsal") | {law for law, *_ in HARMFUL.values()}
    assert laws == set(get_args(LawName))
    assert planted_for("audit") == set(get_args(Guarantee)) - {"audit"}
