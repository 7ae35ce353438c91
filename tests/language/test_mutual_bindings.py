"""Literals that compute an argument from each other's variables."""

from itertools import product

import pytest

from bloomish import Program, ProgramError, compile, each, input, notin, output, variables
from bloomish.runtime.evaluate.evaluators import make_evaluator

x, y, z, items = variables("x y z items")
LEFT = {(2, 5), (3, 3), (2, 1), (1, 2)}
RIGHT = {(6, 1), (9, 9), (2, 1), (3, 0), (4, 3)}


class Pairs(Program):
    left, right, lists = (
        input(a=int, b=int),
        input(a=int, b=int),
        input(items=list[tuple[int, int]]),
    )
    pair, triple, listed = output(x=int, y=int), output(x=int), output(x=int, y=int)
    pair(x, y) <= left(x + 1, y) & right(y + 1, x)
    triple(x) <= left(x + 1, y) & right(y + 1, z) & left(z + 1, x) & notin(right(x, x))
    listed(x, y) <= lists(items) & each((x + 1, y), items) & right(y + 1, x)


@pytest.mark.parametrize("which", ["reference", "auto"])
def test_the_rule_finds_the_rows_that_point_at_each_other(which):
    evaluator = make_evaluator(Pairs.ir, compile(Pairs).externals, which=which)
    evaluator.insert("left", sorted(LEFT))
    evaluator.insert("right", sorted(RIGHT))
    evaluator.insert("lists", [(tuple(sorted(LEFT)),)])
    events = evaluator.tick().events
    triples = [(a, b, c) for a, b, c in product(range(10), repeat=3) if (a + 1, b) in LEFT]
    pairs = {(a, b) for a, b, _ in triples if (b + 1, a) in RIGHT}
    assert (1, 5) in pairs and {*events["pair"]} == {*events["listed"]} == pairs
    circles = {(a,) for a, b, c in triples if (b + 1, c) in RIGHT and (c + 1, a) in LEFT}
    assert circles and {*events["triple"]} == circles


def test_a_variable_that_is_only_computed_with_stays_unbound():
    with pytest.raises(ProgramError, match="`x`") as caught:

        class Unbound(Program):
            left, pair = input(a=int, b=int), output(y=int)
            pair(y) <= left(x + 1, y)

    assert "value_1" not in str(caught.value)
