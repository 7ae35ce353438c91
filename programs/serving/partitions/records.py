"""The commands that the groups of a partitioned service put into their logs."""

from typing import Any, NamedTuple

from bloomish import Address
from bloomish.programs.serving.records import Call, Result

VISIT, RUN, FINISH = "visit", "run", "finish"
"""The kinds of commands for a commit. `VISIT`: it claims its keys in a group. `RUN`: it has all its
keys, and runs. `FINISH`: it has ended.
"""
PAID, CLOSE = "paid", "close"
"""Kinds of commands: `PAID` reports debts that other groups have logged.

`CLOSE` closes a group to new calls.
"""
COMMIT = ".commit"
"""This suffix after the name of an operation selects the rules that run it as a commit."""
READING = "reading"
"""The kind of a query that may have several keys. It goes through the log like an operation."""


class Commit(NamedTuple):
    """A call on its way through its groups.

    `sender` and `clock` come from the command with which it began. The groups in `locked` hold
    locks for it, and have added the `rows` that it reads there.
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
