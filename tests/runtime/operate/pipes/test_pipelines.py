"""Sources and sinks on real processes, with files at both ends."""

import asyncio
import json
import re
import shutil
import signal
import sqlite3
from contextlib import closing
from urllib.request import urlopen

import pytest

from bloomish import RowsRejected, connect
from bloomish.cli.main import run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.pipes.source_runner import QUEUED
from bloomish.runtime.web.console.status_poller import StatusPoller
from tests.analysis.streams import test_quiescence
from tests.pages import ROOT
from tests.runtime.node.replicas import free_port
from tests.runtime.operate.pipes.pipeline import NODES, Pipeline, block, busiest, clicks
from tests.runtime.web.api.served import served
from tests.runtime.web.console.page import Page
from tests.waiting import until

pytestmark = pytest.mark.slow
SOURCE = ("source", "click=clicks.jsonl", "--id", "id", "--lateness", 30)
PROGRAM = """
from bloomish import *
from bloomish import _
i, k, n, t = variables("i k n t")
class Node(Program):
    given = input(id=int, key=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    rows = table(id=int, key=int, time=int)
    out = output(window=int, count=int, sink=True)
    rows <= given
    out(t // 10, count()) <= rows(_, _, t)
    {more}
cluster = Cluster(node=Node)
"""
GIVEN = ("source", "given=given.jsonl", "--lateness", 0, "--until-quiet")
OUT = ("sink", "out=out.jsonl", "--until-quiet")


def single(folder, more=""):
    return Pipeline(folder, PROGRAM.format(more=more), ["node-0"])


def rows(times):
    return [json.dumps([time, 1, time]) for time in times]


def node_status(pipeline, name="node-0"):
    with connect(name, cluster=pipeline.file, timeout=60) as node:
        return node.status()


def test_each_process_is_killed_and_a_second_reader_adds_nothing(tmp_path):
    records, victims = clicks(7_000), ("source", *NODES, "sink")
    with Pipeline(tmp_path) as pipeline:
        pipeline.append("clicks.jsonl", records[:1_000])
        pipeline.start("source", *SOURCE)
        pipeline.start("second", *SOURCE)
        pipeline.start("sink", "sink", "busiest=out.jsonl")
        for part, victim in enumerate(victims, 1):
            before = len(pipeline.stored("out.jsonl"))
            pipeline.append("clicks.jsonl", records[part * 1_000 : part * 1_000 + 500])
            until(lambda before=before: len(pipeline.stored("out.jsonl")) > before)
            pipeline.append("clicks.jsonl", records[part * 1_000 + 500 : part * 1_000 + 1_000])
            pipeline.restart(victim)
        pipeline.kill("source", "second", "sink")
        pipeline.run(*SOURCE, "--end")
        pipeline.run("sink", "busiest=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == busiest(records)
        assert node_status(pipeline, "entry-0")["frontiers"][0]["has_ended"]
        with connect("ranker-0", cluster=pipeline.file) as node:
            tables = [name for name, one in node.collections.items() if one.kind == "table"]
            assert max(len(node.contents(name)) for name in tables) <= 2


def test_a_sink_refuses_a_restored_node_until_it_is_told_the_time(tmp_path):
    with single(tmp_path) as pipeline:
        pipeline.append("given.jsonl", rows(range(25)))
        pipeline.run(*GIVEN)
        pipeline.kill("node-0")
        shutil.copytree(tmp_path / "state", tmp_path / "copy")
        pipeline.start("node-0")
        pipeline.append("given.jsonl", rows(range(25, 45)))
        pipeline.run(*GIVEN)
        assert pipeline.run(*OUT).endswith("4 results stored\n")
        assert "another sink has taken" in pipeline.run("sink", "out=other.sqlite", status=1)
        pipeline.kill("node-0")
        shutil.rmtree(tmp_path / "state")
        shutil.copytree(tmp_path / "copy", tmp_path / "state")
        pipeline.start("node-0")
        # The node gets beyond the sink's number, so only the identity tells the two apart.
        pipeline.append("given.jsonl", rows(range(45, 65)))
        assert "40 rows inserted" in pipeline.run(*GIVEN)
        assert "was restored or replaced" in pipeline.run(*OUT, status=1)
        assert "2 results stored, 4 skipped" in pipeline.run(*OUT, "--from", "window=4")
        assert pipeline.stored("out.jsonl") == [(window, 10) for window in range(6)]


def test_a_pipeline_goes_on_from_a_backup(tmp_path):
    records = clicks(2_000)
    read, store = (*SOURCE, "--until-quiet"), ("sink", f"busiest={tmp_path}/out.jsonl")
    with Pipeline(tmp_path / "old") as old:
        old.append("clicks.jsonl", records[:700])
        old.run(*read)
        old.run("backup", tmp_path / "backup")  # it has open windows, and results that wait
        old.append("clicks.jsonl", records[700:1_400])
        old.run(*read)
        old.run(*store, "--until-quiet")
    lacking = 1 + max(minute for minute, _, _ in old.stored("../out.jsonl"))
    new = Pipeline(tmp_path / "new")
    new.run("restore", tmp_path / "backup", "--data", "state")
    with new:
        new.append("clicks.jsonl", records)
        assert "1,300 rows inserted" in new.run(*SOURCE, "--end")
        assert "restored or replaced" in new.run(*store, "--until-quiet", status=1)
        new.run(*store, "--until-quiet", "--from", f"minute={lacking}")
    assert new.stored("../out.jsonl") == busiest(records)


def test_an_upgrade_keeps_the_position_the_open_window_and_the_waiting_results(tmp_path):
    with single(tmp_path) as pipeline:
        pipeline.append("given.jsonl", rows(range(15)))
        pipeline.run(*GIVEN)
        assert pipeline.run(*OUT).endswith("1 result stored\n")
        pipeline.append("given.jsonl", rows(range(15, 25)))
        pipeline.run(*GIVEN)
        until(lambda: node_status(pipeline)["sinks"][0]["lag"] == 1)
        pipeline.kill("node-0")
        more = "ids = output(id=int, sink=True); ids(i) <= given(i, _, _)"
        changed = PROGRAM.format(more=more).replace("count())", "sum_(t))")
        (tmp_path / "program.py").write_text(changed)
        pipeline.start("node-0")
        pipeline.append("given.jsonl", rows(range(25, 31)))
        assert "6 rows inserted" in pipeline.run(*GIVEN)
        pipeline.run(*OUT)
        pipeline.run("sink", "ids=ids.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [(0, 10), (1, 10), (2, sum(range(20, 30)))]
        assert pipeline.stored("ids.jsonl") == [(n,) for n in range(25, 31)]


def test_a_source_waits_for_a_queue_unless_the_queue_waits_for_it(tmp_path):
    more = (  # each row starts a timer that comes again and again
        "timer = channel(to=Address, id=int, time=int); last = table(id=Key(int), time=int); "
        "timer(here, i, t + 1) <~ given(i, _, t); timer(here, i, t + 1) <~ timer(_, i, t); "
        "last(i, t) <+- timer(_, i, t)"
    )
    program = PROGRAM.format(more=more).replace(
        "node=Node)", 'node=Node).without_proof("the rehearsal ends the input, but not this timer")'
    )
    with Pipeline(tmp_path, program, ["node-0"]) as pipeline:
        for first in (0, QUEUED + 1):
            pipeline.append("given.jsonl", (f"[{first + n}, 1, 0]" for n in range(QUEUED + 1)))
            assert "queue" not in pipeline.run(*GIVEN)
        pipeline.append("given.jsonl", rows([10**9]))
        pipeline.start("source", *GIVEN[:-1], "--max-jump", "inf")
        until(lambda: "node-0 works on a queue of" in pipeline.log("source"))


def test_a_source_and_a_sink_follow_a_replicated_node_to_its_new_primary(tmp_path):
    program = PROGRAM.format(more="").replace("node=Node", "node=replicated(Node, 3)")
    with Pipeline(tmp_path, program, [f"node-0-{n}" for n in range(3)]) as pipeline:
        pipeline.append("given.jsonl", rows(range(25)))
        pipeline.run(*GIVEN)
        assert pipeline.run(*OUT).endswith("2 results stored\n")
        pipeline.kill(node_status(pipeline, "node-0-0")["group"]["primary"])
        pipeline.append("given.jsonl", rows(range(25, 45)))
        assert "20 rows inserted" in pipeline.run(*GIVEN)
        pipeline.run(*OUT)
        assert pipeline.stored("out.jsonl") == [(window, 10) for window in range(4)]


def test_bad_rows_and_silent_inputs_are_named(tmp_path):
    more = "other = input(id=int, key=int, time=int); rows <= other"
    with single(tmp_path, more) as pipeline:
        pipeline.kill("node-0")
        http = f"127.0.0.1:{free_port()}"
        pipeline.start("node-0", "node", "node-0", "--data", "state", "--http", http)
        pipeline.append("given.jsonl", [*rows([0, 1, 10**12, *range(2, 150), 7]), "{"])
        said = pipeline.run(*GIVEN, status=1)
        assert "150 rows inserted, 1 late, 1 implausible, 1 unreadable" in said
        status = pipeline.run("status")
        assert "`bloomish admin idle other" in status and "no frontier yet, held by other" in status
        assert node_status(pipeline)["sinks"][0]["lag"] == 0
        pipeline.run("admin", "idle", "other")
        with connect("node-0", cluster=pipeline.file) as node:
            with pytest.raises(RowsRejected, match="late"):
                node.insert("given", [(4711, 0, 3)])
            assert (4711, 0, 3) in [one.row for one in node.rejected_rows()]
        with urlopen(f"http://{http}/metrics") as answer:
            metrics = answer.read().decode()
        assert 'bloomish_sink_lag{sink="out"} 14.0' in metrics
        assert 'bloomish_source_lag{source="given:given.jsonl"} 0.0' in metrics
        shown = asyncio.run(StatusPoller(lambda: ClusterFile.read(pipeline.file)).overview(0))[
            "sources"
        ]
        assert ("given:given.jsonl", 0) in [(one["name"], one["lag"]) for one in shown]
        pipeline.restart("node-0")
        pipeline.append("other.jsonl", rows([100, 101, 160]))
        said = pipeline.run("source", "other=other.jsonl", *GIVEN[2:], status=1)
        assert "1 row inserted, 2 late" in said
        assert "does not hear from the source given:given.jsonl" in pipeline.run("status")
        listed = pipeline.run("rejected")
        assert re.findall(r"given.jsonl, line (\d+)", listed) == ["3", "152", "153"]
        for reason in (
            "implausible: given:given.jsonl, line 3",
            "late: given:given.jsonl, line 152",
        ):
            assert reason in listed
        assert "unreadable: given:given.jsonl, line 153" in listed and "4711" in listed
        assert "late: other:other.jsonl, line 2: the watermark had gone on to 149" in listed
        lines = map(json.loads, pipeline.run("rejected", "--format", "json").splitlines())
        parts = {(one["kind"], one["partition"], one["place"]) for one in lines}
        assert {("implausible", "given:given.jsonl", 3), ("late", None, None)} < parts


def test_a_failing_rule_is_named_and_a_stopped_source_prints_its_counts(tmp_path):
    program = PROGRAM.format(more="").replace("count()) <= rows(_, _,", "sum_(k)) <= rows(_, k,")
    with Pipeline(tmp_path, program, ["node-0"]) as pipeline:
        pipeline.append("given.jsonl", ["[0, 5, 0]", f"[1, {2**63 - 1}, 1]", *rows([2, 25]), "{"])
        pipeline.start("source", *GIVEN[:-1])
        until(lambda: "fails with an overflow" in pipeline.log("node-0"))
        assert "results may be missing: at node-0, " in pipeline.run(*OUT, status=1)
        # The source has counted a batch before it reads the next one.
        pipeline.append("given.jsonl", ["", ""])
        until(lambda: node_status(pipeline)["sources"][0]["records"] == 7)
        pipeline.processes["source"].terminate()
        assert pipeline.processes["source"].wait() == -signal.SIGTERM
        assert pipeline.log("source").endswith("4 rows inserted, 1 unreadable\n")


def test_a_slow_sink_slows_the_source(tmp_path):
    more = (
        "events = output(id=int, sink=True); events(i) <= given(i, _, _); "
        "total = table(key=Key(int), n=int); total <= [(1, 0)]; "
        "total(k, n + 1) <+- given(_, k, _) & total(k, n); "
        "totals = output(n=int, sink=True); totals(n + 1) <= given(_, k, _) & total(k, n)"
    )
    with single(tmp_path, more) as pipeline:
        padded = [
            f'{{"id": {n}, "key": 1, "time": {n}, "more": "{"x" * 999}"}}' for n in range(2_000)
        ]
        pipeline.append("given.jsonl", padded)
        pipeline.start("source", *GIVEN, "--end", "--max-waiting", 100)
        until(lambda: "for the sink of" in pipeline.log("source"))
        status = node_status(pipeline)
        assert status["sources"][0]["lag"] > 0 and max(x["lag"] for x in status["sinks"]) < 1_000
        for output in ("out", "events", "totals"):
            pipeline.start(output, "sink", f"{output}={output}.jsonl")
        until(lambda: len(pipeline.stored("out.jsonl")) >= 200)
        for output, first in (("events", 0), ("totals", 1)):
            until(lambda output=output: len(pipeline.stored(f"{output}.jsonl")) >= 2_000)
            assert pipeline.stored(f"{output}.jsonl") == [(first + n,) for n in range(2_000)]


def test_a_source_ends_a_batch_that_waits_for_rest(tmp_path):
    shard, master = test_quiescence.PROGRAMS[test_quiescence.components]
    program = test_quiescence.HEAD.format(shard=shard, master=master).replace("final=", "sink=")
    with Pipeline(tmp_path, program, ["loader-0", "shard-0", "shard-1", "master-0"]) as pipeline:
        pipeline.append("pairs.csv", ["b,a", "1,2", "3,2", "7,8"])
        pipeline.run("source", "pair=pairs.csv", "--end")
        pipeline.run("sink", "result=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [(1, 3), (7, 2)]


WITHOUT_TIME = """
from bloomish import *
from bloomish import _
i, item, to = variables("i item to")
class Wire(Program):
    sent = channel(to=Address, item=str)
class Entry(Wire):
    shops = roster("shop")
    order = input(id=int, item=str, time=int)
    Wire.sent(to, item) <~ order(_, item, _) & shops(to)
class Shop(Wire):
    items = table(item=str)
    sold = output(item=str, sink=True)
    items(item) <= Wire.sent(_, item)
    sold <= items
cluster = Cluster(entry=Entry, shop=Shop)
"""


def test_the_source_and_the_sink_of_the_reference_work_without_windows(tmp_path):
    def sell(*items):
        with closing(sqlite3.connect(tmp_path / "orders.sqlite")) as database, database:
            database.execute(
                "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, item, time)"
            )
            database.executemany("INSERT INTO orders VALUES (NULL, ?, 0)", zip(items))
        return pipeline.run("source", "order=own.py:Orders", "--until-quiet")

    with Pipeline(tmp_path, WITHOUT_TIME, ["entry-0", "shop-0"]) as pipeline:
        for page, file in (("pipes.md", "own.py"), ("sinks.md", "archive.py")):
            (tmp_path / file).write_text(block(ROOT / "docs" / "reference" / page, file))
        assert "2 rows inserted" in sell("tea", "jam")
        assert "2 results stored" in pipeline.run(
            "sink", "sold=archive.py:Archive", "--until-quiet"
        )
        pipeline.restart("shop-0")
        assert "2 rows inserted" in sell("tea", "oil")
        assert "1 result stored" in pipeline.run("sink", "sold=archive.py:Archive", "--until-quiet")
    with closing(sqlite3.connect(tmp_path / "archive.sqlite")) as database:
        batches = [json.loads(text) for (text,) in database.execute("SELECT results FROM batches")]
    assert batches == [[], [["jam"], ["tea"]], [["oil"]]]


def test_a_feed_sets_aside_a_row_that_jumps(tmp_path, capsys):
    (tmp_path / "program.py").write_text(PROGRAM.format(more=""))
    (tmp_path / "given.jsonl").write_text("\n".join(rows([0, 1, 10**12, *range(2, 150), 10**9])))
    feed = ["--feed", f"given={tmp_path / 'given.jsonl'}", "--lateness", "0", "--max-jump", "60"]
    options = ["--coordinate", "--until-quiet", "--keep-open", "--watch", "out"]
    assert run(["run", str(tmp_path / "program.py"), *feed, *options]) == 1
    out, err = capsys.readouterr()
    assert sorted(out.splitlines()) == sorted(f"node-0  out({w}, 10)" for w in range(14))
    assert "implausible" in err and str(10**12) in err and "late" not in err.splitlines()[-1]


def test_a_feed_reports_a_time_whose_window_cannot_close(tmp_path, capsys):
    (tmp_path / "program.py").write_text(PROGRAM.format(more=""))
    (tmp_path / "given.jsonl").write_text("\n".join(rows([0, 1, 2**63 - 1])))
    options = ["--feed", f"given={tmp_path / 'given.jsonl'}", "--coordinate", "--until-quiet"]
    assert run(["run", str(tmp_path / "program.py"), *options]) == 1
    assert f"the time {2**63 - 1}, which is so great" in capsys.readouterr().err


def test_the_console_shows_the_lag_of_a_sink(tmp_path, browser):
    (tmp_path / "program.py").write_text(PROGRAM.format(more=""))
    (tmp_path / "given.jsonl").write_text("\n".join(rows(range(25))))
    feed = f"given={tmp_path / 'given.jsonl'}"
    with served(str(tmp_path / "program.py"), "--coordinate", "--feed", feed) as console:
        page = Page(browser, console.console_url)
        page.until(lambda: ["node-0", "sink out", "0", "3 results", "not running"] in page.rows())
        browser.get("about:blank")
