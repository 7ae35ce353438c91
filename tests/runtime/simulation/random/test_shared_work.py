"""The tests of one service share its compiled program and its plan, but no rows."""

import gc
import subprocess
import sys

import pytest

from bloomish import Cluster, Key, Service, function, operation, query, simulate, table, variables
from bloomish.runtime.evaluate.plan.planner import _Planner
from tests.runtime.simulation import planted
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


LATER_PROCESS = """
import sys
from bloomish import *
from bloomish.runtime.evaluate.plan.planner import _Planner

n = variables("n")
step, offset, plans = map(int, sys.argv[1:])

@function
def shifted(n: int) -> int:
    return n + offset

class Numbers(Service):
    numbers = table(n=int)
    add = operation(n=int, ordered=True)
    numbers(shifted(n) * step) <+ add(n)

@simulate(Cluster(replica=Numbers * 1), seeds=1, faults="none", evaluator="engine")
def add(run):
    run.ask("replica-0", "add", 1)
    print(run.rows("replica-0", "numbers"), "bloomish.programs.log.paxos" in sys.modules)

if not plans:
    _Planner.run = None
add()
"""


@pytest.mark.slow
def test_a_later_process_finds_the_protocol_and_the_plan(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    (tmp_path / "later.py").write_text(LATER_PROCESS)

    def printed(step, offset, plans):
        words = [sys.executable, tmp_path / "later.py", str(step), str(offset), str(int(plans))]
        return subprocess.check_output(words, text=True).strip()

    assert printed(step=2, offset=0, plans=True) == "[(2,)] True"
    assert printed(step=2, offset=10, plans=False) == "[(22,)] False"
    assert printed(step=3, offset=10, plans=True) == "[(33,)] False"


@pytest.mark.parametrize(("before", "during"), [(700, 200_000), (0, 0), (10**6, 10**6)])
def test_the_collector_is_tuned_only_during_a_test(before, during):
    @simulate(planted.hasty, coordinate=False, seeds=1, faults="none")
    def fails(run):
        raise ValueError(f"threshold {gc.get_threshold()[0]};")

    original = gc.get_threshold()
    gc.set_threshold(before, 9, 8)
    try:
        with pytest.raises(AssertionError, match=f"threshold {during};"):
            fails()
        assert gc.get_threshold()[:2] == (before, 9)
    finally:
        gc.set_threshold(*original)
