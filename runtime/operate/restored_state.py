"""Makes the disks of a new cluster from the durable tables of one replica of a lost cluster.

Each new replica gets the same state, but nothing that belonged to the old disk:

- The log begins a new epoch after the last applied command.  Its members are the new disks.
- The cluster gets a new identity, so that the old replicas and their clients are refused.  A
  group that is restored beside running ones gets a new generation instead.
- Each sender gets a new session, so that the log does not mistake its commands for repetitions.
- Messages of durable channels that were on their way are dropped.
- Each replica counts and stamps its own messages anew: see `own_counter_tables`.
- Fencing tokens and the numbers of commands jump ahead: see `number_beyond_lost_cluster`.
- The agreed time of an inserted log goes back to the clock, if it is ahead.
- An attempt at a migration is forgotten.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import CLOSING, OUTCOME, VOID
from bloomish.ir.service_structure import LOST_CALLS, LOST_STAMPS, OVERTAKEN_CALLS
from bloomish.programs.log.interface import session_of
from bloomish.programs.log.restoring import (
    Tables,
    has_state,
    new_disk,
    new_epoch,
    new_identity,
    new_sender,
    undecided,
)
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes
from bloomish.runtime.node.status.clock_status import agreed_time_tables
from bloomish.runtime.node.step.durable_delivery import TABLES

FENCE = (ir.Column("token", ir.Lattice("Max", (ir.Plain("int"),))),)
"""The columns of a table that has the last fencing token."""
REPLICA = ir.Column("replica", ir.Plain("Address"), key=True)
"""The first column of a table that has rows of one replica."""
LOST_TABLES = (LOST_CALLS, LOST_STAMPS, OVERTAKEN_CALLS)
LEAP = 10**12
"""How far a number jumps if it is ahead of the clock."""
OWN_COUNTS = {"Stamps.copy": ("latest",), "Marks.mark": ("sent", "taken", "dropped", "reported")}
"""For a channel of `sieve.py` or `backlog.py`: its tables that have rows of one replica."""


def number_beyond_lost_cluster(number: int, now: float) -> int:
    """Return a number that the lost cluster cannot have reached by counting on from `number`.

    That number is the time in microseconds, because no cluster counts faster.  A fixed jump would
    give the same numbers again when a backup is restored twice.
    """
    clock = int(now * 1e6)
    return clock if clock > number else number + LEAP


def advanced_fences(
    program: ir.Program, tables: Mapping[str, Iterable[Any]], now: float
) -> dict[str, list[tuple[int]]]:
    """Return each table of a fencing token, with a token that the lost cluster has not issued."""
    return {
        table.name: [
            (number_beyond_lost_cluster(row[0], now),) for row in tables.get(table.name, ())
        ]
        for table in program.collections
        if table.kind == "table" and table.durable and table.columns == FENCE
    }


def own_counter_tables(program: ir.Program) -> Iterator[str]:
    """Yield the tables in which a replica stamps and counts the messages that only it sends.

    With the stamp of another replica, a replica would send each row twice.  With the old counts, a
    full outbox would wait for ever, because the messages in it are not restored.
    """
    own = {
        collection.name
        for collection in program.collections
        if collection.columns[:1] == (REPLICA,)
    }
    for channel in program.collections:
        path = channel.name.rpartition(".")[0]
        for wire, names in OWN_COUNTS.items():
            if channel.wire.endswith(wire):
                yield from own.intersection(f"{path}.{name}" for name in names)


def restored_replica_tables(
    program: ir.Program,
    version: str,
    source: str,
    tables: Tables,
    disks: Mapping[str, str],
    identity: str | None,
    now: float,
    salt: str | None = None,
) -> Iterator[tuple[str, Tables]]:
    """Yield each new replica with its tables.

    `tables` are those of the replica `source`, if that is known.  `disks` names each new disk.
    Without an `identity`, the cluster keeps its own.  Without a `salt`, the keys of tasks stay
    as they were.
    """
    if tables.get(VOID):
        raise BloomishError(
            "this is the disk of a replica that has missed a migration, and has no tables yet",
            fix="use a backup, or the disk of another replica",
        )
    shared = {**tables, **{table.name: [] for table in TABLES}}
    shared |= {name: [] for name in (CLOSING, OUTCOME) if name in tables}
    shared |= {name: [] for name in own_counter_tables(program)}
    shared |= advanced_fences(program, tables, now)
    for name in agreed_time_tables(program):
        shared[name] = [(min(row[0], now),) for row in tables.get(name, ())]
    logs = log_prefixes(program)
    jump = partial(number_beyond_lost_cluster, now=now)
    for log in logs:
        if not has_state(log, tables):
            raise BloomishError(
                "this is the disk of a replica that never had the state of its log",
                fix="use a backup, or the disk of another replica",
            )
        shared |= new_epoch(log, tables, disks, version, jump)
        if identity is not None:
            shared |= new_identity(log, tables, identity, salt)
    for place, (node, disk) in enumerate(disks.items()):
        own = dict(shared)
        if place > 0:  # only the first replica goes on reporting the lost calls of the source
            own |= {name: [] for name in LOST_TABLES if name in tables}
        for log in logs:
            own |= new_disk(log, disk)
        for sender in sender_prefixes(program):
            # Only the first replica sends the commands that the restored state lacks.  No replica
            # may send the other commands again.
            to_send = undecided(sender, logs, tables, source) if place == 0 else set()
            own |= new_sender(sender, tables, session_of(node, disk, now), to_send)
        yield node, own
