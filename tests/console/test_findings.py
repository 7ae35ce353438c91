"""What the console makes of statuses: the findings with their cures, and the traffic."""

from collections import Counter

import pytest

from bloomish.runtime.console.cures import CURES, with_cure
from bloomish.runtime.console.history import History, quantile
from bloomish.runtime.node.health import health
from bloomish.runtime.node.latencies import BOUNDS, Histogram
from tests.operations.test_health import A, B, C, status


def troubles():
    """Yield the statuses of clusters that together have each finding without a `help:`."""
    service = {
        "still_due": {"mail": (2, 5)},
        "last_errors": {"mail": "ValueError('the log has no leader')"},
        "failing": {"expire": "division by zero"},
        "pending": 1,
        "migrating": True,
        "rights": [{"replica": C, "amount": 3, "counter": "stock"}],
    }
    sick = status(A, silent=(C,), unreachable=[C], why_not_ready="stuck", service=service)
    sick |= {"rejected_rows": 1000, "counters": {"violations": 1}, "disk_free_bytes": 5}
    sick |= {"suspended": ["total"], "undecided_seconds": 60}
    sick["clock"] = {"ahead_of_client": 3600, "agreed": None}
    sick["logs"][0] |= {"demanded": "new", "behind": 1000, "repair_from": B, "unconfirmed": True}
    yield {A: sick, B: status(B), C: status(C)}
    silence = "no answer within 3 s; "
    yield {A: status(A), B: f"{silence}its port is open", C: f"{silence}its machine is down"}
    yield {A: status(A), B: status(B), C: f"cannot reach {C}: refused"}
    yield {A: f"{silence}its machine is down", B: status(B), C: status(C)}
    yield {A: status(A, (A,))}


def test_each_finding_has_a_cure_and_each_cure_has_a_finding():
    found = [health(statuses) for statuses in troubles()]
    findings = [text for one in found for text in (*one.problems, *one.warnings)]
    assert [text for text in findings if not with_cure(text)[1]] == []
    assert {with_cure(text)[1] for text in findings} == {
        cure.format(name=C) for cure in CURES.values()
    }


def test_a_finding_keeps_its_own_cure():
    assert with_cure("a-0: 5 slots behind\n  help: wait") == ("a-0: 5 slots behind", "wait")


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
    history = History()
    history.add(100, {A: counting(A, 1, 1000), B: counting(B, 1, 50), C: status(C, incarnation=1)})
    history.add(102, {A: counting(A, 1, 1004, 1), B: counting(B, 1, 52), C: "down"})
    history.add(104, {A: counting(A, 2, 3), B: counting(B, 1, 53), C: "down"})
    first, second = (one.data()["calls"]["replica buy"] for one in history.after(0))
    assert (first["ok"], first["refused"], second["ok"]) == (6, 1, 1)
    assert 0.01 < first["median"] < first["p99"] <= 0.025
    recent = history.recent().data()
    assert (recent["seconds"], recent["calls"][""]["ok"]) == (4, 7)
    changes = [(one["node"], one["text"]) for one in history.changes]
    assert changes == [(A, "has restarted"), (C, "does not answer")]
    history.add(200, {A: counting(A, 2, 9), B: counting(B, 1, 99), C: "down"})
    assert history.after(104) == []  # the nodes have not counted all the time


def test_a_quantile_lies_in_its_bucket():
    buckets = Counter({0: 98, 5: 1, len(BOUNDS): 1})
    assert quantile(buckets, 0.5) < BOUNDS[0] and quantile(buckets, 1) == BOUNDS[-1]
    assert quantile(buckets, 0.99) == pytest.approx(BOUNDS[5])
    assert quantile(Counter(), 0.5) is None
