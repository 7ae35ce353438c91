"""`coordinate` agrees with `check`, and with `run --coordinate`."""

import json
import subprocess
import sys

import pytest

from bloomish import check, coordinate
from bloomish.analysis.load_with_coordination import load_target, missing_coordination_warning
from bloomish.analysis.proofs import kernel
from bloomish.cli.main import run
from bloomish.targets.target_spec import TargetSpec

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
FINAL = (
    "rows, total = table(k=int, n=int), output(k=int, n=int, final=True);"
    "rows(k, n) <= put(_, k, n); total(k, count()) <= rows(k, _)"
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
    monkeypatch.setattr(kernel, "solve", lambda *args: pytest.fail("the solver was asked"))


@pytest.mark.slow
def test_a_node_runs_the_log_that_a_missing_proof_asks_for(written):
    target = written(LOOKS_SAFE.format(""))
    made = coordinate(target)
    assert [one.mechanism for one in made.plan.insertions] == ["local order"]
    assert made.after.verdict("left").facts == ("ACCEPTS", "LOGGED")
    assert load_target(TargetSpec(target, True)).cluster.deployment == made.deployed.deployment


@pytest.mark.slow
def test_stored_rows_get_such_a_log_too(written):
    made = coordinate(written(LOOKS_SAFE.format(", durable=True")))
    assert made.plan.insertions and not made.after.status


@pytest.mark.slow
def test_a_proved_program_gets_nothing_and_runs_without_a_warning(written, capsys):
    target = written(LOOKS_UNSAFE)
    assert not check(target).status
    assert not any(
        missing_coordination_warning(load_target(TargetSpec(target, c))) for c in (False, True)
    )
    assert run(["coordinate", target, "--format", "json"]) == 0
    plan = json.loads(capsys.readouterr().out)
    assert not (plan["insertions"] or plan["not_proved"])


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    "target", ["bloomish.programs.chat:Client", "tests.programs.micro.unsettled:M25"]
)
def test_a_log_waits_unless_a_proof_drops_the_wait(target):
    made = coordinate(target)
    assert made.plan.insertions[0].waits and not made.after.status


@pytest.mark.slow
def test_all_three_commands_say_what_is_not_proved_behind_a_log(written, capsys, tmp_path):
    target, forced = written(FINAL), ["--with", "paxos"]
    assert run(["coordinate", target, *forced, "-o", str(tmp_path / "out.py")]) == 1
    said = capsys.readouterr().out
    assert "total: not proved" in said and "1 now (1 not proved), and 1 open need" in said
    assert (tmp_path / "out.py").exists()
    assert run(["check", target, "--coordinate", *forced, "--no-explore"]) == 1
    for _planned_and_remembered in range(2):
        loaded = load_target(TargetSpec(target, True, "paxos"))
        assert "these are not proved: total" in missing_coordination_warning(loaded)


TIED = """
from bloomish import *
from bloomish import _
to, who, n = variables("to who n")

class Board(Program):
    peers, score = roster("node"), input(who=str, n=int)
    tell = channel(to=Address, who=str, n=int, durable=True)
    scores, top = table(who=str, n=int), output(place=Key(int), who=str)
    assume("copies", scores)
    tell(to, who, n) <~ score(who, n) & peers(to)
    scores(who, n) <= tell(_, who, n)
    top(index(n), who) <= scores(who, n)

cluster = Cluster(node=Board * 3)
"""


@pytest.mark.slow
def test_a_missing_proof_starts_no_cluster_until_a_line_accepts_it(tmp_path, capfd):
    (target := tmp_path / "tied.py").write_text(TIED)
    assert run(["run", str(target), "--for", "0"]) == 2
    assert "not proved: top\n" in (said := capfd.readouterr().err) and "without_proof(" in said
    target.write_text(TIED.replace("* 3)", '* 3).without_proof("ties do not matter")'))
    assert run(["run", str(target), "--for", "0"]) == 0
    assert "3 nodes ready" in capfd.readouterr().err


@pytest.mark.slow
def test_the_line_accepts_no_open_need(tmp_path, capfd):
    path = tmp_path / "final.py"
    path.write_text(PROGRAM.format(FINAL) + '\ncluster = cluster.without_proof("a trial")\n')
    assert run(["run", str(path), "--with", "paxos", "--for", "0"]) == 2
    assert "open need" in (said := capfd.readouterr().err) and "not proved" not in said


@pytest.mark.slow
def test_a_plan_names_only_collections_of_the_user_as_not_proved(tmp_path, capsys):
    (target := tmp_path / "tied.py").write_text(TIED)
    assert run(["coordinate", f"{target}:cluster", "--plan"]) == 1
    said = capsys.readouterr().out
    assert "\ntop: not proved" in said and said.endswith("2 now (2 not proved)\n")
    warning = missing_coordination_warning(load_target(TargetSpec(f"{target}:cluster", True)))
    assert "these are not proved: scores, top\n" in warning and "\norder." not in said


@pytest.mark.parametrize("name", ["user_names", "state.counter"])
def test_a_second_start_needs_no_solver(name, request):
    target = load_target(TargetSpec(f"bloomish.programs.{name}"))
    warning = missing_coordination_warning(target)
    assert bool(warning) == (name == "user_names")
    request.getfixturevalue("no_solver")
    assert missing_coordination_warning(target) == warning


def test_a_remembered_plan_needs_no_solver(written, request):
    spec = TargetSpec(written(LOOKS_SAFE.format("")), True)
    first = load_target(spec)
    request.getfixturevalue("no_solver")
    again = load_target(spec)
    assert again.cluster.deployment == first.cluster.deployment
    assert not missing_coordination_warning(again)


@pytest.mark.slow
def test_importing_the_analysis_does_not_import_z3():
    code = "import sys, bloomish, bloomish.analysis.coordinate; sys.exit('z3' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@pytest.mark.slow
def test_a_check_imports_neither_the_planner_nor_a_node():
    heavy = ("analysis.coordinate", "runtime.client.client", "runtime.node.step.core")
    code = (
        "import sys, bloomish; bloomish.check('bloomish.programs.kvs')\n"
        f"sys.exit(', '.join(one for one in {heavy} if 'bloomish.' + one in sys.modules) or 0)"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
