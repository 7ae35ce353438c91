"""The tables with which a restored log and its senders begin.

These functions get the rows of each durable table of one replica, and return the tables that
change. The arguments `log` and `sender` are the paths under which the program embeds the log and
the sender, each with a final dot.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bloomish.programs.log.interface import (
    ABLE, ADOPTED, APPLIED, CONFIGURATION, CURRENT, DISK, IDENTITY, NEWEST, RUNNING, SALT, SESSION,
    STALE, VOTED_STALE, Configuration,
)

Tables = Mapping[str, Sequence[tuple[Any, ...]]]

NOT_TO_SEND = -1
"""The number of a kept command that its node must not send."""
WITNESSES = (
    "last_start", "last_marks", "forgotten_starts", "last_confirmed", "witnessed", STALE,
    VOTED_STALE,
)
"""The tables that hold facts about the disks of the old cluster."""
PROMISES = ("renounced", "given_up", "waived")
"""The tables that hold facts about the stalls of the old log. A bare `Log` has none."""


def has_state(log: str, tables: Tables) -> bool:
    """Return whether the replica ever had the state of its log.

    A store of format 2 has no configuration, so an applied round counts as well.
    """
    has_applied = any(number > 1 for (number,) in tables.get(log + APPLIED, ()))
    return has_applied or bool(tables.get(log + CONFIGURATION))


def new_epoch(
    log: str,
    tables: Tables,
    disks: Mapping[str, str],
    version: str,
    raised: Callable[[int], int],
) -> Tables:
    """Return the tables with which these members begin after the last applied command."""
    ((last_slot, _),), ((applied,),) = tables[log + CURRENT], tables[log + APPLIED]
    slot, number = last_slot + 1, raised(applied)
    new: Tables = {
        CONFIGURATION: [(tuple(Configuration(slot, tuple(disks.items()), version)),)],
        CURRENT: [(slot, number)],
        APPLIED: [(number,)],
        "floor": [(slot,)],
        "log": [],
        **{name: [] for name in (*WITNESSES, *PROMISES) if log + name in tables},
        "vote": [row for row in tables[f"{log}vote"] if row[0] == 0],
        RUNNING: [(0, version)],
        NEWEST: [(0, version)],
        ABLE: [(version,)],
    }
    return {log + name: rows for name, rows in new.items()}


def new_identity(log: str, tables: Tables, identity: str, salt: str | None) -> Tables:
    """Return the tables that name the new cluster. Without a `salt`, it keeps the old one."""
    old = tables.get(log + SALT) or tables.get(log + IDENTITY) or [("",)]
    return {
        log + IDENTITY: [(identity,)],
        log + ADOPTED: [("",)],
        log + SALT: old if salt is None else [(salt,)],
    }


def new_disk(log: str, disk: str) -> Tables:
    """Return the tables that name a replica's disk."""
    return {log + DISK: [(disk,)]}


def new_sender(sender: str, tables: Tables, session: str, to_send: set[int]) -> Tables:
    """Return the tables of a sender with a new session, which sends only these kept commands."""
    kept = [
        (command, number if number in to_send else NOT_TO_SEND, low)
        for command, number, low in tables.get(f"{sender}kept", ())
    ]
    new: Tables = {sender + SESSION: [(session,)], f"{sender}kept": kept}
    if (unsent := f"{sender}unsent") in tables:
        new = {**new, unsent: [row for row in tables[unsent] if row[0] in to_send]}
    return new


def undecided(sender: str, logs: Sequence[str], tables: Tables, source: str) -> set[int]:
    """Return the numbers of the commands that replica `source` has kept but not yet applied."""
    ((session,),) = tables.get(sender + SESSION) or [(source,)]
    if not session:
        return set()  # an old export does not name its sender, and most commands are decided
    numbers = {number for _, number, _ in tables.get(f"{sender}kept", ())}
    numbers |= {number for number, *_ in tables.get(f"{sender}unsent", ())}
    for ordering in (log.removesuffix("log.") for log in logs):
        low = dict(tables.get(f"{ordering}lows", ())).get(session, 0)
        numbers -= {number for one, number in tables.get(f"{ordering}seen", ()) if one == session}
        numbers = {number for number in numbers if number >= low}
    return numbers
