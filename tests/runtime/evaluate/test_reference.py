"""The reference evaluator does not compute again what cannot have changed."""

import pytest

from bloomish import Key, Program, _, function, input, now, output, scratch, table, variables
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator

calls: list[int] = []
at, x = variables("at x")


@function
def squared(x: int) -> int:
    calls.append(x)
    return x * x


class Squares(Program):
    put = input(x=int)
    other = input(x=int)
    kept = table(x=int)
    squares = scratch(x=int)
    shown = output(x=int)
    times = output(at=float)
    kept <= put
    squares(squared(x)) <= kept(x)
    shown <= squares
    times(now()) <= kept(_)


def test_a_rule_runs_again_only_if_something_that_it_reads_has_changed() -> None:
    made = compile(Squares)
    node = make_evaluator(made.program, made.externals, which="reference")
    node.insert("put", [(2,)])
    assert node.tick(1.0).added == {"shown": [(4,)]}
    before = node.snapshot()
    node.insert("other", [(1,)])
    assert node.tick(2.0).events == {"times": [(2.0,)]}, "the clock has changed"
    assert calls == [2]
    node.insert("put", [(3,)])
    assert node.tick(3.0).added == {"shown": [(9,)]}
    node.restore(before)
    assert not node.tick(4.0).added
    assert node.contents("squares") == [(4,)], "as it was before the second row came"


class Colours(Program):
    paint = input(colour=str)
    walls = table(number=int)
    colours = scratch(number=Key(int), colour=str)
    walls <= [(1,)]
    colours(x, "white") <= walls(x)
    colours(x, at) <= walls(x) & paint(at)


def test_a_conflict_names_both_rules_even_if_one_did_not_run_again() -> None:
    made = compile(Colours)
    node = make_evaluator(made.program, made.externals, which="reference")
    node.tick()
    node.insert("paint", [("red",)])
    with pytest.raises(TickFailed, match="one by colours_1, one by colours_2"):
        node.tick()
