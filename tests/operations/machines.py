"""A cluster in virtual time whose machines an operator can wipe, add, restore and upgrade.

Each machine drives the core of the real node, with the rules that the real node adds.  It syncs as
late as the core allows, and may crash between the early frames of a tick and its sync.  Half of the
starts use the engine's copy of the durable channels, so each copy reads the other one's outbox.

In three of four runs, all timers fire together and ticks begin on a grid.  So more rows share each
tick, and a run takes half the time.  In the others, each machine has its own phase.
"""

import random
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from heapq import heappop, heappush
from itertools import count, permutations
from pathlib import Path
from typing import Any

from bloomish.ir.migrations import VOID
from bloomish.programs.log import interface
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.local_fault_classification import NOTE_BYTES
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.framing import START_OF_DURABLE, rows_in_frame
from bloomish.runtime.node.replica import log_discovery, log_state
from bloomish.runtime.node.replica.divergence_checksums import PERIOD
from bloomish.runtime.node.replica.divergence_repair import RepairResult
from bloomish.runtime.node.replica.file_snapshots import FileSnapshots
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.sender_sessions import insert_start_rows
from bloomish.runtime.node.status.clock_monitor import SOON
from bloomish.runtime.node.status.clock_status import TrustedClock, clock_status
from bloomish.runtime.node.step import runtime_rules
from bloomish.runtime.node.step.commit_schedule import COMMIT_DELAY
from bloomish.runtime.node.step.core import Core, CoreConfig, SyncPolicy
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.simulation.world.simulated_node import EPOCH, core_class
from bloomish.runtime.simulation.world.virtual_network import VirtualNetwork
from bloomish.runtime.store.upgrade import table_converter
from tests.operations import troubles
from tests.operations.files import SimulatedFiles

RATES = FaultRates(loss=0.03, duplicate=0.02, delay=0.01, reorder=0.1)
RESEND = 0.2
VOTES = ("prepare", "promise", "accept", "voted")
"""Channels on which only a member may send.  A leader counts its own vote."""
HAS_VOTE = re.compile(f"MultiPaxos[.]({'|'.join(VOTES)})".encode())
GRID = 0.004
COMPARE = 0.35
"""Seconds between two checksums.  Real nodes wait longer."""


class Software:
    """A program as nodes run it.  Its evaluators serve one run after the other."""

    def __init__(self, version: Version, role: str = "replica", roles: Sequence[str] = ()) -> None:
        """`roles` are all groups of a partitioned service."""
        every = {one: tuple(f"{one}-{number}" for number in range(6)) for one in (*roles, role)}
        self.names, self.founders = every[role], every[role][:3]
        self.all_names = [name for names in every.values() for name in names]
        self._rosters = every | {role: self.founders}
        self.version = version
        self.program, self._externals = version.program, version.externals
        self.rules, self.recovery_rules = runtime_rules.add_runtime_rules(self.program)
        (self.log,) = log_discovery.log_prefixes(self.program)
        self.periodics = [one for one in self.program.collections if one.kind == "periodic"]
        self._plans = PlanCache(self._rosters)
        self._evaluators: dict[str, tuple[Any, object]] = {}

    def evaluator(self, node: str) -> Any:
        """Return an evaluator that has never ticked."""
        if node not in self._evaluators:
            made = make_evaluator(
                self.rules,
                self._externals,
                node=node,
                rosters=self._rosters,
                plans=self._plans,
            )
            self._evaluators[node] = made, made.snapshot()
        made, fresh = self._evaluators[node]
        made.restore(fresh)
        return made


class Machines:
    """All machines, the network between them, and the queue of events."""

    def __init__(self, software: Software, seed: int) -> None:
        self.software = software
        self.versions: dict[str, Software] = {}
        """The software of each version.  Without it, a version differs only in its name."""
        self.now = 0.0
        self.chance = random.Random(seed)
        self.in_step = seed % 4 != 0
        self.network = VirtualNetwork(seed, RATES)
        self.cut: set[tuple[str, str]] = set()
        """Links that lose everything."""
        self.all: dict[str, Machine] = {}
        self.epochs: dict[int, Any] = {}
        """The members of each epoch that some machine has known."""
        self.happened: Counter[str] = Counter()
        self.on_output: Callable[[Machine, str, Row], None] = lambda machine, output, row: None
        self.on_function: Callable[[Machine, str], None] = lambda machine, word: None
        self.spare_memory: Callable[[Machine], int | None] = lambda machine: None
        """Returns how many bytes the large calls of a tick may take at a machine."""
        self.compares = False
        """Whether machines that start from now on compare their checksums."""
        self.names = count(1)
        self._queue: list[Any] = []
        self._order = count()

    def __contains__(self, name: object) -> bool:
        """Return whether the cluster file has a node.  The operator deletes a removed one."""
        return name in (self.all if name in self.software.names else self.software.all_names)

    def after(
        self, seconds: float, event: Callable[..., None], *arguments: Any, on: Machine | None = None
    ) -> None:
        """Plan an event.  One `on` a machine does not happen if that crashes before."""
        life = on and on.life
        heappush(self._queue, (self.now + seconds, next(self._order), event, arguments, on, life))

    def until_next(self, period: float) -> float:
        """Return the seconds until a timer with this period fires."""
        return period - (self.now + 1e-9) % period + 1e-9 if self.in_step else period

    def run(self, seconds: float) -> None:
        end, queue = self.now + seconds, self._queue
        while queue and queue[0][0] <= end:
            self.now, _, event, arguments, machine, life = heappop(queue)
            if machine is None or machine.life == life:
                event(*arguments)
        self.now = end

    def send(self, sender: Machine, frames: Frames) -> None:
        for name, body in frames:
            if HAS_VOTE.search(body):
                self._check_vote(sender, body)
            if name in self.all and (sender.name, name) not in self.cut:
                now = round(self.now * SECOND)
                for time, _ in self.network.send(now, sender.name, name, body)[1]:
                    self.after((time - now) / SECOND, self._arrive, sender, name, body)

    def _arrive(self, sender: Machine, name: str, body: bytes) -> None:
        receiver = self.all.get(name)
        if (
            receiver
            and receiver.up
            and not Origin(sender.identity).is_foreign_to(Origin(receiver.identity))
        ):
            if name != sender.name or receiver is sender:
                receiver.receive(sender.name, body)

    def _check_vote(self, sender: Machine, body: bytes) -> None:
        for ((epoch, members, _),) in sender.rows("roll"):
            self.epochs[epoch] = members
        for wire, rows in rows_in_frame(body).items():
            if "MultiPaxos." in wire and wire.rpartition(".")[2] in VOTES:
                for _, (epoch, _, _), *_ in rows:
                    is_member = (sender.name, sender.disk_name) in self.epochs.get(epoch, ())
                    is_unknown = epoch > 0 and epoch not in self.epochs
                    assert is_member or is_unknown, f"{sender.name} votes, and is no member"


class Machine:
    """A node with one disk.  `installed` is the newest version that it has."""

    def __init__(
        self, world: Machines, name: str, disk_name: str, identity: str, installed: str
    ) -> None:
        self.world, self.name, self.disk_name, self.identity = world, name, disk_name, identity
        self.runs = self.installed = installed
        self.disk = SimulatedDisk()
        self.up = self.dies_at_sync = False
        self.life = 0
        """A number that changes with each start and each crash."""
        self.snapshot_at = -1.0
        """When it was last taking a snapshot."""
        self.clock_error = 0.0
        self.was_misled = False
        """Whether it has followed its wrong clock, because it had heard no majority yet."""
        self.note = bytearray(NOTE_BYTES)
        self.last_note: bytes | None = None
        """The note at the moment at which a function has ended the process."""
        self.repairs: list[RepairResult] = []
        """What the files in its data folder would have."""
        world.all[name] = self

    @property
    def clock(self) -> float:
        return EPOCH + self.world.now + self.clock_error

    @property
    def now(self) -> float:
        """What its rules read."""
        return self._trusted.read(self.clock, self.world.now)

    def start(self, has_installed: bool = False, has_switched: bool = False) -> None:
        software = self.world.versions.get(self.runs, self.world.software)
        self.up, self.life = True, next(self.world.names)
        self.evaluator = software.evaluator(self.name)
        offered = self.world.versions.get(self.installed, software).version
        tail = self.core.replica.tail if has_switched else None
        config = CoreConfig(
            self.world,
            str(self.life),
            has_disk=True,
            send_early=lambda frames: self.world.send(self, frames),
            recovery_rules=software.recovery_rules,
            note=self.note,
            trial=MigrationDryRun.for_upgrade(software.version, offered, self.evaluator),
        )
        # Both cores run in production, so they take turns from one start to the next.
        self.core = (core_class(self.evaluator) if self.life % 2 == 0 else Core)(
            software.program, self.evaluator, config
        )
        self.core.replica.tail = tail or self.core.replica.tail
        if watch := self.core.recovery.watch:
            watch.find_spare_memory = lambda: self.world.spare_memory(self)
        if files := FileSnapshots.enable(self.evaluator):
            self.core.replica.snapshots.files = SimulatedFiles(self, files, software.program)
            if has_installed:
                files.mark_installed()
        self._trusted, self._has_heard_clocks = TrustedClock(), False
        if software.program.service is None:
            self._compare_clocks()
        now = self.clock + self.life * 1e-6  # here, a start takes no time
        insert_start_rows(software.program, self.evaluator, now, str(self.life) * self.disk.is_new)
        if self.disk.is_new:
            if self.disk_name:
                self.evaluator.insert(software.log + interface.NEW_DISK, [(self.disk_name,)])
        else:
            self.core.load(self.disk.stored_rows(software.program), now)
        self.evaluator.insert(software.log + interface.RUNS, [(self.runs,)])
        self.evaluator.insert(software.log + interface.OFFERS, [(self.installed,)])
        self._tick_wanted = self._sync_wanted = False
        for periodic in software.periodics:
            self._every(periodic.period, self._fire, periodic, 1)
        self._every(RESEND, self._repeat)
        if self.world.compares:
            self.world.after(0, self._compare, on=self)
        self._tick()
        if self.up:
            self.world.send(self, self.core.delivery.due())

    def crash(self) -> None:
        self.up, self.dies_at_sync, self.life = False, False, next(self.world.names)
        self.disk.crash()

    def _every(self, period: float, event: Callable[..., None], *arguments: Any) -> None:
        self.world.after(self.world.until_next(period), event, *arguments, on=self)

    # -- events

    def insert(self, collection: str, row: Any) -> None:
        self.evaluator.insert(collection, [row])
        self._wake()

    def receive(self, sender: str, body: bytes) -> None:
        if body.startswith(START_OF_DURABLE):
            self.world.send(self, self.core.receive_durable(sender, body))
            self._sync_soon()
        else:
            assert not self.evaluator.receive(body).refused
        self._wake()

    def _fire(self, periodic: Any, number: int) -> None:
        self.insert(periodic.name, (number,))
        self._every(periodic.period, self._fire, periodic, number + 1)

    def _repeat(self) -> None:
        delivery = self.core.delivery
        delivery.repeat(delivery.unacknowledged())
        standing = self.evaluator.frames() if self.evaluator.resend_stood()[0] else []
        self.world.send(self, delivery.keep(standing) + delivery.due())
        self._every(RESEND, self._repeat)

    def _compare(self) -> None:
        """Do what `replica/checksum_exchange.py` does."""
        world, mine = self.world, self.core.replica.checksums
        if mine.start_if_due(world.now * PERIOD / COMPARE):
            self._wake()
        while mine.step():
            pass
        mine._cost = 0.0  # real time must not change a run
        others = [
            world.all[name] for name in mine.wanted(self.core.replica.members) if name in world.all
        ]
        theirs = {
            one.name: one.core.replica.checksums.sums
            for one in others
            if one.up and one.identity == self.identity
        }
        if self.core.replica.compare_checksums(theirs):
            self._wake()
        world.happened["compared"] += any(mine.sums.keys() & one for one in theirs.values())
        world.happened["differs"] += bool(mine.differences)
        world.after(COMPARE / 3, self._compare, on=self)

    def _compare_clocks(self) -> None:
        """Do what `clock_monitor.py` does."""
        world = self.world
        keepers = self.core.replica.members or world.all.keys()
        heard = [
            one
            for name, one in world.all.items()
            if name in keepers and one.up and world.cut.isdisjoint(permutations((name, self.name)))
        ]
        self._trusted.record_offsets([one.clock - world.now for one in heard], len(keepers))
        self._has_heard_clocks |= 2 * sum(not one.clock_error for one in heard) > len(keepers)
        world.after(SOON, self._compare_clocks, on=self)

    def _wake(self) -> None:
        if not self._tick_wanted:
            self._tick_wanted = True
            world = self.world
            wait = world.until_next(GRID) if world.in_step else world.chance.random() * GRID
            world.after(wait, self._tick, on=self)

    def _tick(self) -> None:
        self._tick_wanted = False
        world, core = self.world, self.core
        troubles.CALLS[:] = [partial(world.on_function, self)]
        self.was_misled |= bool(self.clock_error) and not self._has_heard_clocks
        ready = core.tick(self.now, lambda done: bool(done.shown))
        troubles.CALLS.clear()
        if self.last_note is not None:
            self.note[:], self.last_note = self.last_note, None
            self.crash()
            return
        if ready.recovery is not None:
            assert not ready.recovery.rejected, ready.recovery
            assert core.recovery.suspended.views or world.happened["failing function"], (
                ready.recovery
            )
            world.happened["suspended view"] += bool(core.recovery.suspended.views)
        if ready.repaired and ready.repaired.changes:
            self.repairs.append(ready.repaired)
        self.disk.write(core.writes())
        if ready.sync is SyncPolicy.NOW:
            self.sync()
        elif ready.sync is SyncPolicy.SOON:
            self._sync_soon()
        if not self.up:
            return
        if frames := core.frames(ready):
            world.send(self, frames)
        if self.rows("taking"):
            self.snapshot_at = world.now
        for tick in ready.done.shown:
            for output, rows in (*tick.events.items(), *tick.added.items()):
                for row in rows:
                    world.on_output(self, output, row)
        version, possible = "", False
        if ready.done.shown:
            switch = [world.software.log + interface.SWITCH]
            version, possible = log_state.demanded_version(switch, ready.done.shown, self.evaluator)
        if possible:
            world.happened["switch"] += 1
            self.sync()
            if self.up:
                self.crash()
                self._switch(version)
                self.start(has_switched=True)
        elif ready.again:
            self._wake()

    def _switch(self, version: str) -> None:
        """Do to the disk what `open_version` does to a store."""
        old, new = (self.world.versions.get(name) for name in (self.runs, version))
        self.runs = version
        if old and new:
            values, migrate = new.version.values, new.version.switched
            convert = table_converter(old.program, new.program, values, migrate, Path(self.name))
            rows = convert(self.disk.stored_rows(old.program))
            self.world.happened["missed migration"] += bool(rows.get(VOID))
            self.install(rows)

    def install(self, tables: Mapping[str, Iterable[Row]]) -> None:
        """Replace the disk by one with these rows."""
        self.disk = SimulatedDisk()
        self.disk.write([pack_changes({name: ([], [*rows]) for name, rows in tables.items()})])
        self.disk.sync()

    def _sync_soon(self) -> None:
        if not self._sync_wanted:
            self._sync_wanted = True
            self.world.after(COMMIT_DELAY, self.sync, on=self)

    def sync(self) -> None:
        self._sync_wanted = False
        self.disk.write(self.core.writes(syncing=True))
        if self.dies_at_sync:
            self.world.happened["crash before a sync"] += 1
            self.crash()
            return
        self.disk.sync()
        self.world.send(self, self.core.mark_synced())

    # -- looking

    def rows(self, name: str) -> list[Any]:
        """Return the rows of a collection of the log."""
        return self.evaluator.contents(self.world.software.log + name)

    def members(self) -> dict[str, str]:
        return dict(member for ((_, members, _),) in self.rows("roll") for member in members)

    def status(self) -> dict[str, Any] | str:
        """Return what `bloomish status` would get."""
        if not self.up:
            return "down"
        return {
            "rejected_rows": 0,
            "counters": {"violations": 0},
            "disk_free_bytes": None,
            "identity": self.identity,
            "unreachable": [to for sender, to in self.world.cut if sender == self.name],
            "undecided_seconds": self.core.replica.logs.undecided_seconds(self.now),
            "logs": [asdict(log) for log in self.core.replica.logs.log_states()],
            "differences": self.core.replica.checksums.differences,
            "outvoted": self.core.replica.checksums.is_outvoted,
            "repairs": [
                {"file": "its file", "tables": ", ".join(one.changes), "seconds_ago": 0}
                for one in self.repairs
            ],
            "clock": clock_status(self.world.software.program, self.evaluator, self.clock)
            | {"ahead_of_client": self.clock_error},
        }
