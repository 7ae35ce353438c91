"""The store of a hosted node: a slow disk, whose commits are commands of the group's log.

This module does no I/O.  A real or simulated member submits the commands, and reports the head.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from bloomish.ir.json import parse_stored_program
from bloomish.runtime.evaluate.changes import join_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.group.row_encoding import (
    NOTES,
    Cell,
    CellWrites,
    HostedState,
    decode_cells,
    keys_to_read,
)
from bloomish.runtime.node.group.storage_program import LogHead, machine_independent_text
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import upgrade_tables

BEGUN = "begun"
"""The note that says that the node has taken its first tick, and so has inserted its facts."""


def tables_for_version(
    version: Version, stored: HostedState, path: Path
) -> Mapping[str, Iterable[Row]]:
    """Return the stored rows as a version needs them.  Raise UpgradeRefused if they do not fit."""
    text = stored.notes.get(PROGRAM, "")
    if BEGUN not in stored.notes or text == machine_independent_text(version.program):
        return stored.tables
    tables = upgrade_tables(
        parse_stored_program(text), version.program, stored.tables, version.values, path
    )
    return {name: list(rows) for name, rows in tables.items()}


class GroupDisk:
    """The disk of one term.  It has the members of `Store` that a running node uses.

    `submit` takes a row for the storage node's input `commit`.  `path` is the member's own store.
    The first commit converts the `stored` rows if another version has written them.
    """

    needs_checkpoint = is_erasing = False
    erasure_problem = ""
    size = 0
    free_disk_bytes = None

    def __init__(
        self,
        version: Version,
        stored: HostedState,
        term: int,
        submit: Callable[[Row], None],
        path: Path,
    ) -> None:
        self.path = path
        self.term = term
        self._submit = submit
        self.last_commit = 0
        """How many commits the group has taken in this term."""
        self.commands = 0
        """How many commands this term has submitted.  A commit has one or more."""
        self.is_committing = False
        self.on_note: Callable[[], None] = lambda: None
        """Called when a note needs a commit."""
        self.find_cells: Callable[[Iterable[bytes]], Iterable[Row]] = lambda keys: ()
        """Returns the committed cells with these keys."""
        self._parts = deque[tuple[Cell, ...]]()
        self._pending: list[Mapping[str, bytes]] = []
        self._writes = CellWrites(version.program)
        self._notes = dict(stored.notes)
        self._rows = tables_for_version(version, stored, path)
        self.is_new = BEGUN not in stored.notes
        if self._rows is not stored.tables:
            self._convert_stored_rows(stored)
        self._writes.contents = {**stored.folding, **self._writes.contents}
        self.set_note(PROGRAM, machine_independent_text(version.program))

    def _convert_stored_rows(self, stored: HostedState) -> None:
        old = CellWrites(parse_stored_program(stored.notes[PROGRAM]))
        for name, rows in stored.tables.items():
            old.change_rows(name, (), rows)
        for name, rows in self._rows.items():
            self._writes.change_rows(name, (), rows)
        contents = dict.fromkeys(old.contents, b"") | self._writes.contents
        self._writes.contents = {
            key: content for key, content in contents.items() if old.contents.get(key) != content
        }

    def load_initial_store(self, seed: HostedState) -> None:
        """Put the rows and notes of a single node's store into a disk that is new."""
        for name, rows in seed.tables.items():
            self._writes.change_rows(name, (), rows)
        for name, text in (seed.notes | {BEGUN: "yes"}).items():
            if name != PROGRAM:
                self.set_note(name, text)
        self._rows = seed.tables
        self.is_new = False

    # -- what a node needs of its store

    def rows(self) -> Mapping[str, Iterable[Row]] | None:
        """Return the rows of each table once, or None if the node has never begun."""
        rows, self._rows = self._rows, {}
        return None if self.is_new else rows

    def find_rows(self, tables: Iterable[str], key: object) -> Mapping[str, Iterable[Row]]:
        """Return committed rows, among them the row with this key in each of some tables."""
        return self._rows or decode_cells(self.find_cells(keys_to_read(tables, key))).tables

    def notes(self) -> dict[str, str]:
        """Return the notes."""
        return dict(self._notes)

    def set_note(self, name: str, text: str) -> None:
        """Put a note into the next commit."""
        if self._notes.get(name) != text:
            self._notes[name] = text
            self._writes.change_rows(NOTES, (), [(name, text)])
            self.on_note()

    def apply(self, packed: Mapping[str, bytes]) -> None:
        """Add changes to the next commit."""
        self._pending.append(packed)
        self.set_note(BEGUN, "yes")

    def reclaim_space(self) -> bool:
        """Do nothing: the storage node looks after its own store."""
        return False

    def close(self) -> None:
        """Do nothing: a commit that is under way may still take effect."""

    # -- commits

    @property
    def has_uncommitted(self) -> bool:
        """Whether some changes are in no commit yet."""
        return bool(self._pending or self._writes.contents)

    def start_commit(self) -> None:
        """Begin to commit all changes.  Without any, the commit only confirms the term."""
        is_idle = not self.is_committing and not self._parts
        require_invariant(is_idle, "a commit begins after the last one has ended", self.path)
        pending, self._pending = self._pending, []
        self._writes.append(join_changes(*pending))
        self._parts = deque(self._writes.take_command_cells())
        self.is_committing = True
        self._submit_part()

    def _submit_part(self) -> None:
        self.commands += 1
        cells = self._parts.popleft()
        self._submit((self.term, self.commands, cells, not self._parts))

    def on_log_applied(self, head: LogHead) -> bool:
        """Take note of what the log has applied.  Return whether a commit has just ended."""
        is_own = head.term != self.term or head.number <= self.commands
        require_invariant(is_own, "only one primary commits in a term", self.path)
        if not self.is_committing or (head.term, head.number) != (self.term, self.commands):
            return False
        if self._parts:
            self._submit_part()
            return False
        self.last_commit += 1
        self.is_committing = False
        return True
