"""A tick that fails on its closing windows: they close in parts, or without the failing groups."""

import json
from collections import Counter

import pytest

from bloomish import simulate
from bloomish.runtime.node.step.core import Core
from tests.analysis.streams.test_window_guards import ONE_BOUND
from tests.analysis.streams.test_windows import ACCEPTED, COUNT, written
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.waiting import until

SUMS = "sums = scratch(key=int, window=int, n=int); sums(k, t // 10, sum_(i)) <= rows(i, k, t); "
SKIPPING = "rate = table(key=int, window=int, n=int, skip_failing=True); "
PAIRS = (
    "pairs = table(window=int, a=int, b=int{}); "
    "pairs(t // 10, i, n) <= rows(i, k, t) & rows(n, k, u) & (u // 10 == t // 10)"
)
END = 1 << 40


def closed(folder, rules, rows, evaluator="auto"):
    """Insert all rows, and close all windows at once.  Return the simulated node."""
    found = []

    path = written(folder, rules if "result" in rules else f"{rules}; {COUNT}")

    @simulate(path, coordinate=True, seeds=1, faults="none", evaluator=evaluator)
    def attempt(run):
        run.insert("node-0", "given", *rows)
        run.go(0.1)
        run.insert("node-0", "watermark", (END,))
        run.go(0.5)
        found.append(run.world.nodes["node-0"])

    attempt()
    return found[0]


def skipped(node):
    return [
        (row.collection, row.row, row.place) for row in node.core.recovery.dropped_rows.in_memory
    ]


ROWS = [(2, 1, 5), (3, 1, 15), (0, 2, 15), (5, 3, 15), (0, 4, 15), (4, 2, 25), (0, 1, 35)]
"""The sum is 0 for the keys 2 and 4 in window 1, and for the key 1 in window 3."""
RATES = [(1, 0, 30), (1, 1, 20), (2, 2, 15), (3, 1, 12)]
FAILING = [((2, 1, None), 1), ((4, 1, None), 1), ((1, 3, None), 3)]


@pytest.mark.slow
def test_by_default_a_failing_window_holds_back_only_the_later_ones(tmp_path):
    rules = SUMS + "rate = table(key=int, window=int, n=int); rate(k, w, 60 // n) <= sums(k, w, n)"
    node = closed(tmp_path, rules, ROWS)
    assert node.evaluator.contents("rate") == [(1, 0, 30)] and not skipped(node)
    (view,) = node.core.recovery.suspended.views
    assert "rate waits at the window 1" in node.core.recovery.windows.explain(view)


SHAPES = {
    "in the head": ("rate", SUMS + "rate(k, w, 60 // n) <= sums(k, w, n)"),
    "in a condition": ("rate", SUMS + "rate(k, w, u) <= sums(k, w, n) & (u == 60 // n)"),
    "in an aggregate": ("rate", "rate(k, t // 10, sum_(60 // i)) <= rows(i, k, t)"),
    "with a named window": ("rate", "rate(k, w, sum_(60 // i)) <= rows(i, k, t) & (w == t // 10)"),
    "in a view": (
        "parts",
        "parts = scratch(key=int, window=int, n=int); " + SUMS + "parts(k, w, 60 // n) <= "
        "sums(k, w, n); rate(k, w, n) <= parts(k, w, n)",
    ),
}


@pytest.mark.sample(4)
@pytest.mark.slow(quick=["in the head-auto"])
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
@pytest.mark.parametrize("shape", SHAPES)
def test_a_window_closes_without_its_failing_groups(shape, evaluator, tmp_path):
    collection, rules = SHAPES[shape]
    node = closed(tmp_path, SKIPPING + rules, ROWS, evaluator)
    assert node.evaluator.contents("rate") == RATES and not node.core.recovery.suspended.views
    assert skipped(node) == [(collection, *group) for group in FAILING]


@pytest.mark.slow
def test_a_group_is_skipped_only_in_its_own_window(tmp_path):
    rules = "keys = table(key=int, skip_failing=True); keys(k) <= sums(k, w, n) & (60 // n > 0)"
    node = closed(tmp_path, SUMS + rules, ROWS)
    assert node.evaluator.contents("keys") == [(1,), (2,), (3,)]


WINDOWS = {batch.__name__: rules for batch, (rules, _) in ONE_BOUND.items()} | {
    name: ACCEPTED[name] for name in ("listed hops", "hops from a const", "an interval")
}


@pytest.mark.sample(3)
@pytest.mark.slow
@pytest.mark.parametrize("shape", WINDOWS)
def test_each_kind_of_window_can_close_alone_with_the_same_results(shape, tmp_path, monkeypatch):
    def tick_as_after_a_failure(core, *arguments):
        """Hold each rule in the tick in which its bound first rises.  Count the results."""
        windows = core.recovery.windows
        for waiting in windows._closing():
            if waiting not in split:
                core.evaluator.set_arrivals([*core.evaluator.arrivals(), *windows._hold([waiting])])
                windows.is_active = True
        ready = tick(core, *arguments)
        for waiting in windows._waiting.values():
            if core.evaluator.count(waiting.name("pending")):
                split.append(waiting)
            if waiting.head.name == "result":
                sizes.append(core.evaluator.count(waiting.result))
        return ready

    rows = [(number, number % 7, 3 * number - number % 4) for number in range(1, 20)]
    at_once = closed(tmp_path, WINDOWS[shape], rows).evaluator.contents("result")
    tick, split, sizes = Core.tick, [], []
    monkeypatch.setattr(Core, "tick", tick_as_after_a_failure)
    in_parts = closed(tmp_path, WINDOWS[shape], rows).evaluator.contents("result")
    assert in_parts == at_once and len(at_once) > 1 and max(sizes) == 1


def pairs_of(rows):
    return sorted(
        (time // 10, first, second)
        for first, key, time in rows
        for second, other, then in rows
        if (key, time // 10) == (other, then // 10)
    )


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_many_windows_do_not_reach_a_limit_that_none_reaches_alone(
    evaluator, tmp_path, monkeypatch
):
    monkeypatch.setenv("BLOOMISH_TICK_VALUES", "20000")
    rows = [(number, number // 30, number // 3) for number in range(300)]
    twice = PAIRS.format("") + "; " + PAIRS.format("").replace("pairs", "others")
    node = closed(tmp_path, twice, rows, evaluator)
    assert not node.ever_suspended and not node.rejected_rows.total
    assert node.evaluator.contents("pairs") == node.evaluator.contents("others") == pairs_of(rows)


@pytest.mark.slow
@pytest.mark.parametrize("option", ["", ", skip_failing=True"])
def test_a_window_that_is_too_large_alone_names_the_limit(option, tmp_path, monkeypatch):
    monkeypatch.setenv("BLOOMISH_TICK_VALUES", "20000")
    rules = (
        f"busy = table(key=int, window=int, n=int{option}); pairs = scratch(key=int, window=int, "
        "products=int); pairs(k, t // 10, count(i * n)) <= rows(i, k, t) & rows(n, k, u) & "
        "(u // 10 == t // 10); busy <= pairs"
    )
    rows = [(1, 1, 5), *((number, 2, 15) for number in range(300)), (1, 3, 15), (1, 1, 25)]
    node = closed(tmp_path, rules, rows)
    if option:
        assert node.evaluator.contents("busy") == [(1, 0, 1), (1, 2, 1), (3, 1, 1)]
        assert skipped(node) == [("pairs", (2, 1, None), 1)]
    else:
        (view,) = node.core.recovery.suspended.views
        why = node.core.recovery.windows.explain(view)
        assert "the rule for pairs" in why.what and "the limit is" in why.what
        assert "window 1, because the rule needs all rows of that window" in why.what
        assert "BLOOMISH_TICK_VALUES" in why.fix and "bloomish admin skip" in why.fix


RATE = """
from bloomish import *
from bloomish import _
ad, clicks, minute, time, views = variables("ad clicks minute time views")
class Job(Program):
    seen = input(ad=str, clicks=int, views=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    rows = table(ad=str, clicks=int, views=int, time=int)
    sums = scratch(ad=str, minute=int, clicks=int, views=int)
    rate = output(ad=str, minute=int, percent=int, sink=True)
    rows <= seen
    sums(ad, time // 60, sum_(clicks), sum_(views)) <= rows(ad, clicks, views, time)
    rate(ad, minute, 100 * clicks // views) <= sums(ad, minute, clicks, views)
    {more}
cluster = Cluster(job=Job)
"""
IN_TIME_ORDER = """last = table(ad=Key(str), time=int); gaps = output(ad=str, gap=int, final=True)
    last(ad, time) <+- seen(ad, _, _, time)
    gaps(ad, time - minute) <= seen(ad, _, _, time) & last(ad, minute)"""


@pytest.mark.slow
@pytest.mark.parametrize("more", ["", IN_TIME_ORDER], ids=["alone", "behind a queue"])
def test_the_operator_skips_a_group_and_it_is_kept_through_a_kill(more, tmp_path):
    rows = [
        (ad, 1, 4 * (ad == "a" or minute == 0), 60 * minute) for minute in range(4) for ad in "ab"
    ]
    with Pipeline(tmp_path, RATE.format(more=more), ["job-0"]) as pipeline:
        pipeline.append("seen.jsonl", map(json.dumps, rows))
        pipeline.run("source", "seen=seen.jsonl", "--lateness", 0, "--end")
        until(lambda: "waits at the window 1" in pipeline.run("status", status=None))
        assert "would skip the groups" in pipeline.run("admin", "skip", "rate", "--dry-run")
        said = pipeline.run("admin", "skip", status=1)
        assert "skipped 1 group" in said and "waits at the window 2" in said
        pipeline.restart("job-0")
        until(lambda: "waits at the window 2" in pipeline.run("status", status=None))
        if more:
            assert "skipped 2 groups" in pipeline.run("admin", "skip", "rate", "--all")
        else:
            program = tmp_path / "program.py"
            program.write_text(program.read_text().replace("sink=", "skip_failing=True, sink="))
            pipeline.restart("job-0")
            until(lambda: "3 rows of rate" in pipeline.run("status", status=None))
        said = pipeline.run("sink", "rate=out.jsonl", "--until-quiet", "--format=json")
        assert '"refused": 0}' in said
        lines = pipeline.run("rejected", "--format", "json").splitlines()
    assert pipeline.stored("out.jsonl") == [*(("a", n, 25) for n in range(4)), ("b", 0, 25)]
    kept = Counter((row["kind"], row["place"]) for row in map(json.loads, lines))
    assert kept == {("skipped", 1): 1, ("skipped", 2): 1, ("skipped", 3): 1}
