"""Says what the other groups lose if group 0 is restored from an earlier state, or is left out.

A running group 0 never takes the copied tables back in time: see
`node/safety_checks/group_0_history.py`.  Only a restore does, and only if its operator agrees.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from heapq import nsmallest
from secrets import token_hex
from typing import Any, cast

from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.service_structure import SERVING
from bloomish.ir.text import row_text
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions.records import CommitAttempt, Summary
from bloomish.programs.serving.partitions.stuck import TORN, StuckCommit
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.safety_checks.group_0_history import (
    PROGRESS,
    copy_position,
)
from bloomish.runtime.operate.backup_files import OpenedBackup
from bloomish.runtime.operate.restore_order import RefusedLoss
from bloomish.runtime.operate.restore_sources import running_groups_fix
from bloomish.runtime.operate.stuck_commits import SETBACKS
from bloomish.runtime.store.upgrade import TIME

COPY_TIME = f"{SERVING}.copy_time"
"""The table that names the tables of which a group has copies."""
COPY_STATE = (COPY_TIME, PROGRESS, TIME)
"""The tables that say which copies a group has, and how new these are."""
SHOWN = 10
"""How many rows of each table a message shows."""
LONGEST_ROW = 200
"""How many characters of a row are shown."""


def _position(tables: Tables, group_0: str) -> int:
    """Return the position in the log of group 0 at which a group has the copied tables."""
    return copy_position(tables.get(PROGRESS, ()), group_0)


def stored_tables(source: OpenedBackup) -> Tables:
    """Return the tables of a store, which are read when they are needed."""
    return cast(Tables, source.store.lazy_rows())


def copied_tables(tables: Tables) -> list[str]:
    """Return the tables of which a group other than 0 has got copies."""
    return [table for row in tables.get(COPY_TIME, ()) for table in str(row[1]).split()]


def _listed(verb: str, table: str, rows: Collection[Row]) -> str:
    shown = nsmallest(SHOWN, (row_text(table, row)[:LONGEST_ROW] for row in rows))
    more = f", and {len(rows) - SHOWN:,} more" * (len(rows) > SHOWN)
    return f"{verb} {pluralize(len(rows), 'row')} of {table}: {', '.join(shown)}{more}"


def _differences(first: Tables, other: Tables) -> Iterator[tuple[str, set[Row], set[Row]]]:
    """Yield each copied table, with the rows that only `other` has, and that only `first` has."""
    for table in copied_tables(other):
        copy, original = ({*tables.get(table, ())} for tables in (other, first))
        yield table, copy - original, original - copy


def _changes(first: Tables, other: Tables) -> Iterator[str]:
    """Yield how the copies of a group change when they follow the state `first` of group 0."""
    for table, lost, earlier in _differences(first, other):
        if lost:
            yield _listed("lose", table, lost)
        if earlier:
            yield _listed("get back", table, earlier)


def _was_asked_for_later(other: Tables, first: Tables) -> bool:
    """Return whether a group has asked for its copies after the last command of group 0."""
    (reached,) = max(first.get(TIME, ()), default=(0.0,))
    own, theirs = (sum(row[0] for row in tables.get(SETBACKS, ())) for tables in (other, first))
    return any(time - own > reached - theirs for _, _, time in other.get(COPY_TIME, ()))


def _lost_changes(first: Tables, newest: Tables, roles: Any) -> list[StuckCommit]:
    """Return the writes that lead from group 0 to the newest copy, as commits that it lacks."""
    (time,) = max(newest.get(TIME, ()), default=(0.0,))
    writes = [
        Summary(f"{verb} {table}", row, roles)
        for table, lost, earlier in _differences(first, newest)
        for verb, rows in (("delete", earlier), ("put", lost))
        for row in sorted(rows, key=repr)
    ]
    prefix = token_hex(10)  # the rest of an id keeps the writes in their order
    return [
        StuckCommit(
            TORN, roles[0], CommitAttempt(f"{prefix}{number:012x}", roles[0], 0.0), write, time
        )
        for number, write in enumerate(writes)
    ]


def accept_older_copies(
    groups: Mapping[str, Tables], is_forked: bool, rewinds: bool, warn: Callable[[str], None]
) -> list[StuckCommit]:
    """Raise BloomishError if group 0 would take back the copies of others.

    With `rewinds`, warn, and return the lost changes, which group 0 must list as torn.
    `groups` begins with group 0, and has the `COPY_STATE`, the `SETBACKS` and the copied tables of
    each group.  `is_forked` says that group 0 has used its later positions a second time.

    In one history, a copy that is behind group 0 was asked for earlier.  So a copy that was asked
    for later, and differs, is newer whatever its position.
    """
    others = dict(groups)
    first = others.pop(role_0 := next(iter(groups)))
    positions = {role: _position(tables, role_0) for role, tables in others.items()}
    reached = 0 if is_forked else _position(first, role_0)
    losers = defaultdict[str, list[str]](list)
    for role, tables in others.items():
        if positions[role] > reached or _was_asked_for_later(tables, first):
            for change in _changes(first, tables):
                losers[change].append(role)
    if not losers:
        return []
    newest = max((role for roles in losers.values() for role in roles), key=positions.__getitem__)
    lost = _lost_changes(first, others[newest], (role_0, newest))
    is_discarded = ", and of a discarded history" * (positions[newest] <= reached)
    verb = "will" if rewinds else "would"
    what = "\n  ".join(
        [
            f"this state of {role_0} is older than the copied tables of other "
            f"groups{is_discarded}, so these copies {verb} go back in time",
            *(f"{', '.join(roles)} {verb} {change}" for change, roles in losers.items()),
        ]
    )
    if not rewinds:
        fix = (
            "name a later backup or store of that group. Or add `--rewind-copies`, which lists "
            "each lost change as torn. Repeat these changes afterwards"
        )
        raise RefusedLoss(what, fix, lost)
    warn(Message(what, "repeat the changes that are listed as torn, and then dismiss them"))
    return lost


def newest_copies_first(others: Sequence[OpenedBackup], group_0: str) -> list[OpenedBackup]:
    """Return the stores of groups other than 0, sorted by the age of their copies."""
    return sorted(others, key=lambda one: _position(stored_tables(one), group_0), reverse=True)


def accept_lost_group_0(
    others: Sequence[OpenedBackup], role: str, accepts_loss: bool, warn: Callable[[str], None]
) -> None:
    """Warn that group 0, the `role`, has no state.  Without `accepts_loss`, raise BloomishError."""
    newest = newest_copies_first(others, role)[0]
    kept = ""
    if tables := ", ".join(copied_tables(stored_tables(newest))):
        kept = f". Only {tables} can be taken from the copy of {role_name(newest.replica)}"
    what = (
        f"without a store of {role}, the shared tables and the rows of its keys are lost, and so "
        f"are its parts of cross-group commits{kept}"
    )
    if not accepts_loss:
        raise BloomishError(
            what,
            fix=f"name a backup or a store of {role}, too. If you have none, add `--accept-loss`"
            + running_groups_fix([role_name(source.replica) for source in others]),
        )
    warn(what)
