"""A node knows its limit, and a service takes no more rows while a member is near its own."""

import os
import resource
import subprocess
import sys
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count
from unittest.mock import Mock

import pytest

import bloomish
from benchmarks.data import PROGRAM
from bloomish import Failed, NodeUnavailable, OutcomeUnknown, operating_system
from bloomish.runtime.evaluate.local_fault_classification import NOTE_BYTES, WATCH, FunctionMonitor
from bloomish.runtime.node.clients import admission
from bloomish.runtime.node.replica import migration_dry_run
from bloomish.runtime.node.status import memory_monitor, memory_usage
from bloomish.runtime.node.status.memory_usage import MemoryShortage, MemoryUsage
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_large_backups import SHELF, THREE
from tests.waiting import until

NOW = datetime(2030, 1, 31, tzinfo=UTC)


@pytest.mark.parametrize(
    ("line", "files"),
    [
        ("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": "1000"}),
        ("0::/a", {"a/memory.max": "2000", "a/memory.high": "1000"}),
        ("0::/elsewhere", {"memory.max": "1000"}),
        ("5:cpu:/b\n4:memory:/a", {"memory/a/memory.limit_in_bytes": "1000"}),
    ],
)
def test_the_limit_of_a_cgroup_counts(tmp_path, monkeypatch, line, files):
    for name, text in (files | {"own": line}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    monkeypatch.setattr(operating_system, "CGROUPS", tmp_path)
    monkeypatch.setattr(operating_system, "OWN_CGROUPS", tmp_path / "own")
    assert memory_usage.memory_usage()[1:] == (1000, "its cgroup")


def test_a_ulimit_counts_for_what_is_mapped(monkeypatch):
    resident, limits = memory_usage.process_memory_sizes()[0], {resource.RLIMIT_AS: 1000}
    none = resource.RLIM_INFINITY
    monkeypatch.setattr(resource, "getrlimit", lambda kind: (limits.get(kind, none), none))
    used, limit, source = memory_usage.memory_usage()
    assert used > resident and (limit, source) == (1000, "`ulimit -v`")


def test_a_deletion_ends_a_shortage_although_the_process_keeps_its_memory():
    holds = MemoryShortage().should_refuse_rows
    steps = [(0.8, 900), (0.86, 1000), (0.87, 950), (0.88, 800), (0.88, 900), (0.96, 1), (0.5, 1)]
    assert [holds(*step) for step in steps] == [False, True, True, False, True, True, False]


@pytest.mark.slow
def test_while_a_member_is_short_only_new_calls_that_add_rows_are_turned_away(
    tmp_path, monkeypatch
):
    used, look = dict.fromkeys(THREE, 10), memory_monitor.MemoryMonitor._check_usage
    looking = []

    def look_as(watch):
        looking[:] = [watch._context.address]
        return look(watch)

    monkeypatch.setattr(memory_monitor.MemoryMonitor, "_check_usage", look_as)
    monkeypatch.setattr(
        memory_usage, "memory_usage", lambda _: MemoryUsage(used[looking[0]], 100, "its cgroup")
    )
    monkeypatch.setattr(admission, "BELIEVED", 2.0)
    with site_of(tmp_path, SHELF, *THREE) as site:
        node = site.nodes["replica-0"]
        node.ask("put", 1, "one", NOW, idempotency_key="first")
        node.ask("put", 2, "two", NOW)
        used["replica-2"] = 75
        until(lambda: "replica-2: uses 75 bytes of memory, 75%" in site.run("status")[1])
        assert site.run("status")[0] == 0
        used["replica-2"] = 96
        until(lambda: all(one.status()["memory_refusal"] for one in site.nodes.values()))
        for one in site.nodes.values():
            with pytest.raises(NodeUnavailable, match=r"replica-2 uses .* 96% of .* its cgroup"):
                one.ask("put", 3, "three", NOW)
        node.ask("put", 1, "one", NOW, idempotency_key="first")
        node.ask("drop", 2)
        assert node.ask("size").rows[0].rows == 1
        status, text = site.load(notes="id,text,made\n4,four,2030-01-31T00:00:00Z")
        assert status == 1 and "no call may add rows" in text
        assert site.run("status")[0] == 1
        used["replica-2"] = 10
        until(lambda: not node.status()["memory_refusal"])
        node.ask("put", 5, "five", NOW)
        until(lambda: all(sorted(r[0] for r in site.rows("notes", n)) == [1, 5] for n in THREE))


def test_the_spare_memory_is_that_of_the_limit_with_the_least_room(monkeypatch):
    usages = [MemoryUsage(900, 1200, "`ulimit -v`"), MemoryUsage(100, 250, "its cgroup")]
    monkeypatch.setattr(memory_usage, "_usage_per_limit", lambda _: usages)
    assert (memory_usage.memory_usage().limit, memory_usage.spare_bytes_for_calls()) == (1200, 100)
    usages.append(MemoryUsage(101, 100, "the machine"))
    assert memory_usage.spare_bytes_for_calls() == 0


def test_a_large_call_is_synced_and_its_search_sees_one_amount_of_memory():
    """After a crash, a replica with less memory must not renounce a call that it has answered."""
    watch = FunctionMonitor(1.0, bytearray(NOTE_BYTES))
    watch.find_spare_memory = iter([5, 7]).__next__
    watching = WATCH.set(watch)
    try:
        assert [watch.spare_memory(), watch.spare_memory()] == [5, 5] and watch.has_called
        watch.end_ticks()
        assert watch.spare_memory() == 7
    finally:
        WATCH.reset(watching)


@pytest.mark.slow
def test_a_deletion_that_no_replica_has_memory_for_fails_and_smaller_ones_pass(
    tmp_path, monkeypatch
):
    def have(rows):
        return all(len(site.rows("notes", name)) == rows for name in THREE)

    lines = (f"{n},name,{n:x<900},2030-01-31T00:00:00Z" for n in range(20_000))
    with site_of(tmp_path, str(PROGRAM), *THREE) as site:
        monkeypatch.setattr(memory_usage, "spare_bytes_for_calls", lambda _: 0)
        assert site.load(notes="id,name,text,made\n" + "\n".join(lines))[0] == 0
        node = site.nodes["replica-0"]
        with pytest.raises(Failed, match=r"lacks the memory for the call\n  help: .* fewer rows"):
            node.ask("drop_from", 0, timeout=60)
        node.ask("drop_from", 18_000, timeout=60)
        until(lambda: have(18_000))
        # Only the first replica that asks lacks the memory.  It takes a snapshot of the others.
        amounts = [0]
        monkeypatch.setattr(
            memory_usage, "spare_bytes_for_calls", lambda _: amounts.pop() if amounts else 1 << 30
        )
        with suppress(OutcomeUnknown):  # a snapshot may skip the result
            node.ask("drop_from", 10, timeout=60)
        until(lambda: have(10))
        assert not amounts


LIBRARY = """
from bloomish import *
first, id, kind, n, tag = variables("first id kind n tag")

class Library(Service):
    items = table(id=Key(int), kind=int)
    tags = table(kind=int, tag=int)
    tagged = scratch(id=int, tag=int)
    newest = scratch(tag=Key(int), id=int)
    drop_from = operation(first=int)
    latest = query(tag=int).returns(id=int)
    items(id) <- drop_from(first) & items(id, _) & (id >= first)
    tagged(id, tag) <= items(id, kind) & tags(kind, tag)
    newest(tag, max_(id)) <= tagged(id, tag)
    latest.answer(id) <= latest(tag) & newest(tag, id)

cluster = Cluster(replica=Library * 1)
"""


@pytest.mark.slow
def test_views_and_their_unbuilt_indexes_count_towards_the_memory(tmp_path, monkeypatch):
    """The rows of the table alone need less than 16 MiB, which a call may always take."""
    (tmp_path / "library.py").write_text(LIBRARY)
    monkeypatch.setattr("bloomish.runtime.node.node.INDEXED_IN_ADVANCE", 10**9)
    monkeypatch.setattr(memory_usage, "process_memory_sizes", lambda: (0, 0, 0))
    with site_of(tmp_path, str(tmp_path / "library.py"), "replica-0") as site:
        node = site.nodes["replica-0"]
        assert site.load(items="id,kind\n" + "".join(f"{n},0\n" for n in range(20_000)))[0] == 0
        assert site.load(tags="kind,tag\n" + "".join(f"0,{n}\n" for n in range(25)))[0] == 0
        until(lambda: node.status()["memory_usage"]["used"] >= 32 * 500_000)
        monkeypatch.setattr(memory_usage, "spare_bytes_for_calls", lambda _: 0)
        with pytest.raises(Failed, match="lacks the memory"):
            node.ask("drop_from", 10, timeout=60)
        node.ask("drop_from", 18_000, timeout=60)
        assert node.ask("latest", 3, timeout=60).rows[0].id == 17_999
        until(lambda: node.status()["memory_usage"]["used"] < 32 * 100_000)


CARTS = """
from bloomish import *
line, text = variables("line text")

class Shop(Service):
    orders = table(line=Key(int), text=str)
    carts = table(line=Key(int))
    checkout = operation(line=int, ordered=True)
    cancel = operation(line=int, ordered=True)
    orders(line, "") <+ checkout(line)
    carts(line) <- checkout(line)
    orders(line) <- cancel(line)
    # more

cluster = Cluster(replica=Shop * 1)
"""
LOUDER = """louder = migration(orders=table(line=Key(int), text=str))
    orders(line, text + "!") <+ louder.orders(line, text)"""


@pytest.mark.slow
def test_an_operation_that_adds_and_deletes_is_turned_away_last(tmp_path, monkeypatch):
    (tmp_path / "carts.py").write_text(CARTS)
    with site_of(tmp_path, str(tmp_path / "carts.py"), "replica-0") as site:
        node, lines = site.nodes["replica-0"], count(1)

        def is_refused():
            try:
                node.ask("checkout", next(lines), timeout=60)
            except NodeUnavailable as refusal:
                return "no call may both add and delete" in str(refusal)

        monkeypatch.setattr(
            memory_usage, "memory_usage", lambda _: MemoryUsage(86, 100, "its cgroup")
        )
        until(lambda: node.status()["memory_refusal"])
        assert not is_refused()
        monkeypatch.setattr(
            memory_usage, "memory_usage", lambda _: MemoryUsage(90, 100, "its cgroup")
        )
        until(is_refused)
        node.ask("cancel", 1, timeout=60)
        assert 1 not in dict(site.rows("orders"))


@pytest.mark.slow
def test_a_migration_that_does_not_fit_is_called_off(tmp_path, monkeypatch):
    for name, more in (("quiet", ""), ("loud", LOUDER)):
        (tmp_path / f"{name}.py").write_text(CARTS.replace("# more", more))
    monkeypatch.setattr(migration_dry_run, "SMALL", 0)
    monkeypatch.setattr(memory_usage, "available_memory_bytes", lambda reserved=0: 100)
    with site_of(tmp_path, str(tmp_path / "quiet.py"), "replica-0") as site:
        site.nodes["replica-0"].ask("checkout", 1, timeout=60)
        site.stop("replica-0")
        site.install(str(tmp_path / "loud.py"))
        site.start("replica-0")
        until(lambda: "called off: the migration needs about" in site.run("status")[1])
        site.nodes["replica-0"].ask("checkout", 2, timeout=60)
        assert sorted(site.rows("orders")) == [(1, ""), (2, "")]


def test_under_a_ulimit_the_allocator_takes_small_steps():
    code = "import os, bloomish; print(os.environ.get('MIMALLOC_ARENA_RESERVE'))"
    limited = ["bash", "-c", 'ulimit -d 4000000; exec "$@"', "-", sys.executable, "-c", code]
    assert subprocess.check_output(limited, text=True) == "16MiB\n"


def test_no_limit_is_none_where_it_is_a_large_number(monkeypatch):
    """So it is on macOS, and on Linux from Python 3.15 on."""
    monkeypatch.setattr(resource, "RLIM_INFINITY", 2**63 - 1)
    monkeypatch.setattr(resource, "getrlimit", lambda kind: (2**63 - 1, 2**63 - 1))
    monkeypatch.setattr(os, "environ", {})
    bloomish._limit_allocator_reservation()
    assert not os.environ
    assert not [usage for usage in memory_usage._usage_per_limit(0) if "ulimit" in str(usage)]


ERRANDS = """
import asyncio, pathlib
from bloomish import *
text, word = variables("text word")

async def errand(key: str, word: str) -> str:
    while not pathlib.Path(word).exists():
        await asyncio.sleep(0.02)
    return "done"

class Errands(Service):
    wanted = table(word=str)
    results = table(word=str, text=str)
    want = operation(word=str, ordered=True)
    run = task(errand, word=str)
    wanted(word) <+ want(word)
    run.due(word) <= wanted(word) & notin(results(word, _))
    results(word, text) <+ run(word, text)

cluster = Cluster(replica=Errands * 1)
"""


@pytest.mark.slow
def test_the_result_of_a_task_is_stored_during_a_shortage(tmp_path, monkeypatch):
    (tmp_path / "errands.py").write_text(ERRANDS)
    with site_of(tmp_path, str(tmp_path / "errands.py"), "replica-0") as site:
        node, signal = site.nodes["replica-0"], tmp_path / "may end"
        node.ask("want", str(signal))
        monkeypatch.setattr(
            memory_usage, "memory_usage", lambda _: MemoryUsage(96, 100, "its cgroup")
        )
        until(lambda: node.status()["memory_refusal"])
        with pytest.raises(NodeUnavailable, match="no call may add rows"):
            node.ask("want", "more")
        signal.touch()
        until(lambda: site.rows("results") == [(str(signal), "done")])


def test_a_node_frees_unused_values_sooner_near_its_limit_and_at_once_after_deletions():
    told = []
    watch = object.__new__(memory_monitor.MemoryMonitor)
    watch._most_rows, watch._core = 0, Mock(**{"evaluator.save_memory": lambda *a: told.append(a)})
    for share, rows in ((0.1, 1000), (0.4, 900), (0.8, 1000), (0.8, 980), (0.8, 960), (0.8, 950)):
        watch._tune_evaluator_memory(share, rows)
    assert told == [(0, False), (3, False), (5, False), (5, False), (5, True), (5, False)]
