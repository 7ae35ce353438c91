"""The commands that the groups of a partitioned service put into their logs."""

from typing import Any, NamedTuple

from bloomish import Address
from bloomish.programs.serving.records import Call, Result

VISIT, RUN, FINISH = "visit", "run", "finish"
"""The kinds of commands for a commit. `VISIT`: it claims its keys in a group. `RUN`: it has all its
keys, and runs. `FINISH`: it has ended.
"""
OLD, RELEASE, DISMISS = "old", "release", "dismiss"
"""The kinds of commands for a commit that is stuck: see `releases.py`."""
ABLE = "able"
"""The kind of command that adds an `AbleGroup`. It sorts before a call of the same tick."""
PROBE = "probe"
"""In place of a version, this text says that a forwarded call is a probe."""
WITHDRAWAL = "withdrawal"
"""In place of a version, this text says that the request in the call's id is withdrawn."""
PAID, CLOSE = "paid", "close"
"""Kinds of commands: `PAID` reports debts that other groups have logged.

`CLOSE` closes a group to new calls.
"""
COPY = "copy"
"""The kind of command that brings the copied tables of a group up to date."""
COMMIT = ".commit"
"""This suffix after the name of an operation selects the rules that run it as a commit."""
PLACEMENT = "serving.placement"
"""In place of an operation, this name tells clients how keys find their groups."""
READING = "reading"
"""The kind of a query that may have several keys. It goes through the log like an operation."""
DISMISSED = (
    "an operator has dismissed an earlier attempt of this call, which may have taken effect in "
    "only some of its groups, so it does not run again"
)
"""Why a group refuses the repetition of a dismissed call."""
ARGUMENTS, ENTRIES = "arguments", "entries"
"""The two stages in which an entry of the commit journal expires."""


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


class CommitAttempt(NamedTuple):
    """One attempt at a commit. A repeated call has the same id, and another sender or clock."""

    id: str
    sender: Address
    clock: float


class Summary(NamedTuple):
    """What an operator is told about a commit. `arguments` is None if they are not kept."""

    operation: str
    arguments: Any
    groups: list[Address]


class Route(NamedTuple):
    """The groups that a probe must pass."""

    groups: list[int]
    is_repeated: bool


class AbleGroup(NamedTuple):
    """The last group of a probe. Its rules can leave the decision of a commit to group 0."""

    group: int


class Payment(NamedTuple):
    """Another group has logged the debt with this number."""

    group: int
    number: int


class Closing(NamedTuple):
    """A group is closed until an agreed time, or until the epoch ends."""

    name: str
    epoch: int
    until: float


class CopyRequest(NamedTuple):
    """A replica asks for newer copies, at this `time` of its log, after so many `updates`.

    `digests` has the first two fields of each `Bucket`.
    """

    version: str
    updates: int
    time: float
    digests: Any


class Bucket(NamedTuple):
    """The rows of the copied tables whose hashes give one number."""

    number: int
    digest: int
    rows: Any


class CopyUpdate(NamedTuple):
    """The answer to a `CopyRequest`, whose first fields it repeats.

    `buckets` are as group 0 had them at its `position`. `is_complete` says that no others differ.
    """

    version: str
    updates: int
    time: float
    position: int
    is_complete: bool
    buckets: Any
