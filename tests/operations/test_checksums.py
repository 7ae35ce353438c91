"""Replicas that differ say so, and equal ones never do."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace

import pytest

from bloomish.runtime.node import checksums, comparing
from bloomish.runtime.node.health import health
from bloomish.runtime.store.changes import pack_changes
from tests.operations.machines import Machine
from tests.operations.runs import Run, software
from tests.operations.test_commands import Site
from tests.operations.test_health import A, B, C
from tests.operations.workloads import WORKLOADS
from tests.runtime.nodes.support import async_test

PERIOD = 0.35


@pytest.fixture
def comparing_machines(monkeypatch):
    """Let simulated machines do what `comparing.py` does."""
    start, status = Machine.start, Machine.status

    def look(machine):
        world, mine, members = machine.world, machine.core.checksums, machine.core.members
        if mine.look(world.now):
            machine._wake()
        while mine.step():
            pass
        mine._cost = 0.0  # real time must not change a run
        others = [world.all[name] for name in mine.wanted(members) if name in world.all]
        theirs = {one.name: one.core.checksums.sums for one in others if one.up}
        mine.compare(theirs, members)
        world.happened["compared"] += any(mine.sums.keys() & one for one in theirs.values())
        world.happened["differs"] += bool(mine.differences)
        world.after(PERIOD / 3, look, machine, on=machine)

    def starting(machine):
        start(machine)
        machine.world.after(0, look, machine, on=machine)

    def with_differences(machine):
        if isinstance(found := status(machine), str):
            return found
        mine = machine.core.checksums
        return found | {"differences": mine.differences, "outvoted": mine.is_outvoted}

    monkeypatch.setattr(checksums, "PERIOD", PERIOD)
    monkeypatch.setattr(Machine, "start", starting)
    monkeypatch.setattr(Machine, "status", with_differences)


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(1, marks=pytest.mark.slow), pytest.param(25, marks=pytest.mark.campaign)],
)
@pytest.mark.parametrize("name", ["coordinated", "shared_state", "service"])
def test_faults_and_an_operator_raise_no_alarm(name, seeds, comparing_machines):
    for seed in range(seeds):
        happened = Run(WORKLOADS[name](), software(name), seed).run()
        assert happened["compared"] and not happened["differs"], f"seed {seed}"


@pytest.mark.parametrize("writing", [True, False], ids=["under load", "at rest"])
def test_a_changed_row_is_found_and_a_new_disk_cures_it(writing, comparing_machines):
    run = Run(WORKLOADS["coordinated"](), software("coordinated"), seed=1)
    run.workload = replace(run.workload, hostile=None)
    machines = [Machine(run.world, name, "", "", "1") for name in (A, B, C)]
    for machine in machines:
        machine.start()
    run._client()
    run._wait("write", lambda: run._words(machines[2], run.workload.writes[0]))
    run.writing = writing
    run.world.run(1)
    damaged = machines[2]
    damaged.sync()
    damaged.crash()
    word, number = damaged.disk.stored(run.software.program)["numbers"][0]
    damaged.disk.write([pack_changes({"numbers": ([(word, number)], [(word, number ^ 64)])})])
    damaged.disk.sync()
    damaged.start()
    run._wait("alarm", lambda: damaged.core.checksums.is_outvoted)
    (problem,) = run._problems()
    assert problem.startswith(f"{C}: holds other rows than {A}, {B} in numbers\n")
    assert not any(one.core.checksums.is_outvoted for one in machines[:2])
    damaged.crash()
    run._join(C)
    run._wait("health", run._is_healthy)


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
    tables = checksums.Checksums(made.program, made.evaluator(A)).tables
    assert some <= {*tables} and not any("order" in one or "serving" in one for one in tables)


def test_a_table_that_takes_local_rows_is_not_compared():
    program = software("coordinated").program
    local = {"numbers", *(one.name for one in program.collections if one.kind == "input")}
    assert checksums.determined(program, local) == ["numbers"]


@pytest.mark.slow
def test_a_set_has_one_checksum_under_every_hash_seed_and_release():
    row = "(frozenset({(word, frozenset(word)) for word in ('tea', 'jam', 'milk')}), 1.0)"
    code = f"from {checksums.__name__} import _hash; print(_hash({row}))"
    seeds = ({"PYTHONHASHSEED": seed, "PYTHONPATH": ":".join(sys.path)} for seed in "12")
    hashes = {int(subprocess.check_output([sys.executable, "-c", code], env=e)) for e in seeds}
    assert hashes == {10035170644555020599}


def test_a_difference_without_a_majority_names_all():
    def status(*others):
        return {
            "rejected_rows": 0, "counters": {"violations": 0}, "disk_free_bytes": None, "logs": [],
            "differences": {other: ["tags"] for other in others},
        }  # fmt: skip

    first, last = health({A: status(B), B: status(A)}).problems
    assert first == f"{A}: holds other rows than {B} in tags" and "--node NAME" in last


@pytest.mark.slow
@async_test
async def test_the_operator_chooses_among_replicas_that_differ(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(checksums, "PERIOD", 0.1)
    monkeypatch.setattr(comparing, "PERIOD", 0.1)
    monkeypatch.setattr(comparing, "POLL", 0.05)
    site, backup = Site(tmp_path, capsys, "stamps.py"), tmp_path / "backup"
    async with site.stack:
        await site.start(A, B, C)
        await site.nodes[A].ask("put", "x", timeout=60)
        for name, others in ((A, f"{B}, {C}"), (B, f"{A}, {C}"), (C, f"{A}, {B}")):
            await site.says(f"{name}: holds other rows than {others} in stamps\n")
        assert not any([(await node.status())["outvoted"] for node in site.nodes.values()])
        code, said = await site.run("backup", backup)
        assert code == 1 and "choose a replica with --node" in said
        assert (await site.run("backup", backup, "--node", "nobody"))[0] == 2
        _, said = await site.run("backup", backup, "--node", B)
        assert f"from {B}" in said and "choose a replica" not in said
