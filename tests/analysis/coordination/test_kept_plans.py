"""A node whose store was written with other commands in its log, or without a log."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate_as_one
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest
from bloomish.analysis.coordination.order import log_insertion
from bloomish.runtime.node.replica import stored_plan
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec

PROGRAM = """
from bloomish import *
from bloomish import _
k, v = variables("k v")
class Server(Program):
    put, note = channel(to=Address, k=int, v=int), channel(to=Address, k=int)
    value, notes = table(k=Key(int), v=int, durable=True), table(k=int, durable=True)
    assume("copies", value)
    value(k, v) <+- put(_, k, v)
    notes(k) <= note(_, k)
cluster = Cluster(server=Server)
"""


@pytest.fixture
def target(tmp_path):
    path = tmp_path / f"{tmp_path.name}.py"
    path.write_text(PROGRAM)
    return str(path)


def version(deployed):
    return program_version(deployed.deployment.roles[0].program, deployed.externals["server"])


def chosen(saved, newest, target, tmp_path):
    stored = StoredRules("server-0", tmp_path / "server-0.sqlite", saved.program)
    file = SimpleNamespace(spec=TargetSpec(target, True), nodes=["server-0"])
    return stored_plan.with_stored_plan(newest, file, stored).program


@pytest.mark.slow
def test_a_command_that_is_no_longer_ordered_stays_in_the_log(
    target, monkeypatch, tmp_path, caplog
):
    newest, placement = version(coordinate(target).deployed), log_insertion.minimum_cut
    both = ("put", "note")
    monkeypatch.setattr(
        log_insertion, "minimum_cut", lambda *args: replace(placement(*args), entries=both)
    )
    monkeypatch.setattr(log_insertion, "nearest_goal_rule", lambda system, entry, goals: goals[0])
    saved = version(coordinate_as_one(as_deployment(target), PlanRequest()).deployed)
    assert saved.program != newest.program
    assert chosen(newest, saved, target, tmp_path) == saved.program and not caplog.text
    assert chosen(saved, newest, target, tmp_path) == saved.program
    assert "keeps the coordination" in caplog.text and "(Server.note)" in caplog.text


def test_a_new_log_is_taken_with_a_warning(target, tmp_path, caplog):
    saved, newest = version(load(target).cluster), version(coordinate(target).deployed)
    assert chosen(saved, newest, target, tmp_path) == newest.program
    assert "server-0 gets a log" in caplog.text
