"""A large state travels as a file, and a new member counts only when it has that state."""

import logging
import re
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from http.client import HTTPConnection
from unittest.mock import AsyncMock

import pytest

from bloomish import connect, join
from bloomish.runtime.client import store_download as fetching
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.node import startup
from bloomish.runtime.node.replica import snapshot_sender, snapshot_transfer
from bloomish.runtime.node.status import store_loading_progress
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.store import online_copy
from tests.runtime.node.replicas import free_port
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_large_backups import SHELF, THREE, filled
from tests.waiting import until

pytestmark = pytest.mark.slow
NOW = datetime(2030, 1, 31, tzinfo=UTC)


@pytest.fixture
def blocks(monkeypatch):
    """Return a list with an item for each block of rows that a giver sends."""
    sent, send = [], snapshot_sender.Snapshots._send_block
    monkeypatch.setattr(snapshot_sender.Snapshots, "_send_block", lambda *a: sent.append(send(*a)))
    return sent


@pytest.fixture
def site(tmp_path, caplog):
    caplog.set_level(logging.INFO, "bloomish")
    with site_of(tmp_path, SHELF, *THREE) as running:
        filled(running)
        yield running


def leave_behind(site, name="replica-2"):
    """Stop a replica until the others have deleted what it lacks."""
    site.stop(name)
    first = site.nodes["replica-0"]
    first.ask("drop", 1, timeout=30)
    first.ask("put", -1, "new", NOW, idempotency_key="once")
    ((slot, _),) = site.rows("serving.order.log.current")
    for other in site.nodes:
        until(lambda other=other: site.rows("serving.order.log.floor", other) >= [(slot,)])


def is_equal(site, name="replica-2"):
    try:
        return sorted(site.rows("notes", name)) == sorted(site.rows("notes"))
    except NodeUnavailable:
        return False


def installs(caplog):
    return sum("installing the snapshot" in line for line in caplog.messages)


def test_a_replica_that_is_behind_takes_the_file_and_keeps_what_is_its_own(site, blocks, caplog):
    own = ("serving.order.log.disk", "serving.order.disk_session", "serving.order.log.identity")
    before = [site.rows(table, "replica-2") for table in own]
    leave_behind(site)
    site.start("replica-2")
    until(lambda: is_equal(site))
    assert installs(caplog) == 1 and not blocks
    assert [site.rows(table, "replica-2") for table in own] == before
    assert not [*site.folder.glob("replica-2/.*")]
    site.nodes["replica-0"].ask("drop", -1)
    site.stop("replica-1")  # now its vote is needed, and it remembers the key
    site.nodes["replica-2"].ask("put", -1, "new", NOW, idempotency_key="once", timeout=30)
    site.nodes["replica-2"].ask("drop", 2, timeout=30)  # a later read sees all before this call
    assert site.nodes["replica-2"].ask("size").rows[0].rows == 2998


def test_the_log_waits_for_a_taker_whose_start_is_slow(site, caplog, monkeypatch):
    install, first = (
        snapshot_transfer.SnapshotTransfers.install_received_store,
        site.nodes["replica-0"],
    )
    leave_behind(site)
    monkeypatch.setattr(
        snapshot_transfer.SnapshotTransfers,
        "install_received_store",
        lambda one: (install(one), time.sleep(6.5)),
    )
    with ThreadPoolExecutor(1) as thread:
        starting = thread.submit(site.start, "replica-2")
        end = time.monotonic() + 10
        while time.monotonic() < end:
            first.ask("put", -2, str(time.time()), NOW, timeout=30)
            time.sleep(0.1)
        starting.result()
    until(lambda: is_equal(site))
    assert installs(caplog) == 1


@pytest.mark.parametrize(
    ("what", "owner", "work"),
    [
        ("its store", startup, "open_version"),
        ("a snapshot", snapshot_transfer.SnapshotTransfers, "_open_and_verify"),
    ],
    ids=["store", "snapshot"],
)
def test_status_tells_a_node_that_loads_from_one_that_hangs(site, monkeypatch, what, owner, work):
    is_silent, may_go_on, real = threading.Event(), threading.Event(), getattr(owner, work)

    def slowly(*arguments):
        is_silent.set()
        may_go_on.wait(120)
        return real(*arguments)

    def says(pattern):
        status, said = site.run("status", "--timeout", 0.5)
        assert status == 1
        return re.search(pattern, said, re.DOTALL)

    leave_behind(site)
    monkeypatch.setattr(store_loading_progress, "LARGE", 1)
    monkeypatch.setattr(store_loading_progress, "DELAY", 60)
    monkeypatch.setattr(store_loading_progress, "START", 600)
    monkeypatch.setattr("bloomish.runtime.node.replica.peer_requests.REACH", 60)
    monkeypatch.setattr(owner, work, slowly)
    with ThreadPoolExecutor(1) as thread:
        starting = thread.submit(site.start, "replica-2")
        try:
            assert is_silent.wait(60)
            until(lambda: says(f"replica-2 +loading.*checking and loading {what} of "))
            with monkeypatch.context() as patch:
                patch.setattr(store_loading_progress, "START", -600)
                assert says("replica-2 +unknown")
        finally:
            may_go_on.set()
        starting.result()
    until(lambda: is_equal(site))
    until(lambda: not any("loading" in site.nodes[name].status() for name in THREE[:2]))


@pytest.mark.parametrize("fault", ["giver stops", "taker stops", "damaged row", "full disk"])
def test_a_fault_on_the_way_leaves_the_old_state_or_the_new_one(site, blocks, monkeypatch, fault):
    leave_behind(site)
    write, put, struck = (
        online_copy.CopyWriter.write,
        snapshot_transfer.install_store,
        threading.Event(),
    )

    def faulty_write(writer, piece):
        if not struck.is_set() and b"xxxx" in piece and fault != "full disk":
            struck.set()
            if fault != "damaged row":
                raise NodeUnavailable("the connection is lost")
            piece = piece.replace(b"xxxx", b"xyxx")
        write(writer, piece)

    def faulty_put(*paths):
        if not struck.is_set():
            struck.set()
            raise OSError(28, "No space left on device")
        put(*paths)

    monkeypatch.setattr(online_copy.CopyWriter, "write", faulty_write)
    monkeypatch.setattr(snapshot_transfer, "install_store", faulty_put)
    site.start("replica-2")
    assert struck.wait(30)
    for name in {"giver stops": THREE[:2], "taker stops": THREE[2:]}.get(fault, ()):
        site.stop(name)
        site.start(name)
    until(lambda: is_equal(site))
    assert bool(blocks) == (fault == "damaged row")


@pytest.mark.parametrize("invariant", ["keeps its own disk", "undoes no command"])
def test_a_file_that_breaks_an_invariant_is_not_installed(site, caplog, monkeypatch, invariant):
    leave_behind(site)
    check, put, events = (
        snapshot_transfer.SnapshotTransfers._check_snapshot,
        snapshot_transfer.install_store,
        [],
    )

    def with_a_bug(one, arrived, own):
        events.append("checked")
        if events == ["checked"] and invariant == "keeps its own disk":
            one._files.replaced |= {f"{one._files.log}promised"}
        elif events == ["checked"]:
            arrived, own = own, arrived
        check(one, arrived, own)

    monkeypatch.setattr(snapshot_transfer.SnapshotTransfers, "_check_snapshot", with_a_bug)
    monkeypatch.setattr(
        snapshot_transfer, "install_store", lambda *a: (events.append("put"), put(*a))
    )
    site.start("replica-2")
    until(lambda: is_equal(site))
    assert events[:2] == ["checked", "checked"], "only a later attempt may replace the store"
    assert any(invariant in line for line in caplog.messages)


def test_rows_travel_if_the_giver_has_no_file(site, blocks, monkeypatch):
    monkeypatch.setattr(fetching, "request_if_supported", AsyncMock(return_value=None))
    leave_behind(site)
    site.start("replica-2")
    until(lambda: is_equal(site))
    assert len(blocks) >= 30


def test_a_lost_disk_is_replaced_by_one_file(site, blocks, caplog):
    site.stop("replica-2")
    shutil.rmtree(site.folder / "replica-2")
    with ThreadPoolExecutor(1) as thread:
        starting = thread.submit(site.start, "replica-2")
        assert site.run("members", "replace", "replica-2")[0] == 0
        starting.result()
    until(lambda: site.run("status")[0] == 0)
    assert is_equal(site) and installs(caplog) == 1 and not blocks


def test_calls_go_on_while_a_second_replica_takes_the_state(tmp_path, monkeypatch):
    opening, may_open = threading.Event(), threading.Event()
    monkeypatch.setattr(
        snapshot_transfer, "sync_file", lambda path: (opening.set(), may_open.wait(30))
    )
    with site_of(tmp_path, SHELF, *THREE[:2], begins=False) as site:
        both = site.file.read_text()
        site.file.write_text(both.rpartition("\n")[0])
        site.start("replica-0")
        filled(site)
        site.file.write_text(both)
        with ThreadPoolExecutor(2) as threads:
            starting = threads.submit(site.start, "replica-1")
            adding = threads.submit(site.run, "members", "add", "replica-1")
            assert opening.wait(30)
            for number in range(300):
                site.nodes["replica-0"].ask("drop", number, timeout=5)
            assert site.rows("serving.order.log.members") == [("replica-0",)]
            with connect("replica-1", cluster=site.file, wait=False) as taker:
                found = assess_health({"replica-1": taker.status()}).warnings
            assert any("takes a snapshot from replica-0" in one for one in found)
            may_open.set()
            assert adding.result()[0] == 0
            starting.result()
        site.nodes["replica-1"].ask("drop", 300, timeout=30)
        until(lambda: is_equal(site, "replica-1"))


def test_the_log_and_the_metrics_show_the_progress_of_a_snapshot(site, caplog, monkeypatch):
    checking, may_check, port = threading.Event(), threading.Event(), free_port()
    monkeypatch.setattr(
        snapshot_transfer, "sync_file", lambda path: (checking.set(), may_check.wait(60))
    )
    monkeypatch.setattr(snapshot_transfer, "PROGRESS_SECONDS", -1)

    def metrics():
        with closing(HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        values = dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
        return [
            float(values[f"bloomish_{one}"]) for one in ("taking_snapshot", "snapshot_progress")
        ]

    leave_behind(site)
    name = "replica-2"
    with join(site.file, name=name, data=site.folder / name, http=f"127.0.0.1:{port}"):
        assert checking.wait(60) and metrics() == [1, 1]
        for text in ("taking a snapshot from replica-", "the snapshot has "):
            assert any(text in line for line in caplog.messages)
        may_check.set()
        until(lambda: installs(caplog) and metrics() == [0, 0])


def test_probes_are_answered_although_a_snapshot_restarts_the_node(site, monkeypatch):
    probe, install = (
        HTTPConnection("127.0.0.1", port := free_port()),
        snapshot_transfer.SnapshotTransfers.install_received_store,
    )
    asked = threading.Event()

    def probed_install(self):
        probe.request("GET", "/health")
        asked.set()
        install(self)

    monkeypatch.setattr(
        snapshot_transfer.SnapshotTransfers, "install_received_store", probed_install
    )
    monkeypatch.setattr("bloomish.runtime.node.status.http_endpoints.EVENT_LOOP_TIMEOUT", 60)
    leave_behind(site)
    name = "replica-2"
    with (
        closing(probe),
        join(site.file, name=name, data=site.folder / name, http=f"127.0.0.1:{port}"),
    ):
        assert asked.wait(60) and probe.getresponse().read() == b"healthy\n"
