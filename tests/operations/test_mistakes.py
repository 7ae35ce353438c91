"""Wrong disks, clocks, functions and bits: seeded runs of `mistakes.py`, and real nodes."""

import shutil
from collections import Counter
from copy import deepcopy
from dataclasses import replace

import pytest

from bloomish import ir
from bloomish.runtime.evaluate.local_fault_classification import FunctionMonitor
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.node.replica.divergence_checksums import Checksums
from bloomish.runtime.node.replica.stalled_commands import Stalls
from bloomish.runtime.node.status.clock_status import TrustedClock
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from tests.operations import runs
from tests.operations.__main__ import main
from tests.operations.machines import Software
from tests.operations.mistakes import Careless, play
from tests.operations.test_commands import Site
from tests.operations.test_escrow import Sale, software, tickets
from tests.operations.test_runs import LOST
from tests.operations.workloads import coordinated, coordinated_with_function, service, shared_state
from tests.runtime.node.status.test_health import A, B, C
from tests.runtime.node.support import async_test

SEEDS = 200
"""A fault must be found within so many runs."""


class CarelessSale(Careless, Sale):
    """The replicas hold escrow rights."""


@pytest.mark.slow
def test_status_names_each_wrong_disk_and_its_cure_works() -> None:
    stories = ("older_copy",) * 3 + ("foreign_disk",)
    happened = sum((play("coordinated", seed, stories) for seed in range(8)), Counter[str]())
    assert {"foreign disk", "older copy, alone", "voted with an older copy"} <= happened.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("story", "name", "seeds", "wanted"),
    [
        ("failing_function", "coordinated_with_function", 3, "failing function"),
        ("failing_function", "service_with_function", 2, "failing function"),
        ("flipped_bit", "service", 2, "differs"),
        ("clock_jump", "service", 1, "clock jump"),
        ("clock_jump", "coordinated_with_time", 2, "clock jump"),
    ],
)
def test_a_machine_that_goes_wrong_loses_nothing(story, name, seeds, wanted) -> None:
    happened = sum((play(name, seed, [story]) for seed in range(seeds)), Counter[str]())
    assert happened[wanted] and (story == "flipped_bit" or not happened["differs"])


@pytest.mark.campaign
def test_mistakes_in_a_campaign(capsys: pytest.CaptureFixture[str]) -> None:
    with capsys.disabled():
        assert main(["--mistakes", "--seeds", "60"]) == 0
    for seed in range(10):
        CarelessSale(tickets(), software(), seed).run()


@pytest.mark.slow
def test_a_replica_spends_no_rights_until_its_disk_is_confirmed() -> None:
    run = CarelessSale(tickets(), software(), 0)
    run.faulty = run.writing = False
    run.found()
    machine = run.world.all[B]

    def is_answered() -> bool:
        run._write(machine, run.workload.writes[1])
        run.world.run(1)
        return not run.waiting

    run.world.run(1)
    assert is_answered()
    run._cut_off(machine, 3)
    assert is_answered()
    machine.crash()
    machine.start()
    assert machine.evaluator.contents("serving.own_right") and not is_answered()
    run._wait("answer", lambda: not run.waiting)


@pytest.mark.slow
def test_a_repair_keeps_the_votes_the_pending_calls_and_the_escrow_notes() -> None:
    run = CarelessSale(tickets(), software(), 0)
    run.faulty = run.writing = False
    run.world.compares = True
    run.found()
    machine, (issue, buy) = run.world.all[B], run.workload.writes
    run.world.run(1)
    run._write(machine, issue, "word 0")
    run._write(machine, buy)
    run.world.run(1)
    run._flip(machine, "word 0", 0)

    def kept() -> list[list]:
        own = (machine.evaluator.contents(f"serving.{t}") for t in ("pending_call", "owed_amount"))
        return [*own, machine.rows("promised")]

    while not machine.core.replica.checksums.is_outvoted:
        assert run.world.now < 30
        run.world.run(0.001)
    run.world.cut.add((B, A))  # no call gets to the leader, and the follower gives the snapshot
    run._write(machine, buy)
    run.world.run(0.01)
    before = kept()
    assert all(before) and not machine.repairs
    run._wait("repair", lambda: machine.repairs)
    assert kept() == before
    run.world.cut.clear()
    machine.repairs.clear()
    run._judge()


@pytest.mark.slow
def test_status_lists_the_calls_that_the_copy_of_a_replaced_disk_has_answered() -> None:
    run = CarelessSale(tickets(), software(), 0)
    run.faulty = run.writing = False
    run.found()
    run.world.run(1)
    old = run.world.all[B]
    old.crash()
    run._join(B)
    run.world.all[B].crash()
    run.world.all[B] = old
    run._cut_off(old, 1)
    old.start()
    run._write(old, run.workload.writes[0])
    run._wait("answer", lambda: run.acknowledged)
    run._wait("list", lambda: service_status(old.evaluator)["lost"])
    service = service_status(old.evaluator)
    found = assess_health({B: old.status() | {"service": service, "why_not_ready": ""}})
    assert f"members have changed: {service['lost'][0]}" in found.problems[0]


@pytest.mark.slow
def test_shared_state_keeps_what_an_older_copy_takes_and_nothing_that_was_deleted() -> None:
    run = Careless(shared_state(), runs.software("shared_state"), 1)
    run.faulty = run.writing = False
    run.found()
    first, machine, _ = run._machines()

    def does(input: str, *row: object) -> None:
        machine.insert(input, (str(next(run.world.names)), *row))
        run.world.run(1)

    def restart(disk: SimulatedDisk) -> None:
        machine.crash()
        machine.disk = disk
        machine.start()

    does("counter.add", "visits", 1)
    does("set.add", "tags", "deleted")
    copy = deepcopy(machine.disk)
    restart(machine.disk)
    run.world.run(1)
    for _ in range(3):
        does("counter.add", "visits", 10)
    does("set.remove", "tags", "deleted")
    assert len(first.evaluator.contents("counter.shared.rows")) == 1, "a restart costs a row"
    restart(copy)
    does("counter.add", "visits", 2)  # before the members have found out, and after
    does("counter.add", "visits", 3)
    does("set.add", "tags", "new")
    assert run._says("its disk is an older copy")
    machine.crash()
    run._join(B)
    run.world.run(1)
    for one in run._machines():
        assert one.evaluator.contents("counter.total") == [("visits", 36)]
        assert one.evaluator.contents("set.member") == [("tags", "new")]


def reads(rule: ir.Rule, name: str) -> bool:
    return any(getattr(one, "collection", "").endswith(name) for one in rule.body)


def without(head: str, read: str = ""):
    """Return a change that deletes the rules for a collection that read another one."""
    return lambda rule: None if rule.head.endswith(head) and reads(rule, read) else rule


FAULTS = {
    "no witness": (coordinated, without("stale_disk"), "report of the older copy"),
    "no alarm": (coordinated, without("voted_stale"), f"{LOST}|other rows"),
    "old numbers of commands": (service, without("reserved", "-first_number"), LOST),
    "old numbers of free calls": (service, without("used_number", "disk_start"), LOST),
    "no comparison of clocks": (service, without("large_median"), "moved the agreed time"),
    "no repair": (coordinated, without("log.repair"), "no repair"),
    "no waiting for promises": (
        coordinated_with_function,
        without("missing_promise"),
        f"{LOST}|other rows",
    ),
    "no waiver": (coordinated_with_function, without("waived"), "no remove"),
}


@pytest.mark.campaign
@pytest.mark.parametrize("fault", FAULTS)
def test_a_mistake_does_harm_without_each_repair(fault: str) -> None:
    make, change, symptom = FAULTS[fault]
    planted = Software(make().version)
    rules = tuple(filter(None, map(change, planted.rules.rules)))
    assert rules != planted.rules.rules
    planted.rules = replace(planted.rules, rules=rules)
    with pytest.raises(AssertionError, match=symptom):
        for seed in range(SEEDS):
            Careless(make(), planted, seed).run()
    print(f"{fault}: found with seed {seed}")


TAKEN_OUT = {
    "identities": (Origin, "is_foreign_to", "coordinated", "report of the foreign disk"),
    "trusted clocks": (
        TrustedClock,
        "record_offsets",
        "coordinated_with_time",
        "moved the agreed time",
    ),
    "checksums": (Checksums, "compare", "coordinated", "report of the difference"),
    "stalls": (Stalls, "is_fault", "coordinated_with_function", f"{LOST}|other rows"),
    "the sync after a function": (
        FunctionMonitor,
        "has_called",
        "coordinated_with_function",
        "no acknowledged write",
    ),
}


@pytest.mark.campaign
@pytest.mark.parametrize("repair", TAKEN_OUT)
def test_a_mistake_does_harm_without_each_part_of_the_node(repair: str, monkeypatch) -> None:
    owner, name, workload, symptom = TAKEN_OUT[repair]
    never = property(lambda self: False, lambda self, value: None)
    nothing = never if name == "has_called" else lambda *given: False
    monkeypatch.setattr(owner, name, nothing, raising=False)
    with pytest.raises(AssertionError, match=symptom):
        for seed in range(SEEDS):
            play(workload, seed)
    print(f"no {repair}: found with seed {seed}")


@pytest.mark.slow
@async_test
async def test_an_older_copy_keeps_its_new_calls_and_is_replaced(tmp_path, capsys) -> None:
    site = Site(tmp_path, capsys, "notes.py")

    async def notes_through(name: str, *words: str) -> None:
        await site.nodes[name].ask("claim", words[0], timeout=60)
        for word in words:
            await site.nodes[name].ask("note", word, timeout=60)
        await site.nodes[name].decided()

    async with site.stack:
        await site.start(A, B, C)
        await notes_through(B, "first")
        await site.stop(B)
        shutil.copytree(tmp_path / "old" / B, tmp_path / "copy" / B)
        await site.stop(C)  # so B must vote, and A is its only witness
        await site.start(B)
        await notes_through(B, "second", "third")
        await site.stop(A, B)

        await site.start(B, data="copy")
        await site.nodes[B].ask("note", "alone", timeout=60)
        await site.start(A)
        await site.says(f"{B}: has no vote, because its disk is an older copy")
        await site.start(C)
        await site.nodes[B].decided()
        fix = await site.shows(B, "its disk is an older copy", "an empty data folder")
        code, said = await site.run("members", "replace", B)
        assert code == 2 and f"help: {fix.removesuffix('`')} --cluster " in said

        await site.stop(B)
        await site.start(B, data="empty")
        assert (await site.run("members", "replace", B))[0] == 0
        await site.says("healthy")
        await site.nodes[B].ask("claim", "last", timeout=60)
        notes = {word for (word,) in await site.nodes[B].contents("notes")}
        assert notes == {"first", "second", "third", "alone"}
