"""Distinguishes the faults of one machine from the failures of a command.

A function that raises `MemoryError` or `OSError` here may succeed at another replica, and one that
runs for long may end sooner there.  While a replica takes a tick, a `FunctionMonitor` notes
these faults, and interrupts a function or a join that takes too long.
`node/replica/stalled_commands.py` acts on them.

The engine also ends an ordered call whose rows need more memory than the replica can spare.

Some functions cannot be interrupted, and some end the process.  So the running call is noted in a
few bytes that outlive the process.  After the next start, that call counts as a fault without being
run again.
"""

import math
import time
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from enum import Enum
from typing import Any
from zlib import crc32

from bloomish.runtime.evaluate.call_timeouts import CallOverdue, CallWatchdog

ERRORS = (MemoryError, OSError)
NOTE_BYTES = 12
AGAIN = 0.1
"""A join that was interrupted before gets only this fraction of the time limit, while the node
repeats the tick to find the command to blame.
"""
_RUNNING = 0
"""The entry of the note for the call that is running."""
_HUNG = 1
"""The entry of the note for the last call that did not finish."""
_INDEXING = 2
"""The entry of the note that is set while a function runs for an index in advance."""
IN_ADVANCE = 1.0
"""How many seconds a function may take for one row of an index that no rule has asked for yet."""
_AT_THE_END = "was running when this replica ended"


class FaultCause(Enum):
    """Why this machine has not finished a call."""

    ERROR = "an error of the machine"
    OVERDUE = "the call was interrupted"
    RESTART = "the last process has ended in the call"
    UNTRIED = "the call shares a tick with such a call, and may hang as well"


@dataclass(frozen=True)
class MachineFault:
    """A function call that this machine could not finish."""

    name: str
    args: tuple[Any, ...]
    cause: FaultCause
    message: str


class FunctionMonitor:
    """Watches the calls of users' functions at one replica.

    `note` is a buffer of `NOTE_BYTES` bytes that outlives the process.
    """

    def __init__(self, seconds: float, note: Any) -> None:
        self.seconds = seconds
        """How long one call may take."""
        self.longest = 0.0
        """How long the last interrupted call has taken."""
        self.has_called = False
        """Whether a function, a long join or a large call has run since `end_ticks`."""
        self.find_spare_memory: Callable[[], int | None] = lambda: None
        self._spare: int | None = None
        self.faults: list[MachineFault] = []
        """The known faults.  A call with such a fault fails again without running, because the node
        repeats a tick many times to find the command to blame.
        """
        self.interrupts = True
        self._stopwatch = CallWatchdog()
        self._stopwatch.set_time_limits(lambda _: self.seconds if self.interrupts else math.inf)
        self._note = memoryview(note).cast("I")
        self._suspect = self._note[_RUNNING] or self._note[_HUNG]
        self._note[_RUNNING] = 0
        self._note[_HUNG] = self._suspect
        self._may_index = not self._note[_INDEXING]
        self._note[_INDEXING] = 0
        self._index_stopwatch = CallWatchdog()
        self._index_stopwatch.set_time_limits(lambda _: IN_ADVANCE)

    def run_in_advance(self, function: Callable[..., Any], args: tuple[Any, ...]) -> Any:
        """Call a function for an index that no rule has asked for yet.  No command is to blame.

        If such a call has hung, or has ended the last process, this process leaves these indexes
        to the rules that read them.
        """
        if not self._may_index:
            raise CallUnfinished("a function has not ended for an index")
        watching = WATCH.set(None)
        self._note[_INDEXING] = 1
        try:
            return self._index_stopwatch.run(function, *args)
        except CallOverdue:
            self._may_index = False
            raise
        finally:
            self._note[_INDEXING] = 0
            WATCH.reset(watching)

    def run(self, name: str, function: Callable[..., Any], *args: Any) -> Any:
        """Call a function.  Raise CallUnfinished if it is interrupted, or is known as a fault."""
        self.has_called = True
        for fault in self.faults:
            if (fault.name, fault.args) == (name, args):
                raise CallUnfinished(fault.message)
        if self.faults and any(fault.cause is FaultCause.RESTART for fault in self.faults):
            raise self.note(name, args, FaultCause.UNTRIED, "waits for a call that may never end")
        mark = _call_hash(name, args)
        began = time.monotonic()
        if mark == self._suspect and self.interrupts:
            self._suspect = 0
            raise self.note(name, args, FaultCause.RESTART, _AT_THE_END)
        self._note[_RUNNING] = mark
        try:
            return self._stopwatch.run(function, *args)
        except CallOverdue:
            self._note[_HUNG] = mark
            self.longest = time.monotonic() - began
            how = f"has not ended within {self.seconds:g} s"
            raise self.note(name, args, FaultCause.OVERDUE, how) from None
        finally:
            self._note[_RUNNING] = 0

    def why_to_end(self, rule: int, seconds: float) -> str:
        """Return why the engine must end a join that has run for `seconds`, or ""."""
        if WATCH.get() is not self:
            return ""
        name = f"join {rule}"
        self.has_called = True
        mark = self._note[_RUNNING] = _call_hash(name, ())
        known = next((fault for fault in self.faults if fault.name == name), None)
        share = AGAIN if known or mark == self._suspect else 1.0
        if not self.interrupts or seconds < share * self.seconds:
            return ""
        if known is None:
            cause = FaultCause.OVERDUE
            message = f"a join has not ended within {self.seconds:g} s"
            if mark == self._suspect:
                cause = FaultCause.RESTART
                message = f"a join {_AT_THE_END}"
            self._suspect = 0
            self._note[_HUNG] = mark
            self.faults.append(known := MachineFault(name, (), cause, message))
        return known.message

    def spare_memory(self) -> int | None:
        """Return how many bytes the ordered calls of a tick may take.  None means any number.

        The number stays the same until `end_ticks`, because the node repeats a tick many times to
        find the command to blame.
        """
        if WATCH.get() is not self:
            return None
        if self._spare is None:
            self._spare = self.find_spare_memory()
        self.has_called = True
        return self._spare

    def end_ticks(self) -> None:
        """Note that no join is running any more, and reset `has_called`."""
        self.has_called = False
        self._note[_RUNNING] = 0
        self._spare = None

    def note(self, name: str, args: tuple[Any, ...], cause: FaultCause, how: str) -> CallUnfinished:
        """Keep a fault, and return the exception for it."""
        message = f"{name}({', '.join(map(repr, args))}) {how}"
        self.faults.append(MachineFault(name, args, cause, message))
        return CallUnfinished(message)

    def fault_cause(self, message: str) -> FaultCause | None:
        """Return the cause of the fault that has made a tick fail with this message, if any."""
        return next((fault.cause for fault in self.faults if fault.message in message), None)

    def stop_interrupting(self) -> None:
        """Stop interrupting for the rest of this tick, and forget the earlier interruptions."""
        self.interrupts = False
        self.faults = [fault for fault in self.faults if fault.cause is FaultCause.ERROR]

    def forget_hung_call(self) -> None:
        """Forget the call that did not finish, so that it runs again like any other."""
        self._suspect = self._note[_HUNG] = 0


class CallUnfinished(Exception):
    """A call has a `MachineFault`.  The text is its message."""


WATCH: ContextVar[FunctionMonitor | None] = ContextVar("watch", default=None)
"""The `FunctionMonitor` of the replica that is running a tick."""


def _call_hash(name: str, args: tuple[Any, ...]) -> int:
    """Return a nonzero hash of a call.  The hash stays the same after a restart.

    For a tuple or a set, only its length counts.  That is quick, and the order of a set differs
    between processes.
    """
    sizes = [len(arg) if isinstance(arg, (tuple, frozenset)) else arg for arg in args]
    return crc32(f"{name}{sizes}".encode(errors="replace")) or 1
