"""Does for a simulated machine what `snapshot_transfer.py` does for a real one."""

import random
from functools import partial

from bloomish.programs.log.interface import APPLIED, Configuration
from bloomish.runtime.node.replica.file_snapshots import FileSnapshots
from bloomish.runtime.node.replica.learners import KEEP

LONGEST_START = 7.0
"""Longer than the log's own rules wait for a taker."""


class SimulatedFiles:
    def __init__(self, machine, files: FileSnapshots, program) -> None:
        self._machine, self._world, self._files = machine, machine.world, files
        self._program, self._chance = program, random.Random(machine.life)
        self._is_opening = self._is_taking = False
        self.given = self.progress = None

    def _later(self, longest: float, event, *arguments) -> None:
        self._world.after(longest * self._chance.random() ** 3, event, *arguments, on=self._machine)

    def uses_file_transfer(self, rows: int) -> bool:
        if not self._is_opening and self._chance.random() < 0.8:
            self._is_opening = True
            self._later(0.05, self._open)
        elif not self._is_opening:
            self.close_outdated_copy()
        return self._is_opening

    def _open(self) -> None:
        machine, self._is_opening = self._machine, False
        machine.sync()
        if machine.up and machine.core.replica.snapshots.waits_for_copy(self._files.log):
            self.given = machine.disk.stored_rows(self._program)
            machine.core.replica.snapshots.copy_tables(self._files.log)
            machine._wake()

    def close_outdated_copy(self) -> None:
        self.given = None

    def start_fetch_if_needed(self) -> None:
        if not self._is_taking and (wanted := self._files.awaited_file()):
            self._is_taking = True
            self._later(1.0, self._fetch, *wanted)

    def _reached(self, name: str):
        other, me = self._world.all.get(name), self._machine.name
        is_cut = not self._world.cut.isdisjoint({(name, me), (me, name)})
        return other if other and other.up and not is_cut else None

    def _fetch(self, name: str, reached) -> None:
        machine, log, giver = self._machine, self._files.log, self._reached(name)
        is_offered = (
            bool(giver) and giver.core.replica.snapshots.offered_snapshot(log) == reached[:2]
        )
        is_offered = is_offered and self._files.is_ahead(reached)
        theirs = giver.core.replica.snapshots.files.given if is_offered else None
        if theirs is None or theirs[log + APPLIED] != [(reached.position,)]:
            self._is_taking = False
            self._files.abandon_file_transfer(by_rows=is_offered)
            machine._tick()
            return
        for member, _ in Configuration(*reached.configuration).members:
            if member != machine.name and (other := self._reached(member)):
                other.insert(log + KEEP, (machine.name, reached.slot, 300))
        machine.sync()
        if machine.up:
            self._install(theirs)
            machine.crash()
            # With failing functions, most commands cost some replica a snapshot.
            longest = 0.1 if self._world.happened["failing function"] else LONGEST_START
            self._world.after(longest * self._chance.random() ** 4, self._start, on=machine)

    def _install(self, theirs) -> None:
        machine, files = self._machine, self._files
        writes = machine.core.tick_while_stopped(machine.now, partial(files.insert, theirs))
        if files.is_installed and self._chance.random() < 0.9:  # or it crashes before the rename
            self._world.happened["snapshot as a file"] += 1
            own = machine.disk.stored_rows(self._program)
            machine.install(own | {name: theirs[name] for name in files.replaced})
            machine.disk.write([{n: one[n] for n in one.keys() - files.replaced} for one in writes])
            machine.disk.sync()

    def _start(self) -> None:
        if self._world.all.get(self._machine.name) is self._machine:
            self._machine.start(has_installed=True)
