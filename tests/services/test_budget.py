"""A call that derives too much fails alone, at the same size with each evaluator and each limit."""

from dataclasses import replace
from typing import Any

import pytest

from bloomish import (
    Service,
    SetUnion,
    _,
    compile,
    count,
    each,
    index,
    invariant,
    operation,
    scratch,
    table,
    variables,
)
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir import limits
from bloomish.ir.service_structure import FIRST_RANKS
from bloomish.programs.log.interface import OFFERS, RUNS
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.step.core import Core, CoreConfig

n, x, xs, y, ys = variables("n x xs y ys")


class Squares(Service):
    cells = table(x=int, y=int)
    fill = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True)
    measure = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True).returns(area=int)
    recount = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True).returns(x=int, cells=int)

    cells(x, y) <+ fill(xs, ys) & each(x, xs) & each(y, ys)  # fmt: skip
    measure.answer(count()) <= measure(xs, ys) & each(x, xs) & each(y, ys)
    recount.answer(x, count()) <= recount(xs, _) & each(x, xs) & cells(_, y)


class Columns(Service):
    cells = table(x=int, y=int)
    marks = table(x=int)
    ranked = scratch(x=Any, y=int, place=int)
    tall = invariant(x=int)
    height = scratch(x=int, cells=int)
    fill = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True)
    grow = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True)
    mark = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True)
    first = operation(xs=SetUnion(int), ys=SetUnion(int), ordered=True).returns(y=int)

    cells(x, y) <+ fill(xs, ys) & each(x, xs) & each(y, ys)  # fmt: skip
    cells(x, y + 1000) <+ grow(xs, ys) & each(x, xs) & each(y, ys)  # fmt: skip
    marks(x) <+ mark(xs, _) & each(x, xs)  # fmt: skip
    ranked(x, y, index(y, per=x)) <= first(xs, _) & each(x, xs) & cells(0, y)
    first.answer(y) <= ranked(_, y, n) & (n < 2)
    height(x, count()) <= marks(x) & cells(0, _)
    tall(x) <= height(x, n) & (n > 5000)


def with_small_budget(cls):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(limits, "TICK_VALUES", 9_000)  # a budget of 3,000 values
        # A trial would catch these calls, unless the state changed before they reach the log.
        patch.setattr(
            "bloomish.analysis.services.compiler.service_compiler.may_take_long", lambda *_: False
        )
        return compile_service(compile(cls), frozenset(), "replica")


@pytest.fixture(scope="module")
def squares():
    return with_small_budget(Squares)


class Alone:
    """The only replica of a service."""

    def __init__(self, compiled, which):
        self.node = make_evaluator(
            compiled.program, compiled.externals, node="a", rosters={"replica": ["a"]}, which=which
        )
        config = CoreConfig(["a"], "1", has_disk=False, send_early=print)
        self.core = Core(compiled.program, self.node, config)
        self.calls = 0
        for name in (RUNS, OFFERS):
            self.node.insert(*membership_inputs(compiled.program, name), [("one",)])
        for beat in range(3):
            self.node.insert("serving.order.log.detector.beat", [(beat,)])
            self.run()

    def run(self):
        replies = []
        while True:
            ready = self.core.tick(1.0, bool)
            replies += [row for t in ready.done.shown for row in t.events.get("serving.reply", ())]
            frames = self.core.frames(ready)
            for _receiver, frame in frames:
                self.node.receive(frame)
            if not (ready.again or frames):
                return replies

    def call(self, name, width, height):
        self.calls += 1
        id_, sides = str(self.calls), (frozenset(range(width)), frozenset(range(height)))
        self.node.insert(name, [(id_, ("", 0, ()), (id_, False, False), *sides)])
        ((_, (outcome, reason, _), _),) = self.run()
        assert outcome == "ok" or "the call derives too much: the limit is 3,000 values" in reason
        return outcome


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("which", "limit"), [("engine", 9_000), ("engine", 10**6), ("reference", 10**6)]
)
def test_a_call_beyond_the_budget_fails_and_the_replica_goes_on(squares, which, limit, monkeypatch):
    if which == "engine" and not is_engine_built():
        pytest.skip("the engine was not built here")
    monkeypatch.setenv(limits.TICK_VARIABLE, str(limit))
    replica = Alone(squares, which)
    assert replica.call("fill", 100, 100) == replica.call("measure", 100, 100) == "failed"
    assert [replica.call("measure", 1, height) for height in (1001, 1000)] == ["failed", "ok"]
    # The call itself has three values, and so has each of its cells.
    assert replica.call("fill", 1, 1000) == "failed"
    assert not replica.node.contents("cells")
    assert replica.call("fill", 1, 999) == "ok"
    assert replica.node.count("cells") == 999
    assert replica.call("fill", 1, 1500) == "ok", "the rows of the tables raise the budget"


@pytest.mark.slow
@pytest.mark.parametrize("which", ["engine", "reference"])
def test_matches_count_towards_the_budget_even_if_the_engine_keeps_their_total(squares, which):
    if which == "engine" and not is_engine_built():
        pytest.skip("the engine was not built here")
    replica = Alone(squares, which)
    assert replica.call("fill", 1, 500) == "ok"
    outcomes = [replica.call("recount", width, 1) for width in (2, 2, 3, 2)]
    assert outcomes == ["ok", "ok", "failed", "ok"]


@pytest.mark.slow
@pytest.mark.parametrize("which", ["engine", "reference"])
def test_of_a_ranking_the_matches_and_the_first_ranks_count(which):
    if which == "engine" and not is_engine_built():
        pytest.skip("the engine was not built here")
    made = with_small_budget(Columns)
    # The rules of an earlier release have no such facts, and there all ranks count.
    facts = tuple(one for one in made.program.facts if one.collection != FIRST_RANKS)
    earlier = replace(made, program=replace(made.program, facts=facts))
    for compiled, of_two in ((made, "ok"), (earlier, "failed")):
        replica = Alone(compiled, which)
        assert replica.call("fill", 1, 500) == "ok"
        outcomes = [replica.call("first", width, 1) for width in (1, 2, 2, 3, 2)]
        assert outcomes == ["ok", of_two, of_two, "failed", of_two]


@pytest.mark.slow
@pytest.mark.parametrize("which", ["engine", "reference"])
def test_the_matches_of_an_invariant_count_whether_they_are_read_or_not(which):
    if which == "engine" and not is_engine_built():
        pytest.skip("the engine was not built here")
    replica = Alone(with_small_budget(Columns), which)
    assert replica.call("fill", 1, 500) == "ok"
    # Each mark has 500 matches.  The budget of about 4,000 values allows those of two marks.
    outcomes = [replica.call("mark", width, 1) for width in (2, 2, 3, 2)]
    outcomes += [replica.call("fill", 1, height) for height in (501, 502, 502)]
    assert outcomes == ["ok", "ok", "failed", "ok", "ok", "ok", "ok"]
    assert replica.call("grow", 1, 400) == "failed", "902 rows for each of two marks are too many"
