"""Keeps the latest entries of a service's log in memory, until a continuous backup has them.

The log itself deletes an entry within a second, and must never wait for a backup.  So a replica
keeps entries only for *readers* that have asked before, and gives up a reader that is too far
behind.  All replicas have the same entries, so a reader can go on at any of them.

Each entry is kept in the packed form that the engine wrote to the journal.  Only the entries just
before a reader's position are unpacked, for their history.
"""

from collections.abc import Mapping
from itertools import takewhile
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import APPLIED, BUSY, CURRENT, INSTALLED
from bloomish.runtime.evaluate.changes import (
    added_rows,
    join_changes,
    pack_changes,
    packed_size,
    unpack_changes,
)
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.log_discovery import log_collections_named, log_prefixes
from bloomish.runtime.node.replica.log_history import DEPTH, LogHistory, batch_checksum

ENTRIES = "log"
"""The table with the entries of a log."""
FLOOR = "floor"
"""The table with the first slot that a log keeps."""
GIVEN_UP = "given_up"
"""The table with the commands that a log has given up."""
LARGEST = 64 << 20
"""A replica keeps about this many bytes for a reader."""
OVERHEAD = 400
"""About how many bytes of memory an entry takes beside its content."""
PIECE = 4 << 20
"""An answer ends after this many bytes."""


class LogChunk(NamedTuple):
    """Consecutive entries of a log.  Each entry is a packed change that adds one row.

    `given_up` has the position, the rank and the slot of each command that the log has left out.
    """

    first: int
    entries: Any
    given_up: Any

    @property
    def end_slot(self) -> int:
        """The slot after the last entry."""
        return self.first + len(self.entries)


def backed_up_log(program: ir.Program) -> str | None:
    """Return the prefix of the log that a backup can follow, or None.

    Only a service has a log whose entries alone determine its state.  That also holds for one group
    of a partitioned service, because all that other groups send arrives through its log.
    """
    return next(iter(log_prefixes(program)), None) if program.service else None


def is_partitioned(program: ir.Program) -> bool:
    """Return whether a program is one group of a partitioned service."""
    return program.service is not None and program.service.partition is not None


def batch_of_entry(entry: bytes) -> Any:
    """Return the batch of an entry of a `LogChunk`."""
    ((_, (_, ((_, batch),))),) = unpack_changes(entry)
    return batch


def entry_checksum(entry: bytes) -> int:
    """Return the `batch_checksum` of an entry of a `LogChunk`."""
    return batch_checksum(batch_of_entry(entry))


class LogTail:
    """The log entries that one replica keeps.  They survive a switch to another version."""

    def __init__(self, program: ir.Program) -> None:
        self.log = backed_up_log(program)
        self.first = 0
        """From this slot on, the tail has every entry that the replica has applied."""
        self._table = f"{self.log}{ENTRIES}"
        self._given_up_table = f"{self.log}{GIVEN_UP}"
        self._readers: dict[str, int] = {}
        """The slot that each reader needs next."""
        self._entries: dict[int, bytes] = {}
        self._given_up: set[tuple[Any, ...]] = set()
        self._checksums: dict[int, int] = {}
        """The checksums of some applied entries, among them the last ones before `first`."""
        self._times: dict[int, float] = {}
        """The log's time before some slots."""
        self._size = 0
        self._latest: tuple[bytes | None, bytes | None] = None, None
        """The latest changes of the tables `ENTRIES` and `GIVEN_UP`, which the evaluator may not
        show yet.
        """

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Pick the new log entries out of the changes of some ticks."""
        self._latest = packed.get(self._table), packed.get(self._given_up_table)
        if self._readers:
            self._store_entries(*self._latest)
            while self._size > LARGEST:
                del self._readers[min(self._readers, key=self._readers.__getitem__)]
                self._trim_entries()

    def clear(self) -> None:
        """Drop all entries and readers.  After a snapshot, the entries have a gap."""
        self._readers = {}
        self._entries = {}
        self._given_up = set()
        self._checksums = {}
        self._times = {}
        self._size = 0

    def read(self, evaluator: Evaluator, reader: str, needed: int, wanted: int) -> LogChunk:
        """Return the applied entries from the slot `wanted` on, if the replica still has that slot.

        From now on, keep the entries from the slot `needed` on for this `reader`.  If `needed` is
        0, keep only the entries that are applied later.
        """
        end = self._rows(evaluator, CURRENT)[0][0]
        if not self._readers:
            self._load_existing_entries(evaluator)
        self._readers[reader] = min(needed or end, end)
        self._trim_entries()
        self._times[end] = self._times.get(end) or self._time_between_slots(evaluator)
        entries = []
        size = 0
        if wanted >= self.first:
            for slot in range(wanted, end):
                if slot not in self._entries:
                    self.clear()
                    return LogChunk(wanted, [], [])
                entries.append(join_changes({"": self._entries[slot]}))
                if (size := size + len(entries[-1])) > PIECE:
                    break
        given_up = [row for row in self._given_up if wanted <= row[2] < wanted + len(entries)]
        return LogChunk(wanted, entries, sorted(given_up))

    def history_before(self, slot: int) -> LogHistory:
        """Return what the tail knows of the entries before a slot, which must all be applied."""
        checksums = (self._checksum(slot - back) for back in range(1, DEPTH + 1))
        known = takewhile(lambda checksum: checksum >= 0, checksums)
        return LogHistory(tuple(known), self.time_before(slot))

    def time_before(self, slot: int) -> float:
        """Return the log's time before a slot, or 0 if no `read` has found the log there."""
        return self._times.get(slot, 0.0)

    def _checksum(self, slot: int) -> int:
        """Return the checksum of an applied entry, or -1 if the entry is gone."""
        if slot not in self._checksums and slot in self._entries:
            self._checksums[slot] = entry_checksum(join_changes({"": self._entries[slot]}))
        return self._checksums.get(slot, -1)

    def _time_between_slots(self, evaluator: Evaluator) -> float:
        """Return the log's time, or 0 if the replica is in the middle of a slot or a snapshot."""
        ((_, base),), ((applied,),) = (self._rows(evaluator, name) for name in (CURRENT, APPLIED))
        if applied != base or any(
            evaluator.count(f"{self.log}{name}") for name in (BUSY, INSTALLED)
        ):
            return 0.0
        times: list[Any] = evaluator.contents(f"{SERVING}.agreed")
        return float(max(times, default=(0.0,))[0])

    def _rows(self, evaluator: Evaluator, name: str) -> list[Any]:
        return evaluator.contents(f"{self.log}{name}")

    def _load_existing_entries(self, evaluator: Evaluator) -> None:
        """Begin with the entries that the log still has.

        Its first slot counts only for the history, because a snapshot may have replaced a part of
        that slot.
        """
        ((slot, base),), ((applied,),), ((truncation_point,),) = (
            self._rows(evaluator, name) for name in (CURRENT, APPLIED, FLOOR)
        )
        self.first = min(truncation_point + 1, slot if applied == base else slot + 1)
        tables = (self._table, *log_collections_named(evaluator.program, GIVEN_UP))
        packed = pack_changes({name: ((), evaluator.contents(name)) for name in tables})
        self._store_entries(packed[self._table], packed.get(self._given_up_table))
        self._store_entries(*self._latest)
        for before, batch in self._rows(evaluator, ENTRIES):
            if before == self.first - 1:
                self._checksums[before] = batch_checksum(batch)

    def _store_entries(self, entries: bytes | None, given_up: bytes | None) -> None:
        """Store new entries.  If a new epoch has refilled a slot, its entry replaces the old."""
        if entries:
            for slot, entry in added_rows(entries):
                self._drop_entry(slot)
                if slot >= self.first:
                    self._entries[slot] = entry
                    self._size += _entry_size(entry)
        if given_up:
            ((_, (_, added)),) = unpack_changes(join_changes({"": given_up}))
            self._given_up.update(added)

    def _drop_entry(self, slot: int) -> None:
        if entry := self._entries.pop(slot, None):
            self._size -= _entry_size(entry)

    def _trim_entries(self) -> None:
        """Drop the entries that no reader needs."""
        if not self._readers:
            self.clear()
        elif (needed := min(self._readers.values())) > self.first:
            self.history_before(needed)  # its checksums outlast the entries
            oldest = needed - DEPTH
            self._checksums = {at: sum_ for at, sum_ in self._checksums.items() if at >= oldest}
            self._times = {at: time for at, time in self._times.items() if at >= needed}
            for slot in [slot for slot in self._entries if slot < needed]:
                self._drop_entry(slot)
            self._given_up = {row for row in self._given_up if row[2] >= needed}
            self.first = needed


def _entry_size(entry: bytes) -> int:
    return OVERHEAD + packed_size({"": entry})
