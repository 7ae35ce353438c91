"""The commands that the groups of a partitioned service put into their logs."""

from typing import Any, NamedTuple

from bloomish import Address
from bloomish.programs.serving.records import Call, Result

VISIT, RUN, FINISH = "visit", "run", "finish"
"""A commit wants the keys of a group; it has all keys, and is to run; it has ended."""
PAID, CLOSE = "paid", "close"
"""Other groups have logged these debts; the group takes no new calls."""
COMMIT = ".commit"
"""After the name of an operation, this names its rules for a commit."""
READING = "reading"
"""The kind of a query that may have several keys. It passes the log like an operation."""


class Commit(NamedTuple):
    """A call on its way. `sender` and `clock` are those of the command with which it began.

    The groups `locked` hold locks for it, and have added their `rows`.
    """

    call: Call
    sender: Address
    clock: float
    locked: list[int]
    rows: Any


class Ending(NamedTuple):
    """The result of a commit, with its writes in one group. `call` has no arguments any more."""

    call: Call
    sender: Address
    clock: float
    first: int
    result: Result
    writes: Any


class Payment(NamedTuple):
    """Another group has logged the debt with this number."""

    group: int
    number: int


class Closing(NamedTuple):
    """A group is closed until an agreed time, or until the epoch ends."""

    name: str
    epoch: int
    until: float
