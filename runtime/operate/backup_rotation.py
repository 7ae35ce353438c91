"""Puts a new backup in place, and keeps any earlier file that it does not supersede.

A store has *marks*: random names that no other cluster has, and that a restore keeps.  They are the
identities, the salt and the founders' disks of each log, or else the name of the store's own disk.
A new backup supersedes an old one if it has a mark of each store in the old one.

A restore from a replica's store may go back behind a backup, which is then kept, too.

A zip file has the marks of its stores in its comment, so they are read without unpacking it.
"""

import json
import os
import shlex
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import BadZipFile, ZipFile

from bloomish.ir.errors import BloomishError, Message
from bloomish.output_files import resolve_links
from bloomish.programs.log.interface import ADOPTED, APPLIED, CONFIGURATION, DISK, IDENTITY, SALT
from bloomish.runtime.node.replica.log_bootstrap import DISKS
from bloomish.runtime.node.replica.log_bootstrap import IDENTITY as IDENTITY_NOTE
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.operate.backup_files import ZIP, archive_member_name
from bloomish.runtime.operate.overwrite_guard import file_prefix_test
from bloomish.runtime.store.online_copy import sync_file
from bloomish.runtime.store.private_files import sync_folder
from bloomish.runtime.store.sql_tables import quote_identifier
from bloomish.runtime.store.sqlite_database import META

Marks = frozenset[str]
UNSALTED = ""
"""The mark of a log that is older than identities.  After a restore, it may have no other mark in
common with its original."""
RESTORED_AT = "restored at"
"""The note of a restored store with the position of its log at the restore."""
_DAMAGE = (BadZipFile, EOFError, sqlite3.Error, AttributeError, KeyError, TypeError, ValueError)


def read_store_marks(store: Path) -> Marks:
    """Return the marks of a closed store that is one file.  Raise sqlite3.Error."""
    with closing(sqlite3.connect(f"{store.absolute().as_uri()}?immutable=1", uri=True)) as db:
        notes = dict(
            db.execute(
                f"SELECT * FROM {quote_identifier(META)} WHERE name IN (?, ?)", (NOTE, DISKS)
            )
        )
        own = json.loads(notes.get(NOTE, "{}"))
        disks = [own.get("first_name") or own.get("disk")]
        disks += json.loads(notes.get(DISKS, "{}")).values()
        return frozenset((*filter(None, disks), *_marks_of_logs(db)))


def _marks_of_logs(db: sqlite3.Connection) -> Iterator[str]:
    tables = {name for (name,) in db.execute("SELECT name FROM sqlite_master")}

    def values(table: str) -> list[str]:
        rows = db.execute(f"SELECT * FROM {quote_identifier(table)}") if table in tables else ()
        return [str(row[0]) for row in rows]

    for table in tables:
        if not table.endswith(DISK):
            continue
        log = table.removesuffix(DISK)
        if log + CONFIGURATION in tables:
            yield from filter(None, values(log + IDENTITY) + values(log + ADOPTED))
            yield from values(log + SALT) or values(log + IDENTITY) or [UNSALTED]


def replace_backup(draft: Path, marks: Iterable[Marks], target: Path) -> Path | None:
    """Move a finished backup, whose stores have these marks, to `target` or where that links to.

    Raise BloomishError if that is the backup of another cluster.  If the new backup does not
    supersede the file for any other reason, give that file a new name, and return the name.
    """
    distinct = {*marks}
    kept = None
    place = resolve_links(target)
    if file_prefix_test(ZIP)(draft):
        with ZipFile(draft, "a") as archive:
            archive.comment = json.dumps(sorted(map(sorted, distinct))).encode()
    sync_file(draft)
    if target.exists() and target.stat().st_size:
        ours, theirs = Marks().union(*distinct), _marks_in_backup(target, draft.parent)
        if theirs and all(
            their_marks and ours and ours.isdisjoint(their_marks) for their_marks in theirs
        ):
            raise BloomishError(
                f"{target} is the backup of another cluster, so it is not replaced",
                fix="check the cluster file and the nodes' `--data`.  If they are right, name "
                "another file",
            )
        is_ours = theirs and all((their_marks & ours) - {UNSALTED} for their_marks in theirs)
        if not is_ours or _has_commands_lost_by_restore(target, draft):
            names = (place.with_name(f"{place.name}.kept-{number}") for number in count(1))
            kept = place.rename(next(path for path in names if not os.path.lexists(path)))
            sync_folder(place.absolute().parent)
    draft.replace(place)
    sync_folder(place.absolute().parent)
    return kept


def _has_commands_lost_by_restore(earlier: Path, newer: Path) -> bool:
    """Return whether a backup of one log goes beyond the restore behind a newer one."""
    if file_prefix_test(ZIP)(earlier) or file_prefix_test(ZIP)(newer):
        return False
    try:
        earlier_notes, position = _notes_and_position(earlier)
    except _DAMAGE:
        return True  # nobody can tell, so the file is kept
    notes, _ = _notes_and_position(newer)
    is_other_history = earlier_notes.get(IDENTITY_NOTE) != notes.get(IDENTITY_NOTE)
    return is_other_history and position > int(notes.get(RESTORED_AT, position))


def _notes_and_position(store: Path) -> tuple[dict[str, str], int]:
    """Return the notes of a closed store about its history, and the position of its log."""
    with closing(sqlite3.connect(f"{store.absolute().as_uri()}?immutable=1", uri=True)) as db:
        select = f"SELECT * FROM {quote_identifier(META)} WHERE name IN (?, ?)"
        notes = dict(db.execute(select, (IDENTITY_NOTE, RESTORED_AT)))
        tables = {name for (name,) in db.execute("SELECT name FROM sqlite_master")}
        logs = (name.removesuffix(CONFIGURATION) for name in tables if name.endswith(CONFIGURATION))
        positions = [
            row[0]
            for table in tables.intersection(log + APPLIED for log in logs)
            for row in db.execute(f"SELECT * FROM {quote_identifier(table)}")
        ]
    return notes, max((value for value in positions if isinstance(value, int)), default=0)


def kept_backup_warning(target: Path, kept: Path) -> Message:
    """Return why `replace_backup` has given the earlier `target` the name `kept`."""
    renamed = f"the earlier {target} is now {kept}"
    if not _marks_in_backup(kept, kept.parent):
        return Message(
            f"{renamed}, because it cannot be read as a backup", "delete it if you do not need it"
        )
    return Message(
        f"{renamed}, because it may have rows that the new backup lacks: those of a node that has "
        "lost its disk since, or that is not copied now, or those that a restore has left out",
        "keep it, because it may be the only copy of these rows. To take the whole cluster back "
        f"to it, stop all nodes, run `bloomish restore {shlex.quote(str(kept))} --data "
        "'DIR/{node}'`, and start them with these new data folders",
    )


def _marks_in_backup(backup: Path, scratch: Path) -> Sequence[Marks]:
    """Return the marks of each store in a backup, or nothing if the file is damaged."""
    with suppress(*_DAMAGE):
        if not file_prefix_test(ZIP)(backup):
            return [read_store_marks(backup)]
        with ZipFile(backup) as archive, TemporaryDirectory(dir=scratch) as folder:
            if archive.comment:
                return [*map(Marks, json.loads(archive.comment))]
            # It does not note its cluster.  All groups of a service have the same salt.
            return [read_store_marks(Path(archive.extract(archive_member_name(0), folder)))]
    return []
