"""Sends the edits of an operator to one log."""

import getpass
import os
import socket
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate
from typing import Any, NamedTuple

import msgpack

from bloomish.checks.named_groups import NO_SUCH_GROUP
from bloomish.ir.errors import BloomishError
from bloomish.ir.rollback_hidden_data import ANEW, HIDDEN_SHAPES
from bloomish.ir.service_structure import REPLY, VERSION, Written
from bloomish.ir.text import row_text
from bloomish.programs.serving.records import (
    CHANGED,
    EDIT,
    OTHER_GROUP,
    OTHER_VERSION,
    PART,
    PART_EXPIRED,
    TRIAL,
    WRITE,
    Edit,
    Note,
    TableChange,
)
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.request_lifecycle import QUESTION_MAXIMUM
from bloomish.runtime.client.service.call_results import Refused
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.network.framing import make_packer

LARGEST = QUESTION_MAXIMUM - (32 << 10)
"""How many bytes of rows one command takes.  The rest is for its note, and the ids of its parts."""
SHOWN = 3
"""How many rows a message names."""
_FIXES = {
    OTHER_VERSION: "run the command again",
    PART_EXPIRED: "change fewer rows with one command",
    OTHER_GROUP: "one command changes one group, which `--node` names. To move a row, insert it "
    "in its new group, and delete it in the old one",
    NO_SUCH_GROUP: "begin the key with the number of a group and a slash, as in `0/`",
}
"""What to do about each refusal that names no rows."""


def audit_note(summary: str, text: str = "") -> Note:
    """Return the note that the nodes write to their logs about an edit from this process."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # in a container, a user may have no name
        user = str(os.getuid())
    fields = (user, socket.gethostname(), summary, text)
    return Note(*(field.encode(errors="replace").decode()[:1000] for field in fields))


class PackedChange(NamedTuple):
    """A `TableChange` with the bytes of each row."""

    table: str
    old: Sequence[bytes]
    new: Sequence[bytes]

    @staticmethod
    def from_change(change: TableChange) -> PackedChange:
        """Pack the rows of a change."""
        pack = make_packer()
        return PackedChange(change.table, [*map(pack, change.old)], [*map(pack, change.new)])

    @property
    def size(self) -> int:
        return sum(map(len, self.old)) + sum(map(len, self.new))

    def wire_form(self) -> TableChange:
        """Return the change as an edit carries it."""
        header = msgpack.Packer().pack_array_header
        old, new = (b"".join([header(len(rows)), *rows]) for rows in (self.old, self.new))
        return TableChange(self.table, old, new)

    def split_into_commands(self) -> Iterator[PackedChange]:
        """Yield the same rows in changes that fit into a command."""
        table, old, new = self
        yield from (
            PackedChange(table, old[piece], ()) for piece, _ in split_by_size(map(len, old))
        )
        yield from (
            PackedChange(table, (), new[piece]) for piece, _ in split_by_size(map(len, new))
        )


def split_by_size(sizes: Iterable[int], size: int = LARGEST) -> Iterator[tuple[slice, int]]:
    """Split rows of these sizes into pieces of at most `size` bytes.  Yield each slice and size.

    A larger row is a piece of its own.
    """
    before = array("q", accumulate(sizes, initial=0))
    start = 0
    while start < len(before) - 1:
        end = max(bisect_right(before, before[start] + size) - 1, start + 1)
        yield slice(start, end), before[end] - before[start]
        start = end


@dataclass(frozen=True)
class Editor:
    """Sends edits to one replica of a service, for one version of its program."""

    node: RemoteNode
    source: RowSource
    service: Written
    version: str
    timeout: float

    @staticmethod
    async def for_node(source: RowSource, timeout: float) -> Editor:
        """Return the editor of a running node.  Each edit may take `timeout` seconds."""
        node = source.remote
        assert node is not None
        if REPLY not in node.collections:
            raise BloomishError(
                f"{node.program} is a program, and only the tables of a service can be changed",
                fix="give it rows through an input, with `--feed` or a client",
            )
        if EDIT not in node.collections:
            raise BloomishError(
                f"{node.address} still runs its stored rules, which cannot take edits",
                fix="start all replicas with this release, so that they switch",
            )
        ((version,),) = await node.contents(VERSION)
        # Read the program again, after the version.  Otherwise an upgrade in between would label
        # rows of the old program with the new version.
        source = await RowSource.of_node(node, source.given)
        return Editor(node, source, Written(source.program), str(version), timeout)

    def resolve_table_name(self, name: str) -> str:
        """Return the declared name of a table, ignoring case, or raise BloomishError."""
        tables = self.service.tables
        found = [table for table in tables if table == name] or [
            table for table in tables if table.lower() == name.lower()
        ]
        if len(found) != 1:
            raise BloomishError(
                f"{self.source.program.name} has no table {name!r}",
                fix=f"choose one of: {', '.join(tables) or 'none'}",
            )
        return found[0]

    async def hides_columns(self, table: str) -> bool:
        """Return whether a rollback has hidden columns of a table.

        Raise BloomishError if so, and the replicas cannot give a row its defaults again.
        """
        names = self.node.collections
        shapes = await self.node.contents(HIDDEN_SHAPES) if HIDDEN_SHAPES in names else []
        is_hidden = any(name == table for name, _ in shapes)
        if is_hidden and not any(name.endswith(f".{table}.{ANEW}") for name in names):
            raise BloomishError(
                f"a new row of {table} would get the hidden values of the row that it replaces",
                fix="delete the row with one command, and insert the new row with another",
            )
        return is_hidden

    async def write(self, changes: Sequence[TableChange], note: Note) -> None:
        """Make all these changes, or none.  Raise the same errors as a call of the service."""
        await self.write_packed([*map(PackedChange.from_change, changes)], note)

    async def write_packed(self, changes: Sequence[PackedChange], note: Note) -> None:
        """Do what `write` does, with rows that are packed already."""
        await self._send_edit(WRITE, changes, note)

    async def dry_run(self, changes: Sequence[TableChange]) -> None:
        """Raise Refused if the changes would be refused now."""
        await self._send_edit(TRIAL, [*map(PackedChange.from_change, changes)], audit_note(""))

    async def catch_up(self) -> None:
        """Wait until the replica has applied every command that is in the log now."""
        await self.node.calls.catch_up(self.timeout)

    async def _send_edit(self, kind: str, changes: Sequence[PackedChange], note: Note) -> None:
        parts = []
        if sum(change.size for change in changes) > LARGEST:
            for change in changes:
                for part in change.split_into_commands():
                    ahead = part.wire_form()
                    parts.append(await self._call(Edit(PART, self.version, note, [ahead], ())))
            changes = [PackedChange(change.table, (), ()) for change in changes]
        sent = [change.wire_form() for change in changes]
        await self._call(Edit(kind, self.version, note, sent, parts))

    async def _call(self, edit: Edit) -> str:
        return await self.node.calls.send_edit(edit, self.timeout)

    def explain_refusal(self, refusal: Refused) -> str:
        """Return why an edit was refused."""
        reason = refusal.reason
        rows = refusal.rows
        name = reason.removeprefix(CHANGED)
        if name not in self.service.collections:
            return f"{reason}\n  help: {_FIXES[reason]}" if reason in _FIXES else reason
        shown = self._format_rows(name, rows)
        if name != reason:
            return (
                f"these rows have changed since they were read: {shown}\n"
                "  help: run the command again"
            )
        if name in self.service.tables:
            return f"another row has the same key: {shown}"
        return f"this would violate an invariant: {shown}"

    def _format_rows(self, name: str, rows: Sequence[Any]) -> str:
        return ", ".join(row_text(name, row) for row in rows[:SHOWN]) + ", and more" * (
            len(rows) > SHOWN
        )
