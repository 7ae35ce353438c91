"""The free calls of a replica that was removed by force are counted, printed and kept."""

import io
import json
from contextlib import redirect_stdout
from copy import copy

import pytest

from bloomish.cli.main import run
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.operate.lost_calls import LostCall, named_writes
from tests.operations.slips import FULL, each_kill
from tests.runtime.client.service.test_task_limits import run_of
from tests.runtime.operate.edits.sites import site_of
from tests.services.programs.stock import Stock
from tests.services.simulated import cluster_of
from tests.waiting import until

PROGRAM = """
from bloomish import *

item, n, sale = variables("item n sale")

class Till(Service, offline=True):
    stock = counter(item=str)
    sales = table(sale=Key(str), item=str, qty=int)
    sell = operation(item=str, qty=int)
    stock.add(item, -n) <+ sell(item, n)
    sales(sale, item, n) <+ sell(item, n) & sell.id(sale)

cluster = Cluster(till=Till * 3)
"""
NAMES = ("till-0", "till-1", "till-2")


class FullDisk(io.StringIO):
    def flush(self):
        raise copy(FULL)


def quantities(text):
    calls = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
    writes = [write for call in calls for write in call["writes"]]
    return [write["row"]["qty"] for write in writes if write["table"] == "sales"]


@pytest.mark.slow
def test_the_calls_of_a_removed_replica_are_reported_until_they_are_forgotten(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 60)
    (program := tmp_path / "lost_till.py").write_text(PROGRAM)
    store = tmp_path / "till-2" / "till-2.sqlite"
    with site_of(tmp_path, str(program), *NAMES) as site:
        till = site.nodes["till-2"]
        till.ask("sell", "milk", 100, timeout=60)
        till.decided()
        until(lambda: till.contents("serving.early_allowed"))
        site.stop("till-0", "till-1")
        for quantity in range(1, 6):
            till.ask("sell", "milk", quantity, timeout=60)
        site.stop("till-2")
        site.start("till-0", "till-1")
        _, said = site.run("members", "remove", "till-2", "--force", "--dry-run", "--format=json")
        told = json.loads(said.splitlines()[-1])
        assert told["action"] == "remove" and told["node"] == "till-2" in told["members"]
        assert "would" not in site.run("admin", "lost-calls", "--forget", "--dry-run")[1]
        status, said = site.run("members", "remove", "till-2", "--force", "--timeout", 120)
        assert status == 0 and "`bloomish admin lost-calls --store" in said

        assert run(["admin", "lost-calls", "--store", str(store), "--format", "json"]) == 0
        assert quantities(capsys.readouterr().out) == [1, 2, 3, 4, 5]
        status, said = site.run("restore", store, "--data", tmp_path / "restored")
        assert status == 0 and "the new cluster lacks 5 free calls" in said

        site.start("till-2")
        until(lambda: site.rows("serving.lost", "till-2"))
        status, said = site.run("status")
        assert status == 1 and "till-2: has answered 5 free calls that the log cannot" in said
        status, said = site.run("admin", "lost-calls")
        assert status == 0 and said.count('add stock(item="milk", value=-') == 5, said

        assert site.run("members", "add", "till-2", "--timeout", 120)[0] == 0
        site.nodes["till-2"].ask("sell", "milk", 200, timeout=60)
        site.nodes["till-2"].decided()
        assert "has answered 5 free calls" in site.run("status")[1]

        forget = [
            "admin",
            "lost-calls",
            "--forget",
            "--format",
            "json",
            "--cluster",
            str(site.file),
        ]
        with redirect_stdout(FullDisk()):
            assert run(forget) == 74
        assert "would forget 5" in site.run("admin", "lost-calls", "--forget", "--dry-run")[1]
        assert len(site.rows("serving.lost", "till-2")) == 5
        capsys.readouterr()
        for _ in each_kill(lambda: (run(forget),), every=3):
            if quantities(capsys.readouterr().out) == [1, 2, 3, 4, 5]:
                break
            assert len(site.rows("serving.lost", "till-2")) == 5
        assert run(forget) == 0
        until(lambda: site.run("status")[0] == 0)
        assert sorted(row[2] for row in site.rows("sales", "till-2")) == [100, 200]


@pytest.mark.slow
def test_a_replica_that_was_only_cut_off_keeps_exactly_the_calls_that_the_log_lacks():
    simulation = run_of(cluster_of(Stock, {"restock"}), "partition c|a,b 2.0-5.0")
    simulation.go(1)
    simulation.ask("c", "restock", 1, 10)
    simulation.go(1.1)
    for amount in (1, 2):
        simulation.ask("c", "restock", 1, amount)
    simulation.go(1.5)
    simulation.insert("a", "serving.order.log.remove", ("c",))
    simulation.go(4)
    amounts = [writes[-1][-1] for _, _, writes in simulation.rows("c", "serving.lost")]
    assert sorted(amounts) == [1, 2] and not simulation.rows("c", "serving.pending")


def test_a_removed_replica_that_has_not_heard_of_it_is_a_problem():
    def status(members, epoch, pending):
        log = {"path": "serving.order.log", "members": members, "epoch": epoch, "slot": epoch}
        log |= {"leads": False, "quorum": True, "behind": 0, "silent": [], "demanded": ""}
        return {
            "logs": [log | {"version": "v"}],
            "service": {"pending": pending, "still_due": {}},
            "counters": {"violations": 0},
            "rejected_rows": 0,
            "disk_free_bytes": None,
            "why_not_ready": "",
            "unreachable": [],
        }

    members = ["t-0", "t-1", "t-2"]
    statuses = {name: status(members, 9, pending=1) for name in members}
    statuses["t-3"] = status([*members, "t-3"], 1, pending=200)
    (problem,) = (text for text in assess_health(statuses).problems if "free call" in text)
    assert problem.startswith("t-3: was removed, and has answered 200 free calls")


def test_each_kind_of_write_is_printed_with_its_columns():
    writes = [("serving.skip", 0, 9), ("notes", "set", "n1", 2, "new"), ("gone", "drop", "n2")]
    named = named_writes(LostCall("id", 0.0, "", writes), {"notes": ["note", "user", "text"]})
    assert [*named] == [
        ("notes", "set", {"note": "n1", "text": "new"}),
        ("gone", "drop", {"1": "n2"}),
    ]
