"""Runs in which the operator also starts a replica with the wrong disk.

That is an older copy of its own disk, or a disk of another cluster.  Beside all that `runs.py`
demands, a run fails unless `status` names the mistake, and ends healthy after the cure that it
gives.  An acknowledged write may be lost only in the two cases that docs/how-to/operate.md names:
the old disk has voted before it was found, or has taken a write beside the log.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from itertools import count

from bloomish.programs.log.witnesses import GRACE
from tests.operations.machines import Machine
from tests.operations.runs import Run, software
from tests.operations.workloads import WORKLOADS

STEPS = 2
AWAY = GRACE / 10 + 1.5
"""Seconds in which a replica gives up waiting for a member, and votes."""


class Careless(Run):
    identity = "production"

    def run(self, steps: int = STEPS) -> Counter[str]:
        staging = Run(self.workload, self.software, self.chance.randrange(1000))
        staging.identity, staging.world.names = "staging", count(10**6)
        staging.found()
        staging.world.run(2)
        self.foreign = staging.world.all
        return super().run(steps)

    def actions(self) -> list[Callable[[], None]]:
        mistakes = [self.older_copy] * 3 + [self.foreign_disk]
        return [*mistakes, self.chance.choice(super().actions())]

    def _says(self, text: str) -> bool:
        return any(text in problem for problem in self._problems())

    def _calm(self) -> None:
        """End the faults, and give all replicas time to hear each other."""
        self.faulty, machines = False, self._machines()
        self._wait("calm", lambda: all(one.up and not one.dies_at_sync for one in machines))
        self._wait("calm", lambda: not self.world.cut)
        self.world.run(1)

    def _cut_off(self, machine: Machine, seconds: float) -> None:
        others = [name for name in self.world.all if name != machine.name]
        links = {link for one in others for link in ((one, machine.name), (machine.name, one))}
        self.world.cut |= links
        self.world.after(seconds, self.world.cut.difference_update, links)

    def older_copy(self) -> None:
        world, chance = self.world, self.chance
        if len(world.all) < 3:
            return self.add()
        machine, witness, third = chance.sample(self._machines(), 3)
        story = chance.choice(["plain", "alone", "upgrade", "unwitnessed"])
        world.happened[f"older copy, {story}"] += 1
        self._calm()
        if story == "unwitnessed":
            third.crash()
        copy, version = deepcopy(machine.disk), machine.runs
        copy.crash()
        if chance.random() < 0.5:  # otherwise, it is a snapshot of a running machine
            machine.crash()
            machine.start()
        if story == "upgrade":
            self.upgrade()
        self._move_on(machine)
        self._retire_among_the_living(machine)

        machine.crash()
        machine.disk, machine.runs, before = copy, version, set(self.acknowledged)
        workload = self.workload
        if story == "unwitnessed":
            self.workload = replace(workload, has_locks=False)  # a token may be given twice
            self.locking.clear()
            self._cut_off(witness, AWAY)
            third.start()
        elif story == "alone":
            self._cut_off(machine, chance.uniform(0.5, AWAY))
        machine.start()
        self.spared.discard(machine.name)
        self.faulty = story != "unwitnessed"
        world.run(1)
        self._calm()
        self._wait("report of the older copy", lambda: self._says(f"{machine.name}: has no vote"))
        assert self._says("its disk is an older copy")

        if self._says("has voted with an older copy"):
            self._restore_from(chance.choice([witness, third]))
        else:
            self._retire(machine.name)
            if not self.workload.pending:
                self._forgive(lambda word, write: write.is_local and word not in before)
            machine.crash()
            self._join(machine.name)
        self.faulty, self.workload = True, workload
        return None

    def _move_on(self, machine: Machine) -> None:
        """Let a machine do what the copy of its disk will not know."""
        self._wait("vote", lambda: machine.rows("acting"))
        later = machine.rows("current")[0][0] + 3
        self._wait("later state", lambda: machine.rows("current")[0][0] >= later)
        self.world.run(0.5)

    def _retire_among_the_living(self, machine: Machine) -> None:
        """Wait until those that are up have what a machine has acknowledged alone."""
        away = {one.name: self.world.all.pop(one.name) for one in self._machines() if not one.up}
        self._retire(machine.name)
        self.world.all |= away

    def _forgive(self, may_be_lost: Callable[..., bool]) -> None:
        kept = self.acknowledged.items()
        self.acknowledged = {word: write for word, write in kept if not may_be_lost(word, write)}

    def _restore_from(self, machine: Machine) -> None:
        self.world.happened["voted with an older copy"] += 1
        machine.sync()
        lost = set(self._missing(machine, self.acknowledged))
        self._forgive(lambda word, write: word in lost or write.is_local)
        self.backup = machine.name, machine.disk.stored(self.software.program), self.acknowledged
        self.restore()

    def foreign_disk(self) -> None:
        world = self.world
        names = [name for name in self.software.founders if name in world.all]
        if len(world.all) < 3 or not names:
            return self.add()
        world.happened["foreign disk"] += 1
        ours = world.all[self.chance.choice(names)]
        self._retire(ours.name)
        ours.crash()
        theirs = self.foreign[ours.name]
        stranger = Machine(world, ours.name, "", theirs.identity, theirs.runs)
        stranger.disk = deepcopy(theirs.disk)
        stranger.disk.crash()
        stranger.start()
        world.run(1)
        named = f"{ours.name}: has a disk of another cluster"
        self._wait("report of the foreign disk", lambda: self._says(named))
        stranger.crash()
        world.all[ours.name] = ours
        if self.chance.random() < 0.5:
            return self._join(ours.name)
        ours.start()
        return self.spared.discard(ours.name)

    def _judge(self) -> None:
        super()._judge()
        for write in self.workload.writes:
            words = self._words(self._machines()[0], write)
            assert all(int(word.split()[1]) < 10**6 for word in words), "a write of another cluster"


def play(name: str, seed: int, steps: int = STEPS) -> Counter[str]:
    """Play one run of a workload.  Return how often each thing has happened."""
    return Careless(WORKLOADS[name](), software(name), seed).run(steps)
