"""What the test of monotonicity accepts without a doubt is monotone when it runs."""

import random

import pytest

from bloomish import ir
from bloomish.analysis import check as judged_whole
from bloomish.checks.check_passes import check
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.monotonicity import MonotonicityChecker, Uncertainty, lattice_positions
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.errors import ProgramError
from bloomish.ir.python_references import Externals
from bloomish.ir.text import rule_text
from bloomish.lattices.builtin_lattice_types import INT, lattice_type
from bloomish.lattices.lattice_methods import methods_of
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator
from tests.analysis.nearmiss.shape import compiled

MAX, MIN, TRUTH = lattice_type("Max", INT), lattice_type("Min", INT), lattice_type("Bool")
VALUES = {
    MAX: (None, -2, 0, 1, 3),
    MIN: (None, -2, 0, 1, 3),
    TRUTH: (False, True),
    lattice_type("SetUnion", INT): tuple(map(frozenset, ((), (1,), (2,), (-1, 2)))),
    lattice_type("MapUnion", INT, MAX): ((), ((1, 0),), ((1, 3),), ((2, 1),)),
    lattice_type("Pair", MAX, MIN): ((None, None), (0, 3), (3, None), (1, -2)),
}
A, B, K, X, Y = map(ir.Var, "abkxy")
OPERATORS = ("+", "-", "*", "//", ">", ">=", "<", "<=", "==", "|", "and", "or")
CHECKER = RuleChecker(ir.Program("Empty", (), ()))


def expression(rng, types, depth):
    """Return a random expression that has a type."""
    leaf = rng.choice((A, A, A, B, K, ir.Const(2), ir.Const(-1)))
    if not depth:
        return leaf
    inner, other = expression(rng, types, depth - 1), expression(rng, types, rng.randrange(depth))
    choices = [ir.Binary(rng.choice(OPERATORS), *rng.sample([inner, other], 2)) for _ in range(4)]
    choices += [ir.Unary(rng.choice(("-", "not")), inner), ir.Size(inner)]
    choices += [ir.TupleExpr((inner, other))]
    if isinstance(type_ := CHECKER.type_of(inner, types), ir.Lattice):
        choices += [ir.MapExpr(((K, inner),))]
        methods = rng.choices([*methods_of(type_).values()], k=4)
        choices += (ir.Method(m.name, inner, (other,) * len(m.parameters(type_))) for m in methods)
    try:
        CHECKER.type_of(chosen := rng.choice(choices), types)
    except TypeMismatch:
        return inner
    return chosen


def random_program(rng):
    """Return a program of one rule, from an input with two lattice columns."""
    types = {"k": INT, "a": (first := rng.choice([*VALUES])), "b": rng.choice([first, *VALUES])}
    test = ir.Condition(expression(rng, types, 2))
    each = ir.Each((X, Y), A), ir.Condition(ir.Binary(rng.choice("<>"), Y, K))
    body = (ir.Atom("given", (K, A, B)), *rng.choice([(), (test,), (test,), each]))
    value = expression(rng, types, rng.randrange(3))
    columns = tuple(ir.Column(name, type_, name == "k") for name, type_ in types.items())
    shown = (columns[0], ir.Column("v", rng.choice([first, MAX, MIN, TRUTH])))
    collections = (ir.Collection("given", "input", columns), ir.Collection("left", "table", shown))
    return ir.Program("Near", collections, (ir.Rule("left_1", "left", (K, value), "<=", body),))


def judged(program):
    checker, (rule,) = RuleChecker(program), program.rules
    positions = lattice_positions(checker.schema, rule, {"given"})
    return MonotonicityChecker(checker, rule, positions, program.collections[1].columns)


def end(program, *rows):
    """Return what is left if each of these rows has a tick of its own."""
    node = ReferenceEvaluator(program, Externals())
    for row in rows:
        node.set_arrivals([("given", (1, *row))])
        node.tick(0.0)
    return node.contents("left")


@pytest.mark.slow
@pytest.mark.parametrize("count", [300, pytest.param(20_000, marks=pytest.mark.campaign)])
def test_a_rule_without_a_doubt_derives_no_less_from_merged_values(count):
    rng, tried = random.Random(0), 0
    for program in (random_program(rng) for _ in range(count)):
        try:
            check(program)
        except ProgramError:
            continue
        if (found := judged(program)).objections:
            continue
        types = [column.type for column in program.collections[0].columns[1:]]
        merges = [Values().lattice_operations(type_).merge for type_ in types]
        for _ in range(5):
            one, two = ([rng.choice(VALUES[type_]) for type_ in types] for _ in range(2))
            both = [merge(x, y) for merge, x, y in zip(merges, one, two, strict=True)]
            try:
                whole, apart = end(program, both), end(program, one, two)
                after_parts = end(program, one, two, both)
            except TickFailed:
                continue
            tried += 1
            case = rule_text(program.rules[0]), types, one, two
            assert after_parts == whole, case
            assert apart == whole or found.cells_needing_full_merge(found.cells.keys()), case
    assert tried > count / 4


@pytest.mark.parametrize(
    "column, test, doubt",
    [
        ("Max(int)", "n + 1 >= 3", Uncertainty.NONE),
        ("Max(int)", "not_(n < 3)", Uncertainty.CORNER),
        ("Max(str)", 'n + "a" > "b"', Uncertainty.TYPES),
        ("Max(int)", "n < 3", Uncertainty.FALLS),
        ("Min(int)", "n.plus(n) < 3", Uncertainty.CORNER),
        ("Min(int)", "n.minus(n) < 3", Uncertainty.FALLS),
    ],
)
def test_a_use_has_the_doubt_that_it_deserves(column, test, doubt):
    made = compiled(
        f"class Near(Program):\n    given = input(k=Key(int), n={column}); left = table(k=int)\n"
        f"    left(k) <= given(k, n) & ({test})\n"
    )
    assert (
        max((one.doubt for one in judged(made.program).objections), default=Uncertainty.NONE)
        is doubt
    )


PATHS = """
class Near(Program):
    edge, link = input(a=int, b=int), table(a=int, b=int); link <= edge
    left = table(node=Key(int), least=Min(int), durable=True); left <= [(0, 0), (1, 9)]
    left(y, a.plus(1)) <= left(x, a) & link(x, y) & left(y, b) & ({})
"""


@pytest.mark.parametrize("test", ["a.lt(b)", "a.lt_eq(b)", "a.minus(b) < 0"])
def test_a_falling_argument_still_loads_and_runs_but_is_flagged(test):
    program = compiled(PATHS.format(test)).program
    node = ReferenceEvaluator(program, Externals())
    node.set_arrivals([("edge", (0, 1))])
    node.tick(0.0)
    assert node.contents("left") == [(0, 0), (1, 1)]
    report = judged_whole(program)
    assert "may depend on the order of evaluation" in report.warnings[0]
    assert report.verdict("left").proof.startswith("not proved (opaque: the condition")


MATCH = """
class Near(Program):
    edge, link = input(a=int, b=int), table(a=int, b=int); link <= edge
    left = table(node=Key(int), value={column}); left <= [(0, {value})]
    left(y, {value}) <= {read} & link(x, y)
"""


@pytest.mark.parametrize(
    ("column", "value", "read", "is_flagged"),
    [
        ("Bool", False, "left(x, False)", True),
        ("Max(int)", 3, "left(x, 3)", True),
        ("Min(int)", 0, "left(x, 0)", True),
        ("Bool", True, "left(x, True)", False),
        ("Bool", False, "left(x, _)", False),
        ("Min(int)", 0, "left(x, a) & (a <= 0)", False),
    ],
)
def test_a_constant_that_the_value_may_outgrow_is_flagged(column, value, read, is_flagged):
    report = judged_whole(compiled(MATCH.format(column=column, value=value, read=read)).program)
    said = f"`{value}` in the column `value` of `left` may change its answer"
    assert any(said in warning for warning in report.warnings) == is_flagged
    assert report.verdict("left").proof.startswith("not proved") == is_flagged


def test_other_comparisons_of_two_falling_values_are_refused():
    with pytest.raises(ProgramError, match="LAT05"):
        compiled(PATHS.format("a < b"))


MAPS = """
class Near(Program):
    given = input(k=Key(int), n=Max(int), m=MapUnion(int, Max(int))); left = table(k=int)
    left({}) <= given(k, n, m) & (x == {{k: 5}})
"""


@pytest.mark.parametrize("value", ["x.at(k)", "x.size()", "x.key_set().size()", "size(x | x)"])
def test_a_map_of_plain_values_has_no_methods_and_does_not_merge(value):
    with pytest.raises(ProgramError, match=r"LAT0[14] .* no lattices.*\n  help: put the map"):
        compiled(MAPS.format(value))


@pytest.mark.parametrize("value", ["(x | m).at(k)", "(m | x).at(k)"])
def test_a_map_of_plain_values_merges_into_a_lattice_from_either_side(value):
    assert end(compiled(MAPS.format(value)).program, (0, ((1, 3),))) == [(5,)]
