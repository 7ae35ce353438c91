"""How large input may be.  docs/reference/limits.md states these numbers."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from bloomish.ir.errors import BloomishError
from bloomish.operating_system import memory_limit

LINE = 64 * 2**20
"""The maximum number of characters in one line of a file."""
ROW = 16 * 2**20
"""The maximum number of characters in one row of an input file, such as CSV."""
CELLS = 20_000
"""The maximum number of cells in one row of an input file, including ignored cells."""
FILE = 256 * 2**20
"""The maximum number of characters in a file that is read whole, such as a program."""
EXPRESSION = 300
"""The depth to which operators may be nested."""
JOINED = 100
"""The maximum number of literals that one rule joins."""
COLUMNS = 2_000
"""The maximum number of columns of a collection.  SQLite stores no more."""
ARGUMENT = 48
"""The depth to which tuples and sets may be nested in an argument of a call.  The log adds levels
of its own."""
ROUNDS = 1_000_000
"""The maximum number of rounds, in one tick, of a recursion that computes new values."""
TICK_VALUES = 32_000_000
"""The maximum number of values in all rows that one tick derives."""
VALUE_BYTES = 16
"""For each value of that limit, a tick may build this many bytes of texts, tuples and sets."""
TICK_VARIABLE = "BLOOMISH_TICK_VALUES"
"""Environment variable that replaces TICK_VALUES."""
OUTBOX_BYTES = 4 * 2**30
"""The maximum number of bytes in the unacknowledged messages for one receiver."""
OUTBOX_VARIABLE = "BLOOMISH_OUTBOX_BYTES"
"""Environment variable that replaces OUTBOX_BYTES."""
_LOWER_LIMIT: ContextVar[int | None] = ContextVar("lower_limit", default=None)
_IS_REPLAY = ContextVar("is_replay", default=False)

TOO_MANY_ROWS = "it derives too much in one tick"
"""The beginning of the message for a tick that exceeds a limit of size."""
TOO_MANY_ROUNDS = "its rows derive further rows without end"
"""The beginning of the message for a recursion that exceeds its limit."""
TOO_LITTLE_MEMORY = (
    f"{TOO_MANY_ROWS}: this replica lacks the memory for the call\n"
    "  help: change or delete fewer rows in one call, or start the replicas with more memory"
)
"""The message for an ordered call that would have made its replica run out of memory."""
TOO_SLOW = "the call takes too long"
"""The beginning of the message for a call that exceeds its time limit."""


def tick_values() -> int:
    """Return how many values one tick may derive."""
    values = _configured(TICK_VARIABLE, TICK_VALUES)
    return min(values, _LOWER_LIMIT.get() or values)


def outbox_bytes() -> int:
    """Return how many bytes a node keeps for one receiver before it refuses inserts."""
    return _configured(OUTBOX_VARIABLE, OUTBOX_BYTES)


def _configured(variable: str, default: int) -> int:
    text = os.environ.get(variable) or str(default)
    if not (text.isdecimal() and len(text) < 16 and int(text) > 0):
        raise BloomishError(f"{variable}={text}: this is not a positive integer")
    return int(text)


@contextmanager
def tick_limit(values: int) -> Iterator[None]:
    """Lower the limit of a tick for the evaluators of a `with` block."""
    before = _LOWER_LIMIT.set(values)
    try:
        yield
    finally:
        _LOWER_LIMIT.reset(before)


def affordable_values() -> int:
    """Return a limit for trial ticks that a machine with little memory survives."""
    try:
        return _configured(TICK_VARIABLE, memory_limit() // 256)
    except ImportError:  # a browser tells nothing about its memory
        return _configured(TICK_VARIABLE, TICK_VALUES)


def tick_bytes() -> int:
    """Return how many bytes of new values one tick may build."""
    return rebuilding_bytes() if _IS_REPLAY.get() else VALUE_BYTES * tick_values()


def rebuilding_bytes() -> int:
    """Return the limit on bytes for a tick that repeats work which has succeeded before.

    That is a tick of a replay, or the first one after a restart, which builds all views at once.
    """
    usual = VALUE_BYTES * tick_values()
    return usual if _LOWER_LIMIT.get() else max(usual, memory_limit() * 3 // 4)


@contextmanager
def replay_limit() -> Iterator[None]:
    """Raise the limit on bytes for the evaluators of a `with` block, which replay a stored log."""
    before = _IS_REPLAY.set(True)
    try:
        yield
    finally:
        _IS_REPLAY.reset(before)


def python_match_limit() -> int:
    """Return how many matches a rule may have in Python, where each needs more memory."""
    return tick_values() // 8


def too_many_rows(limit: int, what: str = "values") -> str:
    """Return the message for a rule that exceeds the limit of a tick."""
    return (
        f"{TOO_MANY_ROWS}: the limit is {limit:,} {what}\n"
        "  help: look for a join without a shared variable, and for a value that grows in a "
        f"recursion. If the rule is right, set {TICK_VARIABLE} above {tick_values()}"
    )


def too_many_bytes(limit: int) -> str:
    """Return the message for a rule whose values exceed the limit of a tick."""
    return too_many_rows(limit, "bytes of new values")


def too_many_rounds() -> str:
    """Return the message for a rule that exceeds the limit of a recursion."""
    return (
        f"{TOO_MANY_ROUNDS}, or for more than the limit of {ROUNDS:,} rounds\n"
        "  help: bound the new value with a condition, such as a greatest length. If the rule "
        "follows links, the rows may form a cycle"
    )
