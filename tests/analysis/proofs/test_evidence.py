"""Programs that only look safe are flagged, and each verdict says what it rests on."""

import json
import os
import subprocess
import sys
from dataclasses import replace

import pytest

from bloomish import check, coordinate
from bloomish.analysis import check as prove
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.logic import solver
from bloomish.analysis.proofs.kernel import Fact
from bloomish.analysis.proofs.prover import Prover
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report.text_report import render
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs import safe
from tests.analysis.proofs.oracle import World, contradiction

START = """
class Near(Program):
    peers, beat = roster("node"), periodic(1.0)
    put, stop = input(k=int, v=int), input(k=int)
    puts, stops = table(k=int, v=int), table(k=int)
    puts(k, v) <= put(k, v)
    stops(k) <= stop(k)
"""
FLAGGED = "needs coordination"
UNSOUND = {
    "a cell is deleted when it equals a constant": """
        limit = const(v=int); limit <= [(2,)]
        most = table(k=Key(int), v=Max(int)); most(k, v) <= put(k, v)
        most(k, v) <- most(k, v) & limit(v)
        left = output(k=int); left(k) <= most(k, _)""",
    "a deletion has an aggregate": """
        rows = table(k=int, v=int); rows(k, v) <= put(k, v)
        rows(k, min_(v)) <- puts(k, v)
        left = output(k=int, v=int); left(k, v) <= rows(k, v)""",
    "the best row competes for one key only": """
        offer, best = scratch(k=int, v=int), table(k=Key(int), v=int)
        offer(1, v) <= best(1, v); offer(k, v) <= put(k, v)
        best(k, max_(v)) <+- offer(k, v)
        left = output(k=int, v=int); left(k, v) <= best(k, v)""",
    "a missing entry is not less than anything": """
        maps = table(one=Key(int), m=MapUnion(int, Max(int))); maps(0, {k: v}) <= put(k, v)
        left = table(k=int); left(0) <= maps(0, m) & not_(m.at(1) < 2)""",
    "a final view shows what is not done yet": """
        done = table(k=int); done(k) <+ stops(k)
        left = output(k=int, final=True); left(k) <= stops(k) & notin(done(k))""",
    "a buffer loses rows that its cursor has not reached": """
        at, rows = table(one=Key(int), n=int), table(n=int); at <= [(0, 0)]; rows(n) <= stop(n)
        at(0, n + 1) <+- at(0, n) & rows(n); rows(n) <- rows(n) & at(0, m) & (n > m)
        left = table(n=int); left(n) <= at(0, n) & rows(n)""",
    "a cursor has two rows for one number": """
        at = table(one=Key(int), n=int); at <= [(0, 0)]; at(0, n + 1) <+- at(0, n) & puts(n, _)
        left = table(n=int, v=int); left(n, v) <= at(0, n) & puts(n, v)""",
    "the rows of a queue overwrite each other": """
        queue, first = table(k=int), scratch(k=int); queue(k) <= stop(k)
        first(min_(k)) <= queue(k); queue(k) <- first(k)
        left = table(one=Key(int), k=int); left(0, k) <+- first(k)""",
    "a multiple of a count is below a limit": """
        total = scratch(n=int); total(count(k)) <= stops(k)
        left = table(k=int); left(0) <= total(n) & (n * 2 < 3)""",
    "an output hands over what a frame rule keeps": """
        kept = scratch(k=int); kept(k) <= put(k, _); kept(k) <+ kept(k)
        left = output(k=int); left(k) <= kept(k) & notin(stops(k))""",
    "a crawler stops at some rows": """
        left, new = table(k=int), scratch(k=int); left(k) <+ new(k)
        new(k) <= put(k, _) & notin(left(k)) & notin(stops(k))""",
    "a count has more than the listed values": """
        some, total = const(k=int), scratch(n=int); some <= [(0,)]; total(count(k)) <= stops(k)
        left = table(k=int); left(0) <= total(1)""",
    "a count has one more value than its limit says": """
        size, total = const(n=int), scratch(n=int); size <= [(1,)]; left = table(k=int)
        total(count(k)) <= stops(k) & size(n) & (k >= 0) & (k <= n)
        left(0) <= total(n) & size(n)""",
    "a message deletes what a recursion derives": """
        reach, left = table(k=int), table(k=int); reach(k) <= put(k, _)
        reach(v) <= reach(k) & puts(k, v); left(k) <= put(k, _); left(k) <- stop(k) & reach(k)""",
    "1 is not True": """
        rows, new = table(x=Any), scratch(x=Any); rows(True) <= stop(_); rows(x) <+ new(x)
        new(1) <= put(_, _) & notin(rows(True)); left = output(x=Any); left(x) <= rows(x)""",
    "a rank is stored while lesser values still come": """
        ranks = scratch(k=int, n=int); ranks(k, index(k)) <= stops(k)
        left = table(k=int); left(k) <= ranks(k, 0)""",
    "a sum of floats may fall": """
        total = scratch(x=float); total(sum_(k - 1.5)) <= stops(k)
        left = table(k=int); left(0) <= total(x) & (x > 0)""",
    "a method falls with its argument": """
        sets = table(one=Key(int), s=SetUnion(int))
        sets(0, {k}) <= stop(k); sets(1, {k}) <= put(k, _)
        left = table(k=int); left(0) <= sets(0, a) & sets(1, b) & a.contains_all(b)""",
    "a difference of floats falls with its second number": """
        tops = table(one=Key(int), x=Max(float)); tops(0, k) <= stop(k); tops(1, k) <= put(k, _)
        left = table(k=int); left(0) <= tops(0, a) & tops(1, b) & (a - b >= 0.0)""",
    "a late conflict stops the node": """
        step = scratch(k=int); step(k) <+ stop(k)
        left = table(k=Key(int), v=int); left <= [(1, 7)]; left(k, 0) <= step(k)""",
}


def near(rules):
    lines = "".join(f"    {line.strip()}\n" for line in rules.strip().splitlines())
    return compiled(START + lines)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", UNSOUND)
def test_what_only_looks_safe_is_flagged_with_a_point_and_a_fix(name):
    made = near(UNSOUND[name])
    verdict = prove(made.program).verdict("left")
    assert verdict.word == FLAGGED and verdict.points and verdict.points[0].fixes
    world = World(made.program, made.externals, 1)
    assert contradiction(world, {"left": ("eventual", True)}, 0, workloads=60)


def test_a_node_may_sleep_before_it_resets_a_cell():
    rules = """
        most = table(k=Key(int), v=Max(int)); most(k, 0) <+- puts(k, _); most(k, v) <+- put(k, v)
        left = output(k=int); left(k) <= most(k, v) & (v > 0)"""
    assert prove(near(rules).program).verdict("left").word == FLAGGED


def test_a_comment_makes_no_table():
    program = near(
        "s = scratch(k=int); s(k) <= stop(k); left = table(k=int)\nleft(k) <= s(k) & puts(k, _)"
    ).program
    marked = (replace(one, doc="kept by a frame rule") for one in program.collections)
    assert prove(replace(program, collections=tuple(marked))).verdict("left").word == FLAGGED


@pytest.mark.slow
def test_two_groups_of_ints_may_have_one_float_as_their_key():
    rules = "left = output(k=Key({}), v=int); left(k, max_(v)) <= puts(k, v)"
    assert prove(near(rules.format("int")).program).verdict("left").word == "eventual"
    assert prove(near(rules.format("float")).program).verdict("left").word == FLAGGED


TWO_FUNCTIONS = """
class Wire(Program):
    tell = channel(to=Address, k=int, v=int)

def sender(factor):
    @function
    def scaled(k: int) -> int:
        return factor * k

    class Sender(Wire):
        put, stores = input(k=int), roster("store")
        Wire.tell(to, k, scaled(k)) <~ put(k) & stores(to)
    return Sender

class Store(Wire):
    left = table(k=Key(int), v=int)
    left(k, v) <= Wire.tell(_, k, v)
"""


@pytest.mark.parametrize(
    ("roles", "word"), [("a=sender(1)", "monotone"), ("a=sender(1), b=sender(2)", FLAGGED)]
)
def test_functions_of_one_name_may_differ_between_roles(roles, word):
    made = compiled(f"{TWO_FUNCTIONS}cluster = Cluster({roles}, store=Store)")
    assert prove(made.deployment).verdict("store.left").word == word


def test_chance_gives_no_turn_to_each_element_of_one_row():
    rules = """
        everyone, one = scratch(s=SetUnion(Address)), scratch(to=Address)
        everyone({to}) <= peers(to)
        one(argmin(to, by=random())) <= beat(_) & everyone(s) & each(to, s)
        tell = channel(to=Address, k=int); stops(k) <= tell(_, k)
        tell(to, k) <~ one(to) & stops(k); left = output(k=int); left(k) <= stops(k)"""
    assert "SAME" not in prove(near(rules).program).verdict("left").facts


def test_a_set_keeps_one_and_one_point_zero_but_a_map_does_not():
    rules = "tag = input(x=Any); left = table(one=Key(int), s={}); left(0, {}) <= tag(x)"
    verdict = prove(near(rules.format("SetUnion(Any)", "{x}")).program).verdict("left")
    assert (verdict.word, verdict.evidence) == ("monotone", "proved")
    verdict = prove(near(rules.format("MapUnion(Any, Max(int))", "{x: 1}")).program).verdict("left")
    assert verdict.word == FLAGGED and "a map keeps the one that came first" in verdict.proof


def test_a_threshold_on_values_of_any_type_may_stop_holding():
    """A Decimal is greater than every int in the lattice, and compares with it by value."""
    rules = """
        tag, most = input(x=Any), table(one=Key(int), x=Max(Any)); most(0, x) <= tag(x)
        left = table(k=int); left(0) <= most(0, x) & (x > 5)"""
    assert prove(near(rules).program).verdict("left").word == FLAGGED


@pytest.mark.slow
def test_a_queue_that_is_refilled_with_its_first_row_never_gets_to_the_others():
    rules = """
        queue, first = table(k=int), scratch(k=int); queue(k) <= stop(k)
        first(min_(k)) <= queue(k); queue(k) <- first(k)
        left = table(k=int); left(k) <= first(k)"""
    assert prove(near(rules).program).verdict("left").word == "monotone"
    assert prove(near(rules.replace("stop(", "stops(")).program).verdict("left").word == FLAGGED


def test_gossip_of_some_rows_does_not_make_replicas_agree():
    rules = """
        first = table(k=int, v=int); first(k, v) <+ put(k, v) & notin(first(k, _))
        tell = channel(to=Address, k=int, v=int); first(k, v) <= tell(_, k, v)
        left = output(v=int); left(v) <= first(_, v)
        tell(to, k, v) <~ beat(_) & first(k, v) & peers(to)"""
    verdict = prove(near(rules).program).verdict("left")
    assert (verdict.word, verdict.facts) == ("convergent", ("ACCEPTS", "SAME"))
    assert prove(near(rules + " & (k > 0)").program).verdict("left").word == FLAGGED


LOG = """
    entries, at = table(slot=Key(int), v=int), table(one=Key(int), slot=int)
    entry = input(slot=Key(int), v=int); entries(n, v) <= entry(n, v)
    at <= [(0, 0)]; at(0, n + 1) <+- at(0, n) & entries(n, _)
    left = table(one=Key(int), v=int); left(0, v) <+- at(0, n) & entries(n, v) & (v > 0)
"""


@pytest.mark.slow
def test_a_cursor_orders_overwrites_unless_one_of_them_is_slow():
    assert prove(near(LOG).program).verdict("left").word == "eventual"
    slow = """
        one, two = scratch(v=int), scratch(v=int)
        one(v) <+ at(0, n) & entries(n, v) & (v < 0); two(v) <+ one(v); left(0, v) <+- two(v)"""
    assert prove(near(LOG + slow).program).verdict("left").word == FLAGGED


def test_an_assumption_is_named():
    rules = """
        assume("sealed", stops, key="k")
        left = table(k=int); left(k) <= puts(k, _) & notin(stops(k))"""
    report = prove(near(rules).program, explain=True)
    verdict = report.verdict("left")
    assert (verdict.word, verdict.evidence) == ("monotone", "assumed")
    assert [one.text[:22] for one in verdict.assumes] == ['assume("sealed", stops']
    assert 'assumes  assume("sealed", stops' in render(report)
    assert "(assumed)" in render(prove(near(rules).program))


@pytest.mark.slow
def test_a_flagged_verdict_has_a_witness_or_says_what_is_missing():
    program = near(UNSOUND["a deletion has an aggregate"]).program
    data = json.loads(json_report.render(check(program)))
    (verdict,) = (one for one in data["verdicts"] if one["collection"] == "left")
    assert verdict["evidence"] == "witness" and len(verdict["counterexample"]["schedules"]) == 2
    unexplored = check(program, explore=False).verdict("left")
    assert unexplored.evidence == "not proved" and unexplored.proof.startswith("not proved")


@pytest.mark.slow
def test_coordinate_settles_what_has_no_proof():
    made = coordinate(
        near(UNSOUND["the best row competes for one key only"]).program, log="contract"
    )
    assert (made.before.status, made.after.status) == (1, 0) and made.plan.insertions


def test_without_a_solver_only_the_core_proves(monkeypatch):
    monkeypatch.setattr(solver, "solver_version", lambda: "")
    assert prove(safe.Difference).verdict("left").evidence == "proved"
    verdict = prove(safe.Popular).verdict("popular")
    assert verdict.word == FLAGGED and verdict.advice.startswith("not proved (no solver)")


@pytest.mark.slow
def test_the_questions_are_the_same_under_every_hash_seed(tmp_path):
    code = (
        "from bloomish.analysis import check; from tests.analysis.proofs import safe\n"
        "for program in (safe.Ban, safe.Tags, safe.AllAgree): check(program)"
    )
    asked = []
    for seed in "12":
        env = {**os.environ, "PYTHONHASHSEED": seed, "XDG_CACHE_HOME": str(tmp_path / seed)}
        subprocess.run([sys.executable, "-c", code], env=env, check=True)
        (answers,) = (tmp_path / seed).glob("bloomish/answers-*")
        asked.append(answers.read_text())
    assert asked[0] and asked[0] == asked[1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "goes_on"),
    [
        ("puts(k, v)", True),
        ("best(k, v)", True),
        ("late(k, v)", False),
        ("puts(k, v) & notin(stop(k))", False),
        ("puts(k, v) & notin(fleeting(k))", False),
    ],
)
def test_a_tie_of_ranks_stops_no_node_if_only_arrivals_change_the_rows(body, goes_on):
    rules = f"""
        best, late, fleeting = scratch(k=int, v=int), table(k=int, v=int), table(k=int)
        best(k, max_(v)) <= puts(k, v); late(k, v) <+ put(k, v)
        fleeting(k) <= stop(k); fleeting(k) <- fleeting(k)
        ranks = scratch(place=Key(int), k=int); ranks(index(v), k) <= {body}"""
    prover = Prover(AnalysisGraph(near(rules).program), {"Near": 1})
    assert bool(prover.prove(Fact.GOES_ON(prover.place("Near", "ranks")))) == goes_on


@pytest.mark.slow
def test_a_log_settles_ranks_that_may_tie():
    rules = "left = output(place=Key(int), k=int); left(index(v), k) <= puts(k, v)"
    made = coordinate(near(rules).program)
    assert (made.before.status, made.after.status, made.plan.refusals) == (1, 0, ())
