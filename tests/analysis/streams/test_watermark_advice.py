"""A first attempt that is refused gets advice, and the program that follows it is accepted."""

import pytest

from bloomish import coordinate
from bloomish.analysis.report.plan_report import render
from tests.analysis.streams.test_windows import written

NEAR = "rows(i, k, t) & rows(_, k, u) & (t < u) & (u <= t + 9)"
ATTEMPTS = {
    "a view without a time": (
        f"paid = scratch(id=int); paid(i) <= {NEAR}; "
        "result(i, 0) <= rows(i, _, _) & notin(paid(i))",
        "Give paid a column for `t` of paid_1",
        f"paid = scratch(id=int, time=int); paid(i, t) <= {NEAR}; "
        "result(i, 0) <= rows(i, _, t) & notin(paid(i, t))",
    ),
    "a function as window": (
        "result(hour(t), count()) <= rows(_, _, t)",
        "Write that arithmetic in place of the call",
        "result(t // 3600, count()) <= rows(_, _, t)",
    ),
    "an aggregate over an input": (
        "result(t // 10, count()) <= given(_, _, t)",
        "store them in a table first",
        "result(t // 10, count()) <= rows(_, _, t)",
    ),
    "a lookup without a time": (
        "known = table(key=int); known(i) <= given(i, 0, _); "
        "result(t // 10, count()) <= rows(_, k, t) & known(k)",
        "Give known a column for the time",
        "known = table(key=int, time=int); known(i, t) <= given(i, 0, t); "
        "result(t // 10, count()) <= rows(_, k, t) & known(k, u) & (u <= t)",
    ),
}
"""The first attempt, some words of the advice, and the second attempt."""


@pytest.mark.slow
@pytest.mark.parametrize("name", ATTEMPTS)
def test_the_advice_works_at_the_first_try(name, tmp_path):
    first, advice, second = ATTEMPTS[name]
    assert any(advice in one.why for one in coordinate(written(tmp_path, first)).plan.refusals)
    (folder := tmp_path / "second").mkdir()
    made = coordinate(written(folder, second))
    assert made.after.status == 0 and made.plan.insertions[0].mechanism == "watermark"


@pytest.mark.slow
def test_the_plan_names_the_view_that_grows_and_where_a_window_comes_from(tmp_path):
    rules = (
        "sums = scratch(window=int, n=int); sums(t // 10, sum_(k)) <= rows(_, k, t); "
        "total = scratch(window=int, n=int); result(w, n) <= total(w, n); "
        "total(w, sum_(n)) <= sums(w, _) & sums(u, n) & (u <= w)"
    )
    made = coordinate(written(tmp_path, rules))
    assert [proposal.rule for proposal in made.plan.proposals if not proposal.point] == ["total_1"]
    assert "result_1 by `w`, from `rows.time // 10`" in made.plan.insertions[0].windows
    text = " ".join(render(made).split())
    assert ": it reads all earlier rows" in text and " by `w`, from `rows.time // 10`" in text
