"""`coordinate` agrees with `check`, and keeps the plans that nodes have without a solver."""

import json
import subprocess
import sys

import pytest

from bloomish import check, coordinate
from bloomish.analysis.load import load_target, missing_coordination
from bloomish.analysis.proofs import prover
from bloomish.cli.main import run
from bloomish.targets.spec import TargetSpec

PROGRAM = """
from bloomish import *
from bloomish import _
k, m, n = variables("k m n")
class Server(Program):
    put = channel(to=Address, k=int, n=int)
    left = output(k=int, n=int)
    {}
cluster = Cluster(server=Server)
"""
LOOKS_SAFE = (
    "rows, gone = table(k=int, n=int{}), table(k=int, n=int); rows(k, n) <= put(_, k, n);"
    "gone(k, n) <= put(_, k, n); rows(k, min_(n)) <- gone(k, n); left(k, n) <= rows(k, n)"
)
LOOKS_UNSAFE = (
    "best = table(k=Key(int), n=int); best <= [(0, 0)]; left(k, n) <= best(k, n);"
    "best(k, max_(n)) <+- put(_, k, n) & best(k, m) & (n > m)"
)


@pytest.fixture
def written(tmp_path):
    def write(rules):
        path = tmp_path / f"{tmp_path.name}.py"
        path.write_text(PROGRAM.format(rules))
        return str(path)

    return write


@pytest.fixture
def no_solver(monkeypatch):
    monkeypatch.setattr(prover, "solve", lambda *args: pytest.fail("the solver was asked"))


def test_a_node_runs_the_log_that_a_missing_proof_asks_for(written):
    target = written(LOOKS_SAFE.format(""))
    made = coordinate(target)
    assert [one.mechanism for one in made.plan.insertions] == ["local order"]
    assert made.after.verdict("left").facts == ("ACCEPTS", "LOGGED")
    assert load_target(TargetSpec(target, True)).cluster.deployment == made.deployed.deployment


def test_stored_rows_get_such_a_log_only_on_request(written, capsys):
    target = written(LOOKS_SAFE.format(", durable=True"))
    assert run(["coordinate", target, "--plan"]) == 1
    assert "`--with paxos`" in " ".join(capsys.readouterr().out.split())
    assert "not proved: left, rows" in missing_coordination(load_target(TargetSpec(target, True)))
    assert coordinate(target, "paxos").plan.insertions


def test_a_proved_program_keeps_its_plan_and_runs_without_a_warning(written, capsys):
    target = written(LOOKS_UNSAFE)
    assert not check(target).status and not missing_coordination(load_target(TargetSpec(target)))
    assert run(["coordinate", target, "--format", "json"]) == 0
    plan = json.loads(capsys.readouterr().out)
    assert plan["needless"] and plan["insertions"] and not plan["not_proved"]


def test_the_plan_names_what_is_not_proved_behind_a_log(capsys):
    assert run(["coordinate", "bloomish.programs.chat:Client", "--plan"]) == 0
    said = capsys.readouterr().out
    assert "join: not proved that" in said and said.endswith("none now; 1 not proved\n")


@pytest.mark.parametrize("name", ["first_come_lock", "state.counter"])
def test_a_program_of_the_library_starts_without_a_solver(name, no_solver, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    for coordinated in (False, True):
        warning = missing_coordination(
            load_target(TargetSpec(f"bloomish.programs.{name}", coordinated))
        )
        assert bool(warning) == (name == "first_come_lock" and not coordinated)


def test_a_plan_with_insertions_needs_no_solver(written, no_solver):
    target = load_target(TargetSpec(written(LOOKS_UNSAFE), True))
    assert not missing_coordination(target)
    assert any(rule.origin for rule in target.programs[0].program.rules)


def test_importing_the_analysis_does_not_import_z3():
    code = "import sys, bloomish, bloomish.analysis.coordinate; sys.exit('z3' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
