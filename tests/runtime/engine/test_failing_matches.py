"""A computation that fails fails its tick only if the rest of its match holds."""
# ruff: noqa: B015 -- rules are expressions that stand alone
# fmt: off

import pytest

from bloomish import Any, Key, Program, _, each, input, scratch, table, variables
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.evaluate.test_agreement_cases import differs

pytestmark = needs_engine
items, k, v, w, x, y, z = variables("items k v w x y z")
HALF = 2**62


def test_a_row_that_left_does_not_meet_a_row_that_came() -> None:
    class Shares(Program):
        put = input(k=int, y=int)
        drop = input(k=int)
        amount = table(k=int, x=int)
        divisor = table(k=int, y=int)
        share = scratch(x=int)
        amount <= [(1, 6), (2, 8)]
        divisor <= [(1, 2), (2, 2)]

        divisor(k, y) <+ put(k, y)
        amount(k, x) <- drop(k) & amount(k, x)
        share(x // y) <= amount(k, x) & divisor(k, y)

    assert differs(Shares, {"drop": [(1,)], "put": [(1, 0)]}, {}) == ""


def test_a_row_that_is_about_to_leave_does_not_meet_a_row_that_came() -> None:
    """Node 3 loses its edge at once.  Node 2 is still reached then, but only through node 1."""
    class Reach(Program):
        put = input(x=int, y=int, w=int)
        drop = input(x=int)
        edge = table(x=int, y=int, w=int)
        start = table(x=int)
        reached = scratch(x=int)
        start <= [(0,)]
        edge <= [(0, 1, 1), (1, 2, 1), (0, 4, 1), (4, 5, 1), (5, 3, 1)]

        edge(x, y, w) <+ put(x, y, w)
        edge(x, y, w) <- drop(y) & edge(x, y, w)
        reached(x) <= start(x)
        reached(y) <= reached(x) & edge(x, y, w) & (6 // w > 0)

    assert differs(Reach, {"drop": [(1,), (3,)], "put": [(2, 3, 0)]}, {}) == ""


class Unknown(Program):
    """Each input leads to one rule.  A product with 2 overflows, and a string has no elements."""

    twice = input(x=int)
    checked = input(x=int, y=int)
    paired = input(items=Any, pairs=Any)
    ranging = input(x=int, items=Any)
    first = table(w=Key(int), y=int)
    second = table(z=Key(int), v=int)
    found = scratch(x=Any, y=Any)
    first <= [(1, 0), (2, 2)]
    second <= [(0, 1)]

    found(x, y) <= twice(x) & (w == x * HALF) & first(_, y) & second(y * HALF, v) & (v > y) & (
        w > v
    )
    found(x, y) <= checked(x, y) & first(x * HALF, y)
    found(w, y) <= paired(items, z) & each(w, items) & each(x, z) & each(w, y, x)
    found(w, v) <= ranging(x, items) & each(w, items) & first(w, v) & (v >= x)


@pytest.mark.parametrize(
    ("name", "rows", "fails"),
    [
        ("twice", [(2,)], True),
        ("checked", [(2, 0)], True),
        ("checked", [(2, 7)], False),
        ("paired", [("text", (((1, 4),),))], True),
        ("paired", [("text", ((),))], False),
        ("ranging", [(0, (1, 2)), (2, "text")], True),
        ("ranging", [(0, (1, 2)), (3, "text")], False),
    ],
)
def test_the_other_literals_decide_without_the_missing_value(
    name: str, rows: list[Any], fails: bool
) -> None:
    node = make_evaluator(compile(Unknown).program, which="engine")
    assert (node.probe(0.0, [(name, row) for row in rows]) is not None) == fails
    assert differs(Unknown, {name: rows}) == ""
