"""Replicas that differ say so, and equal ones never do."""

import asyncio
import re
from collections import Counter
from dataclasses import replace
from functools import partial
from itertools import count
from types import SimpleNamespace

import pytest

from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.node.replica import checksum_exchange, divergence_checksums
from bloomish.runtime.node.replica.divergence_repair import Repairs
from bloomish.runtime.node.replica.table_digests import TableDigests
from bloomish.runtime.node.status.health import assess_health
from tests.operations import troubles
from tests.operations.machines import COMPARE, Machine
from tests.operations.runs import Run, software
from tests.operations.slips import despite_kills
from tests.operations.test_commands import Site
from tests.operations.workloads import WORKLOADS
from tests.runtime.node.replicas import free_port
from tests.runtime.node.status.test_health import A, B, C
from tests.runtime.node.status.test_watching import get
from tests.runtime.node.support import async_test
from tests.waiting import until


def assert_no_alarm(name, seed):
    run = Run(WORKLOADS[name](), software(name), seed)
    run.world.compares = True
    happened = run.run()

    # A run ends as soon as its replicas agree, and its faults may have left no time for checksums.
    def have_summed_the_end():
        replicas = [one.core.replica.checksums for one in run._machines()]
        return all(replicas[0]._log_position() in one.sums for one in replicas)

    run._wait(f"checksum of the end of seed {seed}", have_summed_the_end)
    run.world.run(COMPARE)
    assert happened["compared"] and not happened["differs"], f"seed {seed}"


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(1, marks=pytest.mark.slow), pytest.param(25, marks=pytest.mark.campaign)],
)
@pytest.mark.parametrize("name", ["coordinated", "shared_state", "service"])
def test_faults_and_an_operator_raise_no_alarm(name, seeds):
    for seed in range(seeds):
        assert_no_alarm(name, seed)


@pytest.mark.slow
def test_replicas_compare_at_rest_if_restarts_have_left_no_time_for_that():
    assert_no_alarm("coordinated", 4)


def writing_machines(name):
    run = Run(WORKLOADS[name](), software(name), seed=1)
    run.workload = replace(run.workload, hostile=None)
    run.world.compares = True
    machines = [Machine(run.world, node, "", "", "1") for node in (A, B, C)]
    for machine in machines:
        machine.start()
    run._client()
    run._wait("write", lambda: run._words(machines[2], run.workload.writes[0]))
    return run, machines


@pytest.mark.slow
@pytest.mark.parametrize("writing", [True, False], ids=["under load", "at rest"])
def test_a_changed_row_is_found_and_repaired(writing):
    run, machines = writing_machines("coordinated")
    run.writing = writing
    run.world.run(1)
    damaged = machines[2]
    damaged.sync()
    damaged.crash()
    word, number = damaged.disk.stored_rows(run.software.program)["numbers"][0]
    damaged.disk.write([pack_changes({"numbers": ([(word, number)], [(word, number ^ 64)])})])
    damaged.disk.sync()
    damaged.start()
    while not damaged.core.replica.checksums.is_outvoted:
        assert run.world.now < 30
        run.world.run(0.01)
    (problem,) = run._problems()
    assert problem.startswith(f"{C}: holds other rows than {A}, {B} in numbers\n")
    assert not any(one.core.replica.checksums.is_outvoted for one in machines[:2])
    run._wait("repair", lambda: damaged.repairs)
    removed, added = damaged.repairs.pop().changes["numbers"]
    assert removed == [(word, number ^ 64)] and (word, number) in added
    assert writing or len(added) == 1
    run._judge()
    assert not any(one.repairs for one in machines)


@pytest.mark.parametrize(
    ("name", "some"),
    [
        ("service", {"notes", "claimed"}),
        ("coordinated", {"numbers", "pledges"}),
        ("shared_state", {"map.items", "queue.jobs", "lock.line"}),
    ],
)
@pytest.mark.slow(quick=1)
def test_the_tables_behind_a_log_are_compared(name, some):
    made = software(name)
    tables = divergence_checksums.Checksums(made.program, made.evaluator(A)).tables
    assert some <= {*tables} and not any("order" in one or "serving" in one for one in tables)


def test_a_table_that_takes_local_rows_is_not_compared():
    program = software("coordinated").program
    local = {"numbers", *(one.name for one in program.collections if one.kind == "input")}
    assert divergence_checksums.log_written_tables(program, local) == ["numbers"]


@pytest.mark.slow(quick=["coordinated"])
@pytest.mark.parametrize("name", ["coordinated", "shared_state", "service"])
def test_the_writes_give_the_checksum_that_a_scan_gives(name, monkeypatch):
    scans, select = [], TableDigests._scan
    monkeypatch.setattr(TableDigests, "_scan", lambda *given: scans.append(1) or select(*given))
    run, machines = writing_machines(name)
    run._wait("sums", lambda: all(len(one.core.replica.checksums.sums) > 2 for one in machines))
    run.writing = False
    run.world.run(3)
    assert len(scans) == len(machines)
    for core in (one.core for one in machines):
        scanned = []
        digests = TableDigests(core.evaluator, core.replica.checksums.tables, has_disk=False)
        digests.read(scanned.append, scan=True)
        while digests.step():
            pass
        first, *_, last = core.replica.checksums.sums.values()
        assert first != last and scanned == [last]


def test_a_slow_scan_finds_a_row_that_changed_without_a_write(monkeypatch):
    run, machines = writing_machines("coordinated")
    run._wait("sums", lambda: all(one.core.replica.checksums.sums for one in machines))
    core = machines[2].core

    def flipped(selections, work=0):
        rows = {one.collection: core.evaluator.contents(one.collection) for one in selections}
        (word, number), *others = rows["numbers"]
        return [
            iter([one]) for one in (rows | {"numbers": [(word, number ^ 64), *others]}).values()
        ]

    monkeypatch.setattr(core.evaluator, "select", flipped)
    run.world.run(2)
    assert not core.replica.checksums.differences
    monkeypatch.setattr(divergence_checksums, "AGAIN", 1.0)
    run._wait(
        "alarm", lambda: core.replica.checksums.differences == {A: ["numbers"], B: ["numbers"]}
    )


def test_a_difference_without_a_majority_names_all():
    def status(*others):
        return {
            "rejected_rows": 0, "counters": {"violations": 0}, "disk_free_bytes": None, "logs": [],
            "differences": {other: ["tags"] for other in others},
        }  # fmt: skip

    first, last = assess_health({A: status(B), B: status(A)}).findings
    assert (first.node, first.text, last.node) == (A, f"holds other rows than {B} in tags", B)
    assert "repair --from NAME" in first.fix


def compare_every(seconds, monkeypatch):
    monkeypatch.setattr(divergence_checksums, "PERIOD", seconds)
    monkeypatch.setattr(checksum_exchange, "PERIOD", seconds)
    monkeypatch.setattr(checksum_exchange, "POLL", 0.05)


@pytest.mark.slow
@async_test
async def test_the_operator_chooses_among_replicas_that_differ(tmp_path, capsys, monkeypatch):
    compare_every(0.1, monkeypatch)
    site, backup = Site(tmp_path, capsys, "stamps.py"), tmp_path / "backup"
    async with site.stack:
        await site.start(A, B, C)
        await site.nodes[A].ask("put", "x", timeout=60)
        for name, others in ((A, f"{B}, {C}"), (B, f"{A}, {C}"), (C, f"{A}, {B}")):
            await site.says(f"{name}: holds other rows than {others} in stamps\n")
        await site.shows(C, "holds other rows than", "bloomish admin repair --from")
        assert not any([(await node.status())["outvoted"] for node in site.nodes.values()])
        code, said = await site.run("backup", backup)
        assert code == 1 and "choose a replica with --node" in said
        assert (await site.run("backup", backup, "--node", "nobody"))[0] == 2
        _, said = await site.run("backup", backup, "--node", B)
        assert f"from {B}" in said and "choose a replica" not in said

        chosen, lost = [await site.nodes[name].contents("stamps") for name in (B, C)]
        assert (await site.run("admin", "repair", "--from", "nobody"))[0] == 2
        _, said = await site.run("admin", "repair", "--from", B, "--dry-run")
        assert f"{C}: would take the rows of {B}" in said
        assert await site.nodes[C].contents("stamps") == lost
        await asyncio.to_thread(
            despite_kills, "admin", "repair", "--from", B, "--cluster", site.file, every=3
        )
        assert [await site.nodes[name].contents("stamps") for name in (A, B, C)] == [chosen] * 3
        await site.says(f"{C}: held other rows in stamps, and has replaced them")
        files = sorted(tmp_path.glob("old/*/*.diff"))
        assert f"- stamps{lost[0]}\n+ stamps{chosen[0]}\n" in files[1].read_text()
        for file in files:
            file.unlink()
        await site.says("healthy")


@pytest.mark.slow
@async_test
async def test_an_outvoted_replica_fails_its_metric_and_is_not_ready(tmp_path, capsys, monkeypatch):
    compare_every(0.1, monkeypatch)
    monkeypatch.setitem(troubles.SLIPS, "slip", 2)
    site, ports = Site(tmp_path, capsys, "tallies.py"), {name: free_port() for name in (A, B, C)}

    async def seen() -> list[tuple[int, int]]:
        """Return the status of `/ready` and the number of differing replicas, for each replica."""
        found = []
        for server in (SimpleNamespace(port=port) for port in ports.values()):
            _, metrics = await get(server, "/metrics")
            differing = re.search(r"^bloomish_differing_replicas (\d)", metrics, re.MULTILINE)[1]
            found.append(((await get(server, "/ready"))[0], int(differing)))
        return sorted(found)

    async def shows(*wanted: tuple[int, int]) -> bool:
        return await seen() == [*wanted]

    async with site.stack:
        for name, port in ports.items():
            await site.start(name, http=f"127.0.0.1:{port}")
        with monkeypatch.context() as unrepaired:
            unrepaired.setattr(Repairs, "begin_repair", lambda *given: False)
            await site.nodes[A].ask("add", "slip", timeout=60)
            await until(partial(shows, (200, 1), (200, 1), (503, 2)))
        await until(partial(shows, (200, 0), (200, 0), (200, 0)))


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
@async_test
async def test_an_outvoted_replica_answers_only_after_its_repair(
    evaluator, tmp_path, capsys, monkeypatch
):
    monkeypatch.setenv("BLOOMISH_EVALUATOR", evaluator)
    compare_every(0.1, monkeypatch)
    monkeypatch.setattr(troubles, "SLIPS", {})
    site = Site(tmp_path, capsys, "worths.py")

    async def outvoted():
        return [node for node in site.nodes.values() if (await node.status())["outvoted"]]

    async with site.stack:
        for name in (A, B, C):
            await site.start(name)
        await site.nodes[A].ask("put", "first", timeout=60)
        with monkeypatch.context() as unrepaired:
            unrepaired.setattr(Repairs, "begin_repair", lambda *given: False)
            await site.nodes[A].ask("put", "slip", timeout=60)
            (wrong,) = await until(outvoted)
            assert ("slip", 2) in await wrong.contents("worths")
            with pytest.raises(RequestFailed):
                await wrong.ask("read", "slip", timeout=1)
            waiting = asyncio.ensure_future(wrong.ask("read", "slip", timeout=60))
        assert (await waiting).rows == [(1,)]


@pytest.mark.slow
@async_test
async def test_an_outvoted_replica_of_a_program_holds_its_inputs(tmp_path, capsys, monkeypatch):
    compare_every(0.1, monkeypatch)
    monkeypatch.setattr(troubles, "SLIPS", {})
    site = Site(tmp_path, capsys, "copied_worths.py")

    async def outvoted():
        return [node for node in site.nodes.values() if (await node.status())["outvoted"]]

    async with site.stack:
        await site.start(A, B, C)
        with monkeypatch.context() as unrepaired:
            unrepaired.setattr(Repairs, "begin_repair", lambda *given: False)
            await site.nodes[A].insert("put", [("slip",)])
            (wrong,) = await until(outvoted)
            with pytest.raises(RequestFailed):
                await wrong.ask("read", "slip", timeout=1)
            waiting = asyncio.ensure_future(wrong.ask("read", "slip", timeout=60))
        assert (await waiting).number == 1


@pytest.mark.campaign
@async_test
async def test_replicas_with_several_logs_compare_under_load(tmp_path, capsys, monkeypatch):
    compare_every(0.2, monkeypatch)
    site, answered = Site(tmp_path, capsys, "tallies.py", shards=2), Counter[str]()

    async def add(name, word):
        await site.nodes[name].ask("add", word, timeout=60)
        answered[word] += 1

    async def write(name, first):
        for number in count(first):
            await add(name, f"word {number % 20}")

    async def have_met_often():
        positions = [{*await one.checksums()} for one in site.nodes.values()]
        return len(set.intersection(*positions)) >= divergence_checksums.REMEMBERED_CHECKSUMS - 1

    async def are_equal():
        return len({frozenset(await one.contents("tally")) for one in site.nodes.values()}) == 1

    async with site.stack:
        await site.start(A, B, C)
        async with asyncio.TaskGroup() as group:
            writers = [group.create_task(write(one, n)) for n, one in enumerate((A, B, C) * 2)]
            await until(have_met_often)
            assert not any([(await one.status())["differences"] for one in site.nodes.values()])

            with pytest.raises(RequestFailed, match="for each of 2 logs"):
                await site.nodes[B]._pause_logs([1, -1])
            monkeypatch.setitem(troubles.SLIPS, "slip", 2)
            await add(A, "slip")
            await site.says("held other rows in tally, and has replaced them")
            for writer in writers:
                writer.cancel()
        await until(are_equal)
        tally = Counter(dict(await site.nodes[A].contents("tally")))
        assert tally["slip"] == 1 and tally >= answered

        monkeypatch.setattr(divergence_checksums, "PERIOD", 1e9)
        await site.nodes[B]._pause_logs()
        await add(B, "after a meeting that nobody has ended")
