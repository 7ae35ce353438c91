"""No snapshot takes the place of commands whose effects belong to one node."""

import shutil
from dataclasses import replace
from functools import cache, partial

import pytest

from bloomish import coordinate
from bloomish.analysis.coordination.order import log_editing, log_insertion
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.programs.log.interface import ADD
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.node.replica import command_retention
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.node.status.health import assess_health
from tests.operations.machines import Machine, Machines, Software
from tests.operations.test_commands import HERE, Site
from tests.runtime.node.status.test_health import A, B, C
from tests.runtime.node.support import async_test
from tests.waiting import until


@cache
def mixed(as_released=False):
    """Return the software.  Release 0.6.0 put every table behind the log into its snapshots."""
    with pytest.MonkeyPatch.context() as patch:
        if as_released:
            patch.setattr(log_editing, "without_node_local_snapshots", lambda program: program)
            patch.setattr(log_insertion, "log_dependents", lambda program: {})
        deployed = coordinate(f"{HERE}/mixed.py").deployed
    return Software(
        program_version(deployed.deployment.roles[0].program, deployed.externals["replica"])
    )


def started(software, seed=1):
    world = Machines(software, seed)
    world.compares = True
    machines = [Machine(world, name, "", "", "1") for name in (A, B, C)]
    for machine in machines:
        machine.start()
    world.run(2)
    return world, machines


def write(world, machine, numbers):
    for number in numbers:
        machine.insert("claim", (f"name {number}", "ann"))
        machine.insert("note", (C, f"note {number}", "text"))
        world.run(0.3)


def sizes(machines, table):
    return [len(one.evaluator.contents(table)) for one in machines]


def findings(machines):
    return assess_health({one.name: one.status() for one in machines})


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("as_released", [False, True], ids=["new", "stored by 0.6.0"])
def test_a_member_that_was_down_applies_its_own_commands(as_released, seed):
    world, machines = started(mixed(as_released), seed)
    write(world, machines[0], range(3))
    machines[2].crash()
    write(world, machines[0], range(3, 13))
    world.run(2)
    (warning,) = (one for one in findings(machines).warnings if "keeps" in one)
    kept = int(warning.split()[2])
    assert 20 <= kept <= 26 and f"until {C} is back, because no snapshot can bring notes" in warning
    machines[2].start()
    world.run(6)
    assert sizes(machines, "notes") == [0, 0, 13] and sizes(machines, "owners") == [13] * 3
    assert machines[2].snapshot_at < 0 and not machines[0].rows("log")
    assert world.happened["compared"] and not world.happened["differs"]
    found = findings(machines)
    assert not found.problems
    assert [" may have lost rows" in one for one in found.warnings] == [True] * 3 * as_released


@pytest.mark.slow
def test_a_crash_does_not_take_back_a_position_that_was_reported():
    for seed in range(4):
        world, machines = started(mixed(), seed)
        for number in range(15):
            machines[0].insert("claim", (f"name {number}", "ann"))
            world.run(world.chance.random() / 4)
            machines[2].crash()
            machines[0].insert("note", (C, f"note {number}", "text"))
            world.run(0.3)
            machines[2].start()
            world.run(0.5)
        world.run(4)
        assert sizes(machines, "notes") == [0, 0, 15] and machines[2].snapshot_at < 0


@pytest.mark.slow
def test_a_member_ignores_the_snapshot_of_a_new_one_that_never_had_its_commands():
    world, machines = started(mixed())
    machines[2].crash()
    write(world, machines[0], range(5))
    new = Machine(world, "replica-3", "disk", "", "1")
    new.start()
    while "replica-3" not in new.members():
        machines[0].insert(world.software.log + ADD, ("replica-3", "disk"))
        world.run(0.5)
    world.cut = {pair for other in (A, B) for pair in ((other, C), (C, other))}
    machines[2].start()
    world.run(5)
    world.cut = set()
    world.run(5)
    assert sizes([*machines, new], "notes") == [0, 0, 5, 0]
    assert sizes([*machines, new], "owners") == [5] * 4


@pytest.mark.slow
def test_a_member_behind_a_log_that_was_truncated_before_keeps_its_rows(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(command_retention, "log_dependents", lambda program: {})
        truncating = Software(mixed(True).version)
    world, machines = started(truncating)
    write(world, machines[0], range(2))
    world.run(1)
    machines[2].sync()
    machines[2].crash()
    write(world, machines[0], range(2, 12))
    world.software = mixed(True)
    for machine in machines:
        machine.crash()
        machine.start()
    world.run(6)
    write(world, machines[0], [12])
    world.run(2)
    assert sizes(machines, "owners") == [13] * 3 and sizes(machines, "notes") == [0, 0, 3]


@pytest.mark.slow
def test_a_difference_is_reported_and_not_repaired():
    world, machines = started(mixed())
    write(world, machines[0], range(2))
    world.run(1)
    damaged = machines[2]
    damaged.sync()
    damaged.crash()
    damaged.disk.write([pack_changes({"owners": ([("name 0", "ann")], [("name 0", "bob")])})])
    damaged.disk.sync()
    damaged.start()
    world.run(8)
    assert f"{C}: holds other rows than {A}, {B} in owners\n" in "".join(
        findings(machines).problems
    )
    assert ("name 0", "bob") in damaged.evaluator.contents("owners") and not damaged.repairs


@pytest.mark.slow
@async_test
async def test_members_replace_names_the_tables_that_are_lost(tmp_path, capsys):
    site = Site(tmp_path, capsys, "mixed.py")
    async with site.stack:
        await site.start(A, B, C)
        await site.nodes[A].insert("claim", [("name", "ann")])
        for node in site.nodes.values():
            await until(partial(node.contents, "owners"))
        await site.stop(C)
        shutil.rmtree(tmp_path / "old" / C)
        await site.start(C)
        status, said = await site.run("members", "replace", C)
        assert status == 0 and f"{C} has not got back its rows in notes" in said
        assert await site.nodes[C].contents("owners") == [("name", "ann")]


PROGRAM = """
from bloomish import *
from bloomish import _
k, v, to, who = variables("k v to who")
class Wire(Program):
    servers, clients = roster("server"), roster("client")
    put = channel(to=Address, k=int, v=int)
    report = channel(to=Address, k=int, v=int, durable=True)
class Client(Wire):
    write = input(k=int, v=int)
    Wire.put(to, k, v) <~ write(k, v) & Wire.servers(to)
class Server(Wire):
    store, other = table(k=Key(int), v=int, durable=True), table(k=Key(int), v=int, durable=True)
    store(k, v) <+- Wire.put(_, k, v)
    assume("copies", store)
    {rules}
cluster = Cluster(server=Server * 3, client=Client)
"""
LOCAL = "local = input(k=int, v=int); "
TELL = "tell = channel(to=Address, k=int, v=int); "
FORWARD = "tell(to, k, v) <~ local(k, v) & Wire.servers(to) & (to != here); "
OWN = {"own": ("other",), "unproved": ("store",)}
"""A conflict in `other` may make one replica skip a command, so `store` has no proof either."""
BEHIND = {
    "equal": ("other(k, v) <+- Wire.put(_, k, v)", {}),
    "the address is only copied": (
        "seen = scratch(to=Address, k=int); seen(to, k) <= Wire.put(to, k, _); "
        "other(k, 0) <+- seen(_, k)",
        {},
    ),
    "here decides": (
        "first = scratch(to=Address); first(min_(to)) <= Wire.servers(to); "
        "other(k, v) <+- Wire.put(_, k, v) & first(here)",
        OWN,
    ),
    "the address decides": (
        "other(k, v) <+- Wire.put(to, k, v) & (to == 'server-1')",
        OWN,
    ),
    "the address is stored": (
        "at = table(k=Key(int), to=Address, v=int); at(k, to, v) <+- Wire.put(to, k, v)",
        {"own": ("at",)},
    ),
    "a local row": (LOCAL + "other(k, v) <+- local(k, v) & store(k, _)", OWN),
    "forwarded": (
        LOCAL + TELL + FORWARD + "store(k, v) <+- local(k, v); store(k, v) <+- tell(_, k, v)",
        {"unproved": ("store",)},
    ),
    "a durable send": (
        "Wire.report(to, k, v) <~ Wire.put(_, k, _) & store(k, v) & Wire.clients(to)",
        {"sends": ("report",)},
    ),
    "an answer": (
        LOCAL + "old = output(v=int); old(v) <= local(k, _) & store(k, v)",
        {"answers": ("old",)},
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", BEHIND)
def test_what_no_snapshot_can_bring(name, tmp_path):
    rules, expected = BEHIND[name]
    path = tmp_path / "program.py"
    path.write_text(PROGRAM.format(rules=rules))
    server = coordinate(str(path)).deployed.deployment.roles[0].program
    (behind,) = log_dependents(server).values()
    assert behind == replace(type(behind)(), **expected)
    saved = {rule.body[1].collection for rule in server.rules if rule.head == "order.part"}
    assert "store" in saved and saved.isdisjoint(behind.own)
