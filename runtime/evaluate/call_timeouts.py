"""Ends the calls of a service that take too long, before they enter the log.

The engine keeps the time of each call, and fails the tick at the limit.  The node then skips that
call like any other that fails.  But the engine cannot look at the clock while a Python function
runs.  So a thread watches these functions, and raises an exception in one that is overdue.

Python delivers that exception between two instructions.  It does not interrupt one long call of a
C function, such as `time.sleep` or a regular expression.

A node without the engine also fails the other calls that the same rule handles in the same tick.
"""

import ctypes
import math
import threading
import time
from collections.abc import Callable
from typing import Any

from bloomish.ir.limits import TOO_SLOW

LOOK = 0.05
"""The seconds between two checks of a running function."""
IDLE_LOOKS = 20
"""The thread ends after this many checks in a row that find no running function."""


class Interrupted(BaseException):
    """Is raised in a function whose time is over.  `except Exception` does not catch it."""


class CallOverdue(Exception):
    """A function was interrupted."""


class CallWatchdog:
    """The time limits of one evaluator.  There are none until a node calls `set_time_limits`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._running: tuple[int, float] | None = None
        """The thread of the function that runs, and when the function began."""
        self._has_interrupted = False
        self._watcher: threading.Thread | None = None
        self.detach()

    def detach(self) -> None:
        """Forget the node that has set the limits.

        Python cannot collect a cycle through the engine, so that node would stay in memory.
        """
        self._limits: Callable[[str], float] | None = None
        self.why_to_end: Callable[[int, float], str] = lambda rule, seconds: ""
        """The engine calls this in a long join outside any call.  Return "" to let it go on."""
        self.spare_memory: Callable[[], int | None] = lambda: None
        """The engine calls this if a tick's ordered calls need much memory.  None is no limit."""
        self.run_in_advance: Callable[[Callable[..., Any], tuple[Any, ...]], Any] = (
            lambda function, args: function(*args)
        )
        """The engine calls a function through this for an index that no rule has asked for yet."""

    def set_time_limits(self, limits: Callable[[str], float]) -> None:
        """Set the time limits: `limits` maps a call's id to its seconds.  "" means any call."""
        self._limits = limits

    def limit(self, call: str) -> float:
        """Return how many seconds a call may take."""
        return math.inf if self._limits is None else self._limits(call)

    def message(self, call: str) -> str:
        """Return why an overdue call fails."""
        return (
            f"{TOO_SLOW}: the limit is {self.limit(call):g} s\n"
            "  help: look for an endless loop, and for a join without a shared variable. If the "
            "call is right, raise `time_limit(seconds=...)`, or without one the call's `timeout`"
        )

    def run[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a function.  Raise CallOverdue if it alone takes longer than any call may."""
        if self._limits is None:
            return function(*args)
        try:
            try:
                self._start_timing()
                return function(*args)
            finally:
                self._stop_timing()
        except Interrupted:
            self._stop_timing()  # the exception may have come in the first `_stop_timing`
            raise CallOverdue(self.message("")) from None

    def _start_timing(self) -> None:
        with self._lock:
            self._running = threading.get_ident(), time.monotonic()
            if self._watcher is None:
                self._watcher = threading.Thread(
                    None, self._watchdog_loop, "time limit", daemon=True
                )
                self._watcher.start()

    def _stop_timing(self) -> None:
        with self._lock:
            self._running = None
            if self._has_interrupted:
                self._has_interrupted = False
                _raise_in_thread(threading.get_ident(), None)

    def _watchdog_loop(self) -> None:
        idle = 0
        while True:
            time.sleep(LOOK)
            with self._lock:
                idle = idle + 1 if self._running is None else 0
                if idle > IDLE_LOOKS:
                    self._watcher = None
                    return
                if self._running and time.monotonic() - self._running[1] > self.limit(""):
                    self._has_interrupted = True
                    _raise_in_thread(self._running[0], Interrupted)


def _raise_in_thread(thread: int, exception: type[BaseException] | None) -> None:
    """Make a thread raise an exception at its next instruction.  None cancels that."""
    raised = exception and ctypes.py_object(exception)
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), raised)
