"""Chooses the full copy and the entries that lead to a moment.

The state *at* a time includes every round of the log whose agreed time is not later than that time.
A call is stamped with the time of its start, and is acknowledged only after all earlier rounds are
applied.  So that state has every call that was acknowledged by then, and no call that began
afterwards.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from math import ceil, floor, inf
from typing import Any, NamedTuple

from bloomish.ir.errors import BloomishError
from bloomish.programs.serving.records import SET_BACK, Setback
from bloomish.runtime.node.replica.backup_log_buffer import batch_of_entry
from bloomish.runtime.operate.continuous.backup_folder import (
    BackupDamaged,
    BackupEvent,
    BackupFolder,
    BackupIndex,
    FullCopy,
)
from bloomish.runtime.operate.continuous.log_entry_parsing import batch_rounds


class ReplayEntry(NamedTuple):
    """A slot with the rounds to apply, and the position and rank of each command to leave out."""

    slot: int
    batch: Any
    given_up: list[tuple[int, int]]


def time_text(time: float, up: bool = False) -> str:
    """Return a time as `--until` takes it, rounded down or `up` to a millisecond."""
    since = timedelta(milliseconds=(ceil if up else floor)(time * 1000))
    moment = datetime.fromtimestamp(0, UTC) + since
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def restorable_spans(index: BackupIndex) -> list[tuple[float, float]]:
    """Return the first and last moment of each stretch of time that can be restored."""
    found: list[tuple[float, float]] = []
    cluster = None
    for copy in index.copies:
        first = max(copy.time, copy.agreed)
        if copy.cluster == cluster and first <= found[-1][1]:
            found[-1] = found[-1][0], max(found[-1][1], index.latest_restorable_time(copy))
        else:
            found.append((first, index.latest_restorable_time(copy)))
        cluster = copy.cluster
    return found


def restorable_events(index: BackupIndex) -> list[BackupEvent]:
    """Return the events before which a restore can stop."""
    return [
        event
        for event in index.events
        if any(index.can_restore_before(copy, event) for copy in index.copies)
    ]


@dataclass(frozen=True)
class RestorePoint:
    """A point to restore: a full copy, and how far to follow its chain.

    The chain is followed up to the time `until`, up to the event `before`, or else to its end.
    """

    folder: BackupFolder
    copy: FullCopy
    until: float = inf
    before: BackupEvent | None = None

    @staticmethod
    def choose(
        folder: BackupFolder, until: float | None = None, before: int | None = None, file: str = ""
    ) -> RestorePoint:
        """Return the moment at the time `until`, before the event number `before`, or the newest.

        The restore begins at the latest full copy that fits, or at the copy in `file`.
        """
        index = folder.index
        copies = [copy for copy in index.copies if file in ("", copy.file)]
        quoted = shlex.quote(str(folder.path))
        look = f"  help: `bloomish restore {quoted} --list` shows what there is"
        if not copies:
            raise BloomishError(f"{folder.path} has no full copy {file or 'yet'}\n{look}")
        if before is not None:
            for event in index.events:
                if event.number != before:
                    continue
                for copy in reversed(copies):
                    if index.can_restore_before(copy, event):
                        return RestorePoint(folder, copy, before=event)
            raise BloomishError(f"{folder.path} cannot go back to an event {before}\n{look}")
        if until is None:
            return RestorePoint(folder, copies[-1])
        for copy in reversed(copies):
            if max(copy.time, copy.agreed) <= until:
                return RestorePoint(folder, copy, until)
        first = min(max(copy.time, copy.agreed) for copy in copies)
        raise BloomishError(f"{folder.path} has nothing before {time_text(first, up=True)}\n{look}")

    @property
    def description(self) -> str:
        """A description of the restored state, for the user."""
        if not self.copy.slot:
            return f"the full copy of {time_text(self.copy.time, up=True)}"
        if self.before is not None:
            return f"all that the log had before the {self.before.kind} {self.before.number}"
        reach = self.folder.index.latest_restorable_time(self.copy)
        return f"all that the log had by {time_text(reach if self.until == inf else self.until)}"

    def entries_to_replay(self, log_time: float, setback: float) -> Iterator[ReplayEntry]:
        """Yield the log entries to apply to the full copy.

        `log_time` is the time of the copy's log.  `setback` is how many seconds `reset-time` has
        taken off that time.

        Raise BloomishError if the chain is damaged, or ends before the moment.
        """
        index = self.folder.index
        start = (self.copy.slot, self.copy.rank)
        events = [event for event in index.events if event.cluster == self.copy.cluster]
        # After `reset-time`, the same timestamps can occur twice in the log.  So find the last
        # reset.
        resets = (
            event for event in events if event.kind == "reset-time" and event.time <= self.until
        )
        last_reset = max(((event.slot, event.rank) for event in resets), default=start)
        # An upgrade has no timestamp in the log, so use the time of its event.
        upgrades = (
            event for event in events if event.kind == "upgrade" and event.time >= self.until
        )
        ends = (
            event
            for event in (*upgrades, self.before)
            if event and index.can_restore_before(self.copy, event)
        )
        end = min(((event.slot, event.rank) for event in ends), default=(inf, 0))
        for entry in self._chain_entries(end):
            if self.until == inf and entry.slot < end[0]:
                yield entry
                continue
            for rank, commands in batch_rounds(entry.batch):
                for command in commands:
                    log_time = max(log_time, command.clock)
                    if command.kind == SET_BACK:
                        setback = max(setback, Setback(*command.body).seconds)
                here = entry.slot, rank
                is_late = log_time - setback > self.until and here >= last_reset
                if here >= start and (here >= end or is_late):
                    if (entry.slot, rank) > max(start, (entry.slot, 0)):
                        yield entry._replace(batch=(rank, entry.batch[1][:rank]))
                    return
            yield entry
        if end[0] == inf and index.latest_restorable_time(self.copy) < self.until < inf:
            raise self._gap_error()

    def _chain_entries(self, end: tuple[float, int]) -> Iterator[ReplayEntry]:
        """Yield the entries that have rounds before `end`.  Read no file beyond them."""
        slot = self.copy.slot
        reached = self.copy.time
        try:
            for segment in self.folder.index.segment_chain(self.copy):
                if (slot, 0) >= end:
                    return
                if segment.end > slot:
                    for piece in self.folder.read_pieces(segment):
                        for entry in piece.entries[max(0, slot - piece.first) :]:
                            given_up = [(at, rank) for at, rank, of in piece.given_up if of == slot]
                            yield ReplayEntry(slot, batch_of_entry(entry), given_up)
                            slot += 1
                            if (slot, 0) >= end:
                                return
                reached = max(reached, segment.until)
        except BackupDamaged:
            if reached < self.until:  # otherwise the earlier files have all acknowledged calls
                raise

    def _gap_error(self) -> BloomishError:
        index = self.folder.index
        last = time_text(index.latest_restorable_time(self.copy))
        later = [time_text(copy.time, up=True) for copy in index.copies if copy.time > self.until]
        if not later:
            return BloomishError(
                f"{self.folder.path} ends at {last}, so it may lack calls from before "
                f"{time_text(self.until)}",
                fix="leave out --until for all that it has",
            )
        return BloomishError(
            f"{self.folder.path} lacks the changes between {last} and {later[0]}",
            fix="choose one of these two moments",
        )
