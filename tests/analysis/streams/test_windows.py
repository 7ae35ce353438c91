"""Each window is emitted once, with the result that plain Python computes from all timely rows."""

from collections import Counter
from datetime import timedelta
from random import Random

import pytest

from bloomish import ProgramError, check, coordinate, simulate
from bloomish.analysis.report.plan_report import render
from bloomish.cli.main import run
from bloomish.cli.show import as_source_text
from tests.programs.worlds import streams

FAULTS = "loss=0.1,duplicate=0.1,reorder=0.5"


def hopping(events):
    counts = Counter((key, time // 5 - back) for _, key, time in events for back in (0, 1))
    return {"result": {(*group, count) for group, count in counts.items()}}


def absent(events):
    seen = {(key, time // 10) for _, key, time in events}
    return {"result": {(key, window) for key, window in seen if (key, window + 1) not in seen}}


def stages(events):
    counts = Counter((key, time // 5 * 5) for _, key, time in events)
    most = {w: max(n for (_, other), n in counts.items() if other == w) for _, w in counts}
    return {
        "result": {group for group, count in counts.items() if count == most[group[1]]},
        "totals": set(Counter(time // 20 for _, _, time in events).items()),
    }


def gathered(run, name):
    nodes = (node for node in run.nodes if node.startswith(("shard", "collector")[name[1]]))
    return [row for node in nodes for row in run.rows(node, name[0])]


@pytest.mark.slow
@pytest.mark.parametrize("batch", [hopping, absent, stages], ids=lambda one: one.__name__)
def test_results_equal_those_of_a_batch_while_the_stream_goes_on(batch):
    cluster, is_staged = getattr(streams, batch.__name__), batch is stages
    made = coordinate(cluster)
    assert made.after.status == 0 and made.plan.insertions[0].reclaimed
    seeds = iter(range(100))
    schedule = "restart shard-0 0.9-1.2; restart shard-1 2.0-2.1"

    def attempt(run):
        chance, timely, late, stored = Random(next(seeds)), [], [], []
        for mark in range(0, 120, 8):
            for source in ("source-0", "source-1"):
                for _ in range(4):
                    row = (len(timely + late), chance.randrange(4), mark + chance.randrange(-2, 14))
                    (late if 0 < mark > row[2] else timely).append(row)
                    run.insert(source, "given", row)
                run.go(0.05)
                run.insert(source, "watermark", (mark + 8,))
                run.go(0.05)
        run.quiet()
        early = set(gathered(run, ("result", is_staged)))
        table = made.plan.insertions[0].reclaimed[0].partition(".")
        stored = gathered(run, (table[2], table[0] == "collector"))
        assert early and early <= batch(timely)["result"] and len(stored) < len(timely) // 3
        for source in ("source-0", "source-1"):
            run.insert(source, "watermark", (1000,))
        run.quiet()
        for name, rows in batch(timely).items():
            assert sorted(gathered(run, (name, is_staged))) == sorted(rows)
        refused = [row for n in (0, 1) for row in run.outputs(f"source-{n}", "stream_late.given")]
        assert sorted(refused) == late and not gathered(run, (table[2], table[0] == "collector"))

    simulate(cluster, coordinate=True, seeds=3, faults=FAULTS)(attempt)()
    simulate(cluster, coordinate=True, seeds=2, schedule=schedule)(attempt)()


def test_windows_over_datetime():
    @simulate(streams.dated, coordinate=True, seeds=1, faults="none")
    def attempt(run):
        for second, key in ((10, 3), (59, 7), (61, 1), (130, 2)):
            run.insert("source-0", "given", (0, key, streams.START + timedelta(seconds=second)))
        run.insert("source-0", "watermark", (streams.START + timedelta(seconds=125),))
        run.quiet()
        minutes = [streams.START + n * streams.MINUTE for n in range(3)]
        assert run.rows("source-0", "result") == [(minutes[0], 7), (minutes[1], 1)]
        assert run.rows("source-0", "top") == [(minutes[2], 2)]

    attempt()


@pytest.mark.slow
def test_a_silent_producer_holds_the_windows_back_and_loses_none():
    @simulate(streams.hopping, coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.insert("source-0", "given", (0, 0, 7))
        run.insert("source-0", "watermark", (100,))
        run.quiet()
        holders = run.rows("shard-0", "stream_marks_Events_event_time.holders")
        assert holders == [("source-1",)] and not run.rows("shard-0", "result")
        run.insert("source-1", "watermark", (10,))
        run.quiet()
        assert run.rows("shard-0", "result") == [(0, 0, 1)]

    attempt()


PROGRAM = """
from bloomish import *
from bloomish import _
i, k, n, t, u, w = variables("i k n t u w")
@function
def hour(time: int) -> int:
    return time // 3600
class Node(Program):
    given = input(id=int, key=int, time=int)
    watermark = input(time=int)
    {assume}
    rows = table(id=int, key=int, time=int, durable=True)
    result = output(window=int, count=int, final=True)
    rows(i, k, t) <= given(i, k, t)
    {rules}
cluster = Cluster(node=Node)
"""
COUNT = "result(t // 10, count()) <= rows(_, _, t)"


def written(folder, rules=COUNT, assume='assume("ends", watermark, below="time")'):
    path = folder / "program.py"
    path.write_text(PROGRAM.format(rules=rules, assume=assume))
    return str(path)


REFUSED = {
    "no window": ("result(k, count()) <= rows(_, k, _)", "there is no time in"),
    "a remainder": ("result(t % 10, count()) <= rows(_, _, t)", "`t % 10` is not computed from"),
    "a falling window": ("result(0 - t, count()) <= rows(_, _, t)", "is not computed from"),
    "a function": ("result(hour(t), count()) <= rows(_, _, t)", "`hour(t)` is not computed from"),
    "two windows": (COUNT + " & rows(_, _, u)", "it mixes windows"),
    "a table without a watermark": (
        "ban = input(key=int); banned = table(key=int); banned(k) <= ban(k); "
        "result(t // 10, count()) <= rows(_, k, t) & notin(banned(k))",
        "reads banned, which changes without a watermark",
    ),
    "a delay": (
        "later = scratch(time=int); later(t) <+ rows(_, _, t); "
        "result(t // 10, count()) <= later(t)",
        "later_1 delays its rows",
    ),
    "a deletion": (
        COUNT + "; rows(i, k, t) <- rows(i, k, t) & given(_, k, _)",
        "rows_2 deletes or replaces rows",
    ),
    "all later rows": (
        "result(t // 10, count()) <= rows(_, _, t) & rows(_, _, u) & (u > t + 5)",
        "it mixes windows",
    ),
    "a rank over all windows": ("result(t // 10, index(i)) <= rows(i, _, t)", "ranks the rows"),
}


@pytest.mark.slow(quick=["two windows"])
@pytest.mark.parametrize("name", REFUSED)
def test_other_shapes_are_refused_with_the_rule_and_the_reason(name, tmp_path):
    rules, why = REFUSED[name]
    made = coordinate(written(tmp_path, rules))
    assert not made.runs and why in {one.rule: one.why for one in made.plan.refusals}["result_1"]


ACCEPTED = {
    "listed hops": "result(w, count()) <= rows(_, _, t) & each(w, (t // 10 - 1, t // 10))",
    "hops from a const": (
        "starts = const(start=int); starts <= [(0,), (5,), (10,)]; "
        "result(w, count()) <= rows(_, _, t) & starts(w) & (w <= t) & (t < w + 10)"
    ),
    "an interval": "result(t, count()) <= rows(_, k, t) & rows(_, k, u) & (abs(u - t) < 4)",
    "a key": (
        "sales = table(id=Key(int), time=int); sales(i, t) <= given(i, _, t); "
        "result(t // 10, count()) <= sales(_, t)"
    ),
    "a lattice": (
        "best = table(window=Key(int), key=Max(int)); best(t // 10, k) <= rows(_, k, t); "
        "result(w // 2, sum_(k + 0)) <= best(w, k)"
    ),
    "events": (
        "counted = channel(to=Address, window=int, count=int); "
        "shown = output(window=int, count=int); "
        "counted(here, t // 10, count()) <~ rows(_, _, t); shown(w, n) <= counted(_, w, n)"
    ),
    "a log beside it": (
        COUNT + "; claim = input(key=int, id=int); owner = table(key=Key(int), id=int); "
        "owner(k, i) <+ claim(k, i) & notin(owner(k, _))"
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", ACCEPTED)
def test_other_spellings_end_as_a_batch_does(name, tmp_path):
    path = written(tmp_path, ACCEPTED[name])
    made = coordinate(path)
    assert made.after.status == 0 and made.plan.insertions[0].reclaimed
    assert run(["sim", path, "--coordinate", "--seeds", "5", "--faults", "restart=2"]) == 0


@pytest.mark.slow
def test_a_failing_view_keeps_its_windows_open(tmp_path):
    rules = (
        "later = table(key=int, time=int); later(k, t) <+ given(_, k, t); "
        "result(t // 10, sum_(6 // k)) <= later(k, t)"
    )

    @simulate(written(tmp_path, rules), coordinate=True, seeds=1, faults="none")
    def attempt(run):
        run.insert("node-0", "given", (0, 0, 5), (1, 2, 15))
        run.go(0.1)
        run.insert("node-0", "watermark", (30,))
        run.go(0.1)
        assert len(run.rows("node-0", "later")) == 2
        assert not run.rows("node-0", "stream_result_1.passed")

    attempt()


@pytest.mark.slow
def test_check_points_to_the_watermark_and_says_why_a_rule_cannot_wait(tmp_path):
    def fixes(rules):
        (point,) = (one for one in check(written(tmp_path, rules)).points if one.rule == "result_1")
        assert not {"seal", "consensus"} & {fix.cost for fix in point.fixes}
        return " ".join(fix.text for fix in point.fixes if fix.cost == "watermark")

    assert "run it coordinated" in fixes(COUNT)
    assert "`t % 10` is not computed from" in fixes(REFUSED["a remainder"][0])


def test_a_table_that_another_rule_reads_keeps_its_rows(tmp_path):
    live = "; total = output(rows=int); total(count()) <= rows(_, _, _)"
    plan = coordinate(written(tmp_path, COUNT + live)).plan
    assert (plan.insertions[0].reclaimed, plan.insertions[0].growing) == ((), ("rows", "result"))
    assert [one.rule for one in plan.proposals if "never deleted" in one.text] == ["total_1"]


def test_the_verdicts_say_what_loses_rows_and_what_is_assumed(tmp_path):
    after = coordinate(written(tmp_path)).after
    assert (after.verdict("rows").word, after.verdict("result").word) == ("eventual", "monotone")
    assert 'below="time"' in after.verdict("result").assumes[0].text


@pytest.mark.slow
def test_a_printed_program_is_proved_until_its_wait_is_edited(tmp_path):
    text = as_source_text(coordinate(streams.stages).deployed.deployment)
    hasty = text.replace("// 20))", "// 10))", 1)
    for name, source in (("same", text), ("hasty", hasty)):
        (tmp_path / f"{name}.py").write_text(source)
    assert hasty != text and check(str(tmp_path / "same.py")).status == 0
    assert check(str(tmp_path / "hasty.py")).status == 1


OUTBOX = """due = table(window=int, count=int); due(t // 10, count()) <= rows(_, _, t)
    done = input(window=int)"""
DELETION = "; due(w, n) <- due(w, n) & done(w)"


@pytest.mark.parametrize("deletion", ["", DELETION], ids=bool)
def test_the_plan_says_that_a_deleted_result_does_not_come_back(deletion, tmp_path):
    made = coordinate(written(tmp_path, OUTBOX + deletion))
    named = [entry.subject for entry in made.plan.ledger if entry.exception == "added once"]
    assert made.status == 0 and named == ["due"] * bool(deletion)


@pytest.mark.slow
def test_a_deletion_of_a_result_acts_only_after_its_window_has_closed(tmp_path):
    @simulate(written(tmp_path, OUTBOX + DELETION), coordinate=True, seeds=1)
    def attempt(run):
        early = [("given", (1, 0, 5)), ("given", (2, 0, 15)), ("done", (0,))]
        for name, row in [*early, ("watermark", (20,)), ("done", (1,)), ("watermark", (30,))]:
            run.insert("node-0", name, row)
            run.quiet()
        assert run.rows("node-0", "due") == [(0, 1)]

    attempt()


def test_a_seal_for_all_input_proposes_a_watermark(tmp_path):
    plan = " ".join(render(coordinate(written(tmp_path, assume=""))).split())
    assert "waits for the end of all input" in plan and 'watermark, below="time")' in plan


@pytest.mark.parametrize(
    "assume", ['assume("ends", given, below="price")', 'assume("fd", watermark, below="time")']
)
def test_a_watermark_needs_an_input_with_a_time(assume, tmp_path):
    with pytest.raises(ProgramError, match='below="time"'):
        check(written(tmp_path, assume=assume))


@pytest.mark.slow
@pytest.mark.parametrize(("options", "count"), [([], 11), (["--lateness", "5"], 10)])
def test_a_feed_makes_the_watermarks(options, count, tmp_path, capsys):
    times = [*range(600), 3]
    file = tmp_path / "rows.csv"
    file.write_text("id,key,time\n" + "".join(f"{n},0,{time}\n" for n, time in enumerate(times)))
    arguments = ["--coordinate", "--feed", f"given={file}", "--until-quiet", *options]
    assert run(["run", written(tmp_path), *arguments]) == (1 if options else 0)
    shown = capsys.readouterr().out
    assert f"result(0, {count})" in shown and shown.count("result(") == 60
    assert ("stream_late.given(600, 0, 3)" in shown) == bool(options)
