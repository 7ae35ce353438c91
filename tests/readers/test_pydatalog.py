"""pyDatalog programs give the same answers here as in pyDatalog."""

import pytest

from bloomish.ir.text import type_text
from tests.readers.answers import ask
from tests.readers.pydatalog_cases import CASES, LINKS
from tests.readers.pydatalog_oracle import OracleError, canonical, oracle


@pytest.fixture(scope="module")
def answers() -> dict[str, object]:
    """Return pyDatalog's answers to all cases, computed in one separate process."""
    found = oracle([(program, query) for _, program, query in CASES], seconds=110)
    return {name: answer for (name, _, _), answer in zip(CASES, found, strict=True)}


@pytest.mark.slow(quick=44)
@pytest.mark.parametrize(("name", "program", "query"), CASES, ids=[case[0] for case in CASES])
def test_answers_as_pydatalog_does(
    name: str, program: str, query: str, answers: dict[str, object]
) -> None:
    expected = answers[name]
    assert not isinstance(expected, OracleError), expected
    assert canonical(ask(program, query)) == expected


def test_names_are_the_clause_texts_own() -> None:
    from bloomish.readers.pydatalog import read

    program = read(LINKS + "path(X,Y) <= link(X,Y)\npath(X,Y) <= path(X,Z) & link(Z,Y)").program
    kinds = {c.name: c.kind for c in program.collections}
    assert kinds == {"link": "table", "path": "output"}
    assert [r.name for r in program.rules] == ["path_1", "path_2"]
    assert program.notation == "pydatalog"


def test_types_are_inferred() -> None:
    from bloomish.readers.pydatalog import read

    program = read("+p('a', 1, 1.5, (1, 2), True)\nq(X, Y) <= p(A, X, Y, B, C)").program
    types = {c.name: [type_text(k.type) for k in c.columns] for c in program.collections}
    assert types["p"] == ["str", "int", "float", "(int, int)", "bool"]
    assert types["q"] == ["int", "float"]


def test_queries_of_a_text_are_outputs() -> None:
    from bloomish.readers.pydatalog import read

    program = read(LINKS + "print(link('a', X))\nask(link(X, X))").program
    outputs = [c.name for c in program.collections if c.kind == "output"]
    assert outputs == ["query_1", "query_2"]


def test_clauses_may_follow_queries_that_do_not_use_them() -> None:
    from bloomish.readers.pydatalog import read

    text = "+p(1)\nprint(p(X))\nq(X) <= p(X)\nprint(q(X))\n+r(2)\n"
    names = {one.name for one in read(text).program.collections}
    assert names == {"p", "q", "r", "query_1", "query_2"}


def test_a_text_with_pydatalogs_own_preamble() -> None:
    text = "from pyDatalog import pyDatalog\npyDatalog.create_terms('X, p')\n+p(1)\n+p(2)"
    assert ask(text, "p(X)") == {(1,), (2,)}


@pytest.mark.parametrize(
    ("clause", "answer"),
    [
        ("b(X, Z) <= (Z == Y+1) & s(X, Y)", {("a", 2)}),
        ("b(X, Y+1) <= s(X, Y)", {("a", 2)}),
        ("(b[K] == max_(V, order_by=-V)) <= s(K, V)", {("a", 1)}),
        ("b(X, Y) <= s(X, Y) & (Y in ())", set()),
    ],
)
def test_clauses_that_pydatalog_evaluates_wrongly(clause: str, answer: set[object]) -> None:
    query = "b[X] == Y" if "b[" in clause else "b(X, Y)"
    assert ask(f"+s('a', 1)\n{clause}", query) == answer


def test_a_recursive_clause_that_finds_no_value_is_an_error_and_no_missing_row() -> None:
    text = "+up(b, nobody)\n(d[X]==0) <= up(X, P)\n(d[X]==D) <= up(X, P) & (D==d[P]+1)"
    with pytest.raises(Exception, match="the recursive clause in line 3 finds no value"):
        ask(text, "d[X]==Y")


def test_statements_after_indented_ones_count() -> None:
    from bloomish.readers.pydatalog import read

    assert read("  +p(1)\n+p(2)").program.facts[0].rows == ((1,), (2,))
