"""Rules that depend on order get the rows of a stream by time, as a sorted list would give them."""

from collections import Counter
from random import Random

import pytest

from bloomish import Program, check, coordinate, input, output, simulate, table, variables
from bloomish.analysis.report.plan_report import render
from bloomish.cli.show import as_source_text
from bloomish.runtime.node.recovery import queue_rules
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.simulation.world import simulated_cluster
from bloomish.runtime.store.window_compatibility import changed_windows
from tests.analysis.streams.test_window_guards import played
from tests.analysis.streams.test_windows import FAULTS, written

HEAD = """
from bloomish import *
from bloomish import _
i, k, last, n, start, t, to, v = variables("i k last n start t to v")
class Wire(Program):
    sent = channel(to=Address, id=int, key=int, value=int, time=int)
    updated = channel(to=Address, id=int, key=int, value=int, time=int)
    onward = channel(to=Address, id=int, key=int, value=int, time=int)
class Source(Wire):
    shards = roster("shard")
    home = scratch(number=Key(int), node=Address)
    event = input(id=int, key=int, value=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    home(index(to), to) <= shards(to)
    Wire.sent(to, i, k, v, t) <~ event(i, k, v, t) & home(k % 2, to) & (i % 3 != 0)
    Wire.updated(to, i, k, v, t) <~ event(i, k, v, t) & home(k % 2, to) & (i % 3 == 0)
class Shard(Wire):
    reports = roster("report")
    result = output(a=int, b=int, c=int, final=True)
    {shard}
class Report(Wire):
    result = output(a=int, b=int, c=int, final=True)
    {report}
cluster = Cluster(source=Source * 2, shard=Shard * 2, report=Report * 2)
"""
PRICES = "prices = table(key=Key(int), value=int); prices(k, v) <+- Wire.updated(_, _, k, v, _); "
TOTALS = (
    "total = table(key=Key(int), n=int); new = scratch(id=int, key=int, n=int, time=int); "
    "new(i, k, v, t) <= Wire.sent(_, i, k, v, t) & notin(total(k, _)); "
    "new(i, k, n + v, t) <= Wire.sent(_, i, k, v, t) & total(k, n); "
    "total(k, n) <+- new(_, k, n, _); "
)


def in_order(events):
    """Sort by time.  At equal times, updates come first."""
    return sorted(events, key=lambda row: (row[3], row[0] % 3 != 0, row[0]))


def priced(events):
    prices = {}
    for number, key, value, time in in_order(events):
        if number % 3 == 0:
            prices[key] = value
        elif key in prices:
            yield number, prices[key], time


def totals(events, skips=lambda number: False):
    total = Counter()
    for number, key, value, time in in_order(events):
        if number % 3 and not skips(number):
            total[key] += value
            yield number, total[key], time


def skipping(events):
    return totals(events, lambda number: number % 10 == 4)


def sessions(events):
    for key in {key for _, key, _, _ in events}:
        times = sorted(time for number, own, _, time in events if own == key and number % 3)
        starts = [n for n, time in enumerate(times) if n == 0 or time >= times[n - 1] + 6]
        yield from (
            (key, times[a], b - a) for a, b in zip(starts, [*starts[1:], len(times)], strict=True)
        )


def windows(events):
    counts = Counter((time // 20, price) for _, price, time in priced(events))
    return ((*group, count) for group, count in counts.items())


def records(events):
    best = 0
    for number, total, time in totals(events):
        if total > best:
            best = total
            yield number, total, time


def offered(events):
    offers = set()
    for number, key, value, time in in_order(events):
        if number % 3 == 0:
            offers.add((key, value))
        else:
            yield from ((number, price, time) for item, price in offers if item == key)


OFFERS = "offers = table(key=int, value=int); offers(k, v) <= Wire.updated(_, _, k, v, _); "
OFFERED = OFFERS + "result(i, v, t) <= Wire.sent(_, i, k, _, t) & offers(k, v)"
SENT_ON = "Wire.onward(to, i, k, n, t) <~ reports(to) & "
PROGRAMS = {
    priced: (PRICES + "result(i, v, t) <= Wire.sent(_, i, k, _, t) & prices(k, v)", ""),
    offered: (OFFERED, ""),
    totals: (TOTALS + "result(i, n, t) <= new(i, _, n, t)", ""),
    skipping: (TOTALS + "result(i, n + 0 // (i % 10 - 4), t) <= new(i, _, n, t)", ""),
    sessions: (
        "visit = table(key=Key(int), start=int, last=int, n=int); "
        "timeout = channel(to=Address, key=int, time=int); "
        "visit(k, t, t, 1) <+ Wire.sent(_, _, k, _, t) & notin(visit(k, _, _, _)); "
        "visit(k, start, t, n + 1) <+- Wire.sent(_, _, k, _, t) & visit(k, start, _, n); "
        "timeout(here, k, t + 6) <~ Wire.sent(_, _, k, _, t); "
        "result(k, start, n) <= timeout(_, k, t) & visit(k, start, t - 6, n); "
        "visit(k) <- timeout(_, k, t) & visit(k, _, t - 6, _)",
        "",
    ),
    windows: (
        PRICES + SENT_ON + "Wire.sent(_, i, k, _, t) & prices(k, n)",
        "rows = table(id=int, n=int, time=int); rows(i, n, t) <= Wire.onward(_, i, _, n, t); "
        "result(t // 20, n, count()) <= rows(_, n, t)",
    ),
    records: (
        TOTALS + SENT_ON + "new(i, k, n, t)",
        "best = table(one=Key(int), n=int); best <= [(0, 0)]; "
        "best(0, v) <+- Wire.onward(_, _, _, v, _) & best(0, n) & (v > n); "
        "result(i, v, t) <= Wire.onward(_, i, _, v, t) & best(0, n) & (v > n)",
    ),
}
"""For each computation in plain Python: the rules of the shards, and those of the next stage."""


def program(folder, shard, report=""):
    path = folder / "ordered.py"
    path.write_text(HEAD.format(shard=shard, report=report))
    return str(path)


@pytest.mark.slow
@pytest.mark.parametrize("batch", PROGRAMS, ids=lambda one: one.__name__)
def test_results_are_those_of_the_sorted_rows_in_all_runs_and_at_all_replicas(
    batch, tmp_path, monkeypatch
):
    path, seeds = program(tmp_path, *PROGRAMS[batch]), iter(range(100))
    made = coordinate(path)
    assert made.status == 0 and made.plan.insertions[0].gate == ("key",)
    assert {one.mechanism for one in made.plan.insertions} <= {"time order", "watermark"}

    def attempt(run):
        chance, events = Random(next(seeds)), []
        for mark in range(0, 80, 8):
            for source in ("source-0", "source-1"):
                for _ in range(4):
                    values = chance.randrange(4), chance.randrange(-2, 5)
                    events.append((len(events), *values, mark + chance.randrange(14)))
                    run.insert(source, "event", events[-1])
                run.go(0.05)
                run.insert(source, "watermark", (mark + 8,))
                run.go(0.05)
        for source in ("source-0", "source-1"):
            run.insert(source, "watermark", (1000,))
        run.quiet()
        groups = [["report-0"], ["report-1"]] if PROGRAMS[batch][1] else [["shard-0", "shard-1"]]
        for nodes in groups:
            rows = [row for node in nodes for row in run.rows(node, "result")]
            assert rows and sorted(rows) == sorted(batch(events))
        assert not run.rows("shard-0", "stream_order.held")

    restarts = "restart shard-0 0.31-0.6; restart shard-1 1.16-1.2; restart report-0 0.9-1.3"
    simulate(path, coordinate=True, seeds=2, faults=FAULTS)(attempt)()
    monkeypatch.setattr(simulated_cluster, "_runtime_program", add_runtime_rules)  # as on processes
    monkeypatch.setattr(queue_rules, "PORTION_VALUES", 1)  # but a portion has only one row
    simulate(path, coordinate=True, seeds=1, schedule=restarts)(attempt)()


@pytest.mark.slow
def test_a_printed_program_is_proved_until_its_order_is_edited(tmp_path):
    text = as_source_text(coordinate(program(tmp_path, *PROGRAMS[sessions])).deployed.deployment)
    edited = text.replace(".submit(cell_3,", ".submit(cell_2,", 1)
    for name, source in (("same", text), ("edited", edited)):
        (tmp_path / f"{name}.py").write_text(source)
    assert edited != text and check(str(tmp_path / "same.py")).status == 0
    assert check(str(tmp_path / "edited.py"), explore=False).status == 1


LATEST = "latest = table(key=Key(int), id=int); latest(k, i) <+- given(i, k, _); "
UNORDERED = {
    "an input without a time": (
        "clear = input(key=int); latest(k) <- clear(k)",
        "clear has no time",
    ),
    "the clock": (
        "seen = table(key=Key(int), at=float); seen(k, now()) <+- given(_, k, _)",
        "asks for the clock",
    ),
    "work between two rows": ("latest(k, i) <- latest(k, i) & (i > 5)", "between two rows"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", UNORDERED)
def test_the_plan_says_why_rows_cannot_have_the_order_of_time(name, tmp_path):
    rules, why = UNORDERED[name]
    made = coordinate(written(tmp_path, LATEST + rules))
    assert "time order" not in {one.mechanism for one in made.plan.insertions}
    assert why in " ".join(render(made).split())


@pytest.mark.slow
def test_a_lookup_waits_for_the_final_output_of_a_later_role(tmp_path):
    shard = OFFERS + SENT_ON + "Wire.sent(_, i, k, _, t) & offers(k, n)"
    path = program(tmp_path, shard, "result(i, n, t) <= Wire.onward(_, i, _, n, t)")

    @simulate(path, coordinate=True, seeds=1, faults="none")
    def attempt(run):
        for event in ((1, 0, 0, 20), (3, 0, 7, 10), (6, 0, 8, 30)):  # the lookup arrives first
            run.insert("source-0", "event", event)
            run.go(0.5)
        for source in ("source-0", "source-1"):
            run.insert(source, "watermark", (100,))
        run.quiet()
        assert run.outputs("report-0", "result") == [(1, 7, 20)]

    attempt()


LOOKUP = "result(i, v, t) <= Wire.sent(_, i, k, _, t) & offers(k, v)"
TIMELESS = "offer = input(key=int, value=int); offers = table(key={key}, value=int); "
IMPATIENT = {
    "a table without a time": (TIMELESS.format(key="int") + "offers <= offer; " + LOOKUP, ""),
    "an overwritten table without a time": (
        TIMELESS.format(key="Key(int)") + "offers <+- offer; " + LOOKUP,
        "",
    ),
    "a request without a time": (
        OFFERS + "ask = input(key=int); result(k, v, 0) <= ask(k) & offers(k, v)",
        "",
    ),
    "a forced mechanism": (OFFERED, "fifo"),
}


@pytest.mark.slow
@pytest.mark.parametrize(("rules", "mechanism"), IMPATIENT.values(), ids=IMPATIENT)
def test_a_final_output_that_cannot_wait_for_a_lookup_has_status_1(rules, mechanism, tmp_path):
    made = coordinate(program(tmp_path, rules), mechanism)
    assert made.runs and made.status == 1
    assert made.plan.warnings[0].startswith("shard.result is final, but result_1 looks up offers")
    assert "(snapshot): shard.result" not in render(made)


def test_without_a_stream_the_cure_for_a_lookup_is_to_store_the_request():
    k, v = variables("k v")

    class Offers(Program):
        offer = input(key=int, value=int)
        ask = input(key=int)
        offers = table(key=int, value=int)
        result = output(key=int, value=int, final=True)
        offers(k, v) <= offer(k, v)

    class Asking(Offers):
        Offers.result(k, v) <= Offers.ask(k) & Offers.offers(k, v)

    class Storing(Offers):
        asked = table(key=int)
        asked(k) <= Offers.ask(k)
        Offers.result(k, v) <= asked(k) & Offers.offers(k, v)

    made = coordinate(Asking)
    assert made.status == 1 and "store the rows of ask in a table" in made.plan.warnings[0]
    assert coordinate(Storing).status == 0


@pytest.mark.slow
def test_a_lookup_for_an_output_that_is_not_final_does_not_wait(tmp_path):
    rules = OFFERS + "seen = output(id=int, value=int); "
    made = coordinate(
        program(tmp_path, rules + "seen(i, v) <= Wire.sent(_, i, k, _, _) & offers(k, v)")
    )
    assert made.status == 0 and {one.mechanism for one in made.plan.insertions} <= {"delivery"}


@pytest.mark.slow
def test_a_table_whose_rows_are_replaced_is_not_final(tmp_path):
    assert coordinate(written(tmp_path, LATEST)).after.verdict("latest").word == "eventual"
    made = coordinate(written(tmp_path, LATEST + "result(k, i) <= latest(k, i)"))
    assert made.after.status and "result_1" in {one.rule for one in made.plan.refusals}


@pytest.mark.slow
def test_a_live_view_behind_the_queue_costs_no_row(tmp_path):
    rules = (
        "first = table(id=int, time=int); first(k, t) <= given(_, k, t) & notin(latest(k, _)); "
        "sums = scratch(n=int); sums(sum_(k)) <= first(k, _); live = output(n=int); "
        "live(6 // n) <= sums(n); result(t // 10, count()) <= first(_, t)"
    )
    steps = (1, 0, 1), 2, (2, 3, 2), (3, 3, 3), 10
    node, result = played(written(tmp_path, LATEST + rules), *steps)
    assert result == [(0, 2)] and [*node.ever_suspended] == ["live"]


@pytest.mark.slow
def test_check_points_to_the_order_of_time(tmp_path):
    (point,) = check(written(tmp_path, LATEST)).points
    assert "in the order of time" in point.fixes[0].text


@pytest.mark.slow
def test_a_version_must_keep_the_kinds_of_the_rows_in_the_queue(tmp_path):
    def version(number, rules):
        (folder := tmp_path / str(number)).mkdir()
        return coordinate(program(folder, rules)).deployed.deployment.roles[1].program

    first = version(0, PROGRAMS[priced][0])
    assert not any(
        changed_windows(first, version(1, PROGRAMS[priced][0].replace("(i, v,", "(i, -v,")))
    )
    assert "other kinds" in next(changed_windows(first, version(2, PROGRAMS[totals][0])))
