"""A page reads as many rows of larger tables, although it has several rules or many ties."""

import pytest

from bloomish.programs.serving.records import Boundary
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.test_composed_pages import page
from tests.services.visits import Visits, notes_of

pytestmark = [needs_engine, pytest.mark.slow]

SOURCE = """\
from bloomish import *

g, i, j, k, n, o = variables("g i j k n o")

class Pages(Service):
    rows = table(g=Key(int), k=Key(int), n=int, o=int | None)
    marks, flags = (table(k=int, j=int) for name in "12")
    last = scratch(k=int, j=int)
    last(k, max_(j)) <= marks(k, j)
"""
ROW = "ask(g) & rows(g, k, n, _)"
LEFT_JOINS = {
    "table": f"(n, k, j) <= {ROW} & marks(k, j); (n, k, None) <= {ROW} & notin(marks(k, _))",
    "scratch": f"(n, k, None) <= {ROW} & notin(marks(k, _)); (n, k, j) <= {ROW} & last(k, j)",
    "names": f"(n, k, j) <= {ROW} & last(k, j); "
    "(i, j, 0) <= ask(o) & rows(o, j, i, _) & notin(last(j, _))",
    "computed": f"(n + 1, j, k) <= {ROW} & last(k, j); (n + 1, 0, k) <= {ROW} & notin(last(k, _))",
    "counted": f"(n, k, count()) <= {ROW} & marks(k, _); (n, k, 0) <= {ROW} & notin(marks(k, _))",
    "optional": "(o, k, count()) <= ask(g) & rows(g, k, _, o) & (o != None) & or_zero(marks(k, _))",
    "two": "; ".join(
        f"(n, k, {number}) <= {ROW} & {one} & {other}"
        for number, one in enumerate(("marks(k, _)", "notin(marks(k, _))"))
        for other in ("flags(k, _)", "notin(flags(k, _))")
    ),
}
CONSTANTS = {
    "before": f"(0, n, k) <= {ROW}; (1, j, k) <= marks(k, j)",
    "between": f"(n, 0, k) <= {ROW}; (k, 1, j) <= marks(k, j)",
    "argument": f"(g, n, k) <= {ROW}; (2, j, k) <= marks(k, j)",
}
COMPUTED = {"computed": f"(0, n - 1, k) <= {ROW}; (1, j, k) <= marks(k, j)"}


def service_with(queries, by, size=2, kind="query"):
    text = SOURCE
    for name, rules in queries.items():
        text += f"    ask = {kind}(g=int).returns(a=int, b=int, c=int | None)"
        text += f".first({size}, by={by!r})\n"
        text += "".join(f"    ask.answer{rule}\n" for rule in rules.split("; "))
        text = text.replace("ask", f"by_{name}")
    return loaded(text, "Pages")


def work_of_pages(visits, tables, name):
    """Return the rows that the first page visits, and those of the second."""
    node = visits.start(tables)
    last = page(visits, node, name, 1, None, None)[1]
    calls = [(None, None), (last[0], Boundary(last, False).for_rows_of(3))]
    inputs = ({"serving.local.call": [("id", name, (1, *start))]} for start in calls)
    return [node.run(call).total() for call in inputs]


@pytest.mark.parametrize(
    ("queries", "by"), [(LEFT_JOINS, "a"), (CONSTANTS | COMPUTED, ("a", "-b")), (CONSTANTS, "a")]
)
def test_a_page_of_several_rules_does_not_grow(queries, by):
    service = service_with(queries, by)
    visits = Visits(service)
    for name in queries:
        for is_marked in (lambda k: k > 2, lambda k: k < 3):
            work = []
            for size in (200, 800):
                marks = [(k, k) for k in range(size) if is_marked(k)]
                rows = [(1, k, k, k) for k in range(size)]
                tables = {"rows": rows, "marks": marks, "flags": marks}
                work.append(work_of_pages(visits, tables, f"by_{name}"))
            assert work[0] == work[1], name
    assert not [note.text for note in notes_of(service) if note.is_likely]


def test_ties_cost_a_page_at_most_twice_as_much():
    queries = {"column": f"(n, k, 0) <= {ROW}", "computed": f"(n + 1, k, 0) <= {ROW}"}
    visits = Visits(service_with(queries, "-a", size=20))
    for name in queries:
        alone, *tied = (
            work_of_pages(
                visits, {"rows": [(1, k, k // ties, 0) for k in range(900)]}, f"by_{name}"
            )
            for ties in (1, 4, 20, 100)
        )
        assert all(first <= 2 * alone[0] and second <= 3 * alone[1] for first, second in tied)


@pytest.mark.parametrize("evaluator", ["reference", "engine"])
def test_an_operation_answers_with_the_first_rows_of_its_rules(evaluator):
    queries = {"join": LEFT_JOINS["scratch"], "constants": CONSTANTS["before"]}
    visits = Visits(service_with(queries, ("-a", "-b"), size=3, kind="operation"))
    tables = {"rows": [(1, k, k // 2, 0) for k in range(40)], "marks": [(38, 5), (38, 7), (2, 1)]}
    node = visits.start(tables, evaluator)
    wanted = {
        "by_join": [(19, 39, None), (19, 38, 7), (18, 37, None)],
        "by_constants": [(1, 7, 38), (1, 5, 38), (1, 1, 2)],
    }
    for name, rows in wanted.items():
        ranks = f"{visits.path(name)}ranks"
        node.run(visits.inputs([(name, (1,))]), [ranks])
        assert [row for _, rank, row in node.seen[1][ranks] if rank < 3] == rows
