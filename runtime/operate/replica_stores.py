"""Writes the store of each restored replica as a draft, and puts the drafts in their places."""

import json
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from secrets import token_hex
from typing import cast

from bloomish.ir.errors import BloomishError
from bloomish.output_files import reporting_write_errors
from bloomish.programs.log.restoring import Tables
from bloomish.runtime.node.replica.log_bootstrap import DISKS
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import ReplicaGroup
from bloomish.runtime.operate.backup_files import OpenedBackup, store_drafts
from bloomish.runtime.operate.restored_state import restored_replica_tables
from bloomish.runtime.store.online_copy import install_store, sync_file
from bloomish.runtime.store.private_files import create_private_file


def require_no_store(path: Path) -> None:
    """Raise BloomishError if a store has any file at a path."""
    if there := sorted(path.parent.glob(f"{path.stem}.*")):
        raise BloomishError(
            f"{there[0]} exists, and a restore overwrites nothing",
            fix="stop the old nodes and move their data away, or name another folder",
        )


def create_replica_stores(
    group: ReplicaGroup,
    source: OpenedBackup,
    identity: str | None,
    now: float,
    salt: str | None,
    notes: Mapping[str, str],
    changed: Tables,
) -> dict[str, Path]:
    """Make a store for each replica.  The stores differ only in a few small tables.

    The `changed` tables replace those of the source.
    """
    version = group.version
    store = source.store
    disks = {name: token_hex(8) for name in group.names}
    program = version.program
    notes = {**notes, DISKS: json.dumps(disks)}
    tables = {} if store.is_new else cast(Tables, store.lazy_rows())
    # Read the changing tables now, because they cannot be read after the store is rewritten.
    made = [
        (
            name,
            {
                table: table_rows if table_rows is tables.get(table) else [*table_rows]
                for table, table_rows in rows.items()
            },
        )
        for name, rows in restored_replica_tables(
            program,
            version.name,
            source.replica,
            {**tables, **changed},
            disks,
            identity,
            now,
            salt,
        )
    ]
    drafts = {}
    for number, (name, rows) in enumerate(made, 1):
        store.reassign_to_node(name, program, version.values, TABLES, rows, notes)
        drafts[name] = store.path
        if number < len(made):
            drafts[name] = store.path.with_name(f"{store.path.stem}-{number}.sqlite")
            store.save_as(drafts[name])
    return drafts


def temporary_restore_folder(data: Path) -> AbstractContextManager[Path]:
    """Return a temporary folder on the disk of a new data folder.

    The usual temporary folder may be in memory.
    """
    folders = (data.absolute(), *data.absolute().parents)
    return store_drafts(data, next(filter(Path.exists, folders)), ".restore-")


def place_stores(drafts: Mapping[Path, Path], transfer: Callable[[Path, Path], object]) -> None:
    """Put closed stores in their places, which may be on other disks.  A full disk places none.

    `drafts` has the draft for each place.  `transfer` moves or copies a file.
    """
    staged = {place: place.with_name(f".{place.name}") for place in drafts}
    with ExitStack() as cleanup:
        for place, fresh in staged.items():
            for ending in (".sqlite", ".mark"):
                with reporting_write_errors(place):
                    create_private_file(file := fresh.with_suffix(ending))
                    cleanup.callback(file.unlink, missing_ok=True)
                    transfer(drafts[place].with_suffix(ending), file)
                    sync_file(file)
        for place, fresh in staged.items():
            with reporting_write_errors(place):
                install_store(fresh, place)
