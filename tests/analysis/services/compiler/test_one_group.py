"""A call that needs one group of a scratch, its first ranks or its last row, reads few rows."""

from datetime import UTC, date, datetime, timedelta
from unittest.mock import patch

import pytest

from bloomish.runtime.evaluate.plan import plan_types
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

pytestmark = [needs_engine]

SALES = """\
from datetime import date, datetime
from bloomish import *
from bloomish import _

at, g, id, n, name, place, v = variables("at g id n name place v")


@function
def decade(n: int) -> int:
    return n // 10


class Sales(Service):
    sales = table(id=Key(int), name=str, at=datetime, n=int)
    part = scratch(g={type}, v=int)
    cost = scratch(id=Key(int), name=str, day=date, v=int)
    ranking = scratch(name=str, id=int, place=int)
    sell = operation(id=int, name=str, at=datetime, n=int)
    ask = {kind}(g={type}).returns(v=int)

    sales <+ sell
    part({head}) <= sales(id, name, at, n)
    cost(id, name, at.date(), n * 2) <= sales(id, name, at, n)
    ranking(name, id, index(n, per=name)) <= sales(id, name, _, n)
    ask.answer{answer}
"""
START = datetime(2030, 1, 1, tzinfo=UTC)
PART = "(v) <= ask(g) & part(g, v)"
AS_OF = '(argmax(id, by=at)) <= ask(g) & sales(id, "Ada", at, _) & (at <= g)'
SUM = "(sum_(v)) <= ask(g) & cost(_, {}, v)"
CASES = {
    "a date": ("date", "at.date(), sum_(n)", PART, date(2030, 1, 1), [6]),
    "a remainder": ("int", "n % 7, count()", "(v) <= ask(g) & part(g, v) & (v < 0)", 3, []),
    "a text": ("str", "name.upper(), max_(0 - n)", PART, "ADA", [0]),
    "a function": ("int", "decade(n), sum_(n)", PART, 0, [45]),
    "a sum of products": ("str", "name, n", SUM.format("g, _"), "Ada", lambda n: n * (n - 2) // 2),
    "a sum of products in a day": ("date", "at.date(), n", SUM.format("_, g"), START.date(), [12]),
    "first ranks": (
        *("str", "name, n", "(id) <= ask(g) & ranking(g, id, place) & (place < 2)"),
        *("Ada", [0, 2]),
    ),
    "as of": ("datetime", "at, n", AS_OF, START + timedelta(999), lambda size: size - 2),
    "as of a tie": ("datetime", "at, n", AS_OF, START + timedelta(1), [6]),
}
"""The type of the argument, the head of `part`, the answer's rule, an argument and its answer.
A function computes the answer from the size of the table."""


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["query", "operation"])
@pytest.mark.parametrize("case", CASES)
def test_the_work_is_the_same_in_a_larger_table(case, kind):
    type_, head, answer, argument, wanted = CASES[case]
    cls = loaded(SALES.format(type=type_, head=head, answer=answer, kind=kind), "Sales")
    with patch.object(plan_types, "FEW", 2):
        visits, costs = Visits(cls), []
        call, answers = visits.inputs([("ask", (argument,))]), f"{visits.path('ask')}answer"
        for size, which in ((40, "reference"), (40, "engine"), (400, "engine")):
            rows = [
                (n, "Bob" if n % 2 else "Ada", START + timedelta(n // 4), n) for n in range(size)
            ]
            node = visits.start({"sales": rows}, which)
            for _ in range(1 if which == "reference" else 45):  # until the totals pay
                work = node.run(call, [answers]).total()
                found = [value for _, value in node.seen[1][answers]]
                assert found == ([wanted(size)] if callable(wanted) else wanted)
            costs.append(work)
    assert 0 < costs[1] == costs[2]
    assert not [one.text for one in notes_of(cls) if one.is_likely]
