"""Trying all faults tick by tick gives the same results as the lineage-driven search."""

import json
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.runtime.simulation.ldfi.cluster_to_dedalus import global_program
from bloomish.runtime.simulation.ldfi.fault_model import CrashMode, FaultBounds
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch
from bloomish.runtime.simulation.ldfi.fault_sweep import sweep_faults
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.workload import overlapping_inserts

SPREAD = Path(__file__).parents[1] / "spread.py"
PROGRAMS = Path(__file__).parents[4] / "programs"


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("name", ["once", "again", "counting"])
@pytest.mark.parametrize(
    ("eot", "eff", "crashes", "mode"),
    [
        (5, 2, 0, "zombie"),
        (6, 3, 0, "zombie"),
        (5, 2, 1, "zombie"),
        (5, 2, 1, "frozen"),
        (6, 1, 1, "zombie"),
        (6, 1, 1, "frozen"),
    ],
)
def test_it_finds_what_the_lineage_driven_search_finds(
    name: str, eot: int, eff: int, crashes: int, mode: CrashMode
) -> None:
    cluster = load_cluster(f"{SPREAD}:{name}")
    bounds = FaultBounds(cluster.nodes, eot, eff, crashes, mode)
    program = global_program(cluster, overlapping_inserts(cluster, 1), eot)
    by_lineage = FaultSearch(program, bounds).search()
    swept = sweep_faults(cluster, overlapping_inserts(cluster, 1), bounds)
    assert (swept.faults is None) == (by_lineage.counterexample is None)
    if swept.faults is not None:
        assert by_lineage.counterexample is not None
        assert swept.broken


@pytest.mark.slow
def test_the_faults_that_are_told_are_the_least() -> None:
    cluster = load_cluster(f"{SPREAD}:once")
    swept = sweep_faults(
        cluster, overlapping_inserts(cluster, 1), FaultBounds(cluster.nodes, 5, 3, 1)
    )
    assert swept.faults is not None
    assert len(swept.faults) == 1


@pytest.mark.slow
def test_a_node_that_has_crashed_owes_nothing() -> None:
    cluster = load_cluster(f"{SPREAD}:asking")
    inserts = overlapping_inserts(cluster, 1)
    for crashes, breaks in ((1, False), (2, True)):
        swept = sweep_faults(cluster, inserts, FaultBounds(cluster.nodes, 6, 2, crashes))
        assert (swept.faults is not None) == breaks


@pytest.mark.slow
def test_a_limit_stops_and_claims_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--eot", "8", "--eff", "4", "--limit", "5", "--coordinate"]
    assert run(["ldfi", str(PROGRAMS / "user_names.py"), *arguments]) == 3
    assert capsys.readouterr().out.startswith("stopped:")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "eot", "eff", "crashes"),
    [
        ("user_names.py", 7, 3, 0),
        ("register.py", 7, 3, 0),
        ("first_come_lock.py", 7, 2, 0),
    ],
)
def test_coordinated_programs_withstand_every_loss(
    target: str, eot: int, eff: int, crashes: int, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["--eot", str(eot), "--eff", str(eff), "--crashes", str(crashes)]
    status = run(["ldfi", str(PROGRAMS / target), "--coordinate", *arguments, "--format", "json"])
    data = json.loads(capsys.readouterr().out)
    assert (status, data["verdict"]) == (0, "certified")
    assert len(data["warnings"]) == 1 and "kept by one of them" in data["warnings"][0]


@pytest.mark.slow
@pytest.mark.parametrize(("eot", "status"), [(16, 0), (9, 3)])
def test_a_certificate_needs_time_for_every_property(
    eot: int, status: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The second transfer is not covered, but a bank can say so only after the first one."""
    feed = tmp_path / "transfers.jsonl"
    rows = [[number, "bank-0", "alice", "bank-1", "bob", 80] for number in (1, 2)]
    feed.write_text("".join(json.dumps(row) + "\n" for row in rows))
    arguments = ["--eot", str(eot), "--eff", "3", "--crashes", "1"]
    arguments += ["--feed", f"teller-0:transfer={feed}", "--format", "json"]
    assert run(["ldfi", str(PROGRAMS / "bank.py"), "--coordinate", *arguments]) == status
    data = json.loads(capsys.readouterr().out)
    assert data["verdict"] == ("untested" if status else "certified")
    assert data["properties"] == ["overdrawn", "from_nothing"] and data["warnings"] == []
    assert [one["property"] for one in data["untested"]] == ["from_nothing"] * bool(status)


def test_without_coordination_a_loss_breaks_them(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["ldfi", str(PROGRAMS / "user_names.py"), "--eot", "7", "--eff", "2"]) == 1
    out = capsys.readouterr().out
    assert "two_owners" in out
    assert "✗" in out


@pytest.mark.slow
def test_nothing_to_judge_by_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--coordinate", "--eot", "6"]
    assert run(["ldfi", str(PROGRAMS / "concatenation.py"), *arguments]) == 2
    assert "the program does not say what must hold" in capsys.readouterr().err


JUDGED = """
from bloomish import Key, Max, Program, input, scratch, table, variables

x, y = variables("x y")


class Judged(Program):
    start = input(x=int)
    most = table(k=Key(int), x=Max(int))
    pre = scratch(x=int)
    post = scratch({columns})

    most(0, x) <= start(x)
    pre(x) <= start(x)
    post({values}) <= start(x)
"""


@pytest.mark.parametrize(
    ("columns", "values", "eot", "status", "said"),
    [
        ("x=int", "x", 1, 0, ""),
        ("x=int", "x", 2, 3, "NOT TESTED: post, because it never had a row that `pre` had, too"),
        ("x=int", "x + 1", 1, 3, "NOT TESTED: post, because"),
        ("x=int, y=int", "x, x", 1, 2, "`pre` has 1 column, but `post` has 2"),
    ],
)
def test_what_post_does_not_certify_is_told(
    columns: str,
    values: str,
    eot: int,
    status: int,
    said: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = tmp_path / "judged.py"
    path.write_text(JUDGED.format(columns=columns, values=values))
    arguments = ["ldfi", str(path), "--eot", str(eot)]
    assert run(arguments) == status
    captured = capsys.readouterr()
    assert said in captured.out + captured.err
    if status != 2:
        assert run([*arguments, "--format", "json"]) == status
        assert bool(json.loads(capsys.readouterr().out)["untested"]) == bool(said)


OWING = """
from bloomish import *

node, x = variables("node x")


class Wire(Program):
    ask = channel(to=Address, x=int)


class Asking(Wire):
    servers = roster("server")
    wanted = table(x=int)

    wanted <= [({wanted},)]
    Wire.ask(node, x) <~ wanted(x) & servers(node)


class Serving(Wire):
    shares = table(x=int)
    served = eventually(x=int)

    shares(10 // x) <= Wire.ask(_, x)
    served(x) <= shares(x)


cluster = Cluster(client=Asking, server=Serving)
"""


@pytest.mark.parametrize(
    ("wanted", "eff", "crashes", "faults"),
    [
        (5, 2, 0, None),
        (5, 3, 0, ["loss from client-0 to server-0 at 1", "loss from client-0 to server-0 at 2"]),
        (5, 1, 1, ["crash of client-0 at 1"]),
        (0, 1, 0, []),  # the server rejects the row whenever it comes, also in the last tick
    ],
)
def test_what_must_hold_in_the_end_is_judged_in_the_last_tick(
    wanted: int, eff: int, crashes: int, faults: list[str] | None, tmp_path: Path
) -> None:
    path = tmp_path / f"owing_{wanted}.py"
    path.write_text(OWING.format(wanted=wanted))
    cluster = load_cluster(f"{path}:cluster")
    swept = sweep_faults(cluster, [], FaultBounds(cluster.nodes, 3, eff, crashes))
    assert (None if swept.faults is None else sorted(map(str, swept.faults))) == faults
    assert swept.broken == (() if faults is None else ("served is empty at server-0",))
    if faults and not crashes:
        sent = ("client-0", "server-0", "ask", ("server-0", 5), False)
        assert [(one.time, one.sent) for one in swept.ticks] == [(1, (sent,)), (2, (sent,))]
