"""What a node knows of its sources: across an upgrade, and as time passes."""

import asyncio
import json
import subprocess
import sys
from collections import Counter
from types import SimpleNamespace

import pytest

from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.input.source_positions import PASSED, PartitionProgress
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.pipes import source_requests
from bloomish.runtime.node.pipes.source_requests import LEASE, LONG, SourceRequests
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.operate.pipes.file_source import FileSource
from bloomish.runtime.operate.pipes.record_admission import RecordAdmission, SourceOptions
from bloomish.runtime.operate.pipes.source_runner import SourceBinding, StopConditions, run_sources
from bloomish.runtime.store.invariant_assertions import BrokenInvariant
from tests.releases.old_folders import recorded
from tests.runtime.operate.pipes.pipeline import Pipeline

PRICES = """
from bloomish import *
from bloomish import _
cents, n = variables("cents n")
class Shop(Program):
    price = input(cents=int, time=int)
    order = input(id=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    current = table(one=Key(int), cents=int)
    charged = output(id=int, cents=int, sink=True)
    current(0, cents) <+- price(cents, _)
    charged(n, 60 // cents) <= order(n, _) & current(0, cents)
cluster = Cluster(shop=Shop)
"""
SOURCE = "source", "price=prices.jsonl", "order=orders.jsonl", "--lateness", "0"


@pytest.fixture
def node(tmp_path, monkeypatch):
    """Make the requests of a node without a network, and with a clock that the test sets."""

    def insert(source, newest, held=(), earliest=None):
        old = requests._positions().get(source, (0,))[0]
        state = [PartitionProgress("", "0", old + 1, newest, newest, held).as_stored()]
        requests.verbs["insert_at"](None, 0, source, (old, old + 1), state, b"\x90", earliest, [])
        return watermark()

    def report(source, *idle):
        requests.verbs["lag"](None, 0, source, "records", {"": 0}, idle)
        return watermark()

    def watermark():
        evaluator.tick()
        evaluator.tick()
        return requests._lateness_cutoff({"price"})

    file = ClusterFile.read(Pipeline(tmp_path, PRICES, ["shop-0"]).file)
    program = load_node_program(file, "shop-0")[1].program
    evaluator, clock = make_evaluator(program), SimpleNamespace(now=0.0)
    monkeypatch.setattr(source_requests, "time", SimpleNamespace(monotonic=lambda: clock.now))
    monkeypatch.setattr(source_requests, "send_reply", lambda *_: None)
    clients = SimpleNamespace(put=evaluator.insert, reply_after_insert_tick=lambda *_, **__: None)
    requests = SourceRequests(program, evaluator, clients)
    return SimpleNamespace(insert=insert, report=report, clock=clock, requests=requests)


@pytest.mark.slow
def test_a_partition_is_idle_only_while_its_source_says_so(node):
    node.insert("price:a", 10)
    assert node.insert("order:b", 20) == 10
    assert node.report("price:a", ("", 1)) == 20 and node.insert("order:b", 30) == 30
    node.clock.now += LEASE
    assert node.insert("order:b", 40) == 30
    assert node.report("price:a", ("", 1)) == 40
    node.requests.verbs["position"](None, 0, "price:a")  # the source has lost its broker
    assert node.insert("order:b", 50) == 40
    node.insert("price:a", 10, held=((70, ((1, 70), "2"), 0),))
    node.report("price:a", ("", 2))
    assert node.insert("order:b", 90) == 70  # the held row may still pass


@pytest.mark.slow
def test_the_watermark_waits_while_a_source_repeats_rows_that_it_has_passed(node):
    node.insert("price:a", 10)
    node.insert("order:b", 20)
    node.requests.verbs["declare_idle"](None, 0, "price:a")  # no tick has this watermark yet
    with pytest.raises(RequestError, match=PASSED):
        node.insert("price:a", 15, earliest=15)
    assert node.insert("order:b", 30) == 20
    assert node.insert("price:a", 25, earliest=20) == 25


@pytest.mark.slow
def test_status_names_a_partition_once_the_others_have_long_gone_on(node):
    def far_behind():
        return [source["name"] for source in node.requests.status() if "others_time" in source]

    node.insert("price:a", 10)
    node.insert("order:b", 20)
    node.clock.now += 2 * LONG
    assert far_behind() == []  # all are quiet
    node.insert("order:b", 30)
    assert far_behind() == ["price:a"]
    node.insert("price:a", 25)
    assert far_behind() == []


@pytest.mark.slow
def test_a_source_whose_partition_goes_back_stores_nothing(tmp_path, monkeypatch):
    def run():
        binding = SourceBinding("", "order", FileSource(str(tmp_path / "orders.jsonl")))
        options = SourceOptions(0), StopConditions(when_read=True), print, Counter()
        asyncio.run(run_sources(ClusterFile.read(pipeline.file), [binding], *options))

    with Pipeline(tmp_path, PRICES, ["shop-0"]) as pipeline:
        pipeline.append("orders.jsonl", ["[1, 1]", "[2, 2]"])
        run()
        pipeline.append("orders.jsonl", ["[3, 3]"])
        monkeypatch.setattr(RecordAdmission, "admit_chunk", lambda *_: PartitionProgress(""))
        with pytest.raises(BrokenInvariant, match="no partition goes back"):
            run()


@recorded("0.8.0")
def held_prices(release):
    def old(*words):
        command = [sys.executable, "-m", "bloomish", *words, "--cluster", "cluster.toml"]
        return subprocess.Popen(command, cwd=release.folder, env=release.environment)

    pipeline = Pipeline(release.folder, PRICES, ["shop-0"])
    pipeline.append("prices.jsonl", ["[3, 1]", "[2, 1]", "[0, 5]", "[6, 9000]"])  # the last is held
    pipeline.append("orders.jsonl", ["[1, 2]", "{", "[2, 5]"])
    with old("node", "shop-0", "--data", "state") as node:
        try:
            assert old(*SOURCE, "--until-quiet").wait() == 1
        finally:
            node.kill()


@pytest.mark.slow
def test_a_source_and_a_queue_of_release_0_8_go_on(tmp_path):
    with Pipeline(held_prices.unpacked(tmp_path), PRICES, ["shop-0"]) as pipeline:
        pipeline.append("orders.jsonl", ["[3, 4]"])
        assert "1 late" in pipeline.run(*SOURCE, "--until-quiet", status=1)
        pipeline.append("orders.jsonl", ["[4, 3000]", "[5, 6000]", "[6, 9000]"])
        pipeline.run(*SOURCE, "--end", status=None)
        pipeline.run("sink", "charged=out.jsonl", "--until-quiet", status=None)
        # Equal times are still ordered by value, so the price 3 wins.  The price 0 fails.
        assert pipeline.stored("out.jsonl") == [(1, 20), (6, 10)]
        lines = pipeline.run("rejected", "--format", "json").splitlines()
        kinds = Counter(json.loads(line)["kind"] for line in lines)
        assert kinds == {"unreadable": 1, "late": 1, "skipped": 3}


@pytest.mark.slow
def test_a_source_that_stops_says_that_its_only_row_is_held(tmp_path):
    with Pipeline(tmp_path, PRICES, ["shop-0"]) as pipeline:
        reading = "source", "price=prices.jsonl", "--lateness=30", "--until-quiet"
        pipeline.append("prices.jsonl", ["[3, 1]"])
        assert "is held, because no other row confirms its time" in pipeline.run(*reading)
        pipeline.append("prices.jsonl", ["[4, 2]"])
        assert "2 rows inserted" in pipeline.run(*reading)
