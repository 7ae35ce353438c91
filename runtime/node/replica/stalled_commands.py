"""Decides when a replica stalls in a command, and for how long: see `programs/log/stalls.py`.

| the fault | the replica |
|---|---|
| `MemoryError`, `OSError`, or too large a tick | renounces the command |
| a function or a join takes twice the time limit of its service | renounces the command |
| it takes long, and there is no limit | pauses, and tries again for twice as long |
| its last process has ended in it | pauses, and tries again |
"""

import mmap
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.errors import location_text
from bloomish.ir.limits import TOO_MANY_ROWS
from bloomish.programs.log.interface import APPLIED, BEAT_SECONDS, SKIP, STALL, STALLED
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, TickFailed
from bloomish.runtime.evaluate.local_fault_classification import (
    NOTE_BYTES,
    FaultCause,
    FunctionMonitor,
)
from bloomish.runtime.node.replica.log_discovery import log_collections_named

FIRST_TRY = 10.0
"""For how many seconds a function may run at first, if there is no time limit."""
SHORTEST_TRY = 3.0
"""With a time limit, a function may run for at least this many seconds, however short the limit is.
A busy machine must not give up a quick command.
"""
AFTER_RESTART = 30.0
"""If a replica's process died inside a command, it pauses this many seconds after its restart."""
LONGEST_REASON = 1000


def open_marker_file(store: Path) -> Any:
    """Return a small memory-mapped file beside the store, or None if it cannot be created.

    Its bytes outlive this process, and writing them takes no system call.
    """
    try:
        with open(
            os.open(store.with_suffix(".call"), os.O_RDWR | os.O_CREAT, 0o600), "r+b"
        ) as file:
            file.write(bytes(NOTE_BYTES - len(file.read(NOTE_BYTES))))
            file.flush()
            return mmap.mmap(file.fileno(), NOTE_BYTES)
    except OSError:  # the store will report a full or read-only disk
        return None


class Stalls:
    """The stalls of the logs of one node."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, note: Any = None) -> None:
        self._evaluator = evaluator
        self._logs = [name.removesuffix(STALL) for name in log_collections_named(program, STALL)]
        self._inputs = {log.removesuffix("log.") + SKIP: log + STALL for log in self._logs}
        self._limit = program.service.seconds if program.service else None
        self._first_try = max(2 * self._limit, SHORTEST_TRY) if self._limit else FIRST_TRY
        self.watch = FunctionMonitor(self._first_try, note or bytearray(NOTE_BYTES))
        evaluator.stopwatch.why_to_end = self.watch.why_to_end
        evaluator.stopwatch.spare_memory = self.watch.spare_memory
        evaluator.stopwatch.run_in_advance = self.watch.run_in_advance
        self._pause = 0.0
        """How many seconds to pause, because a function was interrupted in this tick."""
        self._has_stalled = False
        """Whether a log has stalled since the last call of `reset_limit_if_passed`.  The log's
        tables show that only a tick later.
        """
        self._applied: list[Any] = []
        self._started: float | None = None

    def __bool__(self) -> bool:
        """Return whether the node has a log that can stall."""
        return bool(self._logs)

    def can_stall(self, skip: str) -> bool:
        """Return whether the log with the input named `skip` can stall.  That needs snapshots."""
        return skip in self._inputs

    def is_fault(self, failure: TickFailed) -> bool:
        """Return whether another replica may succeed where this one has failed."""
        is_too_large = bool(self) and failure.message.startswith(TOO_MANY_ROWS)
        return is_too_large or bool(self.watch.fault_cause(failure.message))

    def is_interruption(self, failure: TickFailed) -> bool:
        """Return whether a tick has failed only because a function was interrupted or held back."""
        return self.watch.fault_cause(failure.message) not in (None, FaultCause.ERROR)

    def rows(self, skip: str, faults: Mapping[int, TickFailed]) -> list[Arrival]:
        """Return the input rows that make a log stall.  `faults` has the failure of each rank."""
        self._has_stalled = True
        tried = {
            rank: fault
            for rank, fault in faults.items()
            if self.watch.fault_cause(fault.message) is not FaultCause.UNTRIED
        }
        return [self._stall_row(skip, rank, fault) for rank, fault in (tried or faults).items()]

    def _stall_row(self, skip: str, rank: int, failure: TickFailed) -> Arrival:
        cause = self.watch.fault_cause(failure.message)
        pause = 0.0
        if cause in (FaultCause.RESTART, FaultCause.UNTRIED):
            pause = AFTER_RESTART
        elif cause is FaultCause.OVERDUE and not self._limit:
            pause = self._pause = max(self.watch.seconds, self.watch.longest)
        place = f"{location_text(failure.span)}: " if failure.span.file else ""
        reason = (place + failure.message)[:LONGEST_REASON]
        return self._inputs[skip], (rank, reason, round(pause / BEAT_SECONDS))

    def forget_tick_faults(self) -> None:
        """Forget the faults of a tick, so that the next one calls the functions again."""
        self.watch.faults = []
        self.watch.interrupts = True
        if self._pause:
            self.watch.seconds = 2 * self._pause
            self._pause = 0.0

    def reset_limit_if_passed(self, now: float) -> None:
        """Reset the time limit once the logs have moved past a stalled command.

        Call this from time to time.
        """
        self._started = self._started or now
        before = self._applied
        contents = self._evaluator.contents
        self._applied = [contents(log + APPLIED) for log in self._logs]
        has_stalled, self._has_stalled = self._has_stalled, False
        if has_stalled or any(contents(log + STALLED) for log in self._logs):
            return
        if before != self._applied:
            self.watch.seconds = self._first_try
            if abs(now - self._started) > AFTER_RESTART:
                self.watch.forget_hung_call()
