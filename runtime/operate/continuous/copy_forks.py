"""Says whether a log has gone back between two full copies that no entries connect.

A round that stores answers leaves a *batch*: its number, its time and its position.  A batch never
changes, and the oldest ones expire first.  So a later copy of the same history has each batch of an
earlier copy, unless that batch has expired.
"""

from pathlib import Path
from typing import Any, NamedTuple, cast

from bloomish.programs.log.restoring import Tables
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.safety_checks.group_generations import GENERATIONS, Generations
from bloomish.runtime.operate.backup_files import (
    open_backup,
    temporary_backup_folder,
    unpack_stores,
)
from bloomish.runtime.operate.continuous.backup_folder import RESTORED
from bloomish.runtime.operate.repartitioning import SPANS
from bloomish.runtime.store.upgrade import BATCHES


class _Batches(NamedTuple):
    """The batches of one group.  A batch's first two fields are its kind."""

    rows: set[tuple[Any, ...]]
    oldest: dict[tuple[Any, ...], int]
    """For each kind: the first number that has not expired."""
    generation: int


def fork_cause(earlier: Path, later: Path, versions: list[Version]) -> str | None:
    """Return None unless the `later` full copy of a service lacks calls of the `earlier` one.

    Return `RESTORED` if each group that lacks calls has been restored in between, and else "".
    """
    pairs = zip(_batches(earlier, later, versions), _batches(later, later, versions), strict=False)
    causes = (
        RESTORED if new.generation > old.generation else ""
        for old, new in pairs
        if any(row[2] >= new.oldest.get(row[:2], 0) for row in old.rows - new.rows)
    )
    return min(causes, default=None)


def _batches(copy: Path, beside: Path, versions: list[Version]) -> list[_Batches]:
    found = []
    with temporary_backup_folder(beside) as folder:
        for store, version in zip(unpack_stores(copy, folder), versions, strict=False):
            with open_backup(store, copy, version, as_written=True) as group:
                tables = cast(Tables, group.store.lazy_rows())
                oldest = {row[:2]: row[2] for row in tables.get(SPANS, ())}
                own = Generations.from_note(group.store.notes().get(GENERATIONS, "")).own
                found.append(_Batches({*tables.get(BATCHES, ())}, oldest, own or 0))
    return found
