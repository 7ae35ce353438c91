"""The translation of rules into formulas says what the reference evaluator computes."""

import subprocess
import sys
from fractions import Fraction

import pytest

from bloomish import (
    Key,
    MapUnion,
    Max,
    Min,
    Program,
    SetUnion,
    _,
    argmax,
    argmin,
    count,
    each,
    either,
    function,
    ir,
    max_,
    not_,
    notin,
    scratch,
    size,
    table,
    variables,
)
from bloomish.analysis.logic import solver
from bloomish.analysis.logic.rule_encoding import EvaluationContext, plain_column_indices
from bloomish.analysis.logic.rule_error_conditions import failure_formula
from bloomish.analysis.logic.service_rule_encoding import IntegerEncoder
from bloomish.analysis.logic.smt_formulas import TRUE, Theory, and_, compare, equal, numeral
from bloomish.analysis.logic.smt_formulas import not_ as no
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.solver_cache_file import AnswerFile
from bloomish.analysis.logic.solver_models import find_model
from bloomish.checks.rule_types import RuleChecker
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator

a, b, k, m, s = variables("a b k m s")
LIMIT = 2_000_000


@function
def half(n: int) -> int:
    return n // 2


class Rules(Program):
    pairs = table(k=str, a=int, b=int)
    top = table(k=Key(str), n=Max(int))
    pairs <= [("x", 7, 2), ("x", -7, 2), ("y", 7, -2), ("y", -7, -2), ("z", 1, 5)]
    top <= [("x", 3), ("y", None)]

    divided = scratch(a=int, b=int, q=int, r=int)
    divided(a, b, a // b, a % b) <= pairs(_, a, b)
    least = scratch(k=str, a=int)
    least(k, argmin(a, by=b)) <= pairs(k, a, b)
    most = scratch(k=str, b=int, a=int)
    most(k, max_(b), argmax(a, by=b)) <= pairs(k, a, b)
    low = scratch(k=Key(str), n=Min(int))
    low(k, a) <= pairs(k, a, _)
    lowest = scratch(k=str, n=int)
    lowest(k, a) <= low(k, a) & notin(top(k, 3))
    known = scratch(k=str, n=int)
    known(k, a + 1) <= top(k, a)
    not_small = scratch(k=str)
    not_small(k) <= top(k, a) & not_(a < 5)
    sets = scratch(k=Key(str), s=SetUnion(int))
    sets(k, {a, b}) <= pairs(k, a, b)
    elements = scratch(k=str, a=int)
    elements(k, a) <= sets(k, s) & each(a, s) & s.contains(7) & (size(s) >= 1)
    maps = scratch(one=Key(int), m=MapUnion(str, Max(int)))
    maps(0, {k: a}) <= pairs(k, a, _)
    entries = scratch(k=str, a=int)
    entries(k, a) <= maps(_, m) & each(k, a, m) & (m.at("z") == 1)
    ordered = scratch(a=int, b=int)
    ordered(a, b) <= pairs(k, a, b) & (s == (k, a)) & (s > ("x", 0))
    counted = scratch(k=str, n=int)
    counted(k, count()) <= pairs(k, _, _)

    by_zero = scratch(n=int)
    by_zero(b // (a - 1)) <= pairs(_, a, b)
    guarded = scratch(n=int)
    guarded(a) <= pairs(_, a, b) & (b // (a - 1) > 0) & (a != 1)
    lazy = scratch(n=int)
    lazy(a) <= pairs(_, a, b) & either(a == 1, b // (a - 1) > 0)
    called = scratch(n=int)
    called(half(a)) <= pairs(_, a, _)


PROGRAM = compile(Rules).program
COLLECTIONS = {c.name: c for c in PROGRAM.collections}


def translated():
    encoder = IntegerEncoder()

    def relation(name):
        rows = [row for facts in PROGRAM.facts if facts.collection == name for row in facts.rows]
        clauses = [encoder.encode_fact(COLLECTIONS[name], row) for row in rows]
        clauses += [
            encoder.encode_rule(rule, moment) for rule in PROGRAM.rules if rule.head == name
        ]
        return encoder.union(COLLECTIONS[name], clauses)

    here = encoder.theory.constant()
    moment = EvaluationContext(
        RuleChecker(PROGRAM), lambda atom: relation(atom.collection), here, 1
    )
    return encoder, moment, relation


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize(
    "name", "divided least most lowest known not_small elements entries ordered".split()
)
def test_a_view_has_exactly_the_rows_that_the_evaluator_derives(name):
    rules = tuple(rule for rule in PROGRAM.rules if rule.head != "by_zero")
    program = ir.Program("Rules", PROGRAM.collections, rules, PROGRAM.facts, (), PROGRAM.functions)
    node = ReferenceEvaluator(program, compile(Rules).externals)
    node.tick()
    assert node.contents(name)
    encoder, _moment, relation = translated()
    collection = COLLECTIONS[name]
    expected = encoder.union(
        collection, [encoder.encode_fact(collection, r) for r in node.contents(name)]
    )
    row = [encoder.theory.constant(sort) for sort in encoder.column_sorts(collection)]
    assert len(row) == len(plain_column_indices(collection))
    mine, theirs = relation(name).has(*row), expected.has(*row)
    assert solve(encoder.theory, no(equal(mine, theirs)), LIMIT).result == "unsat"
    assert solve(encoder.theory, TRUE, 50_000).result != "unsat"


def test_a_count_is_at_least_one():
    encoder, _moment, relation = translated()
    key, n = encoder.theory.constant(), encoder.theory.constant("Int")
    goal = and_(relation("counted").has(key, n), compare("<", n, numeral(1, "Int")))
    assert solve(encoder.theory, goal, LIMIT).result == "unsat"


@pytest.mark.parametrize(
    ("name", "may_fail", "may_succeed"),
    [
        ("by_zero", True, False),
        ("guarded", False, True),
        ("lazy", False, True),
        ("called", True, True),
    ],
)
def test_a_rule_fails_unless_a_literal_excludes_the_match(name, may_fail, may_succeed):
    encoder, moment, _relation = translated()
    failing = failure_formula(
        encoder, next(rule for rule in PROGRAM.rules if rule.head == name), moment
    )
    found = [
        solve(encoder.theory, goal, LIMIT).result != "unsat" for goal in (failing, no(failing))
    ]
    assert found == [may_fail, may_succeed]


def test_a_model_has_values():
    theory = Theory()
    x, f = theory.constant(), theory.declare_function(["Real"], "Int")
    between = and_(
        compare("<", theory.encode_string("a"), x), compare("<", x, theory.encode_string("b"))
    )
    found = find_model(theory, and_(between, equal(f(x), numeral(-4, "Int"))), LIMIT)
    value, image, truth = found.values([x, f(x), between])
    assert (0 < value < 1, image, truth) == (True, -4, True)
    assert Fraction(-4) in found.sorted_numerals()


def test_answers_are_cached_and_a_damaged_line_is_ignored(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    theory = Theory()
    x = theory.constant()
    first = solve(theory, compare("<", x, x), LIMIT)
    (file,) = tmp_path.glob("bloomish/answers-*")
    file.write_bytes(b"\xff cut\n" + file.read_bytes())
    solver.answer_file.cache_clear()
    monkeypatch.setattr(solver, "run_z3", None)
    assert first.result == "unsat"
    assert solve(theory, compare("<", x, x), LIMIT) == first


def test_a_process_finds_the_answers_that_another_adds_later(tmp_path):
    path = tmp_path / "answers.txt"
    one, other = AnswerFile(path, r"\d+"), AnswerFile(path, r"\d+")
    assert one.get("a") is None
    assert other.get_or_compute("a", lambda: "12") == one.get_or_compute("a", lambda: "0") == "12"
    for part, whole in (("b 3", None), ("4\n", "34")):
        with path.open("a") as file:
            file.write(part)
        assert one.get("b") == whole


def test_z3_is_imported_only_for_a_question():
    code = "import sys, bloomish, bloomish.analysis.logic.solver; sys.exit('z3' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
