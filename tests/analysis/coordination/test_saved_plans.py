"""A plan is data: it can be saved, reviewed and applied, and holds for one source only."""

import json
import sys
from dataclasses import replace

import pytest

from bloomish import BloomishError, coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.plan_file import read_saved_plan, write_saved_plan
from bloomish.analysis.coordination.plan.saved_plan import deployment_digest
from bloomish.analysis.coordination.plan_application import (
    OtherSource,
    apply_plan,
    replay_steps,
)
from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.main import run
from bloomish.runtime.node.plan_validation import load_validated_target
from bloomish.runtime.operate.export.deployment_files import program_files
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from bloomish.version import __version__
from tests.analysis.replayed_plans import check_steps, stored
from tests.runtime.node.test_one_plan import FREE, LOGGED

pytestmark = pytest.mark.slow


@pytest.fixture
def saved(tmp_path, capsys):
    """Return the file of a program with a saved plan."""
    (file := tmp_path / "names.py").write_text(LOGGED)
    assert run(["coordinate", str(file), "--save-plan"]) == 0
    assert f"the plan is in {tmp_path / 'names.plan.json'}" in capsys.readouterr().out
    return file


def forbid_planning(monkeypatch):
    def fail(*args, **options):
        raise AssertionError("a search or a proof was begun")

    monkeypatch.setattr("bloomish.analysis.coordinate.decide", fail)
    monkeypatch.setattr(
        "bloomish.analysis.verdicts.verdict_selection.VerdictEvidence.__init__", fail
    )
    monkeypatch.setitem(sys.modules, "z3", None)


def test_a_node_applies_a_saved_plan_without_a_search(saved, monkeypatch):
    planned = coordinate(str(saved)).deployed
    lines = saved.with_suffix(".plan.json").read_text().splitlines()
    assert sum('{"do": "order", "role": "registry", "kind": "paxos"' in line for line in lines) == 1
    saved.write_text(f"# A comment changes nothing.\n{LOGGED}")
    forbid_planning(monkeypatch)
    target = load_validated_target(load_target(TargetSpec(str(saved), True)))
    assert stored(target.cluster) == stored(planned) and not target.warnings
    assert b'"do": "order"' in program_files(str(saved))[1]["names.plan.json"]


@pytest.mark.parametrize(
    "edited",
    [FREE, LOGGED.replace("notin(owners(name, _))", "notin(owners(_, owner))")],
    ids=["line", "rule"],
)
def test_a_plan_is_refused_for_another_source(saved, edited, capsys):
    plan = check_steps(as_deployment(str(saved)), coordinate(str(saved)))
    saved.write_text(edited)
    with pytest.raises(OtherSource):
        apply_plan(as_deployment(str(saved)), plan)
    with pytest.raises(BloomishError, match="names.plan.json is outdated.*\n.*--save-plan"):
        load_target(TargetSpec(str(saved), True))
    assert run(["sim", str(saved), "--coordinate", "--seeds", "1"]) != 0
    assert "is outdated" in capsys.readouterr().err


def test_edited_facts_are_not_used_but_the_choices_stay(saved):
    file = saved.with_suffix(".plan.json")
    text = file.read_text().replace('"place": 1', '"place": 2')
    file.write_text(text.replace('"registry": "order"', '"registry": "kept"'))
    target = load_target(TargetSpec(str(saved), True))
    assert "the program is planned again" in target.warnings[0]
    registry = target.cluster.deployment.roles[0].program
    assert any(rule.head == "kept.touched" for rule in registry.rules)


def test_a_node_warns_of_edited_steps_and_runs_the_rules_that_were_saved(saved, caplog):
    spec = TargetSpec(str(saved), True)
    before = load_target(spec).cluster.deployment
    file = saved.with_suffix(".plan.json")
    file.write_text(file.read_text().replace('"place": 1', '"place": 2'))
    assert load_validated_target(load_target(spec)).cluster.deployment == before
    assert "the program is planned again" in caplog.text


@pytest.mark.parametrize("stamp", ['"release": "0.11.0"', '"unknown": ""'])
def test_the_plan_of_another_release_keeps_its_log_and_gets_new_steps(stamp, saved):
    spec, file = TargetSpec(str(saved), True), saved.with_suffix(".plan.json")
    source, plan = as_deployment(str(saved)), read_saved_plan(load(str(saved)), spec)
    fewer = tuple(step for step in plan.steps if step.do != "batching keys")
    result = deployment_digest(replay_steps(source, fewer).deployment)
    choices = replace(plan.choices, logs={"registry": "kept"})
    old = replace(plan, steps=fewer, result=result, choices=choices)
    write_saved_plan(load(str(saved)), spec, old)
    assert steps_of(load_target(spec).cluster) == fewer != plan.steps
    file.write_text(file.read_text().replace(f'"release": "{__version__}"', stamp))
    target = load_target(spec)
    assert "the program is planned again" in target.warnings[0]
    assert any(rule.head == "kept.touched" for rule in target.programs[0].program.rules)


def test_a_damaged_file_is_refused(saved):
    file = saved.with_suffix(".plan.json")
    whole = file.read_text()
    for damage in ('"steps"', '"do"', '"logs"', '"format"', "}"):
        file.write_text(whole.replace(damage, '"other"', 1))
        with pytest.raises(BloomishError, match="names.plan.json (is damaged|cannot be read)"):
            load_target(TargetSpec(str(saved), True))


@pytest.mark.parametrize(
    ("old", "new", "can_roll", "line"),
    [
        (FREE, LOGGED, False, "registry: + the log of registry: stop all nodes while"),
        (LOGGED, FREE, True, "registry: - the log of registry: only a new cluster lacks it"),
        (LOGGED, LOGGED.replace("claims", "seen"), True, None),
    ],
    ids=["added", "removed", "same"],
)
def test_a_review_shows_the_mechanisms_that_change(tmp_path, capsys, old, new, can_roll, line):
    (tmp_path / "old.py").write_text(old)
    (tmp_path / "new.py").write_text(new)
    files = [str(tmp_path / "new.py"), "--against", str(tmp_path / "old.py")]
    run(["check", *files, "--coordinate", "--format", "json"])
    report = json.loads(capsys.readouterr().out)
    assert report["can_roll"] == can_roll, report["mechanisms"]
    assert "order." not in "".join(report["refused"])
    assert line in "\n".join(report["mechanisms"]) if line else not report["mechanisms"]
