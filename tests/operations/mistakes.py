"""Runs in which the operator makes mistakes, and machines go wrong.

A replica starts with an older copy of its disk, or with a disk of another cluster.  Its clock
jumps, a function fails at it, or a bit of its tables flips.  Beside all that `runs.py` demands, a
run fails unless `status` names what needs a fix, and ends healthy after the fix that it gives.

An acknowledged write may be lost only in the cases that the manual names: the old disk
has voted before it was found, or a damaged row has spread.
"""

import re
from collections import Counter
from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import replace
from itertools import count
from typing import Any

from bloomish.programs.log.interface import GIVE_UP, REMOVE, REPAIR_FROM
from bloomish.programs.log.witnesses import GRACE
from bloomish.runtime.evaluate.call_timeouts import Interrupted
from bloomish.runtime.evaluate.changes import pack_changes
from tests.operations.machines import Machine
from tests.operations.runs import LOOK, Run, software
from tests.operations.workloads import WORKLOADS

STEPS = 2
AWAY = GRACE / 10 + 1.5
"""Seconds in which a replica gives up waiting for a member, and votes."""
JUMP = 8 * 3600.0
ERRORS = {"memory": MemoryError, "file": OSError, "hang": Interrupted, "death": Interrupted}
"""What a function raises in place of each fault."""


class Careless(Run):
    identity = "production"
    stories: Sequence[str] = ()

    def run(self, steps: int = STEPS) -> Counter[str]:
        staging = Run(self.workload, self.software, self.chance.randrange(1000))
        staging.identity, staging.world.names = "staging", count(10**6)
        staging.found()
        staging.world.run(2)
        self.foreign, self.world.compares = staging.world.all, True
        return super().run(steps)

    def actions(self) -> list[Callable[[], None]]:
        if self.stories:
            return [getattr(self, one) for one in self.stories]
        mistakes = [self.older_copy] * 3 + [self.foreign_disk, self.clock_jump, self.flipped_bit]
        mistakes += [self.failing_function] * (6 if self.workload.calls_function else 0)
        return [*mistakes, self.chance.choice(super().actions())]

    def _wait(self, what: str, done: Callable[[], object]) -> None:
        super()._wait(what, lambda: self._give_up() or done())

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
        machine.disk, machine.runs = copy, version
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
            machine.crash()
            self._join(machine.name)
        for one in self._machines():
            one.repairs.clear()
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
        self.backup = (
            machine.name,
            machine.disk.stored_rows(self.software.program),
            self.acknowledged,
        )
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

    def clock_jump(self) -> None:
        world, chance = self.world, self.chance
        if len(world.all) < 3:
            return self.add()
        world.happened["clock jump"] += 1
        machine = chance.choice(self._machines())
        machine.clock_error = chance.choice([JUMP, JUMP, -JUMP])
        named = f"{machine.name}: its clock is 8:00:00"
        self._wait("report of the clock", lambda: named in " ".join(self._health().warnings))
        world.run(chance.uniform(1, 4))
        machine.clock_error = 0.0
        world.run(3)  # until no message with the wrong time is under way
        if machine.was_misled and not self.workload.pending:
            self._calm()
            if self._says("the agreed time"):
                world.happened["wrong clock at a start"] += 1
                self.back_up()
                self.restore()
        machine.was_misled = False
        self._wait("health", self._is_healthy_or_ahead)
        return None

    def _is_healthy_or_ahead(self) -> bool:
        assert not self._says("the agreed time"), "one clock has moved the agreed time"
        return self._is_healthy()

    def flipped_bit(self) -> None:
        world, chance, write = self.world, self.chance, self.workload.writes[0]
        if len(world.all) < 3:
            return self.add()
        self._calm()
        machines, word = self._machines(), f"word {next(world.names)}"
        chance.shuffle(machines)
        self._write(machines[0], write, word)
        world.run(1)
        if not all(word in self._words(one, write) for one in machines):
            return None
        story = chance.choice(["at one", "among faults", "no majority"])
        world.happened[f"flipped bit, {story}"] += 1
        self._wait("health", self._is_healthy)
        damaged = machines[1:] if story == "no majority" else machines[-1:]
        for bit, machine in enumerate(damaged):
            self._flip(machine, word, bit)
        self.faulty = story == "among faults"
        began = world.now

        def is_noticed() -> bool:  # or a replica that was behind has taken a snapshot anyway
            return self._says(f" in {write.table}") or (
                story == "among faults" and any(one.snapshot_at > began for one in damaged)
            )

        self._wait("report of the difference", is_noticed)
        if story == "no majority":
            self._wait("advice", lambda: self._says("bloomish admin repair --from"))

        def is_repaired() -> bool:
            for one in damaged if story == "no majority" else ():
                if not one.repairs:
                    one.insert(self.software.log + REPAIR_FROM, (machines[0].name,))
            return all(one.up for one in machines) and (
                len({word in self._words(one, write) for one in machines}) == 1
            )

        self._wait("repair", is_repaired)
        if story == "among faults" and word not in self._words(machines[0], write):
            self._forgive(lambda lost, _: lost == word)  # a snapshot has spread it to a majority
        elif story != "among faults":
            world.run(LOOK)
            for machine in damaged:
                _, added = machine.repairs[0].changes[write.table]
                assert word in (row[write.column] for row in added), "the file lacks the row"
        self._calm()
        for machine in machines:
            machine.repairs.clear()
        self.faulty = True
        return None

    def _flip(self, machine: Machine, word: str, bit: int) -> None:
        """Change a word in memory.  A machine can only load such a row."""
        write = self.workload.writes[0]
        machine.sync()
        machine.crash()
        rows = machine.disk.stored_rows(self.software.program)[write.table]
        (row,) = (one for one in rows if one[write.column] == word)
        changed = [*row]
        changed[write.column] = chr(ord(word[0]) ^ 1 << bit) + word[1:]
        machine.disk.write([pack_changes({write.table: ([row], [tuple(changed)])})])
        machine.disk.sync()
        machine.start()

    def failing_function(self) -> None:
        world, chance, write = self.world, self.chance, self.workload.calls_function
        assert write is not None
        machines, fault = self._machines(), chance.choice([*ERRORS])
        story = chance.choice(["at one", "at most", "at all", "after an answer", "one is gone"])
        if len(machines) < 3:
            return self.add()
        world.happened.update(["failing function", f"{fault} {story}"])
        chance.shuffle(machines)
        caller, words = machines[0], {f"word {next(world.names)}" for _ in range(2)}
        if story == "one is gone":
            self._retire(machines[-1].name)
            world.all.pop(machines[-1].name).crash()
        self._wait("caller", lambda: caller.up and self._ready(caller))
        life = caller.life
        healthy = {"at one": machines[1:], "at most": [chance.choice(machines)]}.get(story, [])

        def on_function(machine: Machine, word: str) -> None:
            is_first_life = story == "after an answer" and machine.life == life
            if word not in words or machine in healthy or is_first_life:
                return
            if not any(machine.note[:4]):  # the trial of a call, which then enters the log
                if fault in ("hang", "death"):
                    return
            elif fault == "death":
                machine.last_note = machine.last_note or bytes(machine.note)
                world.after(0.2, self._revive, machine)
            raise ERRORS[fault]

        def on_output(machine: Machine, output: str, row: Any) -> None:
            self._output(machine, output, row)
            if story == "after an answer" and machine.life == life and row[0] in words:
                world.after(0, machine.crash, on=machine)
                world.after(0.2, self._revive, machine)

        world.on_function, world.on_output = on_function, on_output
        for word in sorted(words):
            self._write(caller, write, word)
        world.run(1)
        if story == "one is gone":
            self._change(REMOVE, (machines[-1].name,), None)
            self.spared.discard(machines[-1].name)
        self._wait("end of the stall", self._is_healthy)
        for word in words - {*self._words(caller, write)} if caller.up else words:
            if not self.workload.pending:
                self.waiting.pop(word, None)  # a program says nothing about a skipped command
        world.on_output = self._output
        return None

    def _give_up(self) -> None:
        """Do what `status` says about commands that may never end."""
        up = [one for one in self._machines() if one.up and one.rows("stalled")]
        for machine in up:
            position = machine.rows("stalled")[0][0]
            assert self._says(f"{machine.name}: cannot finish the command at position {position}")
            for stall in machine.status()["logs"][0]["stalls"]:
                assert re.search("'word \\d+'", stall["reason"])[0] in stall["command"]
            if self._says(f"`bloomish admin give-up {position}`"):
                machine.insert(self.software.log + GIVE_UP, (position,))

    def _judge(self) -> None:
        super()._judge()
        for write in self.workload.writes:
            words = self._words(self._machines()[0], write)
            assert all(int(word.split()[1]) < 10**6 for word in words), "a write of another cluster"


def play(name: str, seed: int, stories: Sequence[str] = ()) -> Counter[str]:
    """Play one run of a workload, perhaps only with some mistakes.  Return what has happened."""
    run = Careless(WORKLOADS[name](), software(name), seed)
    run.stories = stories
    return run.run()
