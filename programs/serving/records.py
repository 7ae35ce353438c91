"""The records that clients, replicas and the log of a service exchange."""

from typing import Any, NamedTuple

from bloomish import Address
from bloomish.programs.log.interface import Member

OK, REFUSED, FAILED = "ok", "refused", "failed"
DECLINED = "declined"
"""The outcome when a free operation refuses. The log does not remember it, so another attempt may
still succeed.
"""
RETRY, UNKNOWN = "retry", "unknown"
"""`RETRY`: the attempt had no effect. `UNKNOWN`: nobody knows whether it had an effect."""
LOST = "lost"
"""The outcome when the token names calls that no reachable replica has."""
FULL = "full"
"""The outcome when the service already remembers as many given ids as it may."""
OUTDATED = "this replica has not reached a majority for longer than its stale tables allow"
"""Why a replica does not answer a query.  Another attempt is unlikely to help."""
FRESH_SECONDS = 10.0
"""The greatest age of the rows that a query sees by default."""
UNCONFIRMED = "no majority has confirmed that the rows of this replica are recent"
"""Why a withdrawn query has not run, if that bound has kept it waiting."""
WITHDRAWN = "the client has withdrawn the request"
"""Why a request ends without effect after its time is over, if no better reason is known."""
SESSION_AHEAD = "the call waits for an earlier write of its session, which has not arrived here yet"
"""Why a withdrawn request has not run, if its token has kept it waiting."""
MAY_BE_TORN = "an earlier attempt of this call may be torn"
"""Why a group turns away a commit that it lists. The call's outcome is unknown, despite `RETRY`."""
RECALL, CHECKED = "#recall", "#checked"
"""Suffixes of an id: see `core/signatures.py`. `RECALL`: the client only asks for the stored
result. `CHECKED`: the client has looked up the earlier ids of this call.
"""
NOT_REMEMBERED = "the id is not remembered"
"""The reason in the reply to a `RECALL` that finds no result."""
OTHER_PARAMETERS = (
    "an upgrade has changed the parameters of this operation, and this client cannot tell whether "
    "its idempotency key was used before\n  help: call it with bloomish 0.6.0 or later"
)
"""Why a call with a given id fails after its parameters have changed, unless the id ends with
`CHECKED`.
"""
NOT_DUE = "not due"
"""The reason with which a timer refuses a row that is no longer due."""

CALL, BUNDLE, RETURN = "call", "bundle", "return"
"""Kinds of commands: an ordered call, a bundle of free calls, and a return of escrow rights."""
FAILURE, RESET = "failure", "reset"
"""Kinds of commands: `FAILURE` counts a failed attempt of a task, and `RESET` drops the count."""
TIME, SET_BACK = "time", "set back"
"""Kinds of commands: `TIME` only moves the agreed time forward, and `SET_BACK` moves it back."""
MIGRATE, MIGRATED = "migrate", "migrated"
"""Kinds of commands: `MIGRATE` closes a group for a migration, and `MIGRATED` ends the attempt."""
ACCEPT = "accept"
"""The kind of command with which an operator accepts a version that lacks a migration."""
DROP = "drop"
"""The kind of command with which an operator drops hidden rows."""
KEY = "key"
"""The kind of command with which a replica proposes the key of all secrets."""
KEY_MARK = "bloomish-key:"
"""Each key of secrets is this text and 64 hexadecimal digits, so it can be found in any text."""
BLANK_KEY = KEY_MARK + "x" * 64
"""What exports, traces, logs and the console show in place of a key."""
SPEND = "serving.spend"
"""The first field of a `Spending`, the write that says which escrow rights a call spends."""
SKIP = "serving.skip"
"""The first field of a `Skip`, the write that says which numbers a sender has skipped."""
BARRIER, DECIDED, AUDIT = "serving.barrier", "serving.decided", "serving.audit"
"""The operations of the protocol itself."""
EDIT = "serving.edit"
"""The operation with which an operator changes rows."""
WRITE, TRIAL, PART = "write", "trial", "part"
"""The kinds of edits. `WRITE` takes effect. `TRIAL` only asks whether it would succeed. `PART`
sends rows ahead for a later edit.
"""
PASSED = "the trial has passed"
"""The reason with which a `TRIAL` is refused if the edit would have succeeded."""
CHANGED = "(changed) "
"""The reason for refusing an edit if a row to remove is missing.

The table's name is appended. This reason sorts before all other reasons.
"""
STAYS = "other groups may refer to each row of the copied table {}, so none can be deleted"
"""The reason for refusing an edit that deletes from such a table."""
OTHER_GROUP = "a row belongs to another group"
OTHER_VERSION = "the service has been upgraded meanwhile"
PART_EXPIRED = "the service has forgotten the first rows, because the others came too late"
"""Further reasons for refusing an edit."""
BLOCK = 1000
"""The changes of a feed are read and deleted in blocks of this many."""
PATIENCE = 60.0
"""After this many seconds, no client waits for an answer any more."""


class Call(NamedTuple):
    """One attempt of a call. `given` says that the caller chose the idempotency key."""

    id: str
    operation: str
    arguments: Any
    given: bool
    retry: bool


class Attempt(NamedTuple):
    """The data that a client sends with a call. `retry` means an earlier attempt got no answer."""

    id: str
    given: bool
    retry: bool


class CallerAttempt(NamedTuple):
    """An `Attempt` at an operation that reads `caller()`."""

    id: str
    given: bool
    retry: bool
    caller: str


class CallerQuery(NamedTuple):
    """The data that a client sends with a query that reads `caller()`."""

    latest: bool
    caller: str


class Boundary(NamedTuple):
    """Where a page begins.

    `values` are the first values of a row, with the values of the columns `by` moved to the front.
    The page has the rows that sort after all rows with these first values. If `is_inclusive` is
    set, it also has the rows with these values.
    """

    values: Any
    is_inclusive: bool

    def for_rows_of(self, width: int) -> tuple[Any, ...]:
        """Return the boundary as a call carries it: padded, so that it is wider than a row.

        A stored cursor may carry a whole row instead, and the width tells the two apart.
        """
        return (*self, *[None] * width)


class Prefix(NamedTuple):
    """The length of a `Boundary`: its number of columns, and of characters in the last column."""

    columns: int
    characters: int

    @property
    def number(self) -> int:
        """`columns` and `characters`, packed into one positive int."""
        return self.columns << 32 | self.characters

    @staticmethod
    def of_number(number: int) -> "Prefix":
        """Unpack an int that the property `number` has made."""
        return Prefix(*divmod(number, 1 << 32))


class Need(NamedTuple):
    """A free call that a token depends on, identified by its sender and its number."""

    sender: Address
    number: int


class Token(NamedTuple):
    """What a session has seen: the log before `position`, and the free calls in `needs`."""

    cluster: str
    position: int
    needs: Any


NO_TOKEN = Token("", 0, ())


class Result(NamedTuple):
    """An answer. The rows of a success are pairs (rank, row), so that they keep their order."""

    outcome: str
    reason: str
    rows: Any


class Command(NamedTuple):
    """An entry of the log. Its `kind` says what its `body` is, such as an `Ordered`."""

    kind: str
    version: str
    sender: Address
    clock: float
    body: Any


class Ordered(NamedTuple):
    """A call for the log. At the position `looked`, its id was not remembered."""

    call: Call
    looked: int


class TableChange(NamedTuple):
    """Rows that an edit removes from a table, and rows that it adds.

    In an `Edit`, each side is packed into bytes. So the log stores and sends it without reading it.
    """

    table: str
    old: Any
    new: Any


class Note(NamedTuple):
    """Who has made an edit, according to their own machine, and what the edit does.

    Only `text` may contain values of rows.
    """

    user: str
    host: str
    summary: str
    text: str


class Edit(NamedTuple):
    """A `TableChange` for each table, made for `version`.

    `parts` has the ids of the earlier calls that carried further changes.
    """

    kind: str
    version: str
    note: Note
    changes: Any
    parts: Any


class DatedEdit(NamedTuple):
    """An edit, and the epoch in which all members drained for it; 0 if it needs no drain."""

    epoch: int
    edit: Edit


class Setback(NamedTuple):
    """The sum of all seconds by which operators have set the agreed time back."""

    seconds: float


class MigrationClosing(NamedTuple):
    """Closes a group whose members have drained in `epoch`, so that it can try a new version."""

    attempt: int
    mark: str
    version: str
    epoch: int


class MigrationOutcome(NamedTuple):
    """Ends an attempt at a migration. The `problem` is "" if the version changes."""

    attempt: int
    mark: str
    problem: str


class Acceptance(NamedTuple):
    """Says that the version with these rules may lack a migration."""

    rules: str
    migration: str


class Dropping(NamedTuple):
    """Drops one block of the data that a rollback has hidden in a table."""

    table: str


class DrawnKey(NamedTuple):
    """A key for the secrets of calls."""

    key: str


class Failure(NamedTuple):
    """A failed attempt at a row of a task."""

    key: str
    task: str
    row: Any
    error: str


class Write(NamedTuple):
    """The first fields of a write. `first` is the row's first value, and the others follow it."""

    table: str
    kind: str
    first: Any


class Spending(NamedTuple):
    """The write with which an early call spends escrow rights. Its `table` is `SPEND`."""

    table: str
    key: Any
    amount: int


class Skip(NamedTuple):
    """A write of the first early calls after a start. It reports the numbers that were skipped."""

    table: str
    after: int
    last: int


class Grant(NamedTuple):
    """The escrow rights of a member to a key. `position` is where in the log they were granted."""

    key: Any
    member: Member
    position: int


class Pending(NamedTuple):
    """A free call that was answered with `rows`. `time` is the `now()` that it saw."""

    number: int
    id: str
    given: bool
    time: float
    rows: Any
    writes: Any


class Bundle(NamedTuple):
    """The pending calls of a sender up to the number `covered`.

    The sender's other pending calls have all seen the log at least up to the position `floor`.
    """

    sequence: int
    member: Member
    covered: int
    floor: int
    calls: Any
