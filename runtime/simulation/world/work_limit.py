"""Ends a search or a rehearsal if a made-up row causes too much work, so that no command hangs.

The limits count rows and lines, and read no clock.  So a slow machine gives the same result.
"""

import sys
import sysconfig
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType
from typing import Any

from bloomish.runtime.evaluate.evaluator import Evaluator

JOIN_CHECKS = 16
"""How often the engine may ask in one tick whether to go on.  It asks after four million rows."""
LINES = 10_000_000
"""How many lines of the user's functions one tick may run."""
ROWS = 20_000
"""How many rows a node may have during a recursion over ticks.  A search keeps each state."""
LONG_JOIN = "a join visits too many rows"
LONG_CALL = "a function runs too many lines"
LIBRARIES = ("<frozen", *map(sysconfig.get_path, ("stdlib", "purelib")))
"""Lines of these files do not count, because they depend on what is imported or cached already."""


class TooMuchWork(Exception):
    """A tick has exceeded a limit.  The text says which."""


class _Interrupted(BaseException):
    """Ends a function, which `except Exception` must not prevent."""


class WorkLimit:
    """Counts the work of one tick.  Beyond a limit, each further attempt fails at once."""

    def __init__(self) -> None:
        self._join_checks = self._lines = 0

    def begin_tick(self, evaluator: Evaluator) -> None:
        self._join_checks = self._lines = 0
        evaluator.stopwatch.why_to_end = self._why_to_end

    def end_tick(self) -> None:
        """Raise TooMuchWork if the tick has exceeded a limit."""
        if self._join_checks > JOIN_CHECKS:
            raise TooMuchWork(LONG_JOIN)
        if self._lines > LINES:
            raise TooMuchWork(LONG_CALL)

    def call(self, function: Callable[..., Any], arguments: tuple[object, ...]) -> Any:
        """Call a function of the user, and count its lines."""
        debugger = sys.gettrace()
        sys.settrace(self._count_line)
        try:
            return function(*arguments)
        except _Interrupted:
            raise TooMuchWork(LONG_CALL) from None
        finally:
            sys.settrace(debugger)

    def _why_to_end(self, rule: int, seconds: float) -> str:
        self._join_checks += 1
        return LONG_JOIN * (self._join_checks > JOIN_CHECKS)

    def _count_line(self, frame: FrameType, event: str, arg: object) -> Any:
        if event == "call" and frame.f_code.co_filename.startswith(LIBRARIES):
            return None
        self._lines += 1
        if self._lines > LINES:
            raise _Interrupted
        return self._count_line


WORK_LIMIT: ContextVar[WorkLimit | None] = ContextVar("work_limit", default=None)


@contextmanager
def limited_work() -> Iterator[None]:
    """Let each simulated tick of a `with` block raise TooMuchWork beyond the limits."""
    before = WORK_LIMIT.set(WorkLimit())
    try:
        yield
    finally:
        WORK_LIMIT.reset(before)


def limit_growth(evaluator: Evaluator) -> None:
    """Raise TooMuchWork within `limited_work`, if a node that keeps ticking has too many rows."""
    tables = (one.name for one in evaluator.program.collections if one.kind == "table")
    if WORK_LIMIT.get() is not None and sum(map(evaluator.count, tables)) > ROWS:
        raise TooMuchWork("a recursion derives too many rows")


def within_limit[T](evaluator: Evaluator, tick: Callable[..., T], *arguments: Any) -> T:
    """Take a tick of an evaluator by calling `tick`, and apply the limits of `limited_work`."""
    if (limit := WORK_LIMIT.get()) is None:
        return tick(*arguments)
    limit.begin_tick(evaluator)
    try:
        return tick(*arguments)
    finally:
        limit.end_tick()
