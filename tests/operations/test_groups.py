"""The operator works on the groups of a partitioned service, while commits cross them.

Each group is a run of `runs.py`, and all share one clock and one network.  In the end, each move is
at both of its accounts or at neither, once, and no lock is left.
"""

import random
import re
from collections import Counter
from functools import cache, partial
from types import SimpleNamespace

import pytest

from bloomish.programs.protocols.sharding import shard_of
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.node.step.durable_delivery import Frames
from tests.operations.calls import call_of, campaign, versions_in
from tests.operations.machines import Machine, Machines, Software
from tests.operations.runs import STEPS, Run
from tests.operations.workloads import Workload

ACCOUNTS = range(2, 6)
PAUSE, LOOK = 3.0, 0.01


def shared(name: str) -> property:
    """Return an attribute that is the same for all groups."""
    return property(
        lambda self: getattr(self.common, name),
        lambda self, value: setattr(self.common, name, value),
    )


class Group(Machines):
    now, chance, network, cut, happened, names, _queue, _order = map(
        shared, ("now", "chance", "network", "cut", "happened", "names", "_queue", "_order")
    )

    def __init__(self, common: SimpleNamespace, software: Software, seed: int) -> None:
        self.common = common
        super().__init__(software, seed)
        self.compares = True
        common.groups |= dict.fromkeys(software.names, self)

    def send(self, sender: Machine, frames: Frames) -> None:
        for frame in frames:
            Machines.send(self.common.groups[frame[0]], sender, [frame])


class GroupRun(Run):
    faulty, writing, chance = map(shared, ("faulty", "writing", "chance"))

    def __init__(self, common: SimpleNamespace, workload: Workload, software: Software, seed: int):
        self.common = common
        super().__init__(workload, software, seed)
        self.world = Group(common, software, seed)
        self.world.on_output = self._output


class Operator:
    def __init__(self, seed: int) -> None:
        self.common = SimpleNamespace(groups={})
        self.runs = [
            GroupRun(self.common, workload, software, seed)
            for workload, software in zip(workloads().values(), softwares(), strict=True)
        ]
        self.first = self.runs[0]

    def found(self) -> None:
        for run in self.runs:
            for name in run.software.founders:
                Machine(run.world, name, "", "", run.version).start()
            run._fault()
            run._client()

    def run(self) -> Counter[str]:
        self.found()
        for _ in range(STEPS):
            run = self.first.chance.choice(self.runs)
            run._wait("health", run._is_healthy)
            run.world.run(run.chance.random())
            run.chance.choice([run.replace, run.add, run.remove, self.restore, self.upgrade])()
        self._judge()
        return self.common.happened

    def upgrade(self) -> None:
        for run in self.runs:
            run.upgrade()

    def _backed_up(self) -> bool:
        """Try what `bloomish backup` does: pause all groups, and copy one replica of each."""
        world, name = self.first.world, f"backup {next(self.common.names)}"
        chosen = {run: run.chance.choice(run._machines()) for run in self.runs}
        if not all(machine.up for machine in chosen.values()):
            return False
        owed = {run: dict(run.acknowledged) for run in self.runs}
        for machine in chosen.values():
            machine.insert(cuts.PAUSE, (name, name, PAUSE))
        for _ in range(round(PAUSE / LOOK)):
            world.run(LOOK)
            for run, machine in chosen.items():
                if machine.up:
                    machine.sync()
                run.backup = machine.name, machine.disk.stored_rows(run.software.program), owed[run]
            copies = {role: run.backup[1] for role, run in zip(workloads(), self.runs, strict=True)}
            if not cuts.why_no_cut(copies, name):
                return True
        return False

    def restore(self) -> None:
        self.first._wait("backup", self._backed_up)
        self.first.world.run(self.first.chance.random())
        for run in self.runs:
            run.restore()
        identity = self.first._machines()[0].identity
        for machine in self._machines():
            machine.identity = identity

    def _machines(self) -> list[Machine]:
        return [machine for run in self.runs for machine in run._machines()]

    def _judge(self) -> None:
        def rows(table: str) -> list:
            return [
                row for run in self.runs for row in run._machines()[0].evaluator.contents(table)
            ]

        def is_busy(machine: Machine) -> bool:
            return any(
                machine.evaluator.contents(f"serving.{t}") for t in ("locks", "queue", "debts")
            )

        for run in self.runs:
            run._judge()
        self.first._wait("end of all commits", lambda: not any(map(is_busy, self._machines())))
        sent, got = ({word for _, word in rows(table)} for table in ("sent", "got"))
        assert sent == got, "a move is in one group only"
        wanted = Counter(account for account, _ in rows("got"))
        wanted.subtract(account for account, _ in rows("sent"))
        assert dict(rows("balance")) == dict(wanted), "a move has counted twice"


def accounts(group: int, word: str) -> tuple[int, int]:
    chance = random.Random(word)
    own = [one for one in ACCOUNTS if shard_of(one, 2) == group]
    return chance.choice(own), chance.choice(ACCOUNTS)


@cache
def workloads() -> dict[str, Workload]:
    return {
        role: Workload(version, (call_of(version, "move", "sent", partial(accounts, group)),))
        for group, (role, version) in enumerate(versions_in("moves.py").items())
    }


@cache
def softwares() -> list[Software]:
    return [Software(one.version, role, [*workloads()]) for role, one in workloads().items()]


@pytest.fixture(scope="module", autouse=True)
def _free_software():
    yield
    softwares.cache_clear()
    workloads.cache_clear()


def play(seed: int) -> Counter[str]:
    happened = Operator(seed).run()
    assert happened["compared"] and not happened["differs"]
    return happened


@pytest.mark.slow
def test_no_move_is_lost_or_torn() -> None:
    campaign(play, range(1))


@pytest.mark.slow
@pytest.mark.parametrize("group", [0, 1])
def test_a_changed_row_of_a_group_is_found_and_repaired_while_commits_cross(group: int) -> None:
    operator = Operator(1)
    run = operator.runs[group]
    run.faulty = False
    operator.found()
    *others, damaged = run._machines()
    run._wait("write", lambda: damaged.evaluator.contents("got"))
    damaged.sync()
    damaged.crash()
    account, word = damaged.disk.stored_rows(run.software.program)["got"][0]
    damaged.disk.write([pack_changes({"got": ([(account, word)], [(account, word.upper())])})])
    damaged.disk.sync()
    damaged.start()
    run._wait("repair", lambda: damaged.repairs)
    assert f"{damaged.name}: held other rows in got" in "\n".join(run._problems())
    removed, added = damaged.repairs.pop().changes["got"]
    assert removed == [(account, word.upper())] and (account, word) in added
    operator._judge()
    assert not any(one.repairs for one in others)


def play_with_failing_function(seed: int) -> Counter[str]:
    """Let the function fail at some replicas, among faults.  Count the stalls after a lock."""
    operator, stalls = Operator(seed), set()
    # If all replicas fail in one round, each in another call, one of these calls is given up.
    weak = [number for number in range(3) if number != seed % 4]

    def failing(word: str) -> list[int]:
        chance = random.Random(f"{seed} {word}")
        count = chance.choice([0, 0, 0, 1, 2, 3])
        return chance.sample(range(3) if count == 3 else weak, count)

    def on_function(machine: Machine, word: str) -> None:
        if int(machine.name[-1]) in failing(word):
            raise MemoryError

    world = operator.first.world
    world.happened["failing function"] += 1
    for run in operator.runs:
        run.world.on_function = on_function
    operator.found()
    for _ in range(300):
        world.run(2 * LOOK)
        for machine in operator._machines():
            if machine.up and machine.rows("inserted_round"):
                for stall in machine.status()["logs"][0]["stalls"]:
                    stalls.add(word := re.search(r"word \d+", stall["reason"])[0])
                    assert repr(word) in stall["command"]
    for run in operator.runs:
        run.faulty = run.writing = False
    operator._judge()
    assert not world.happened["differs"]
    for run in operator.runs:
        least = 3 if len(weak) < 3 else 1
        assert all(len(failing(word)) >= least for word in run.failed), "a machine failed a call"
        assert all(len(failing(word)) < 3 for word in run.acknowledged)
    return Counter("at all" if len(failing(word)) == 3 else "at some" for word in stalls)


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(2, marks=pytest.mark.slow), pytest.param(40, marks=pytest.mark.campaign)],
)
def test_a_call_that_has_waited_for_a_lock_stalls_like_any_other(seeds: int) -> None:
    stalls = sum(map(play_with_failing_function, range(seeds)), Counter[str]())
    assert stalls["at some"] and stalls["at all"]


@pytest.mark.campaign
def test_no_move_is_lost_or_torn_in_a_campaign(many_seeds: range) -> None:
    campaign(play, many_seeds[:30])


@pytest.mark.campaign
def test_a_backup_of_two_moments_is_found(monkeypatch) -> None:
    def one_after_the_other(operator: Operator) -> bool:
        for run in operator.runs:
            run.back_up()
            run.world.run(1.0)
        return all(run.backup for run in operator.runs)

    monkeypatch.setattr(Operator, "_backed_up", one_after_the_other)
    with pytest.raises(
        AssertionError, match="one group only|twice|no (answer|end of all|acknowledged)"
    ):
        campaign(play, range(100))
