"""What the pyDatalog reader rejects: with line, column and reason, and without guessing."""

import pytest

from bloomish.ir.errors import ProgramError
from bloomish.readers.pydatalog import read

REFUSED = [
    ("+p(X)", 1, 2, "the head uses `X`"),
    ("+p({1,2})", 1, 4, "sets and dicts"),
    ("p(X) <= q(X) & (Y==(lambda Z: Z))", 1, 21, "lambda"),
    ("q(1)\nfor i in range(3):\n    +p(i)", 2, 1, "a Python `for`"),
    ("import math", 1, 1, "Python imports"),
    ("b(X) <= s(X,Y) | s(Y,X)", 1, 9, "no `|`"),
    ("b(X) <= s(X,Y) and s(Y,X)", 1, 1, "Python's `and`"),
    ("b(X) <= s(X,Y) & 1<Y", 1, 1, "chained"),
    ("b(X) <= s(X,Y) & (1<Y<3)", 1, 19, "chained"),
    ("b(X,Z) <= s(X,Y)", 1, 1, "the head uses `Z`"),
    ("b(X) <= ~r(X) & s(X,Y)", 1, 9, "`X` has no value yet, so this negation"),
    ("(t[K]==sum_(V)) <= s(K,V)", 1, 8, "needs `for_each=`"),
    ("(t[K]==min_(V)) <= s(K,V)", 1, 8, "needs `order_by=`"),
    ("b(Y) <= s(X,Z) & (Y==len_(X))", 1, 22, "an aggregate in a head"),
    ("(r[K]==rank_(order_by=-K)) <= s(K,V)\n+s('a',1)", 1, 2, "`-` does not work on str"),
    ("+p(2)\n+q(True)\nr(X) <= p(X) & q(Y) & (X==Y)", 3, 1, "compares int with bool"),
    ("+p(1)\n\n  +p(2)", 3, 2, "not pyDatalog text"),
    ("p(X) <= q(X\n+r(1)", 1, 10, "not pyDatalog text"),
    ("s.a(X) <= s(X,Y)", 1, 1, "neither a predicate"),
    ("p('a')\n+p('b')", 2, 1, "follows a query"),
    ("+r(1)\nq(X) <= r(X)\nq(1)\nr(X) <= (X in (2, 3))", 4, 1, "follows a query"),
    ("near(X, Y) <= (X < Y)\nnear(X, 2)", 2, 1, "does not bind"),
    ("p(X) <= q(X.year)", 1, 11, "attributes"),
    ("+p(99999999999999999999)", 1, 1, "64 bits"),
    ("b(X) <= s(X,Y)\nb(X) <= None", 2, 9, "cannot be part of a clause"),
    ("b(Y) <= (Y==X[1:2])", 1, 15, "can be sliced"),
    ("+paid(1)\nb(X) <= s(X) & ~payd(X)", 2, 16, "did you mean `paid/1`?"),
    ("+paid(1)\nb(X) <= s(X) & ~(paid(X, Y) & (Y>1))", 2, 18, "defines `paid/2`"),
    ("+paid(1)\nprint(payd(X))", 2, 7, "defines `payd/1`"),
    ("# nothing", 1, 0, "no fact and no clause"),
    ("+p(9**9**9)", 1, 4, "64 bits"),
    ("+p('a' * 10**12)", 1, 4, "limit of 1,000,000 characters"),
    ("a = (1, 1)\n" + "a = (a, a)\n" * 40, 18, 5, "limit of 1,000,000 characters"),
    ("+p((-1) ** 0.5)", 1, 4, "no real number"),
    ("+p(" + "-" * 200 + "1)", 1, 1, "limit of 100 levels"),
    ("+p(" + "-" * 20000 + "1)", 0, 0, "limit of 100 levels"),
    ("+p('\0')", 1, 1, "not pyDatalog text"),
    ("p(X) <= q(X) & ~r(X)\nr(X) <= p(X)", 1, 1, "own negation within one tick"),
]


@pytest.mark.parametrize(("text", "line", "column", "reason"), REFUSED, ids=lambda x: str(x)[:30])
def test_refused_with_line_column_and_reason(
    text: str, line: int, column: int, reason: str
) -> None:
    with pytest.raises(ProgramError) as caught:
        read(text, "clauses.dl")
    assert reason in str(caught.value)
    assert (caught.value.span.line, caught.value.span.column) == (line, column)
    assert caught.value.span.file == "clauses.dl"


def test_columns_count_the_indentation_that_was_cut_off() -> None:
    with pytest.raises(ProgramError) as caught:
        read("\n    +p(1)\n    +q(X)\n")
    assert (caught.value.span.line, caught.value.span.column) == (3, 6)
