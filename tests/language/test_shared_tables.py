"""Which tables can be merged: examples, the near misses, and a generator that attacks the rule."""

import random
import re
from itertools import permutations
from pathlib import Path

import pytest

import bloomish
from bloomish.checks.local_queues import local_queues
from bloomish.checks.own_entries import own_entries
from bloomish.checks.shared_tables import LOGGED, RoleRules
from bloomish.cli.main import run
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.targets.target_spec import TargetSpec

PROGRAM = """
from bloomish import *
from bloomish import _

m, n, node, ns = variables("m n node ns")

class Node(Program):
    peers = roster("node")
    go = input(n=int)
    told = channel(to=Address, n=int, {channel})
    also = channel(to=Address, n=int, {channel})
    share = channel(to=Address, n=int, ns=SetUnion(int))
    passing = scratch(n=int)
    view = scratch(n=int)
    a = table(n=int, m=int, durable=True)
    b = table(n=int, m=int, durable=True)
    sets = table(n=Key(int), ns=SetUnion(int), durable=True)
    keyed = table(n=Key(int), m=int, durable=True)
    places = table(node=Address, durable=True)
    noted = table(n=int)
    shown = output(n=int)
    listed = output(n=int)
    told(node, n) <~ go(n) & peers(node)
    also(node, n) <~ go(n) & peers(node)
    {rules}
"""
COPY = "a(n, 0) <= told(_, n)"
ACKNOWLEDGE = "also(node, n) <~ a(n, _) & peers(node)"
MIRROR = [
    "share(node, n, ns) <~ sets(n, ns) & peers(node) & (node != here)",
    "sets(n, ns) <= share(_, n, ns)",
]


def program_of(rules, is_fifo=False):
    names = {"__name__": "generated"}
    channel = "fifo=True" if is_fifo else "durable=True"
    exec(PROGRAM.format(rules="\n    ".join(rules), channel=channel), names)
    return bloomish.compile(names["Node"]).program


def judged(rules, is_fifo=False):
    return {
        one.name: one for one in RoleRules(program_of(rules, is_fifo), {"node"}, ()).shared(False)
    }


@pytest.mark.parametrize(
    ("table", "obstacle", "rules"),
    [
        ("a", "", [COPY, "listed(count()) <= a(_, _)", "shown(n) <= told(_, n)"]),
        ("a", "", ["passing(n) <= told(_, n) & (n > 0)", "a(n, n + 1) <+ passing(n)"]),
        ("a", "", [COPY, "a(n, 1) <= told(_, n)", "listed(n) <= a(n, 0) & a(n, 1)"]),
        ("sets", "", ["sets(0, {n}) <= told(_, n)", "noted(ns.size()) <+ sets(_, ns)"]),
        ("sets", "", [*MIRROR, "sets(0, {n}) <= go(n)", "listed(ns.size()) <= sets(_, ns)"]),
        ("a", "deletes", [COPY, "a(n, 0) <- also(_, n)"]),
        ("keyed", "conflict", ["keyed(n, 0) <= told(_, n)"]),
        ("places", "more than copy", ["places(node) <= told(node, _)"]),
        ("places", "more than copy", ["places(here) <= told(_, _)"]),
        ("a", "more than copy", ["a(n, m) <= told(_, n) & noted(m)"]),
        ("a", "more than copy", ["a(n, size(peers)) <= told(_, n)"]),
        ("a", "more than copy", ["a(0, count()) <= told(_, _)"]),
        ("a", "together", ["a(n, 0) <+ told(_, n)", "shown(n) <= told(_, n) & notin(a(n, 0))"]),
        ("a", "half", [COPY, "b(n, 0) <= told(_, n)", "noted(n) <+ a(n, _) & notin(b(n, _))"]),
        ("a", "half", [COPY, "a(n, 1) <= told(_, n)", "listed(n) <= a(n, 0) & notin(a(n, 1))"]),
        ("sets", "half", [*MIRROR, "noted(ns.size()) <+ sets(_, ns)"]),
        ("a", "stop a message", [COPY, "noted(n) <= told(_, n)", ACKNOWLEDGE]),
    ],
)  # fmt: skip
def test_each_part_of_the_condition(table, obstacle, rules):
    found = judged(rules)[table].obstacle
    assert obstacle in found and bool(found) == bool(obstacle)


@pytest.mark.parametrize(
    "rules",
    [
        [COPY, "noted(n) <+ a(n, _) & notin(a(n - 1, _))"],
        [COPY, "b(n, 0) <= also(_, n)", "listed(n) <= a(n, _) & notin(b(n, _))"],
    ],
)
def test_the_order_of_fifo_messages_must_not_show(rules):
    assert not judged(rules)["a"].obstacle
    assert "out of order" in judged(rules, is_fifo=True)["a"].obstacle


def test_a_view_may_count_the_rows_of_fifo_messages_but_no_table_may_keep_that_count():
    counts = [COPY, "listed(count()) <= a(_, _)"]
    assert not judged(counts, is_fifo=True)["a"].obstacle
    keeps = [*counts, "noted(n) <+ listed(n)"]
    assert "out of order" in judged(keeps, is_fifo=True)["a"].obstacle


def test_a_table_is_shared_only_if_all_nodes_are_meant_to_hold_it():
    to_one = "told(here, n) <~ go(n)"
    assert not judged([COPY, 'assume("varies", a)'])
    assert not judged([COPY, to_one])
    assert not judged([COPY, "a(n, 1) <= go(n)"])
    assert not judged(["noted(n) <= told(_, n)"])
    assert not judged(["a(n, 1) <= go(n)", "converged(a)"])
    assert [*judged([COPY, to_one, "converged(a)"])] == ["a"]


def test_a_table_is_stranded_unless_the_rules_send_its_rows_again():
    keyed = "keyed(n, 0) <= told(_, n)"
    assert judged([keyed])["keyed"].is_stranded
    assert not judged([keyed, "told(node, n) <~ keyed(n, _) & peers(node)"])["keyed"].is_stranded
    assert not judged([COPY])["a"].is_stranded


def test_a_merge_replaces_only_the_messages_that_have_no_other_effect():
    assert judged(MIRROR)["sets"].mirror == "Node.share"
    assert not judged([*MIRROR, "noted(n) <= share(_, n, _)"])["sets"].mirror
    assert not judged([*MIRROR, "sets(n + 1, ns) <= sets(n, ns) & (n < 3)"])["sets"].mirror
    assert judged([COPY])["a"].kept == {"Node.told"}
    assert not judged([COPY, "shown(n) <= told(_, n)"])["a"].kept


@pytest.mark.slow
def test_the_likes_of_the_readme_can_be_merged_under_the_plan_and_check_says_so(tmp_path, capsys):
    readme = (Path(__file__).parents[2] / "README.md").read_text()
    file = tmp_path / "names.py"
    file.write_text(re.search(r"```python\n(# names.py.*?)```", readme, re.DOTALL)[1])
    program = load_cluster(TargetSpec(str(file), coordinate=True)).members[0].program
    found = {one.name: one.obstacle for one in RoleRules(program, {"replica"}, ()).shared(False)}
    assert found == {"likes": "", "owners": LOGGED}
    run(["check", str(file)])
    assert "\na new or empty node fetches likes\n" in capsys.readouterr().out
    run(["check", str(file), "--why", "owners"])
    assert f"owners is not merged: {LOGGED}" in capsys.readouterr().out
    run(["check", str(file), "--why", "owners", "--no-coordinate"])
    assert "owners cannot be merged: two rows with the same key" in capsys.readouterr().out


# -- own entries

RAISE = "sets(0, {m}) <+ go(_) & sets(0, ns) & (m == ns.size())"
FILTERED = [MIRROR[0], f"{MIRROR[1]} & noted(n)", "converged(sets)"]
SUMMED = "told(node, n + m) <~ go(n) & b(m, _) & peers(node)"
NUMBERED = "told(node, n) <~ go(_) & keyed(0, n) & peers(node)"


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ([*MIRROR, RAISE], {}),
        ([*FILTERED, "sets(0, {n}) <+ go(n)"], {}),
        ([*FILTERED, RAISE], {"sets": True}),
        ([*FILTERED[:2], RAISE], {"sets": False}),
        ([*FILTERED, RAISE, "sets(n, ns) <- go(n) & sets(n, ns)"], {"sets": False}),
        ([COPY, NUMBERED, "keyed(0, n) <+- go(n)"], {}),
        ([COPY, NUMBERED, "keyed(0, n + 1) <+- go(_) & keyed(0, n)"], {"keyed": False}),
        ([COPY, "b(n, 0) <= go(n)", SUMMED], {"b": False}),
        ([COPY, "b(n, 0) <= a(n, _)", SUMMED], {}),
        ([COPY, "keyed(0, n + 1) <+- go(_) & keyed(0, n)"], {}),
    ],
)  # fmt: skip
def test_a_node_has_own_entries_where_it_counts_on_from_what_no_merge_restores(rules, expected):
    role = RoleRules(program_of(rules), {"node"}, ())
    found = own_entries(role, role.shared(is_replicated=False))
    assert {entry.table: entry.may_return for entry in found} == expected


# -- the program as it runs

CLUSTER = """
from bloomish import *
from bloomish import _

n, node, value = variables("n node value")

class Node(Program):
    peers = roster("node")
    go = input(n=int)
    {}

cluster = Cluster(node=Node * 3)
"""
WORDS = ["tell = channel(to=Address, n=int)", "kept = table(n=int)", "kept(n) <= tell(_, n)"]
TO_ALL = "tell(node, n) <~ go(n) & peers(node)"
COUNTER = [
    "tell = channel(to=Address, value=GCounter)",
    "kept = table(value=GCounter)",
    "kept <= [((),)]",
    "kept(value.increment(here, n)) <+ go(n) & kept(value)",
    "tell(node, value) <~ kept(value) & peers(node) & (node != here)",
    "converged(kept)",
    "kept(value) <= tell(_, value)",
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "options", "expected"),
    [
        ([*WORDS, TO_ALL], [], ["a new or empty node fetches kept"]),
        ([*WORDS, TO_ALL], ["--no-coordinate"], []),
        ([*WORDS, TO_ALL, 'assume("forgets", kept)'], [], []),
        ([*WORDS, "kept <= go", f"{TO_ALL} & (node != here)"], [], ["no node fetches kept"]),
        ([*WORDS, "kept <= go", TO_ALL, 'assume("varies", kept)'], [], []),
        (COUNTER, [], ["a new or empty node fetches kept"]),
        (
            [*COUNTER[:-1], f"{COUNTER[-1]} & peers(here)"],
            [],
            ["a node that loses its disk holds its inputs"],
        ),
    ],
)
def test_check_speaks_of_the_program_as_it_runs(tmp_path, capsys, lines, options, expected):
    file = tmp_path / f"{tmp_path.name}.py"
    file.write_text(CLUSTER.format("\n    ".join(lines)))
    run(["check", str(file), *options])
    said = re.findall(r"^(?:a new|no node|a node) [^:\n]*", capsys.readouterr().out, re.MULTILINE)
    assert said == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "is_merged"),
    [([], True), (["late = table(n=int)", "late(value.value()) <+ kept(value)"], False)],
)
def test_a_queue_is_no_obstacle_if_each_message_takes_one_tick(tmp_path, more, is_merged):
    file = tmp_path / f"{tmp_path.name}.py"
    file.write_text(CLUSTER.format("\n    ".join([*COUNTER, *more])))
    program = load_cluster(TargetSpec(str(file), coordinate=True)).members[0].program
    assert local_queues(program)
    (kept,) = RoleRules(program, {"node"}, ()).shared(False)
    assert kept.obstacle == ("" if is_merged else "a protocol writes it")
    assert bool(kept.mirror) == is_merged


# -- the generator

WRITERS = [
    *[COPY] * 4,
    "a(n, 0) <+ told(_, n)",
    "a(n, 1) <= told(_, n) & (n < 2)",
    "a(n, 2) <+ passing(n)",
    "a(n, m) <+ told(_, n) & b(m, _)",
    "a(n, 3) <+ told(_, n) & notin(noted(n))",
    "a(0, count()) <+ told(_, _)",
    "a(n, 4) <= also(_, n)",
]
OTHERS = [
    "passing(n) <= told(_, n)",
    "passing(n) <= also(_, n)",
    "b(n, 0) <= told(_, n)",
    "b(n, 0) <= also(_, n)",
    "b(n, 0) <+ passing(n)",
    "a(n, 0) <- also(_, n)",
    "view(n) <= a(n, _)",
    "view(n) <= b(n, _)",
    "listed(n) <= a(n, _)",
    "listed(count()) <= a(_, _)",
    "listed(n) <= a(n, 0) & notin(a(n, 1))",
    "listed(n) <= a(n, _) & notin(b(n, _))",
    "listed(n) <= b(n, _) & notin(view(n))",
    "noted(n) <+ a(n, _) & notin(b(n, _))",
    "noted(n) <+ view(n) & notin(view(n - 1))",
    "noted(n) <+ a(n, 0) & notin(a(n, 2))",
    "shown(n) <= told(_, n)",
    "shown(n) <= told(_, n) & notin(view(n))",
    "shown(n) <= passing(n) & notin(a(n, _))",
    "shown(n) <= also(_, n) & a(n + 1, _)",
]
MESSAGES = (("told", 1), ("also", 1), ("told", 2))
"""What one sender sends, in this order."""


class Subject:
    """One node of a program, with a way to put rows into `a` that the product has no part in."""

    def __init__(self, rules):
        program = program_of([*rules, "put = input(n=int, m=int)", "a <= put"])
        self._node = make_evaluator(program, node="node-0", rosters={"node": ["node-0"]})
        self._empty = self._node.snapshot()

    def outcome(self, steps):
        """Return all that the outputs have ever shown, and the tables at the end."""
        self._node.restore(self._empty)
        shown = set()
        for name, row in steps:
            self._node.insert(name, [row if name == "put" else ("node-0", row)])
            for _ in range(3):
                tick = self._node.tick()
                for rows in (tick.events, tick.added):
                    shown |= {(output, one) for output in rows for one in rows[output]}
        return frozenset(shown), *(tuple(self._node.contents(name)) for name in ("a", "b", "noted"))


def merge_shows(rules, is_fifo):
    """Return whether one row of a peer leads to an outcome that no order of the messages has."""
    subject = Subject(rules)
    orders = [MESSAGES] if is_fifo else [*permutations(MESSAGES)]
    possible = {subject.outcome(order) for order in orders}
    of_peers = {
        row for order in orders for end in (1, 2, 3) for row in subject.outcome(order[:end])[1]
    }
    return any(
        subject.outcome([*order[:at], ("put", row), *order[at:]]) not in possible
        for order in orders
        for row in sorted(of_peers)
        for at in range(len(order) + 1)
    )


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", range(20))
def test_no_generated_program_can_tell_a_merge_from_some_order_of_its_messages(seed):
    chance = random.Random(seed)
    merged = caught = 0
    for _ in range(150):
        rules = sorted({*chance.sample(WRITERS, chance.randint(1, 2)), *chance.sample(OTHERS, 4)})
        is_fifo = chance.random() < 0.4
        try:
            is_merged = not judged([*rules, "converged(a)"], is_fifo).get("a", ("", "no"))[1]
        except bloomish.BloomishError:
            continue
        shows = merge_shows(rules, is_fifo)
        assert not (is_merged and shows), (rules, is_fifo)
        merged += is_merged
        caught += shows
    assert merged > 10 and caught > 10
