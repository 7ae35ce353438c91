"""`why` and `why-not` on one state: recursion, aggregates, negation, lattices and large tables."""

from collections.abc import Mapping, Sequence
from itertools import islice

import pytest

from bloomish import (
    Key,
    Min,
    Program,
    SetUnion,
    _,
    argmin,
    count,
    input,
    notin,
    scratch,
    sum_,
    table,
    variables,
)
from bloomish.ir.errors import BloomishError
from bloomish.notation.elaborate import compiled
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.plan.join_splitting import PART_OF
from bloomish.runtime.evaluate.plan.planner import plan_program
from bloomish.runtime.inspect.why import row_patterns
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import TreeLine, render_lines
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.question_parsing import answer_question, parse_question
from bloomish.runtime.inspect.why.row_patterns import (
    FetchingSource,
    Select,
    TooMuchWork,
    WorkBudget,
)

a, b, c, d, n, s = variables("a b c d n s")


# fmt: off
class Roads(Program):
    build = input(start=int, end=int, length=int)
    road = table(start=Key(int), end=Key(int), length=int)
    closed = table(town=int)
    open_road = scratch(start=int, end=int)
    way = scratch(start=int, end=int)
    distance = scratch(start=Key(int), end=Key(int), length=Min(int))
    ends = scratch(start=Key(int), towns=SetUnion(int))
    exits = scratch(start=int, roads=int)
    long_total = scratch(start=int, length=int)
    closest = scratch(start=int, end=int)
    slope = scratch(start=int, slope=float)
    zigzag = scratch(start=int, end=int)

    road(a, b, n) <+ build(a, b, n) & (a != b)
    open_road(a, b) <= road(a, b, _) & notin(closed(b))
    way(a, c) <= way(a, b) & way(b, c)
    way(a, b) <= open_road(a, b)
    distance(a, c, d + n) <= distance(a, b, d) & road(b, c, n)
    distance(a, b, n) <= road(a, b, n)
    ends(a, {b}) <= road(a, b, _)
    exits(a, count()) <= road(a, _, _)
    long_total(a, sum_(n)) <= road(a, _, n) & (n > 1)
    closest(a, argmin(b, by=n)) <= road(a, b, n)
    slope(a, 1 / (n - 1)) <= road(a, _, n)
    zigzag(a, b) <= open_road(a, b)
    zigzag(a, d) <= open_road(a, b) & zigzag(b, c) & zigzag(c, d)
# fmt: on


TABLES: Mapping[str, Sequence[Row]] = {
    "road": [(1, 2, 1), (1, 3, 9), (1, 5, 4), (2, 1, 1), (2, 3, 2), (3, 4, 1)],
    "closed": [(5,)],
}


def select(name: str, where: Mapping[int, object], limit: int) -> list[Row]:
    return [row for row in TABLES[name] if all(row[p] == v for p, v in where.items())][:limit]


def tree(text: str, source: Select = select, limit: int = 200) -> list[TreeLine]:
    made, budget = compiled(Roads), WorkBudget()
    state = DerivableState(
        SourceRules(made.program, made.externals), FetchingSource(source, TABLES, budget), budget
    )
    return render_lines(
        answer_question(parse_question(text, state.rules), [state], RowExplainer()).steps, limit
    )


def rows(text: str, source: Select = select) -> list[str]:
    """Return the lines without the rules and the places."""
    steps = (line.step for line in tree(text, source) if not line.step.rule)
    return [f"{step.text} [{step.note}]" if step.note else step.text for step in steps]


def test_a_recursion_in_a_graph_with_circles_ends_at_stored_rows() -> None:
    assert rows("way(1, 1)") == [
        "way(1, 1)",
        *("way(1, 2)", "open_road(1, 2)", "road(1, 2, 1) [stored]", "notin(closed(2))"),
        *("way(2, 1)", "open_road(2, 1)", "road(2, 1, 1) [stored]", "notin(closed(1))"),
    ]


def test_a_rule_that_the_engine_splits_is_explained_as_it_was_written() -> None:
    made = compiled(Roads)
    planned = plan_program(made.program, made.externals, {})[0]
    assert any(rule.name.startswith(PART_OF) for rule in planned.rules)
    found = tree("zigzag(2, 4)")
    assert "zigzag(a, d) <= open_road(a, b) & zigzag(b, c) & zigzag(c, d)" in found[1].text
    assert not any(PART_OF in line.text for line in found)
    assert [one for one in rows("zigzag(2, 4)") if one.startswith("zigzag")] == [
        "zigzag(2, 4)",
        "zigzag(1, 3)",
        "zigzag(3, 4)",
    ]


def test_rules_have_their_file_and_line() -> None:
    rule = tree("open_road(1, 2)")[1]
    line = next(one.span.line for one in compiled(Roads).program.rules if one.head == "open_road")
    assert f"test_why.py:{line}: open_road(a, b) <= road(a, b, _) & notin(closed(b))" in rule.text


def test_a_least_value_is_explained_by_the_shortest_way_alone() -> None:
    stored = [one for one in rows("distance(1, 4, _)") if "stored" in one]
    assert stored == ["road(1, 2, 1) [stored]", "road(2, 3, 2) [stored]", "road(3, 4, 1) [stored]"]


def test_a_set_is_explained_by_each_of_its_parts() -> None:
    notes = [line.step.note for line in tree("ends(2, _)") if line.step.rule]
    assert notes == ["merges ends(2, {1})", "merges ends(2, {3})"]


def test_an_aggregate_shows_its_matches_or_the_one_that_decides() -> None:
    assert tree("exits(1, 3)")[1].step.note == "over 3 matches"
    assert sum("stored" in one for one in rows("exits(1, 3)")) == 3
    assert rows("closest(1, _)") == [
        "closest(1, 2)",
        "the match that decides",
        "road(1, 2, 1) [stored]",
    ]


def test_a_wrong_total_shows_what_was_left_out() -> None:
    found = rows("long_total(1, 14)")
    assert "long_total(1, 13) [FAILS: derives this row instead]" in found
    assert found[-3:] == ["left out", "road(1, 2, 1) [stored]", "n > 1, here 1 > 1 [FAILS]"]


def test_a_negation_that_fails_shows_the_row_in_its_way() -> None:
    assert rows("open_road(1, 5)")[-3:] == [
        "road(1, 5, 4)",
        "notin(closed(5)) [FAILS: there is a row]",
        "closed(5) [stored]",
    ]


def test_why_not_goes_into_views_and_ends_in_a_recursion() -> None:
    found = rows("way(4, 1)")
    assert "road(4, 1, _) [FAILS: no such row]" in found
    assert "nearest: road(2, 1, 1)" in found
    assert "build(4, 1, _) [needs this row to arrive]" in found


def test_a_rule_that_waits_for_an_input_has_its_other_literals_tested() -> None:
    assert rows("road(7, 7, 1)")[-2:] == ["build(7, 7, 1) [assumed]", "a != b, here 7 != 7 [FAILS]"]


def test_a_value_that_cannot_be_computed_is_named() -> None:
    assert "division by zero" in rows("slope(3, _)")[-1]


def test_a_tree_is_cut_at_its_limit() -> None:
    cut = tree("way(1, 1)", limit=3)
    assert len(cut) == 4 and cut[-1].text.endswith("[not followed further]")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("road(1, 2", "cannot read"),
        ("raod(1, 2, 3)", "did you mean road?"),
        ("road(1, 2)", "road has 3 columns, not 2"),
        ("road(1, 2, 'x')", "road.length: 'x' (str) is not of type int"),
        ("road(1, 2, x)", "put text in quotes"),
        ("road(size=2)", "no further column size"),
        ("road(1, start=2)", "no further column start"),
        ("road(1, 2, print('x'))", "is not a value"),
        ("1 + 1", "not the name of a collection"),
    ],
)
def test_a_wrong_question_is_refused_with_help(text: str, message: str) -> None:
    with pytest.raises(BloomishError, match="help: ") as raised:
        tree(text)
    assert message in str(raised.value)


class Chain:
    """A million roads, each from a town to the next."""

    fetched = 0

    def __call__(self, name: str, where: Mapping[int, object], limit: int) -> list[Row]:
        start, end = where.get(0), where.get(1)
        towns = range(1_000_000 if name == "road" else 0)
        if isinstance(town := end - 1 if isinstance(end, int) else start, int):
            towns = towns[town : town + 1]
        every = ((town, town + 1, 2) for town in towns)
        found = list(islice((r for r in every if all(r[p] == v for p, v in where.items())), limit))
        self.fetched += len(found)
        return [*found]


@pytest.mark.parametrize(
    "text", ["open_road(500000, _)", "open_road(_, _)", "open_road(7, 9)", "exits(900000, _)"]
)
def test_a_question_fetches_few_rows_of_a_large_table(text: str) -> None:
    chain = Chain()
    assert any("road(" in one for one in rows(text, chain)[1:])
    assert chain.fetched < 2_000


def test_a_question_that_needs_too_many_rows_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(row_patterns, "WORK", 10_000)
    with pytest.raises(TooMuchWork):
        tree("exits(_, 2)", Chain())
