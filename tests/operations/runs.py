"""One seeded run: an operator works on a cluster, among faults, while clients write.

The operator follows docs/how-to/operate.md, and trusts `bloomish status`.  A run fails unless

- every acknowledged write is there in the end, once, except those after a backup that was restored,
- no write is there whose caller was told that it has failed,
- every request is answered, unless its replica was restarted or took a snapshot meanwhile,
- all replicas end equal, and each answers a new request,
- only members vote, and a cluster that is called healthy has all its votes,
- fencing tokens only rise,
- no value of a client stops a node, and no message waits for a replica that has left.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from bloomish.programs.log.interface import ADD, REMOVE
from bloomish.runtime.node.replica.learners import INVITE
from bloomish.runtime.node.status.health import Health, assess_health
from bloomish.runtime.operate import restored_state
from bloomish.runtime.simulation.world.simulated_node import EPOCH
from tests.operations.machines import Machine, Machines, Software
from tests.operations.workloads import WORKLOADS, Workload, Write

STEPS = 4
"""How many things the operator does."""
FAULTY, PATIENCE = 4.0, 30.0
"""Faults end when the operator has waited for the first time; the run fails after the second."""
LOOK = 0.15


@dataclass
class Request:
    write: Write
    machine: Machine
    life: int
    since: float


class Run:
    identity = ""
    """That of the cluster when it is founded."""

    def __init__(self, workload: Workload, software: Software, seed: int) -> None:
        self.workload, self.software, self.world = workload, software, Machines(software, seed)
        self.chance = self.world.chance
        self.world.on_output = self._output
        self.version = "1"
        self.waiting: dict[str, Request] = {}
        self.acknowledged: dict[str, Write] = {}
        self.failed: dict[str, Write] = {}
        """Writes whose callers were told that they had no effect."""
        self.backup: tuple[str, Any, dict[str, Write]] | None = None
        self.token = 0
        self.locking: dict[str, int] = {}
        """Requests for a lock, with the greatest token that was given before."""
        self.spared: set[str] = set()
        """Machines that get no new requests."""
        self.faulty = self.writing = True

    def run(self, steps: int = STEPS) -> Counter[str]:
        """Return how often each thing has happened."""
        self.found()
        for _ in range(steps):
            self._wait("health", self._is_healthy)
            self.world.run(self.chance.random() / 2)
            self.chance.choice(self.actions())()
        self._judge()
        return self.world.happened

    def found(self) -> None:
        """Start the founders, the faults and the clients."""
        for name in self.software.founders:
            Machine(self.world, name, "", self.identity, self.version)
        for machine in self._machines():
            machine.start()
        self._fault()
        self._client()

    def actions(self) -> list[Callable[[], None]]:
        """Return what the operator chooses from."""
        return [self.replace, self.add, self.remove, self.back_up, self.restore, self.upgrade]

    def _machines(self) -> list[Machine]:
        return list(self.world.all.values())

    # -- faults

    def _fault(self) -> None:
        world, chance = self.world, self.chance
        world.after(chance.uniform(0.3, 1.5), self._fault)
        machine, lasts = chance.choice(self._machines()), chance.uniform(0.05, 1.5)
        kind = chance.choice(["crash", "crash at sync", "partition", "one way"])
        if not self.faulty or not machine.up:
            return
        if kind == "crash":
            machine.crash()
        elif kind == "crash at sync":
            machine.dies_at_sync = True
        else:
            links = {(machine.name, other) for other in self.software.all_names}
            links.remove((machine.name, machine.name))
            links |= {(b, a) for a, b in links} if kind == "partition" else set()
            world.cut |= links
            world.after(lasts, world.cut.difference_update, links)
        world.after(lasts, self._revive, machine)

    def _revive(self, machine: Machine) -> None:
        machine.dies_at_sync = False
        if not machine.up and self.world.all.get(machine.name) is machine:
            machine.start()

    # -- clients

    def _client(self) -> None:
        """Write a little.  In a run in step, several clients do so when the timers fire."""
        world, chance = self.world, self.chance
        world.after(
            world.until_next(0.3) if world.in_step else chance.uniform(0, 0.2), self._client
        )
        for _ in range(chance.randint(1, 3) if world.in_step else 1):
            self._request(chance.choice(self._machines()))

    def _request(self, machine: Machine) -> None:
        if self.writing and machine.up and machine.name not in self.spared and self._ready(machine):
            if self.workload.has_locks and self.chance.random() < 0.2:
                word = f"lock {next(self.world.names)}"
                self.locking[word] = self.token
                machine.insert("lock.hold", (word, word, word, "", 1.0))
            elif self.workload.hostile and self.chance.random() < 0.12:
                machine.insert(*self.workload.hostile(self.chance, f"{next(self.world.names)}"))
            else:
                self._write(machine, self.chance.choice(self.workload.writes))

    def _ready(self, machine: Machine) -> bool:
        return bool(machine.rows("voting"))

    def _write(self, machine: Machine, write: Write, word: str = "") -> None:
        word = word or f"word {next(self.world.names)}"
        self.waiting[word] = Request(write, machine, machine.life, self.world.now)
        machine.insert(write.input, write.row(word))

    def _output(self, machine: Machine, output: str, row: Any) -> None:
        if output == "lock.held" and row[0] in self.locking:
            assert row[1] > self.locking.pop(row[0]), "a fencing token has not risen"
            self.token = max(self.token, row[1])
            return
        request = self.waiting.get(row[0])
        is_view = output in ("counter.total",)
        if request and request.life == machine.life and not is_view:
            del self.waiting[row[0]]
            if request.write.succeeds(row):
                self.world.happened["write"] += 1
                self.acknowledged[row[0]] = request.write
            elif request.write.fails(row):
                self.failed[row[0]] = request.write

    def _has_spread(self, machine: Machine) -> bool:
        """Return whether the others have all that a machine has acknowledged alone."""
        pending = self.workload.pending
        return (
            machine.up
            and self.world.all.keys().isdisjoint(machine.core.delivery.unacknowledged())
            and not (pending and machine.evaluator.contents(pending))
            and not any(
                one.life == machine.life
                and one.write.is_local
                and one.since > self.world.now - LOOK
                for one in self.waiting.values()
            )
        )

    # -- the operator

    def _wait(self, what: str, done: Callable[[], object]) -> None:
        began, faulty = self.world.now, self.faulty
        while not done():
            assert self.world.now < began + PATIENCE, f"no {what}: {self._problems()}"
            self.faulty = faulty and self.world.now < began + FAULTY
            self.world.run(LOOK)
        self.faulty = faulty

    def _health(self) -> Health:
        return assess_health({one.name: one.status() for one in self._machines()})

    def _problems(self) -> list[str]:
        return self._health().problems

    def _is_healthy(self) -> bool:
        if self._problems():
            return False
        up = [one for one in self._machines() if one.up]
        members = max(up, key=lambda one: one.rows("roll")).members()
        disks = {one.name: one.disk_name for one in up}
        assert members.items() <= disks.items(), "healthy, although a member has no vote"
        return True

    def _change(self, input: str, row: tuple[str, ...], disk: str | None) -> None:
        """Ask the others for a change until all of them have it."""
        others = [one for one in self._machines() if one.name != row[0]] or self._machines()

        def done() -> bool:
            lacking = [one for one in others if not one.up or one.members().get(row[0]) != disk]
            if len(lacking) == len(others) and (asked := self.chance.choice(others)).up:
                asked.insert(self.world.software.log + input, row)
            return not lacking

        self._wait(f"{input} of {row[0]}", done)

    def _retire(self, name: str) -> None:
        """Send no more requests to a machine, and wait until its disk may be lost."""
        self.spared.add(name)
        self._wait("spreading", lambda: self._has_spread(self.world.all[name]))

    def _join(self, name: str) -> None:
        identity = self._machines()[0].identity
        disk = f"disk {next(self.world.names)}"
        Machine(self.world, name, disk, identity, self.version).start()
        self.spared.discard(name)
        self.world.run(self.chance.choice([0, 2]) * self.chance.random())
        self._is_healthy()
        joined = self.world.all[name]
        if next(self.world.names) % 4:  # the command of an earlier release does not wait
            self._catch_up(joined)
        self._change(ADD, (name, disk), disk)
        self._wait("snapshot", lambda: joined.up and joined.members().get(name) == disk)

    def _catch_up(self, learner: Machine) -> None:
        """Do what `members add` does before it asks for the change."""
        others = [one for one in self._machines() if one is not learner]
        goal = max((slot for one in others if one.up for slot, _ in one.rows("current")), default=1)

        def done() -> bool:
            if not learner.up or any(one.runs != learner.runs for one in others):
                return learner.up
            for one in others:
                if not (one.up and learner.name in one.members()):
                    learner.insert(self.software.log + INVITE, (one.name,))
            return learner.rows("current") >= [(goal, 0)]

        self._wait("learning", done)
        self.world.happened["learner"] += 1

    def replace(self) -> None:
        if len(self.world.all) < 3:
            return self.add()
        self.world.happened["replace"] += 1
        machine = self.chance.choice(self._machines())
        self._retire(machine.name)
        machine.crash()
        return self._join(machine.name)

    def add(self) -> None:
        if len(self.world.all) >= 5:
            return self.remove()
        self.world.happened["add"] += 1
        unused = [one for one in self.software.names if one not in self.world.all]
        return self._join(self.chance.choice(unused))

    def remove(self) -> None:
        if len(self.world.all) <= 2:
            return self.add()
        self.world.happened["remove"] += 1
        machine = self.chance.choice(self._machines())
        self._retire(machine.name)
        self._change(REMOVE, (machine.name,), None)
        self.world.all.pop(machine.name).crash()
        return self.spared.discard(machine.name)

    def upgrade(self) -> None:
        self.world.happened["upgrade"] += 1
        self.version = str(int(self.version) + 1)
        for machine in self._machines():
            self._wait("health", self._is_healthy)
            machine.crash()
            machine.installed = self.version
            machine.start()

    def back_up(self) -> None:
        self.world.happened["backup"] += 1
        machine, owed = self.chance.choice(self._machines()), dict(self.acknowledged)
        self._wait("backup", lambda: machine.up and not self._missing(machine, owed))
        machine.sync()
        if machine.up:
            self.backup = machine.name, machine.disk.stored_rows(self.world.software.program), owed

    def restore(self) -> None:
        while self.backup is None:
            self.back_up()
            self.world.run(1)
        world = self.world
        world.happened["restore"] += 1
        source, tables, owed = self.backup
        for machine in self._machines():
            machine.crash()
        world.all.clear()
        world.epochs.clear()
        self.acknowledged = dict(owed)
        self.locking.clear()
        names = sorted(self.chance.sample(self.software.names, self.chance.choice([1, 3, 3, 4])))
        disks = {name: f"disk {next(world.names)}" for name in names}
        identity, now = f"cluster {next(world.names)}", EPOCH + world.now
        program = world.software.program
        for name, rows in restored_state.restored_replica_tables(
            program, self.version, source, tables, disks, identity, now
        ):
            Machine(world, name, disks[name], identity, self.version).install(rows)
        for machine in self._machines():
            machine.start()

    # -- the end

    def _words(self, machine: Machine, write: Write) -> list[str]:
        return [row[write.column] for row in machine.evaluator.contents(write.table)]

    def _missing(self, machine: Machine, owed: dict[str, Write]) -> list[str]:
        there = {word for write in self.workload.writes for word in self._words(machine, write)}
        return [word for word in owed if word not in there]

    def _unanswered(self) -> list[str]:
        return [
            word
            for word, one in self.waiting.items()
            if one.life == one.machine.life and one.machine.snapshot_at < one.since
        ]

    def _judge(self) -> None:
        self._wait("health", self._is_healthy)
        self.world.run(0.5)
        self.faulty = self.writing = False
        self.world.network.healed = True
        machines = self._machines()
        self._wait("end of faults", lambda: not any(one.dies_at_sync for one in machines))
        self._wait("health", lambda: not self.world.cut and self._is_healthy())
        self._wait("switch", lambda: all(one.runs == self.version for one in machines))
        for machine in machines:
            for write in self.workload.writes:
                self._write(machine, write)
        self._wait("answer", lambda: not self._unanswered())
        self._wait(
            "acknowledged write",
            lambda: not any(self._missing(one, self.acknowledged) for one in machines),
        )
        tables = [*(write.table for write in self.workload.writes), *self.workload.more_tables]
        self._wait(
            "agreement",
            lambda: all(
                one.evaluator.contents(table) == machines[0].evaluator.contents(table)
                for one in machines
                for table in tables
            ),
        )
        self._wait(
            "end of the messages for those who have left",
            lambda: all(
                self.world.all.keys() >= one.core.delivery.unacknowledged().keys()
                for one in machines
            ),
        )
        for write in self.workload.writes:
            words = self._words(machines[0], write)
            assert len(words) == len(set(words)), "a write has counted twice"
            assert self.failed.keys().isdisjoint(words), "a write that has failed took effect"


@lru_cache(3)  # each holds its evaluators, and tests of many folders use them
def software(name: str) -> Software:
    return Software(WORKLOADS[name]().version)


def play(name: str, seed: int, steps: int = STEPS) -> Counter[str]:
    """Play one run of a workload.  Return how often each thing has happened."""
    return Run(WORKLOADS[name](), software(name), seed).run(steps)
