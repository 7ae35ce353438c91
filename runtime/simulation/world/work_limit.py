"""Ends a search or a rehearsal if a made-up row causes too much work, so that no command hangs.

The limits count rows and lines, and read no clock.  So a slow machine gives the same result.
"""

import sys
import sysconfig
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.memoization import once_per_program
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator

JOIN_CHECKS = 16
"""How often the engine may ask in one tick whether to go on.  It asks after four million rows."""
LINES = 10_000_000
"""How many lines of the user's functions one tick may run."""
ROWS = 100_000
"""How many rows a recursion over ticks may put into a table.  A search keeps each state."""
FEW_ROWS, CHARACTERS = 200, 10_000_000
"""How long the text of such a table may be, while it has few rows."""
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


def _limit_growth(evaluator: Evaluator) -> None:
    """Raise TooMuchWork if a table that feeds itself has too many rows, or a few huge ones."""
    for table in _recursive_tables(evaluator.program):
        rows = evaluator.count(table)
        if rows > ROWS or (rows < FEW_ROWS and len(repr(evaluator.contents(table))) > CHARACTERS):
            raise TooMuchWork(f"a recursion makes {table} too large")


@once_per_program
def _recursive_tables(program: ir.Program) -> list[str]:
    """Return the user's tables that get rows from their own, without an event."""
    feeds = defaultdict[str, set[str]](set)
    for rule in program.rules:
        if "." not in rule.head and rule.op != "<-" and not is_ephemeral(program, rule):
            for atom in atoms_of(rule):
                feeds[atom.collection].add(rule.head)
    later = {rule.head for rule in program.rules if rule.op in ("<+", "<+-")}
    return [one for one in sorted(later) if one in reachable_from(feeds[one], feeds.__getitem__)]


def within_limit[T](evaluator: Evaluator, tick: Callable[..., T], *arguments: Any) -> T:
    """Take a tick of an evaluator by calling `tick`, and apply the limits of `limited_work`."""
    if (limit := WORK_LIMIT.get()) is None:
        return tick(*arguments)
    _limit_growth(evaluator)
    limit.begin_tick(evaluator)
    try:
        return tick(*arguments)
    finally:
        limit.end_tick()
