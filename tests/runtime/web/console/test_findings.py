"""What the console makes of statuses: the findings with their cures, and the traffic."""

import asyncio
from collections import Counter
from datetime import datetime
from time import monotonic
from types import SimpleNamespace

import pytest

from bloomish.ir.errors import HELP
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status import clock_status as clocks
from bloomish.runtime.node.status.health import NoAnswer, assess_health
from bloomish.runtime.node.status.latency_histograms import BOUNDS, Histogram
from bloomish.runtime.operate.cluster import status_polling
from bloomish.runtime.web.console.cluster_overview import _failed_call_warnings, _finding_json
from bloomish.runtime.web.console.traffic_history import TrafficHistory, latency_quantile
from tests.operations.test_commands import Site
from tests.programs.serving.partitions.simulated import keys_in
from tests.programs.serving.partitions.test_nodes import cluster_file
from tests.programs.serving.partitions.tripwire import Tripwire
from tests.runtime.node.replicas import free_port
from tests.runtime.node.status.test_health import A, B, C, status
from tests.runtime.node.support import async_test
from tests.waiting import until


def test_the_console_and_status_give_each_finding_the_same_cure():
    service = {
        "still_due": {"mail": (2, 5)},
        "last_errors": {"mail": "an error\n  help: of the user"},
        "failing": {"expire": "division by zero"},
        "pending": 1,
        "migrating": True,
        "rights": [{"replica": C, "amount": 3, "counter": "stock"}],
    }
    sick = status(A, silent=(C,), unreachable=[C], why_not_ready="stuck", service=service)
    sick |= {"rejected_rows": 1000, "counters": {"violations": 1}, "disk_free_bytes": 5}
    sick |= {"suspended": ["total"], "undecided_seconds": 60, "certificate_days": 3}
    sick["clock"] = {"ahead_of_client": 3600, "agreed": None}
    sick["logs"][0] |= {"demanded": "new", "behind": 1000, "repair_from": B, "unconfirmed": True}
    found = assess_health({A: sick, B: NoAnswer("refused", "its own fix"), C: status(C)})
    shown = [_finding_json(one) for one in found.findings]
    assert len(shown) == 19 and all(one["cure"] and HELP not in one["cure"] for one in shown)
    assert {
        "node": B,
        "text": f"refused; but its heartbeats have just reached {A}, {C}",
        "cure": "its own fix",
    } in shown
    printed = "".join(found.problems + found.warnings)
    assert all(f"{one['text']}{HELP}{one['cure']}" in printed for one in shown)


@pytest.mark.slow
@async_test
async def test_it_names_a_wrong_clock(tmp_path, capsys, monkeypatch):
    def clock_status(program, evaluator, now):
        return clocks.clock_status(program, evaluator, now + 7200.4 * (evaluator.node == B))

    monkeypatch.setattr("bloomish.runtime.node.clients.admin_requests.clock_status", clock_status)
    site = Site(tmp_path, capsys)
    site.file = site.write("one.toml", B)
    async with site.stack:
        await site.start(B)
        await site.shows(B, "ahead of the clock of this machine", "NTP")


@pytest.mark.slow
@async_test
async def test_it_names_the_group_for_which_locked_keys_wait(tmp_path, capsys):
    site, (first,), (second,) = Site(tmp_path, capsys), keys_in(0, 2), keys_in(1, 2)
    ports = [free_port(), free_port()]
    site.file = cluster_file(tmp_path, ports)
    async with site.stack:
        tripwire = site.stack.enter_context(Tripwire(ports[1]))
        await site.start("library0-0", file=tripwire.cluster_file(site.file, "library0-0"))
        await site.start("library1-0")
        await site.nodes["library0-0"].ask("share", first, second, "red", timeout=60)
        tripwire.is_armed = True
        call = asyncio.ensure_future(
            site.nodes["library0-0"].ask("share", first, second, "blue", timeout=60)
        )
        await until(lambda: site.nodes["library0-0"].contents("serving.locks"))
        await site.stop("library1-0")
        tripwire.is_armed = False
        trouble = "library0 cannot reach library1, so its commits wait, with 1 locked key"
        await site.shows(None, trouble, "start the replicas of library1")
        await site.shows(None, "no replica of the group library1 answers", "start its replicas")
        await site.start("library1-0")
        await call
        await site.says("healthy")


def counting(name, id_, ok, refused=0, **more):
    durations = Histogram()
    durations.add(0.02, ok + refused)
    idle = {"counts": [0], "seconds": 0.0}
    traffic = {
        "id": id_,
        "calls": {
            "buy": {"outcomes": {"ok": ok, "refused": refused}, "durations": durations.counts}
        },
        "channels": {},
        "latencies": {"tick": idle, "commit": idle},
    }
    return status(name, incarnation=id_, traffic=traffic, **more)


def test_traffic_is_summed_over_nodes_and_survives_a_restart():
    history = TrafficHistory()
    history.add(100, {A: counting(A, 1, 1000), B: counting(B, 1, 50), C: status(C, incarnation=1)})
    history.add(102, {A: counting(A, 1, 1004, 1), B: counting(B, 1, 52), C: "down"})
    history.add(104, {A: counting(A, 2, 3), B: counting(B, 1, 53), C: "down"})
    first, second = (one.as_json()["calls"]["replica buy"] for one in history.intervals_after(0))
    assert (first["ok"], first["refused"], second["ok"]) == (6, 1, 1)
    assert 0.01 < first["median"] < first["p99"] <= 0.025
    recent = history.last_minute().as_json()
    assert (recent["seconds"], recent["calls"][""]["ok"]) == (4, 7)
    changes = [(one["node"], one["text"]) for one in history.changes]
    assert changes == [(A, "has restarted"), (C, "does not answer")]
    history.add(200, {A: counting(A, 2, 9), B: counting(B, 1, 99), C: "down"})
    assert history.intervals_after(104) == []  # the nodes have not counted all the time


def test_the_calls_of_a_node_that_has_missed_a_look_count():
    history = TrafficHistory()
    for time, node in enumerate((counting(A, 1, 10), "busy", counting(A, 1, 13)), 100):
        history.add(time, {A: node})
    assert history.last_minute().outcomes["replica buy"]["ok"] == 3


def test_failing_calls_are_a_warning_for_a_minute():
    history = TrafficHistory()
    for second in range(0, 100, 2):
        node = counting(A, 1, second)
        calls = node["traffic"]["calls"]["buy"]
        calls["outcomes"]["failed"], calls["last_failure"] = min(second, 2), "division by zero"
        history.add(100 + second, {A: node})
        if second == 4:
            (warning,) = _failed_call_warnings(history.last_minute())
            assert warning.is_warning and warning.text == (
                "replica.buy: 2 of 6 attempts failed in the last minute; "
                "the last error: division by zero"
            )
    assert not list(_failed_call_warnings(history.last_minute()))


def test_a_quantile_lies_in_its_bucket():
    buckets = Counter({0: 98, 5: 1, len(BOUNDS): 1})
    assert latency_quantile(buckets, 0.5) < BOUNDS[0] and latency_quantile(buckets, 1) == BOUNDS[-1]
    assert latency_quantile(buckets, 0.99) == pytest.approx(BOUNDS[5])
    assert latency_quantile(Counter(), 0.5) is None


@pytest.mark.slow
@async_test
async def test_a_slow_status_is_no_wrong_clock(tmp_path, capsys, monkeypatch):
    site, late = Site(tmp_path, capsys), iter([-3600.0, 3600.0])
    site.file = site.write("one.toml", B)
    stalled = SimpleNamespace(
        time=lambda: datetime.now().timestamp() + next(late), monotonic=monotonic
    )
    async with site.stack:
        await site.start(B)
        await site.says("healthy")
        monkeypatch.setattr(status_polling, "time", stalled)
        monkeypatch.setattr(status_polling, "STATUS_TIMEOUT", 60)
        answers = await status_polling.fetch_statuses(ClusterFile.read(site.file))
    assert answers[B]["clock"]["ahead_of_client"] == 0


def test_a_node_that_may_run_is_not_shown_as_down():
    answers = NoAnswer("no answer", "wait"), NoAnswer("nothing listens")
    assert [*map(status_polling.node_state_label, answers)] == ["unknown", "down"]
