"""Shapes of rules that random programs seldom have, under many insertions and deletions."""
# ruff: noqa: B015 -- rules are expressions that stand alone
# fmt: off

import random
from dataclasses import replace

import pytest

from bloomish import (
    Any,
    Key,
    Max,
    Min,
    Program,
    SetUnion,
    _,
    count,
    each,
    input,
    ir,
    scratch,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.plan.planner import plan_program
from tests.runtime.evaluate.randomprograms import Case, Step
from tests.runtime.evaluate.test_agreement import disagreement, needs_engine
from tests.runtime.evaluate.test_agreement_cases import differs

pytestmark = needs_engine
n, w, x, y, z = variables("n w x y z")


class Two(Program):
    """Two tables that often gain and lose rows in the same tick."""

    put = input(to=int, x=int, y=int)
    drop = input(x=int, y=int)
    left = table(x=int, y=int)
    right = table(x=int, y=int)

    left(x, y) <+ put(0, x, y)
    right(x, y) <+ put(1, x, y)
    left(x, y) <- drop(x, y)
    right(x, y) <- drop(x, y)


class Joined(Two):
    both = scratch(x=int, y=int)
    common = scratch(n=int)
    pairs = scratch(n=int)
    parts = scratch(x=int, n=int)
    chosen = scratch(y=int, z=Any)
    real = table(x=float)
    maps = table(x=int, entries=Any)
    hit = scratch(x=int)
    real <= [(1.0,), (2.5,)]
    maps <= [(at % 4, ((at % 3, at), (3, 9))) for at in range(8)]

    both(x, y) <= Two.left(x, y) & Two.right(x, y)
    common(count()) <= Two.left(x, y) & Two.right(x, y)
    pairs(count()) <= Two.left(_, _) & Two.right(_, _)
    parts(x, count()) <= Two.left(x, y) & each(z, (x, y, x))
    chosen(y, z) <= Two.left(x, y) & maps(y, w) & each(x, z, w)
    hit(x) <= Two.left(x, y) & real(x - y)


class Rising(Two):
    """A value of a lattice enters its table at the start of a tick, and rises in that tick."""

    ends = table(x=Key(int), least=Min(int), greatest=Max(int))
    seen = scratch(x=int, y=int)
    first = scratch(y=int)

    ends(x, y, y) <+- Two.put(_, x, y)
    ends(x, y, y) <= Two.left(x, y)
    seen(x, y) <= ends(x, _, y)
    first(y) <= ends(0, y, _)


class Fed(Two):
    """A table feeds itself through a view.  Its rows stay when their reasons go."""

    known = table(x=int)
    seen = scratch(x=int)

    known(x) <= Two.put(0, x, 0)
    known(x) <- Two.drop(x, _)
    seen(x) <= known(x)
    known(y) <= seen(x) & Two.left(x, y)


class Guests(Two):
    """A guest comes if two friends do: an aggregate within a recursion."""

    comes = scratch(x=int)
    friends = scratch(x=Key(int), n=Max(int))

    comes(x) <= Two.right(x, 0)
    friends(x, count()) <= Two.left(x, y) & comes(y)
    comes(x) <= friends(x, n) & (n >= 2)


class Regulars(Two):
    """The same, but the greatest count is kept until it is deleted."""

    comes = scratch(x=int)
    friends = table(x=Key(int), n=Max(int))

    comes(x) <= Two.right(x, 0)
    friends(x, count()) <= Two.left(x, y) & comes(y)
    friends(x, n) <- Two.drop(x, x) & friends(x, n)
    comes(x) <= friends(x, n) & (n >= 2)


class Failing(Two):
    """Many ticks fail after two views have derived each other."""

    edge = table(x=int, y=int)
    odd = scratch(x=int, y=int)
    even = scratch(x=int, y=int)
    checked = scratch(x=int)

    edge(x, y) <= Two.put(_, x, y)
    edge(x, y) <- Two.drop(x, _) & edge(x, y)
    odd(x, y) <= edge(x, y)
    odd(x, z) <= even(x, y) & edge(y, z)
    even(x, z) <= odd(x, y) & edge(y, z)
    checked(6 // x) <= Two.put(1, x, y) & odd(x, y) & even(_, _)


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "program", [Joined, Rising, Fed, Guests, Regulars, Failing], ids=lambda one: one.__name__
)
def test_a_shape_follows_its_tables(program: type[Program]) -> None:
    chance = random.Random(1)

    def pairs(most: int) -> list[tuple[int, int]]:
        return [(chance.randrange(4), chance.randrange(4)) for _ in range(chance.randrange(most))]

    ticks = (
        {"put": [(chance.randrange(2), *pair) for pair in pairs(5)], "drop": pairs(4)}
        for _ in range(80)
    )
    assert differs(program, *ticks) == ""


def test_many_sets_are_gathered_by_their_whole_key() -> None:
    class Gathered(Program):
        put = input(x=int, y=int, z=int)
        by_two = table(x=Key(int), y=Key(int), members=SetUnion(int))

        by_two(x, y, {z}) <= put(x, y, z)

    assert differs(Gathered, {"put": [(at % 2, at % 3, at) for at in range(20)]}) == ""


def test_a_change_finds_its_way_through_many_strata() -> None:
    """The engine notes the strata that have work in words of 64 bits."""
    class Start(Program):
        put = input(x=int)
        kept = table(x=int)
        kept <= put

    program = compile(Start).program
    columns, row = program.collections[0].columns, (ir.Var("x"),)
    added, rules = [], []

    def derive(head: str, value: ir.Expr, *body: ir.Literal) -> None:
        added.append(ir.Collection(head, "scratch", columns))
        rules.append(ir.Rule(f"{head}_1", head, (value,), "<=", body))

    # A value goes as far along the chain as it is large.  A shortcut leads to a later word.
    before = "kept"
    for place in range(100):
        far = ir.Condition(ir.Binary(">=", row[0], ir.Const(place)))
        derive(f"view{place}", row[0], ir.Atom(before, row), far)
        before = f"view{place}"
    rules.append(ir.Rule("view70_2", "view70", row, "<=", (ir.Atom("kept", row),)))
    for place in range(40):
        derive(f"clock{place}", ir.TickNumber(), ir.Atom(before, row))
    program = replace(
        program, collections=(*program.collections, *added), rules=(*program.rules, *rules)
    )
    steps = (Step(), *(Step((("put", ((value,),)),)) for value in (30, 99)), Step())
    assert disagreement(Case(program, steps)) == ""


class Picked(Two):
    wanted = input(xs=SetUnion(int), ys=SetUnion(int))
    picked = scratch(x=int, y=int)

    picked(x, y) <= wanted(n, w) & each(x, n) & Two.left(x, y) & each(y, w)


def test_elements_that_complete_a_key_come_before_its_table() -> None:
    made = compile(Picked)
    rules = plan_program(made.program, made.externals, {})[0].rules
    (rule,) = (one for one in rules if "picked" in one.name)
    assert [step.kind for step in rule.full] == ["rows", "each", "each", "rows"]
