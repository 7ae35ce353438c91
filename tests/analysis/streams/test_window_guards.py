"""A waiting rule sees only whole windows, and one bound is enough for it to wait."""

from collections import Counter
from random import Random

import pytest

from bloomish import check, coordinate, simulate
from bloomish.analysis.report.plan_report import render
from bloomish.cli.show import as_source_text
from bloomish.ir.errors import BloomishError
from bloomish.runtime.store.window_compatibility import changed_windows
from tests.analysis.streams.test_windows import COUNT, written

SUMS = "sums = scratch(window=int, n=int); sums(t // 10, sum_(k)) <= rows(_, k, t); "
RATE = SUMS + "result(w, 60 // n) <= sums(w, n)"


def played(path, *steps):
    """Insert rows and watermarks one after the other.  Return the node's world and its result."""
    found = []

    @simulate(path, coordinate=True, seeds=1, faults="none")
    def attempt(run):
        for step in steps:
            run.insert(
                "node-0", *(("watermark", (step,)) if type(step) is int else ("given", step))
            )
            run.go(1.5)
        found.extend([run.world.nodes["node-0"], sorted(run.rows("node-0", "result"))])

    attempt()
    return found


def test_a_half_filled_window_fails_no_rule(tmp_path):
    node, result = played(written(tmp_path, RATE), (1, 0, 5), (2, 4, 6), 10)
    assert result == [(0, 15)] and not node.ever_suspended and not node.rejected_rows.total


@pytest.mark.slow
def test_the_remains_of_a_closed_window_fail_no_rule(tmp_path):
    rules = (
        "sums = scratch(window=int, n=int); result(w, 60 // (n - 1)) <= sums(w, n); "
        "sums(t // 10 - u, count()) <= rows(_, _, t) & each(u, (0, 1))"
    )
    rows = [(number, 0, time) for number, time in enumerate((1, 2, 11, 21, 22))]
    node, result = played(written(tmp_path, rules), *rows, 20, 100)
    assert result == [(-1, 60), (0, 30), (1, 30), (2, 60)] and not node.ever_suspended


@pytest.mark.slow
def test_a_live_view_is_suspended_and_costs_no_row(tmp_path):
    live = "; live = output(window=int, rate=int); live(w, 60 // n) <= sums(w, n)"
    node, result = played(written(tmp_path, RATE + live), (1, 0, 5), (2, 4, 6), (3, 5, 12), 10)
    assert result == [(0, 15)] and [*node.ever_suspended] == ["live"]
    assert sorted(node.evaluator.contents("live")) == [(0, 15), (1, 12)]


@pytest.mark.slow
@pytest.mark.parametrize("in_order", [False, True], ids=["as they arrive", "in the order of time"])
def test_a_live_view_costs_no_row_in_a_tick_in_which_another_row_fails(in_order, tmp_path):
    key, op = ("Key(int)", "<+-") if in_order else ("int", "<=")
    rules = (
        f"{COUNT}; last = table(id={key}, n=int); last(i, 6 // k) {op} given(i, k, _); "
        "seen = table(id=int, time=int); seen(i, t) <= given(i, _, t)"
        + " & notin(last(i, _))"
        * in_order
        + "; some = scratch(n=int); some(count()) <= seen(_, _); "
        "live = output(n=int); live(6 // (n - 1)) <= some(n)"
    )

    @simulate(written(tmp_path, rules), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.world.insert("node-0", "given", [(1, 1, 5), (2, 0, 5)])
        run.insert("node-0", "watermark", (10,))
        run.go(1.5)
        assert [*run.rows("node-0", "seen")] == [(1, 5)]

    attempt()


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    [
        "result(w, 60 // n) <= sums(w, n)",
        "parts = scratch(window=int, n=int); parts(w, 60 // n) <= sums(w, n); "
        "result(w, sum_(n)) <= sums(w, _) & parts(u, n) & (u <= w)",
    ],
    ids=["rule", "kept view"],
)
def test_a_window_that_fails_holds_back_only_the_later_windows_of_its_rule(rule, tmp_path):
    other = "; other = table(window=int, n=int); other(w, n) <= sums(w, n)"
    steps = (1, 2, 5), 10, (2, 0, 15), 20, (3, 3, 25), 30
    node, result = played(written(tmp_path, SUMS + rule + other), *steps)
    assert result == [(0, 30)] and len(node.evaluator.contents("other")) == 3
    assert all("result_1" in view for view in node.core.recovery.suspended.views)
    assert node.core.recovery.suspended.views and node.evaluator.count("rows") == 2


@pytest.mark.slow
def test_a_node_rests_although_constants_fill_a_reclaimed_table(tmp_path):
    seeds = "; first = const(id=int); first <= [(7,)]; rows(i, 0, 3) <= first(i)"

    @simulate(written(tmp_path, COUNT + seeds), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.insert("node-0", "given", (1, 0, 4))
        run.insert("node-0", "watermark", (50,))
        run.go(1)
        ticks = run.world.ticks
        run.go(1)
        assert run.rows("node-0", "result") == [(0, 2)] and run.world.ticks == ticks

    attempt()


def as_of(rows):
    prices = [(time, key) for number, key, time in rows if number % 2]
    orders = {time for number, _, time in rows if number % 2 == 0}
    known = {time: [one for one in prices if one[0] <= time] for time in orders}
    return {(time, max(earlier)[1]) for time, earlier in known.items() if earlier}


def running(rows):
    windows = {time // 10 for _, _, time in rows}
    return {(w, sum(key for _, key, time in rows if time // 10 <= w)) for w in windows}


def sessions(rows):
    found = []
    for time in sorted(time for _, _, time in rows):
        if found and time < found[-1][1] + 4:
            found[-1][1] = time
        else:
            found.append([time, time])
    return {*map(tuple, found)}


def chained(rows):
    times = [time for _, _, time in rows]
    return {*Counter(t for t in times for a in times for b in times if t - 6 <= a < b < t).items()}


def first_seen(rows):
    firsts = {key: min(time for _, own, time in rows if own == key) for _, key, _ in rows}
    return {*Counter(time // 10 for time in firsts.values()).items()}


def changes(rows):
    before = {t: max((u for _, _, u in rows if u < t), default=None) for _, _, t in rows}
    return {(t, k - old) for _, k, t in rows for _, old, u in rows if u == before[t]}


def first_ids(rows):
    ordered = sorted(rows, key=lambda row: (row[2], row[0]), reverse=True)
    return {*{key: number for number, key, _ in ordered}.items()}


def counters(rows):
    return {
        (time // 10, sum(k for _, k, t in rows if t // 10 == time // 10)) for _, _, time in rows
    }


ONE_BOUND = {
    first_ids: (
        "result(k, argmin(i, by=t)) <= rows(i, k, t)",
        ("result_1_all", "result"),
    ),
    counters: (
        "sums = table(window=Key(int), n=int); result <= sums; "
        "sums(t // 10, k) <+ given(_, k, t) & notin(sums(t // 10, _)); "
        "sums(t // 10, n + k) <+- given(_, k, t) & sums(t // 10, n)",
        ("rows", "sums", "result"),
    ),
    first_seen: (
        "first = scratch(key=int, time=int); first(k, min_(t)) <= rows(_, k, t); "
        "result(t // 10, count()) <= first(_, t)",
        ("first_1_all", "result"),
    ),
    changes: (
        "before = scratch(time=int, before=int); "
        "before(t, max_(u)) <= rows(_, _, t) & rows(_, _, u) & (u < t); "
        "result(t, k - n) <= before(t, u) & rows(_, k, t) & rows(_, n, u)",
        ("rows", "result"),
    ),
    as_of: (
        "result(t, argmax(k, by=u)) <= rows(i, _, t) & rows(n, k, u) & (u <= t) & (i % 2 == 0) "
        "& (n % 2 == 1)",
        ("rows", "result"),
    ),
    running: (
        SUMS + "result(w, sum_(n)) <= sums(w, _) & sums(u, n) & (u <= w)",
        ("sums", "result"),
    ),
    sessions: (
        "early = scratch(time=int); late = scratch(time=int); "
        "early(t) <= rows(_, _, t) & rows(_, _, u) & (t < u) & (u < t + 4); "
        "late(t) <= rows(_, _, t) & rows(_, _, u) & (u < t) & (t < u + 4); "
        "result(max_(u), t) <= rows(_, _, u) & notin(late(u)) & rows(_, _, t) & notin(early(t)) "
        "& (u <= t)",
        ("rows", "late", "result"),
    ),
    chained: (
        "result(t, count()) <= rows(_, _, t) & rows(_, _, u) & rows(_, _, w) & (t - 6 <= u) "
        "& (u < w) & (w < t)",
        ("result",),
    ),
}
"""For each batch in plain Python: the rules, and what the plan lists under `grows`."""


@pytest.mark.slow
@pytest.mark.parametrize("batch", ONE_BOUND, ids=lambda one: one.__name__)
def test_one_bound_or_a_chain_gives_the_rows_of_a_batch(batch, tmp_path):
    rules, growing = ONE_BOUND[batch]
    path, seeds = written(tmp_path, rules), iter(range(100))
    made = coordinate(path)
    assert made.after.status == 0 and made.plan.insertions[-1].growing == growing
    assert ("all earlier rows" in render(made)) == (batch not in (chained, counters))
    (tmp_path / "same.py").write_text(as_source_text(made.deployed.deployment))
    assert check(str(tmp_path / "same.py")).status == 0

    @simulate(path, coordinate=True, seeds=3, schedule="restart node-0 0.55-0.56")
    def attempt(run):
        chance, rows = Random(next(seeds)), []
        for mark in range(0, 90, 9):
            for _ in range(3):
                rows.append((len(rows), chance.randrange(9), mark + chance.randrange(15)))
                run.insert("node-0", "given", rows[-1])
            run.go(0.05)
            run.insert("node-0", "watermark", (mark + 9,))
            run.go(0.07)
        assert {*run.rows("node-0", "result")} > set()
        run.insert("node-0", "watermark", (1000,))
        run.quiet()
        assert {*run.rows("node-0", "result")} == batch(rows)

    attempt()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rules", "window"),
    [
        ("both(t // 60, t // 10, count()) <= rows(_, _, t)", "t // 10"),
        ("both(t - t % 7, t // 60 * 60, count()) <= rows(_, _, t)", "t - t % 7"),
        ("both(t, u, count()) <= rows(_, k, t) & rows(_, k, u) & (t <= u) & (u < t + 9)", "u"),
        (
            "parts = table(day=int, hour=int); parts(t // 60, t // 10) <= given(_, _, t); "
            "both(u, w, count()) <= parts(u, w)",
            "w",
        ),
    ],
)
def test_the_window_that_closes_first_is_taken(rules, window, tmp_path):
    both = "both = output(first=int, second=int, n=int, final=True); "
    (watermark,) = coordinate(written(tmp_path, both + rules)).plan.insertions
    assert f"both_1 by `{window}`" in "; ".join(watermark.windows)


@pytest.mark.slow
@pytest.mark.parametrize("long", [60, 25])
def test_a_later_stage_may_use_the_longer_window(long, tmp_path):
    rules = (
        f"both = table(day=int, hour=int, n=int); both(t // {long}, t // 10, count()) <= "
        "rows(_, _, t); result(w, max_(n)) <= both(w, _, n)"
    )
    assert played(written(tmp_path, rules), (1, 0, 1), (2, 0, 2), (3, 0, 11), 60)[1] == [(0, 2)]


@pytest.mark.slow
def test_a_node_without_a_row_of_a_constant_table_still_passes_its_bound_on(tmp_path):
    rules = (
        'all = const(node=Address, by=int); all <= [("node-9", 5)]; own = scratch(by=int); '
        "own(n) <= all(here, n); moved = table(time=int); moved(t) <= given(_, _, t); "
        "moved(t + n) <= given(_, _, t) & own(n); result(t // 10, count()) <= moved(t)"
    )
    assert played(written(tmp_path, rules), (1, 0, 4), 10)[1] == [(0, 1)]


HOPS = "hops = const(n=int); hops <= [(0,), (1,)]; result(t // 10 + n, count()) <= rows(_, _, t) & "
EARLIER = "result(t, count()) <= rows(_, _, t) & rows(_, _, u) & (u <= t)"
VERSIONS = {
    "a const": (HOPS + "hops(n)", HOPS.replace("(1,)", "(1,), (2,)") + "hops(n)", True),
    "a view of a const": (
        f"some = scratch(n=int); {HOPS}some(n); some(n) <= hops(n)",
        f"some = scratch(n=int); {HOPS}some(n); some(n * 2) <= hops(n)",
        True,
    ),
    "all earlier rows": (EARLIER.replace("(u <= t)", "(u == t)"), EARLIER, True),
    "the unit of a table": (
        "kept = table(time=int); kept(t) <= given(_, _, t); result(t // 10, count()) <= kept(t)",
        "kept = table(time=int); kept(t // 10) <= given(_, _, t); result(t, count()) <= kept(t)",
        True,
    ),
    "another aggregate": (RATE, RATE.replace("sum_", "max_"), False),
    "a view less": (RATE, COUNT, False),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", VERSIONS)
def test_a_version_is_refused_if_its_windows_mean_something_else(name, tmp_path):
    *versions, is_refused = VERSIONS[name]
    programs = []
    for number, rules in enumerate(versions):
        (folder := tmp_path / str(number)).mkdir()
        programs.append(coordinate(written(folder, rules)).deployed.deployment.roles[0].program)
    assert any(changed_windows(*programs)) == is_refused


CLAIMS = """
from bloomish import *
from bloomish import _
i, k, t = variables("i k t")
class Claims(Program):
    claim = input(key=int, id=int)
    owners = table(key=Key(int), id=int)
    owners(k, i) <+ claim(k, i) & notin(owners(k, _))
class Node(Program):
    {name} = use(Claims)
    given = input(id=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    rows = table(id=int, time=int)
    result = output(window=int, count=int, final=True)
    rows <= given
    result(t // 10, count()) <= rows(_, t)
cluster = Cluster(node=Node)
"""


@pytest.mark.slow
def test_a_module_is_no_insertion_because_of_its_name(tmp_path):
    for name in ("stream_keys", "stream_late"):
        (tmp_path / f"{name}.py").write_text(CLAIMS.format(name=name))
    made = coordinate(str(tmp_path / "stream_keys.py"))
    assert made.before.verdict("stream_keys.owners").word == "needs coordination"
    assert [one.mechanism for one in made.plan.insertions] == ["local order", "watermark"]
    with pytest.raises(BloomishError, match="has a module `stream_late`"):
        coordinate(str(tmp_path / "stream_late.py"))
