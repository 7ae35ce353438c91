"""Finds the free calls that a replica has answered, and that its log lacks.

A replica keeps the writes of such a call, but not its operation or its arguments.  See
`programs/serving/free/pending.py`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import (
    LOST_CALLS,
    LOST_STAMPS,
    OVERTAKEN_CALLS,
    PENDING_CALLS,
    SERVING,
)
from bloomish.programs.serving.records import SKIP, SPEND, Pending
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.node.status.health import empty_disk_fix

SENDERS, ANSWERS, FORGET = (f"{SERVING}.{name}" for name in ("senders", "answers", "forget_lost"))
REMOVED = "the replica was removed or replaced"
OVERTAKEN = "an operator has written, or the version has changed"
UNCONFIRMED = "the replica has not heard that the log took it"

Tables = Mapping[str, Iterable[Any]]


class LostCall(NamedTuple):
    """A free call that was answered.  A stored one may have no `time`."""

    id: str
    time: float | None
    reason: str
    writes: Sequence[Any]


class NamedWrite(NamedTuple):
    """One write of a call.  `kind` is `put`, `add`, `merge`, `set` or `drop`."""

    table: str
    kind: str
    row: dict[str, Any]


def lost_calls(tables: Tables) -> list[LostCall]:
    """Return the calls that the log can never take, in the order in which they were answered."""
    stamps = {id_: (number, time) for id_, number, time in tables.get(LOST_STAMPS, ())}
    overtaken = {id_ for (id_,) in tables.get(OVERTAKEN_CALLS, ())}
    numbered = []
    for _, id_, writes in tables.get(LOST_CALLS, ()):
        number, time = stamps.get(id_, (0, None))
        reason = OVERTAKEN if id_ in overtaken else REMOVED
        numbered.append((number, LostCall(id_, time, reason, writes)))
    return [call for _, call in sorted(numbered, key=lambda pair: pair[0])]


def pending_calls(tables: Tables) -> list[LostCall]:
    """Return the calls that still wait for the log, in the order in which they were answered."""
    admitted = {sender: last for sender, _, last in tables.get(SENDERS, ())}
    waiting = {
        id_: Pending(*call)
        for sender, number, id_, *_, call in tables.get(PENDING_CALLS, ())
        if number > admitted.get(sender, 0)
    }
    if waiting:
        for id_, *_ in tables.get(ANSWERS, ()):  # another replica has answered a copy of the call
            waiting.pop(id_, None)
    calls = sorted(waiting.values(), key=lambda call: call.number)
    return [LostCall(call.id, call.time, UNCONFIRMED, call.writes) for call in calls]


async def read_tables(node: RemoteNode, *names: str) -> dict[str, list[Any]]:
    """Return the rows of those tables that a running replica has."""
    return {name: await node.contents(name) for name in names if name in node.collections}


async def delete_lost_calls(node: RemoteNode, calls: Sequence[LostCall]) -> None:
    """Delete lost calls from the disk of a replica."""
    name = node.address
    if FORGET not in node.collections:
        raise BloomishError(
            f"{name} still runs its stored rules, which cannot forget lost calls",
            fix=empty_disk_fix(name),
        )
    await node.insert(FORGET, [(call.id,) for call in calls])


def named_writes(call: LostCall, columns: Mapping[str, Sequence[str]]) -> Iterator[NamedWrite]:
    """Yield the writes of a call to the service's tables, given the column names of each table.

    A value for which the present version has no column is named by its place, from 1 on.
    """
    for table, kind, *values in call.writes:
        if table in (SKIP, SPEND):
            continue
        places = [*range(len(values))]
        if kind == "set":
            *key, place, value = values
            places = [*range(len(key)), place]
            values = [*key, value]
        names = columns.get(table, ())
        keys = [names[place] if place < len(names) else str(place + 1) for place in places]
        yield NamedWrite(table, kind, dict(zip(keys, values, strict=True)))
