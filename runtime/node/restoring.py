"""Makes the disks of a new cluster from the durable tables of one replica of a lost one.

Each new replica gets the same state, but nothing that belonged to the old disk:

- The log begins a new epoch after the last applied command.  Its members are the new disks.
- The cluster gets a new identity, so that the old replicas and their clients are refused.
- Each sender gets a new session, so that the log takes none of its commands for a repetition.
- Messages of durable channels that were on their way are dropped.
- Fencing tokens and the numbers of commands jump ahead: see `raised`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.durable_delivery import TABLES
from bloomish.runtime.node.membership import ABLE, NEWEST, ROLL, log_prefixes
from bloomish.runtime.node.sessions import SESSION, senders, session_of

Tables = Mapping[str, Sequence[tuple[Any, ...]]]
"""The rows of each durable table."""

FENCE = (ir.Column("token", ir.Lattice("Max", (ir.Plain("int"),))),)
"""The columns of a table that has the last fencing token."""
LEAP = 10**12
"""How far a number jumps if it is ahead of the clock."""
NOT_TO_SEND = -1
"""The number of a kept command that its node must not send."""


def raised(number: int, now: float) -> int:
    """Return a number above all that the lost cluster can have reached from this one.

    That is the time in microseconds, because no cluster counts faster.  A fixed jump would give the
    same numbers again when a backup is restored twice.
    """
    clock = int(now * 1e6)
    return clock if clock > number else number + LEAP


def restored(
    program: ir.Program,
    version: str,
    source: str,
    tables: Tables,
    disks: Mapping[str, str],
    identity: str,
    now: float,
) -> Iterator[tuple[str, Tables]]:
    """Yield each new replica with its tables.

    `tables` are those of the replica `source`, if that is known.  `disks` names each new disk.
    """
    shared = {**tables, **{table.name: [] for table in TABLES}}
    for table in program.collections:
        if table.kind == "table" and table.durable and table.columns == FENCE:
            shared[table.name] = [(raised(row[0], now),) for row in tables.get(table.name, ())]
    for log in log_prefixes(program):
        shared |= _new_epoch(log, tables, tuple(disks.items()), version, identity, now)
    for place, (node, disk) in enumerate(disks.items()):
        own: dict[str, Sequence[tuple[Any, ...]]] = {
            f"{log}disk": [(disk,)] for log in log_prefixes(program)
        }
        for sender in senders(program):
            own[sender + SESSION] = [(session_of(node, disk),)]
            undecided = _undecided(program, sender, source, tables) if place == 0 else set()
            own[f"{sender}kept"] = [
                (command, number if number in undecided else NOT_TO_SEND, low)
                for command, number, low in tables.get(f"{sender}kept", ())
            ]
        yield node, shared | own


def _new_epoch(
    log: str, tables: Tables, members: object, version: str, identity: str, now: float
) -> Tables:
    """Return the tables of a log in which these members begin after the last applied command."""
    if not tables.get(log + ROLL):
        raise BloomishError(
            "this is the disk of a replica that never had the state of its log\n"
            "  help: use a backup, or the disk of another replica"
        )
    ((last_slot, _),), ((applied,),) = tables[f"{log}current"], tables[f"{log}applied"]
    slot, number = last_slot + 1, raised(applied, now)
    new: Tables = {
        ROLL: [((slot, members, version),)],
        "identity": [(identity,)],
        "current": [(slot, number)],
        "applied": [(number,)],
        "floor": [(slot,)],
        "log": [],
        "vote": [row for row in tables[f"{log}vote"] if row[0] == 0],
        "running": [(0, version)],
        NEWEST: [(0, version)],
        ABLE: [(version,)],
    }
    return {log + name: rows for name, rows in new.items()}


def _undecided(program: ir.Program, sender: str, source: str, tables: Tables) -> set[int]:
    """Return the numbers of the kept commands that are not part of the state.

    One new replica sends these.  The others must not, and nobody may send the rest again.
    """
    ((session,),) = tables.get(sender + SESSION) or [(source,)]
    if not session:
        return set()  # an old export does not say whose it is, and most commands are decided
    numbers = {number for _, number, _ in tables.get(f"{sender}kept", ())}
    for log in log_prefixes(program):
        ordering = log.removesuffix("log.")
        low = dict(tables.get(f"{ordering}lows", ())).get(session, 0)
        numbers -= {number for one, number in tables.get(f"{ordering}seen", ()) if one == session}
        numbers = {number for number in numbers if number >= low}
    return numbers
