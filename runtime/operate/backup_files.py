"""Reads and writes the file of a backup: one store, or a zip file with a store for each group."""

import logging
import shutil
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple
from zipfile import BadZipFile, ZipFile, is_zipfile

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.output_files import WriteFailed, draft_folder, reporting_write_errors, resolve_links
from bloomish.readers.text_decoding import file_lines
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.import_checks import require_complete_export
from bloomish.runtime.operate.migration.seal_conversion import with_converted_seals
from bloomish.runtime.store.errors import DiskProblem, StoreDamaged, StoreError
from bloomish.runtime.store.export_import import import_rows
from bloomish.runtime.store.online_copy import ENDINGS
from bloomish.runtime.store.private_files import create_private_file
from bloomish.runtime.store.sql_tables import quote_identifier
from bloomish.runtime.store.sqlite_database import META, PROGRAM, RELEASE
from bloomish.runtime.store.store import MISSING_MARKER, Store
from bloomish.runtime.store.upgrade import open_store, saved_note, saved_program

SQLITE = b"SQLite format 3\0"
"""The first bytes of a store."""
ZIP = b"PK\3\4"
"""The first bytes of a backup of several groups."""
NODES = "nodes.json"
"""Only a backup of all nodes has this file: see `cluster_backup.py`."""
MODE = "coordinate"
"""The key in that file which says whether the nodes ran coordinated."""


class OpenedBackup(NamedTuple):
    """A checked store, the replica that it comes from, and its program.

    An export names no replica.
    """

    replica: str
    store: Store
    program: ir.Program


def archive_member_name(group: int) -> str:
    """Return the name of a group's store in a backup."""
    return f"group-{group}.sqlite"


def is_backup(path: Path) -> bool:
    """Return whether a file is a backup.  The store of a node is none: it has a commit marker."""
    if path.suffix == ".sqlite" and path.with_suffix(".mark").exists():
        return False
    with path.open("rb") as content:
        start = content.read(len(SQLITE))
    with suppress(BadZipFile, sqlite3.Error):
        if start.startswith(ZIP):
            with ZipFile(path) as archive:
                return not {archive_member_name(0), NODES}.isdisjoint(archive.namelist())
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?immutable=1", uri=True)) as db:
            db.execute(f"SELECT 1 FROM {quote_identifier(META)}")
            return True
    return False


def require_backup_of_group(path: Path, role: str) -> None:
    """Raise BloomishError if a backup of one group would replace a backup with other rows."""
    owner = "all groups" if is_zipfile(path) else role
    uri = f"{path.absolute().as_uri()}?mode=ro&immutable=1"
    with suppress(sqlite3.Error), closing(sqlite3.connect(uri, uri=True)) as db:
        select = f"SELECT value FROM {quote_identifier(META)} WHERE name = 'node'"
        for (node,) in db.execute(select):
            owner = role_name(node)
    if owner != role:
        raise BloomishError(
            f"{path} is a backup of {owner}, so it is not replaced", fix="name another file"
        )


def is_archive(path: Path) -> bool:
    """Return whether a file begins like a backup of several groups."""
    with path.open("rb") as content:
        return content.read(len(ZIP)) == ZIP


def is_cluster_backup(path: Path) -> bool:
    """Return whether a file is a backup of all nodes."""
    with suppress(BadZipFile, OSError), ZipFile(path) as archive:
        return NODES in archive.namelist()
    return False


@contextmanager
def store_drafts(path: Path, beside: Path, prefix: str) -> Iterator[Path]:
    """Yield a `draft_folder` for stores.  A problem of its disk is one of writing `path`."""

    def is_about_no_disk(record: logging.LogRecord) -> bool:
        # The warning of a store would advise to start its node again, but a draft has none.
        return not any(isinstance(part, DiskProblem) for part in record.args or ())

    log = logging.getLogger("bloomish.store")
    log.addFilter(is_about_no_disk)
    try:
        with draft_folder(path, beside, prefix) as folder:
            yield folder
    except DiskProblem as fault:
        raise WriteFailed(None, fault.problem, path) from fault
    finally:
        log.removeFilter(is_about_no_disk)


@contextmanager
def temporary_backup_folder(backup: Path) -> Iterator[Path]:
    """Yield a temporary folder on the disk that will hold a backup.

    The folders of a link's destination are not created, because a disk may be unmounted there.
    """
    with reporting_write_errors(backup):
        backup.absolute().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target = resolve_links(backup)
    with store_drafts(backup, target.parent, f".{target.name}.") as folder:
        yield folder


def archive_stores(stores: Sequence[Path], path: Path) -> Path:
    """Move the stores of all groups into one new file, and return it."""
    create_private_file(path)
    with ZipFile(path, "w") as archive:
        for number, store in enumerate(stores):
            archive.write(store, archive_member_name(number))
            store.unlink()
    return path


def unpack_stores(backup: Path, folder: Path) -> list[Path]:
    """Copy the store of each group into a folder, and return the paths.

    For an export, return one path at which no file exists yet.

    A backup may also be the store of a stopped replica, or a file from `bloomish data export`.
    """
    with backup.open("rb") as content:
        start = content.read(len(SQLITE))
    if not start.startswith(ZIP):
        return [copy_store(backup, folder) if start == SQLITE else folder / archive_member_name(0)]
    try:
        with ZipFile(backup) as archive:
            groups = max(len(archive.namelist()), 1)
            for number in range(groups):
                create_private_file(folder / archive_member_name(number))
            return [
                Path(archive.extract(archive_member_name(number), folder))
                for number in range(groups)
            ]
    except (BadZipFile, KeyError, EOFError) as fault:
        raise BloomishError(f"{backup} is damaged: {fault}", fix="use another backup") from fault


def unpack_group_store(backup: Path, folder: Path, group: int) -> Path:
    """Copy one store from a backup of all groups into a folder, and return its path.

    If the backup has no such store, no file has that path.
    """
    path = folder / archive_member_name(group)
    try:
        with ZipFile(backup) as archive:
            if path.name in archive.namelist():
                create_private_file(path)
                archive.extract(path.name, folder)
    except (BadZipFile, EOFError) as fault:
        raise BloomishError(f"{backup} is damaged: {fault}", fix="use another backup") from fault
    return path


@contextmanager
def open_backup(
    copy: Path, backup: Path, version: Version, as_written: bool = False
) -> Iterator[OpenedBackup]:
    """Check a copy of a backup's store, and give it the tables of a version of the program.

    With `as_written`, the store is not upgraded, because the cluster may still cancel that upgrade.
    The release that wrote the store can then still open it.
    """
    is_export = not copy.exists()
    with suppress_marker_warning():
        if is_export:
            warn = logging.getLogger("bloomish.coordination").warning
            lines = with_converted_seals(file_lines(backup), version.program, warn)
            import_rows(copy, version.program, TABLES, lines, is_backup=True)
            require_complete_export(file_lines(backup), version.program, backup)
        source = saved_note(copy, "node")
        copied_notes = {name: saved_note(copy, name) for name in (PROGRAM, RELEASE) if as_written}
        try:
            program = (as_written and saved_program(copy)) or version.program
            store = open_store(copy, source, program, version.values, TABLES, version.restored)
        except StoreDamaged as fault:
            raise StoreDamaged(backup, fault.problem, fault.table, "use another backup") from fault
        except DiskProblem:
            raise
        except StoreError as fault:
            raise StoreError(str(fault).replace(str(copy), str(backup))) from fault
    with closing(store):
        for name, text in copied_notes.items():
            store.set_note(name, text)
        yield OpenedBackup("" if is_export else source, store, program)


def copy_store(store: Path, folder: Path, name: str = "copy") -> Path:
    """Copy a backup, or all files of the store of a stopped node, into a folder."""
    copy = folder / f"{name}.sqlite"
    if store.with_suffix(".mark").exists():
        saved_note(store, "node")  # raises an error if the store's node is running
    files = {copy: store}
    if store.suffix == ".sqlite":
        files = {copy.with_suffix(ending): store.with_suffix(ending) for ending in ENDINGS}
    for new, old in files.items():
        if old.exists():
            create_private_file(new)
            shutil.copyfile(old, new)
    return copy


@contextmanager
def suppress_marker_warning() -> Iterator[None]:
    """Keep a store from warning that its commit marker is missing.  A backup has none."""

    def is_about_no_marker(record: logging.LogRecord) -> bool:
        return record.msg != MISSING_MARKER

    # Each use has a filter of its own, because those of two threads may end in any order.
    log = logging.getLogger("bloomish.store")
    log.addFilter(is_about_no_marker)
    try:
        yield
    finally:
        log.removeFilter(is_about_no_marker)
