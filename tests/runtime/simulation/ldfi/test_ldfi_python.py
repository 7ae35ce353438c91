"""Fault injection on Python programs: the program over all nodes does what the nodes do."""

import json
from pathlib import Path
from typing import Any

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    at,
    channel,
    const,
    count,
    here,
    min_,
    roster,
    scratch,
    size,
    sum_,
    table,
    variables,
)
from bloomish.cli import ldfi as verb
from bloomish.cli.main import run
from bloomish.runtime.simulation.ldfi.cluster_to_dedalus import global_program
from bloomish.runtime.simulation.ldfi.compiled_program import compile_program
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.exhaustive_search import try_all_fault_sets
from bloomish.runtime.simulation.ldfi.fault_model import FaultBounds
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import overlapping_inserts

SHARED = Path(__file__).parents[1]
SPREAD = SHARED / "spread.py"


def synchronous(cluster: SimulatedCluster, eot: int) -> list[dict[str, set[tuple[object, ...]]]]:
    """Return what each collection of each node holds at each tick, if messages take one tick."""
    evaluators = {m.node: cluster.make_evaluator(m, 0, "reference") for m in cluster.members}
    for one in overlapping_inserts(cluster, 1):
        if one.collection != "crash":
            evaluators[one.node].insert(one.collection, one.rows)
    history: list[dict[str, set[tuple[object, ...]]]] = [{}]
    for _tick in range(eot):
        sends = []
        held: dict[str, set[tuple[object, ...]]] = {}
        for member in cluster.members:
            evaluator = evaluators[member.node]
            evaluator.tick(0.0)
            evaluator.resend()
            sends += evaluator.sends()
            for collection in member.program.collections:
                rows = {(member.node, *row) for row in evaluator.contents(collection.name)}
                held.setdefault(collection.name, set()).update(rows)
        for to, wire, row in sends:
            if to in evaluators:
                names = {
                    c.wire: c.name
                    for c in cluster.member(to).program.collections
                    if c.kind == "channel"
                }
                evaluators[to].insert(names[wire], [row])
        history.append(held)
    return history


key, node, number, x = variables("key node number x")


# fmt: off
class Changing(Program):
    """Has each kind of rule and of expression that lineage can follow."""

    nodes = roster("node")
    steps = const(key=int, x=int)
    told = channel(to=Address, by=Address, x=int)
    level = table(key=Key(int), x=int)
    heard = table(by=Address, x=int)
    totals = scratch(rows=int, values=int, sum=int, least=int)

    extra = scratch(key=int, x=int)
    rising = scratch(key=int)
    counted = channel(to=Address, rows=int)

    steps <= [(0, 1), (1, -2)]
    at(3, extra) <= [(1, 2), (2, 2)]
    rising(key) <= extra(key, key + 1)
    level <= [(0, 0), (1, 0), (2, 5)]
    level(key, number + x * size(nodes)) <+- level(key, number) & steps(key, x)
    told(node, here, -x) <~ level(0, x) & nodes(node) & (node != here)
    counted(node, count()) <~ level(_, _) & nodes(node)
    heard(node, x) <= told(_, node, x)
    heard(node, x) <- heard(node, x) & told(_, node, number) & (number < x - 2)
    totals(count(), count(x), sum_(x), min_(x)) <= level(key, x)


class Comparing(Program):
    """Compares values that Python orders otherwise, or not at all."""

    values = const(x=Any)
    holds = scratch(sign=str, left=Any, right=Any)

    values <= [
        (None,), (-1,), (2,), (2.5,), ("a",), ("b",), ((2, "a"),), ((2, 3),),
        (frozenset({2, 5}),), (frozenset({3}),),
    ]
    holds("<", key, x) <= values(key) & values(x) & (key < x)
    holds("<=", key, x) <= values(key) & values(x) & (key <= x)
    holds(">", key, x) <= values(key) & values(x) & (key > x)
    holds(">=", key, x) <= values(key) & values(x) & (key >= x)
    holds("as a float", key, key) <= values(key) & (key >= 2.0) & (key <= 2.0)


# fmt: on
changing = Cluster(node=Changing * 2)
comparing = Cluster(node=Comparing)


@pytest.mark.parametrize("name", ["once", "again", "counting", "changing", "comparing"])
def test_the_global_program_is_what_the_nodes_do(name: str) -> None:
    cluster = load_cluster(f"{__file__ if name in globals() else SPREAD}:{name}")
    eot = 6
    program = global_program(cluster, overlapping_inserts(cluster, 1), eot)
    done = run_all_ticks(compile_program(program), FaultBounds(cluster.nodes, eot, 1, 0))
    history = synchronous(cluster, eot)
    compared = 0
    for time in range(1, eot + 1):
        for collection, rows in history[time].items():
            named = [
                one.name
                for one in program.collections
                if one.name in (collection, f"role0.{collection}")
                or one.name.endswith(f".{collection}")
                and one.name.startswith("channel ")
            ]
            if collection != "crash" and named:
                assert set(done.rows(named[0], time)) == rows, (collection, time)
                compared += len(rows)
    assert compared > 50


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("name", "eot", "eff", "crashes", "expected"),
    [
        ("once", 5, 2, 0, "counterexample"),
        ("again", 8, 4, 0, "certified"),
        ("again", 6, 2, 1, "certified"),
        ("counting", 5, 3, 0, None),
        ("counting", 5, 2, 1, None),
    ],
)
def test_search_and_exhaustion_agree(
    name: str, eot: int, eff: int, crashes: int, expected: str | None
) -> None:
    cluster = load_cluster(f"{SPREAD}:{name}")
    bounds = FaultBounds(cluster.nodes, eot, eff, crashes)
    program = global_program(cluster, overlapping_inserts(cluster, 1), eot)
    found = FaultSearch(program, bounds).search()
    assert found.goals
    if expected is not None:
        assert (expected == "counterexample") == (found.counterexample is not None)
    if eff <= 3 and len(cluster.nodes) * eff < 9:
        oracle = try_all_fault_sets(FaultSearch(program, bounds))
        assert (oracle.counterexample is None) == (found.counterexample is None)


def test_the_command_takes_python_programs(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--eot", "6", "--eff", "3", "--format", "json"]
    assert run(["ldfi", f"{SPREAD}:once", *arguments]) == 1
    data = json.loads(capsys.readouterr().out)
    assert data["faults"][0]["fault"] == "loss"
    assert "spread.py" in json.dumps(data["explanation"])


def test_a_program_that_lineage_follows_is_staged_once(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Made-up rows, files and the program over all nodes are computed only once."""
    calls: list[str] = []
    for name in ("load_cluster", "overlapping_inserts", "global_program"):
        inner = getattr(verb, name)

        def counted(*arguments: Any, name: str = name, inner: Any = inner) -> Any:
            calls.append(name)
            return inner(*arguments)

        monkeypatch.setattr(verb, name, counted)
    assert run(["ldfi", f"{SPREAD}:once", "--eot", "4"]) == 0
    assert calls == ["load_cluster", "overlapping_inserts", "global_program"]
    assert "certified" in capsys.readouterr().out


@pytest.mark.parametrize("name", ["shortest_path", "chat"])
def test_nothing_to_judge_by_is_an_error_whether_lineage_follows_or_not(
    name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    target = str(SHARED.parents[2] / "programs" / f"{name}.py")
    assert run(["ldfi", target, "--eot", "4"]) == 2
    assert f"{name}.py: the program does not say what must hold" in capsys.readouterr().err


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("name", "right", "wrong", "bounds"),
    [
        (
            "bully",
            "    heard(who) <= leading(_, who) & higher(who)\n",
            "",
            ["--eot", "10", "--eff", "9", "--crashes", "1"],
        ),
        ("raft", " & notin(voted(mine, _))", "", ["--eot", "8", "--eff", "5"]),
    ],
    ids=["bully: a leader ignores higher nodes", "raft: a node votes twice"],
)
def test_elections_are_certified_and_their_mistakes_found(
    name: str,
    right: str,
    wrong: str,
    bounds: list[str],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    text = (SHARED / "elections.py").read_text()
    assert text.count(right) == 1
    (tmp_path / "wrong.py").write_text(text.replace(right, wrong))
    assert run(["ldfi", f"{SHARED / 'elections.py'}:{name}", *bounds]) == 0
    assert run(["ldfi", f"{tmp_path / 'wrong.py'}:{name}", *bounds]) == 1
    assert "faults:" in capsys.readouterr().out
