"""The tests of one service share its compiled program and its plan, but no rows."""

import pytest

from bloomish import Cluster, Key, Service, function, operation, query, simulate, table, variables
from bloomish.runtime.evaluate.plan.planner import _Planner
from tests.services.grammar import Span

n = variables("n")
OFFSET = 0


@function
def shifted(n: int) -> int:
    return n + OFFSET


class Numbers(Service):
    numbers = table(n=int)
    spans = table(n=Key(int), span=Span)
    add = operation(n=int)
    listed = query().returns(n=int)

    numbers(shifted(n)) < +add(n)
    spans(n, (n, n)) < +add(n)
    listed.answer(n) <= numbers(n)


def listed_after_adding(number, **options):
    seen = []

    @simulate(Cluster(replica=Numbers * 1), seeds=1, faults="none", evaluator="engine", **options)
    def add(run):
        run.ask("replica-0", "add", number)
        seen.extend(row.n for row in run.ask("replica-0", "listed").rows)

    add()
    return seen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "options"), [(0o700, {}), (0o777, {"converged": ["numbers"]})], ids=["cache", "none"]
)
def test_a_second_test_plans_nothing_and_starts_empty(mode, options, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    (tmp_path / "bloomish").mkdir()
    (tmp_path / "bloomish").chmod(mode)  # a folder that others can write to gets no pickles
    assert listed_after_adding(1, **options) == [1]
    monkeypatch.setattr(_Planner, "run", lambda self: pytest.fail("the program is planned again"))
    monkeypatch.setitem(globals(), "OFFSET", 10)
    assert listed_after_adding(2, **options) == [12]
