"""Says whether the files of a stopped node's store have all its commits.

The SQLite file alone looks whole, although the latest commits may be in the journals.  There are
two proofs that no commit is missing: the files reach the commit that the marker names, or the
SQLite file says that it was closed.  A file may also not say whether it was closed.

The SQLite file says whether its node has stopped cleanly, with all commits in that file.  Only then
do `bloomish restore` and `bloomish data export` accept a store without its commit marker.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.runtime.store.export_import import stored_program_values
from bloomish.runtime.store.journal import RecoveredCommits, journal_paths
from bloomish.runtime.store.last_commit_file import CommitId, MarkerDamaged, read_marker
from bloomish.runtime.store.net_changes import NetChanges
from bloomish.runtime.store.online_copy import ENDINGS
from bloomish.runtime.store.sqlite_database import (
    CLOSED,
    NEXT,
    NO,
    YES,
    Database,
    parse_commit_state,
)
from bloomish.runtime.store.upgrade import saved_note, saved_program


class Gap(NamedTuple):
    """Why a store may lack commits that its node has acknowledged."""

    what: str
    fix: str
    needs_consent: bool = True
    """False if the store notes no clean stop at all.  Its files could never show more."""
    lacks_rows: bool = False
    """Whether the SQLite file has omitted rows that only the missing commits would remove."""


def missing_file_suffixes(store: Path) -> list[str]:
    """Return the endings of the files that do not lie beside a store's SQLite file."""
    is_named_as_store = store.suffix == ENDINGS[0]
    others = ENDINGS[1:]
    return [end for end in others if not (is_named_as_store and store.with_suffix(end).exists())]


def incompleteness_reason(store: Path, original: Path, missing: Sequence[str]) -> Gap | None:
    """Return why a store may be incomplete, or None if it is complete or damaged.

    `store` is `original`, or a copy of it.  `missing` is what `missing_file_suffixes` has returned
    for `original`, before SQLite could create any file.
    """
    node = saved_note(store, "node")
    if not node or saved_note(store, NEXT):
        return None  # opening the store says what is wrong
    stem = original.stem if original.suffix == ENDINGS[0] else node
    names = ", ".join(stem + ending for ending in missing)
    files = f"Missing beside it: {names}" if names else "One of its files is damaged or older"
    fix = f"copy all files {node}.* from the node's data folder, and name {node}.sqlite among them"
    marked = _marked_commit(store)
    reached, needed = _reached_and_needed(store)
    if marked is not None and reached is not None and reached < marked.number:
        lacking = pluralize(marked.number - reached, "acknowledged commit")
        return Gap(f"{original} lacks {lacking}. {files}", fix, lacks_rows=reached < needed)
    if reached is not None and reached < needed:
        return Gap(f"{original} lacks its latest commits. {files}", fix, lacks_rows=True)
    closed = saved_note(store, CLOSED)
    if marked is not None or closed == YES:
        return None
    if closed == NO:
        why = "its node was running, or has not stopped cleanly"
        return Gap(f"{original} may lack its latest commits, because {why}. {files}", fix)
    if ENDINGS[0] not in original.name:
        return None  # such a backup differs from a store only in its name
    return Gap(
        f"{original} does not say whether its node has stopped "
        f"cleanly. If not, the latest acknowledged commits are missing. {files}",
        f"unless it is a backup, or its node has stopped cleanly, {fix}",
        needs_consent=False,
    )


def _marked_commit(store: Path) -> CommitId | None:
    try:
        return read_marker(store.with_suffix(".mark"))
    except MarkerDamaged:
        return None


def _reached_and_needed(store: Path) -> tuple[int | None, int]:
    """Return the last commit in a store's files, and the commit that its omitted rows need.

    The first is None for a store of format 2, and for a damaged one.
    """
    try:
        last, omitted = parse_commit_state(saved_note(store, "state"))
    except ValueError:
        return None, 0
    return RecoveredCommits(journal_paths(store), last).last.number, omitted.until if omitted else 0


def accept_missing_commits(
    copy: Path,
    gap: Gap,
    has_consent: bool,
    own: Sequence[ir.Collection],
    warn: Callable[[str], None],
) -> None:
    """Let the copy of a store open without its missing commits, or raise BloomishError."""
    if not gap.needs_consent:
        warn(Message(gap.what, gap.fix))
        return
    if not has_consent:
        fix = f"{gap.fix}. If those files are lost for good, add `--accept-loss`"
        raise BloomishError(gap.what, fix=fix)
    warn(f"the loss is accepted: {gap.what}")
    copy.with_suffix(".mark").unlink(missing_ok=True)
    if gap.lacks_rows:
        warn("rows with long values are missing, too, if those commits changed or deleted them")
        _forget_omitted_rows(copy, own)


def _forget_omitted_rows(copy: Path, own: Sequence[ir.Collection]) -> None:
    """Make the SQLite file a store of its own, without the journals that build on its omissions."""
    program = saved_program(copy)
    if program is None:
        return
    for path in journal_paths(copy):
        path.unlink(missing_ok=True)
    database = Database(
        copy, saved_note(copy, "node"), program, stored_program_values(program), own
    )
    content = database.read()
    assert content is not None
    database.connect()
    with closing(database):
        database.take(content, content.last)
        no_changes = NetChanges(
            database.tables, RecoveredCommits(journal_paths(copy), content.last).read_long_value
        )
        for _ in database.write(no_changes, content.last):
            pass
