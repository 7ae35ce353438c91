"""Windows keep partial results of an unread table, and have the results of its rows."""

from datetime import UTC, datetime, timedelta

import pytest

from bloomish import check, coordinate, simulate
from bloomish.analysis.report.plan_report import as_data, render
from bloomish.analysis.streams.watermark_insertion import with_watermarks
from bloomish.cli.main import run
from bloomish.runtime.store.window_compatibility import changed_windows
from bloomish.targets.program_loading import load
from tests.analysis.streams.test_time_order_fold import PARTIAL, TOTAL, Worker, queued
from tests.analysis.streams.test_windows import COUNT, written
from tests.runtime.node.recovery.test_window_recovery import skipped

UNREAD = '; assume("unread", rows)'
SUM = "result(t // 10, sum_(k)) <= rows(_, k, t)"
NAMES = iter(range(1_000))


def with_waits(folder, rules, ordered=()):
    (folder := folder / str(next(NAMES))).mkdir()
    return with_watermarks(load(written(folder, rules)).cluster, ordered=ordered)


OWN = 'own = table(id=int, n={}, time=int); assume("unread", own); '
KEEPS_ROWS = {
    "result(t // 10, count(i * k * t)) <= rows(i, k, t)" + UNREAD: "tell all its rows apart",
    "result(t // 10, sum_(6 // k)) <= rows(_, k, t)" + UNREAD: "`sum_(6 // k)` in result_1",
    "result(i, k) <= rows(i, k, t)" + UNREAD: "tell all its rows apart",
    COUNT + " & rows(_, _, u) & (u == t)" + UNREAD: "joins it",
    COUNT + "; live = output(id=int); live(i) <= rows(i, _, _)" + UNREAD: "not only windows",
    COUNT + "; idle = scratch(id=int); idle(i) <= rows(i, _, _)" + UNREAD: "serves no window",
    COUNT + "; rows <= [(1, 1, 1)]" + UNREAD: "has facts",
    COUNT + "; some = const(id=int); rows(i, 0, 0) <= some(i)" + UNREAD: "without an event",
    OWN.format("int") + "own(i, k, t // 10) <= given(i, k, t); "
    "result(t, count()) <= own(_, _, t)": "an equal row may come",
    OWN.format("float") + "own(i, k / 3, t) <= given(i, k, t); mean = table(window=int, n=float); "
    "mean(t // 10, sum_(n)) <= own(_, n, t)": "no sum of an int column",
    'own = table(time=Key(int), n=Max(int)); assume("unread", own); own(t, k) <= given(_, k, t); '
    "result(t // 10, count()) <= own(t, _)": "a key or a lattice",
}


@pytest.mark.slow
def test_whatever_is_not_proved_keeps_its_rows(tmp_path):
    for rules, why in KEEPS_ROWS.items():
        made = with_waits(tmp_path, rules)
        (found,) = made.unread.values()
        assert why in found, rules
        assert "partial" not in repr(made.deployed.deployment.roles[0].program.collections)


WINDOW = (
    "result = output(window=int, n=int, final=True); result(t, count()) <= log(_, _, t); "
    'assume("unread", log)'
)
KEY = 'assume("fd", a, key="value", value="key time")'
ONCE = {
    f"log(n, v, t // 9) <= a(k, v, t) & one(k, n); {KEY}": True,
    "log(n, v, t // 9) <= a(k, v, t) & one(k, n)": False,
    f"log(n, v % 5, t // 9) <= a(k, v, t) & one(k, n); {KEY}": False,
    f"log(n, v, t // 9) <= a(k, v, t) & one(k, n); {KEY.replace('key time', 'key')}": False,
    f"new(n, v, t) <= a(k, v, t) & one(k, n); log(n, v, t // 9) <= new(n, v, t); {KEY}": True,
    f"log(k, v, t // 9) <= a(k, v, t); log(v, k, t // 9) <= a(k, v, t); {KEY}": False,
    f"log(k, v, t // 9) <= a(k, v, t); log(0, v, t // 9) <+ a(k, v, t); {KEY}": False,
    f"log(k, v, t // 9) <= a(k, v, t); {KEY}; "
    "log(n, v, t // 9) <= Wire.b(_, k, v, t) & one(k, n)": False,
    "ring = channel(to=Address, key=int, time=int); ring(here, k, t + 5) <~ a(k, _, t); "
    "log(k, n, t // 9) <= ring(_, k, t) & one(k, n); "
    'assume("fd", ring, key="key", value="time")': False,
}
"""Rules behind a queue, and whether each of their rows names the one event that derives it."""


@pytest.mark.slow
def test_a_row_is_counted_at_once_only_if_it_names_its_event(tmp_path):
    for number, (rules, is_counted) in enumerate(ONCE.items()):
        program, queue = queued(tmp_path, f"{TOTAL}; {rules}; {WINDOW}", f"once_{number}")
        names = {collection.name for collection in program.collections}
        assert queue and "stream_table_log.over" in names, rules
        assert (PARTIAL in names) == is_counted, rules


@pytest.mark.slow
@pytest.mark.parametrize("rules", ["log <= a", f"{TOTAL}; log <= a"], ids=["stored", "folded"])
def test_the_state_does_not_grow_with_the_events_of_an_open_window(rules, tmp_path):
    window = WINDOW.replace("result(t,", "result(t // 1000,")
    worker = Worker(queued(tmp_path, f"{rules}; {window}", f"state_{len(rules)}")[0], "auto")
    sizes = set()
    for mark in range(50, 1001, 50):
        for _ in range(2):
            worker.evaluator.insert("a", [(time % 3, 1, time) for time in range(mark - 50, mark)])
            worker.tick()
        worker.evaluator.insert("watermark", [(mark,)])
        while worker.tick():
            pass
        sizes.add(sum(map(len, worker.disk.values())))
    assert max(sizes) < 10 and worker.evaluator.contents("result") == [(0, 1000)]


@pytest.mark.slow
def test_a_sum_overflows_only_if_that_of_its_rows_does(tmp_path):
    large = 1 << 62
    terms = [(large, 1), (large, 2), (7, 3), (large, 4), (-large, 5), (-large, 6), (8, 7)]
    terms += (large, 11), (large, 12), (1, 21)
    rules = "sums = table(window=int, n=int, skip_failing=True); " + SUM.replace("result", "sums")

    @simulate(written(tmp_path, rules + UNREAD), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        for term, time in terms:
            run.insert("node-0", "given", (0, term, time))
            run.insert("node-0", "watermark", (time + 1,))
            run.go(0.1)
        assert run.rows("node-0", "stream_table_rows.partial") and not run.rows("node-0", "rows")
        run.insert("node-0", "watermark", (99,))
        run.go(0.5)
        assert sorted(run.rows("node-0", "sums")) == [(0, large + 15), (2, 1)]
        assert skipped(run.world.nodes["node-0"]) == [("sums", (1, None), 1)]

    attempt()


@pytest.mark.slow
def test_many_windows_that_close_together_do_not_reach_the_limit(tmp_path, monkeypatch):
    monkeypatch.setenv("BLOOMISH_TICK_VALUES", "2000")
    monkeypatch.setattr("bloomish.analysis.streams.partial_results.MOST_GROUPS", 10)
    rules = (
        "wide = table(key=int, window=int, a=int, b=int, c=int, d=int); "
        "wide(k, t // 10, count(), sum_(i), max_(i), min_(i)) <= rows(i, k, t)"
    )

    @simulate(written(tmp_path, rules + UNREAD), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        for first in range(0, 600, 20):
            run.insert("node-0", "given", *((5, time, time) for time in range(first, first + 20)))
            run.go(0.01)
        run.insert("node-0", "watermark", (9999,))
        run.go(5)
        assert sorted(run.rows("node-0", "wide")) == [(n, n // 10, 1, 5, 5, 5) for n in range(600)]
        assert not run.rows("node-0", "rows") + run.rows("node-0", "stream_table_rows.partial")

    attempt()


DATED = """
from datetime import UTC, date, datetime, timedelta
from bloomish import *
from bloomish import _
i, t = variables("i t")
START, HOUR = datetime(2030, 1, 1, tzinfo=UTC), timedelta(hours=1)
class Node(Program):
    given = input(id=int, time=datetime)
    watermark = input(time=datetime)
    assume("ends", watermark, below="time")
    rows = table(id=int, time=datetime)
    assume("unread", rows)
    rows <= given
    days = table(day=date, rows=int); days(t.date(), count()) <= rows(_, t)
    hours = table(hour=datetime, id=int); hours(t - (t - START) % HOUR, max_(i)) <= rows(i, t)
cluster = Cluster(node=Node)
"""


@pytest.mark.slow
def test_two_rules_share_the_partial_results_of_a_table_with_dates(tmp_path):
    (path := tmp_path / "dated.py").write_text(DATED)
    start, minute = datetime(2030, 1, 1, tzinfo=UTC), timedelta(minutes=1)

    @simulate(str(path), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.insert("node-0", "given", *((n, start + n * minute) for n in range(120)))
        run.insert("node-0", "watermark", (start + 120 * minute,))
        run.go(0.1)
        assert len(run.rows("node-0", "stream_table_rows.partial")) == 2
        run.insert("node-0", "watermark", (start + timedelta(days=1),))
        run.go(0.1)
        assert run.rows("node-0", "days") == [(start.date(), 120)]
        assert sorted(run.rows("node-0", "hours")) == [(start, 59), (start + 60 * minute, 119)]

    attempt()


@pytest.mark.slow
def test_the_plan_is_printed_proved_simulated_and_explained(tmp_path):
    path = written(tmp_path, COUNT + UNREAD)
    made = coordinate(path)
    assert made.after.status == 0 and "rows keeps partial results" in render(made)
    assert as_data(made)["insertions"][0]["unread"] == (("rows", ""),)
    assert run(["coordinate", path, "-o", printed := str(tmp_path / "printed.py")]) == 0
    assert check(printed).status == 0
    assert run(["sim", path, "--coordinate", "--seeds", "3", "--faults", "restart=2"]) == 0

    @simulate(path, coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.insert("node-0", "given", (1, 1, 2), (2, 1, 3))
        run.insert("node-0", "watermark", (5,))
        run.go(0.1)
        why = run.why("node-0", "result(0, 2)")
        assert "program.py:15: stream_result_1.result(" in why and "time > old" in why
        why = run.why("node-0", "stream_table_rows.summary(True, 0, 2, 2)")
        assert "stream_table_rows.partial(0, 2, 2)  [stored]" in why

    attempt()


VERSIONS = [
    (COUNT, COUNT + UNREAD, False),
    (SUM + UNREAD, SUM.replace("k", "n") + " & (t // 10 > 0)" + UNREAD, False),
    (COUNT + UNREAD, COUNT, True),
    (COUNT + UNREAD, SUM + UNREAD, True),
    (COUNT + UNREAD, COUNT.replace("_, t)", "k, t) & (k > 0)") + UNREAD, True),
]


@pytest.mark.slow
def test_a_version_is_refused_if_it_needs_more_than_the_partial_results(tmp_path):
    for *versions, is_refused in VERSIONS:
        made = (with_waits(tmp_path, rules).deployed.deployment for rules in versions)
        problems = [*changed_windows(*(deployment.roles[0].program for deployment in made))]
        assert ["partial results" in problem.what for problem in problems] == [True] * is_refused
