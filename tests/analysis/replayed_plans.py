"""Checks each plan that a test makes: its saved steps must give the same rules again."""

import json

import pytest

import bloomish.analysis.coordinate as planning
from bloomish.analysis.coordination.plan.saved_plan import SavedPlan
from bloomish.analysis.coordination.plan_application import apply_plan
from bloomish.analysis.load_with_coordination import plan_to_save
from bloomish.ir.json import to_json
from bloomish.targets.target_spec import TargetSpec


def stored(deployed):
    return [to_json(role.program, spans=False) for role in deployed.deployment.roles]


def check_steps(source, made):
    """Check that the steps of a plan give its rules again, after a trip through JSON."""
    data = plan_to_save(source, made, TargetSpec("any")).as_data()
    saved = SavedPlan.from_data(json.loads(json.dumps(data)))
    assert stored(apply_plan(source, saved)) == stored(made.deployed)
    return saved


@pytest.fixture(autouse=True)
def replayed_plans(monkeypatch):
    plan = planning.coordinate_deployment

    def plan_and_replay(source, request):
        made = plan(source, request)
        if made.plan.insertions:
            check_steps(source, made)
        return made

    monkeypatch.setattr(planning, "coordinate_deployment", plan_and_replay)
