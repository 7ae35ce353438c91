"""Each law of the rehearsal objects to a harmful plan, and to no right one.

A harmful plan is a second program here, so that no repair of the planner can take a case away.
"""

import ast
import importlib
import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.cli import coordinate as coordinate_command
from bloomish.cli.main import run
from bloomish.ir.limits import tick_limit
from bloomish.runtime.simulation import plan_rehearsal
from bloomish.runtime.simulation import rehearsal as package
from bloomish.runtime.simulation.rehearsal.rehearse import rehearse
from bloomish.runtime.simulation.world import work_limit
from tests.ordinary.composition import composed
from tests.ordinary.test_batches import NAMES
from tests.runtime.simulation.coordinated.planted import in_collections, in_rules

SOURCE = """\
from bloomish import *
item, items, n, node, request, who = variables("item items n node request who")
class Wire(Program):
    put = channel(to=Address, item=str, n=int)
    copy = channel(to=Address, item=str, n=int)
    get = channel(to=Address, who=Address, request=str)
    reply = channel(to=Address, request=str, n=int)
    stores = roster("store")
    first = scratch(node=Address)
    first(min_(node)) <= stores(node)
class Client(Wire):
    {client}
class Store(Wire):
    {store}
cluster = Cluster(client=Client, store=Store * 2)
"""
TELLS = "add = input(item=str, n=int); Wire.put(node, item, n) <~ add(item, n) & Wire.first(node)"
LISTS = (
    "add = input(items=list[str]); "
    "Wire.put(node, item, n) <~ add(items) & each(item, items, position=n) & Wire.first(node)"
)
ASKS = (
    f"{TELLS}; ask = input(request=str); answer = output(request=str, n=int); "
    "Wire.get(node, here, request) <~ ask(request) & Wire.first(node); "
    "answer(request, n) <= Wire.reply(_, request, n)"
)
BOTH = f"{TELLS}; Wire.copy('store-1', item, n) <~ add(item, n)"
ROWS = "rows = table(item=str, n=int); "
KEEPS = ROWS + "rows(item, n) <= Wire.put(_, item, n)"
ANSWERS = f"{KEEPS}; Wire.reply(who, request, 1) <~ Wire.get(_, who, request)"
ENDS = "; end = input(done=bool); assume('ends', end)"
WAITS = (
    f"{KEEPS}{ENDS}; held = table(who=Address, request=str); "
    "held(who, request) <= Wire.get(_, who, request); "
    "Wire.reply(who, request, 1) <~ held(who, request) & end(_)"
)
TOTAL = f"{KEEPS}; total = output(n=int, final=True); total(count()) <= rows(_, _)"
WAITING_TOTAL = "; over = table(done=bool); over <= end; total = output(n=int, final=True); "
TOGETHER = f"{BOTH}; assume('together', Wire.put, Wire.copy)"
CHARGES = ROWS + "rows(item, n) <= Wire.copy(_, item, n){}; rows(item, n) <= Wire.put(_, item, n)"
CREDITS = "left = table(k=Key(int), n=int); left <= [(0, 9)]; left(0, n - 1) <+- left(0, n) & {}"
REPLACES = ROWS + "rows(item, n) <+ {0}(_, item, n); rows(item, n) <- rows(item, n) & {0}(_, _, _)"
COUNTS = "sizes = table(n=int); sizes(count()) <+ {}(_, _, _)"
IN_TURNS = (
    "waiting = table(to=Address, item=str, n=int); turn = scratch(to=Address, item=str, n=int); "
    "least = scratch(n=int); waiting <+ Wire.put; least(min_(n)) <= waiting(_, _, n); "
    "turn(node, item, n) <= waiting(node, item, n) & least(n); waiting <- turn; "
)


def deployment(client, store):
    lines = (part.replace("; ", "\n    ") for part in (client, store))
    names = {"__name__": "rehearsed"}
    text = SOURCE.format(client=next(lines), store=next(lines))
    exec(compile(text, "rehearsed.py", "exec"), names)
    return as_deployment(names["cluster"])


def durable(client, store):
    """Return a deployment that keeps the law `lost once`."""
    change = in_collections(lambda one: replace(one, durable=True) if one.wire else one)
    return change(deployment(client, store))


HARMFUL = {
    "a write is missing": ("calm", 1, (TELLS, KEEPS), (TELLS, f"{KEEPS} & (n < 2)")),
    "a list keeps one member": (
        "calm",
        1,
        (LISTS, REPLACES.format("Wire.put")),
        (LISTS, IN_TURNS + REPLACES.format("turn")),
    ),
    "a count sees single rows": (
        "calm",
        1,
        (LISTS, COUNTS.format("Wire.put")),
        (LISTS, IN_TURNS + COUNTS.format("turn")),
    ),
    "a transaction aborts for no reason": (
        "abort",
        1,
        (TOGETHER, CHARGES.format("")),
        (TOGETHER, CHARGES.format(" & (n < 0)") + " & (n < 0)"),
    ),
    "an optional effect aborts a transaction": (
        "abort",
        1,
        (TOGETHER, CHARGES.format(" & (n < 2)") + "; assume('optional', rows)"),
        (TOGETHER, CHARGES.format(" & (n < 2)") + " & (n < 2)"),
    ),
    "a read waits for an end": ("answered", 2, (ASKS, ANSWERS), (ASKS, WAITS)),
    "a final total is short": (
        "ended",
        4,
        (TELLS, TOTAL),
        (TELLS, KEEPS + ENDS + WAITING_TOTAL + "total(count()) <= rows(_, 1) & over(_)"),
    ),
    "a store asks its peer": (
        "cut off",
        1,
        (TELLS, f"{KEEPS}; Wire.copy('store-1', item, n) <~ Wire.put(_, item, n)"),
        (
            TELLS,
            ROWS + "Wire.copy('store-1', item, n) <~ Wire.put(_, item, n); "
            "back = channel(to=Address, item=str, n=int); rows(item, n) <= back(_, item, n); "
            "back('store-0', item, n) <~ Wire.copy(_, item, n)",
        ),
    ),
}
HARMLESS = {
    "two debits take turns": (
        (LISTS, CREDITS.format("Wire.put(_, _, _)")),
        (LISTS, IN_TURNS + CREDITS.format("turn(_, _, _)")),
    ),
    "a refused part aborts the other": (
        (TOGETHER, CHARGES.format(" & (n < 2)") + "; assume('decides', rows)"),
        (TOGETHER, CHARGES.format(" & (n < 2)") + " & (n < 2)"),
    ),
    "a final total waits": (
        (TELLS, TOTAL),
        (TELLS, KEEPS + ENDS + WAITING_TOTAL + "total(count()) <= rows(_, _) & over(_)"),
    ),
    "a read waits for a declared end": ((ASKS, ANSWERS + ENDS), (ASKS, WAITS)),
}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("name", HARMFUL)
def test_a_harmful_plan_breaks_its_law_in_few_steps(name):
    law, most, before, after = HARMFUL[name]
    difference = rehearse(deployment(*before), durable(*after)).difference
    assert difference.law == law and difference.expected != difference.found
    assert len(difference.script) <= most + (law == "ended")


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", HARMLESS)
def test_a_harmless_plan_breaks_none(name):
    before, after = HARMLESS[name]
    found = rehearse(deployment(*before), durable(*after))
    assert found.difference is None and found.compared_steps


def test_a_row_that_is_sent_only_once_breaks_the_last_law():
    assert rehearse(durable(TELLS, KEEPS), deployment(TELLS, KEEPS)).difference.law == "lost once"


@pytest.mark.slow
def test_a_part_for_a_node_that_does_not_read_it_may_abort():
    made = coordinate("bloomish.programs.bank")
    found = rehearse(as_deployment("bloomish.programs.bank"), made.deployed)
    assert found.difference is None and found.compared_steps


def test_a_rehearsal_that_compares_nothing_says_so():
    store = "rows = table(n=int); rows(tick_number()) <= Wire.put(_, _, _)"
    found = rehearse(deployment(TELLS, store), durable(TELLS, store))
    assert found.why_not and not found.compared_steps and found.difference is None


HUGE_JOIN = (
    "many = const(n=int); many <= list(range(1_000)); x, y, z = variables('x y z'); "
    f"{KEEPS} & many(x) & many(y) & many(z) & (x + y == -n * n - z - 1)"
)
SPINS = """\
from bloomish import *
n, name, node = variables("n name node")
@function
def spin(n: int) -> int:
    while True:
        try:
            n += 1
        except Exception:
            pass
class First(Program):
    put = input(name=str, n=int)
    first = table(name=Key(str), n=int)
    first(name, spin(n)) <+ put(name, n) & notin(first(name, _))
cluster = Cluster(node=First)
"""


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_a_huge_join_makes_the_rehearsal_give_up(evaluator, monkeypatch):
    monkeypatch.setenv("BLOOMISH_EVALUATOR", evaluator)
    monkeypatch.setattr(work_limit, "JOIN_CHECKS", 0)
    with tick_limit(100_000):
        found = rehearse(deployment(TELLS, HUGE_JOIN), durable(TELLS, HUGE_JOIN))
    assert found.has_failed and found.gave_up
    assert found.why_not.startswith("a join visits too many rows when client-0 receives add(")


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    ["(s + s) <= texts(s)", "(s + s) <+ texts(s)", '(s + t) <+ texts(s) & each(t, ("a", "b"))'],
)
def test_check_survives_a_doubling_recursion_with_little_memory(rule, tmp_path):
    (file := tmp_path / "doubles.py").write_text(
        "from bloomish import *\n"
        's, t = variables("s t")\n'
        "class Doubles(Program):\n"
        "    add = input(s=str)\n"
        "    texts = table(s=str, durable=True)\n"
        "    texts <= add\n"
        f"    texts{rule}\n"
    )
    command = ["prlimit", f"--as={2**30}", sys.executable, "-m", "bloomish", "check", file]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0 and done.stdout.startswith("1 verdict"), done.stderr


@pytest.mark.slow
def test_an_endless_function_stops_a_new_cluster_until_it_is_accepted(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr(work_limit, "LINES", 1_000)
    (file := tmp_path / "spins.py").write_text(SPINS)
    assert run(["run", str(file), "--in-memory", "--for", "0.1"]) == 2
    text = capsys.readouterr().err
    assert "REHEARSAL GAVE UP: a function runs" in text and "node-0 receives put(" in text
    assert 'write `Cluster(...).without_proof("the reason")`' in text
    assert run(["coordinate", str(file), "--format", "json"]) == 1
    assert json.loads(capsys.readouterr().out)["rehearsal"]["gave_up"]
    (file := tmp_path / "accepted.py").write_text(SPINS.rstrip() + '.without_proof("it spins")')
    assert run(["run", str(file), "--in-memory", "--for", "0.1"]) == 0


@pytest.mark.slow
@pytest.mark.sample("classic.sharded_bank", "first.auction", "timers.drones", "first.meters")
@pytest.mark.parametrize("name", NAMES)
def test_no_ordinary_plan_raises_an_alarm(name):
    cluster = importlib.import_module(f"tests.ordinary.{name}").cluster
    made = coordinate(cluster)
    found = rehearse(as_deployment(cluster), made.deployed, made.plan.unwritten_lines)
    assert found is None or (found.difference is None and found.compared_steps)


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [False, True], ids=["own roles", "shared roles"])
def test_a_fault_in_any_feature_of_a_program_is_found(is_shared):
    cluster = composed(["third.shift_swap", "timers.departures", "third.library_loans"], is_shared)
    made = coordinate(cluster)

    def rehearsed(after):
        return rehearse(as_deployment(cluster), after, made.plan.unwritten_lines)

    right = rehearsed(made.deployed)
    assert right.difference is None and right.compared_steps
    for head in ("shift_swap.board", "departures.followers", "library_loans.lent"):
        spoil = in_rules(lambda rule, head=head: None if rule.head == head else rule)
        found = rehearsed(spoil(made.deployed)).difference
        assert found.place.name.partition(".")[0] == head.partition(".")[0]


@pytest.mark.slow
def test_components_that_share_a_role_are_rehearsed_together():
    client = f"{TELLS}; note = input(item=str, n=int); "
    client += "Wire.copy(node, item, n) <~ note(item, n) & Wire.first(node)"
    store = f"{KEEPS}; notes = table(item=str, n=int); notes(item, n) <= Wire.copy(_, item, n)"
    disturbed = f"{store}; rows(item, n) <- rows(item, n) & Wire.copy(_, _, _)"
    found = rehearse(deployment(client, store), durable(client, disturbed)).difference
    assert [step.collection for step in found.script] == ["add", "note"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "words"),
    [
        (coordinate_command, ["coordinate", "--plan"]),
        (plan_rehearsal, ["sim", "--coordinate", "--seeds=1"]),
    ],
    ids=["coordinate", "sim"],
)
def test_a_difference_fails_the_command_and_shows_its_inserts(module, words, monkeypatch, capsys):
    command = [*words, "bloomish.programs.kvs"]
    assert run([*command, "--format", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["rehearsal"]["compared_steps"] > 20
    _, _, before, after = HARMFUL["a write is missing"]
    monkeypatch.setattr(
        module, "cached_rehearsal", lambda *_: rehearse(deployment(*before), durable(*after))
    )
    assert run(command) == 1
    text = capsys.readouterr().out
    assert "REHEARSAL FAILED" in text and "1. client-0 receives add(" in text
    assert "store-0 lacks rows(" in text
    assert run([*command, "--format", "json"]) == 1
    data = json.loads(capsys.readouterr().out)
    assert data["status"] == 1 and data["rehearsal"]["difference"]["law"] == "calm"


@pytest.mark.slow
def test_a_difference_stops_a_new_cluster_until_it_is_accepted(tmp_path, monkeypatch, capsys):
    _, _, before, after = HARMFUL["a write is missing"]
    monkeypatch.setattr(
        plan_rehearsal,
        "cached_rehearsal",
        lambda *_: rehearse(deployment(*before), durable(*after)),
    )
    (file := tmp_path / "store.py").write_text("from bloomish.programs.kvs import cluster\n")
    command = ["run", str(file), "--in-memory", "--for", "0.1"]
    assert run(command) == 2
    assert "needs a plan that passes its rehearsal\nREHEARSAL FAILED" in capsys.readouterr().err
    (file := tmp_path / "accepted.py").write_text(
        "from bloomish.programs import kvs\ncluster = kvs.cluster.without_proof('tested')\n"
    )
    assert run([command[0], str(file), *command[2:]]) == 0


def test_the_rehearsal_imports_no_planner_audit_or_judge():
    trees = (ast.parse(file.read_text()) for file in Path(package.__file__).parent.glob("*.py"))
    imported = [
        one.module for tree in trees for one in ast.walk(tree) if isinstance(one, ast.ImportFrom)
    ]
    assert imported and not [name for name in imported if "coordinat" in name or "audit" in name]
