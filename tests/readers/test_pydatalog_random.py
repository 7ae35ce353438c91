"""Random programs: pyDatalog and our evaluators give the same answers."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.readers.answers import ask
from tests.readers.pydatalog_oracle import OracleError, canonical, oracle

nodes = st.sampled_from("abcd")
numbers = st.integers(-3, 5)
links = st.lists(st.tuples(nodes, nodes), min_size=1, max_size=7)
weights = st.lists(st.tuples(nodes, numbers), min_size=1, max_size=7)

# Each view works alone, so any selection of them is a program. `link` and `weight` are facts, and
# later views may use earlier ones.
VIEWS = [
    ("path(X,Y) <= link(X,Y)\npath(X,Y) <= path(X,Z) & link(Z,Y)", "path(X, Y)"),
    ("same(X,Y) <= link(Z,X) & link(Z,Y) & (X!=Y)", "same(X, Y)"),
    ("sink(X) <= link(Y,X) & ~link(X,Z)", "sink(X)"),
    ("loop(X) <= link(X,X)", "loop(X)"),
    ("unpaid(X) <= link(X,Y) & ~weight(X,W)", "unpaid(X)"),
    ("more(X,W) <= weight(X,V) & (W==V*2-1) & (W>{k})", "more(X, W)"),
    ("least(X,V) <= weight(X,V) & ~(weight(X,W) & (W<V))", "least(X, V)"),
    ("(total[X]==sum_(V, for_each=V)) <= weight(X,V)", "total[X]==Y"),
    ("(reached[X]==sum_(V, for_each=Y)) <= link(X,Y) & weight(Y,V)", "reached[X]==Y"),
    ("(size[X]==len_(Y)) <= link(X,Y)", "size[X]==Y"),
    ("(best[X]==max_(V, order_by=V)) <= weight(X,V)", "best[X]==Y"),
    ("(worst[None]==min_(X, order_by=(V,X))) <= weight(X,V)", "worst[None]==Y"),
    ("(names[X]==concat_(Y, order_by=Y, sep='.')) <= link(X,Y)", "names[X]==Y"),
    ("(mid[X]==mean_(V, for_each=V)) <= weight(X,V)", "mid[X]==Y"),
    ("(place[X,V]==rank_(group_by=X, order_by=V)) <= weight(X,V)", "place[X,Y]==Z"),
    ("some(X,V) <= weight(X,V) & (V in (0,{k},3))", "some(X, Y)"),
    ("odd(X,W) <= weight(X,V) & (W==V%2)", "odd(X, Y)"),
]


@st.composite
def programs(draw: st.DrawFn) -> tuple[str, list[str]]:
    """Return a program of some views, and their queries."""
    facts = [f"+link('{x}','{y}')" for x, y in draw(links)]
    facts += [f"+weight('{x}',{n})" for x, n in draw(weights)]
    gone = draw(st.lists(st.sampled_from(facts), max_size=2))
    facts += ["-" + fact[1:] for fact in gone]
    chosen = draw(st.lists(st.sampled_from(VIEWS), min_size=1, max_size=4, unique=True))
    number = draw(numbers)
    rules = [view.replace("{k}", str(number)) for view, _ in chosen]
    # pyDatalog does not know a predicate that has no facts in the end.
    guard = ["+link('z','z')", "+weight('z',0)"]
    return "\n".join([*facts, *guard, *rules]), [query for _, query in chosen]


@pytest.mark.slow
@given(st.lists(programs(), min_size=6, max_size=10))
@settings(max_examples=6, deadline=None, suppress_health_check=list(HealthCheck))
def test_random_programs_answer_alike(cases: list[tuple[str, list[str]]]) -> None:
    questions = [(program, query) for program, queries in cases for query in queries]
    for (program, query), expected in zip(questions, oracle(questions), strict=True):
        assert not isinstance(expected, OracleError), (program, query, expected)
        assert canonical(ask(program, query)) == expected, (program, query)
