"""Sends snapshots to other replicas (*recipients*) without blocking the sending replica.

The rules of `programs/log/snapshots.py` derive, sort and keep a whole snapshot in one tick.  That
takes seconds for a million rows.  So a node runs other rules in their place:

1. When a replica wants a snapshot, the log applies nothing until the node has copied the tables.
   The engine copies only the machine words that encode the rows, which is quick.  Then the log goes
   on.
2. When the recipient asks for a block, the node reads that many rows of the copy, and inserts them.
   The program's own rules turn these rows into snapshot parts, which are sent at once.

This applies to each rule for `part` that reads a single table.  Other parts are derived by their
original rules.  A large state of a service travels as a file instead: see `file_snapshots.py`.

A snapshot travels as the file of the donor's store if a service has more than 2,000 rows or 32 MB,
and both replicas have a disk.  The recipient fetches and checks the file while it runs.  It puts
its own votes, identity and pending calls into the file, and starts again from it.  A crash leaves
the old store or the new one.  Before that restart, the recipient asks the members not to truncate
the log, so it needs no second snapshot.

In all other cases, and for a repair, the snapshot travels as rows, 100 for each round trip.  The
recipient installs them in one tick.
"""

import pickle
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, islice
from sys import maxsize
from typing import Any, Protocol

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.programs.log.interface import (
    BLOCK,
    BUSY,
    COPYING,
    GIVING,
    KEPT_PARTS,
    MORE,
    PART,
    PIECE,
    REACHES,
    TAKING,
)
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.network.node_status import SnapshotStatus
from bloomish.runtime.node.replica.log_discovery import log_collections_named, log_prefixes
from bloomish.runtime.node.replica.log_rule_builder import ADDRESS, ANY, INT, WILD, LogRuleBuilder
from bloomish.runtime.store.invariant_assertions import require_invariant

COPIED = "-copied"
"""The input that says that the tables are copied."""
SERVED = "-served"
"""The input that says that a block goes to a recipient."""
NUMBERS = "-numbers"
"""The input with the numbers of that block's rows."""
SOURCE = "-source"
"""The prefix of the inputs for rows of the copy.  The name of the rows' table follows it."""
ASKED = "-asked"
"""The collection of the blocks that recipients of a snapshot wait for."""
MADE = "-made"
"""The collection of the snapshot parts that were made from this tick's rows."""
NO_PART = ("",)
"""A placeholder part, for a row that a condition of its rule leaves out.  Receivers ignore it."""


def send_snapshots_in_blocks(program: ir.Program) -> ir.Program:
    """Rewrite the snapshot rules of a program, so that `Snapshots` sends them in blocks."""
    declared = {collection.name: collection for collection in program.collections}
    for log in log_prefixes(program):
        # Stored rules without this column cannot tell two copies of the same state apart.
        piece = declared.get(log + PIECE)
        if piece is not None and any(column.name == "copy" for column in piece.columns):
            program = _rewrite_snapshot_rules(program, log)
    return program


def _rewrite_snapshot_rules(program: ir.Program, log: str) -> ir.Program:
    new = LogRuleBuilder(program, log, "giving")
    declare = new.declare_collection
    has = new.make_atom
    lacks = new.negated_atom
    rule = new.add_rule
    declared = new.declared
    recipient, reached, rows, copy, block, number, row = map(
        ir.Var, "taker reached rows copy block -number row".split()
    )
    rules: list[ir.Rule] = []

    def source(table: str, args: Sequence[ir.Expr]) -> ir.Atom:
        name = f"{SOURCE} {len(new.collections)} {table}"
        retained = (
            ir.Column(f"c{position}", column.type)
            for position, column in enumerate(declared[table].columns)
        )
        declare(name, "input", ir.Column("number", INT, key=True), *retained)
        return has(name, number, *args)

    declare(COPIED, "input", reached=declared[log + REACHES].columns[0].type, rows=INT)
    declare(SERVED, "input", taker=ADDRESS, copy=ir.Plain("str"), block=INT)
    declare(NUMBERS, "input", block=INT, number=INT)
    declare(ASKED, "table", taker=ADDRESS, block=INT)
    declare(MADE, "scratch", number=INT, row=ANY)
    giving = has(GIVING, WILD, reached)
    asked = has(ASKED, recipient, block)
    rule(has(COPYING, recipient), "<+", has(COPYING, recipient), lacks(COPIED))
    rule(has(GIVING, ir.Const(0), reached, rows), "<+", has(COPIED, reached, rows))
    rule(asked, "<=", has(MORE, WILD, recipient, reached, block), giving)
    rule(asked, "<-", asked, has(SERVED, recipient, WILD, block))
    served = (has(SERVED, recipient, copy, block), has(NUMBERS, block, number), giving)
    sent = next(other.args[4] for other in program.rules if other.head == log + PIECE)
    for part, made in (
        # Stored rules may not mark the sets in a row.
        (replace(sent, args=(row,)) if isinstance(sent, ir.Call) else row, has(MADE, number, row)),
        (ir.Const(NO_PART), lacks(MADE, number)),
    ):
        rule(has(PIECE, recipient, reached, block, number, part, copy), "<~", *served, made)
    rule(has(MADE, number, row), "<=", source(log + PART, (row,)))

    parts = collection_and_copies(program, log + PART)
    copying = collection_and_copies(program, log + COPYING)
    for old in program.rules:
        others = [
            literal
            for literal in old.body
            if not isinstance(literal, ir.Atom) or literal.collection not in copying
        ]
        tests = [literal for literal in others if isinstance(literal, ir.Condition)]
        match [literal for literal in others if not isinstance(literal, ir.Condition)]:
            case [ir.Atom(table, args, False)] if (
                old.head in parts
                and declared[table].kind == "table"
                and [
                    literal.args
                    for literal in old.body
                    if isinstance(literal, ir.Atom) and literal not in others
                ]
                == [(WILD,)]
                and not (isinstance(old.args[0], ir.Aggregate) or is_volatile(old))
            ):
                body: tuple[ir.Literal, ...] = (source(table, args), *tests)
                rules.append(replace(old, head=log + MADE, args=(number, *old.args), body=body))
            case _ if (old.head.removeprefix(log), old.op) not in _REPLACED or (
                not old.head.startswith(log)
            ):
                rules.append(old)
    return new.program(rules)


_REPLACED = ((GIVING, "<+"), (KEPT_PARTS, "<+"), (PIECE, "<~"))


def collection_and_copies(program: ir.Program, name: str) -> set[str]:
    """Return a log's collection `name`, and the collections that are plain copies of it.

    For `part`, these are the collections that are copied into it.  For any other name, they are
    copied from it.
    """
    found = {name}
    for rule in program.rules:
        match rule.body:
            case (ir.Atom(read, args, False),) if rule.op == "<=" and args == rule.args:
                if name == (rule.head if name.endswith(PART) else read):
                    found |= {rule.head, read}
    return found


def copied_tables(program: ir.Program) -> set[str]:
    """Return the tables that a program of `send_snapshots_in_blocks` copies for its snapshots."""
    return {
        _table_of(collection.name)
        for collection in program.collections
        if f"{SOURCE} " in collection.name
    }


def snapshot_source_tables(program: ir.Program, log: str) -> dict[str, str]:
    """Map each input for copied rows (see `SOURCE`) of one log to the table of those rows."""
    names = (collection.name for collection in program.collections)
    return {name: _table_of(name) for name in names if name.startswith(log + SOURCE)}


def _table_of(source: str) -> str:
    return source.split(" ", 2)[2]


@dataclass
class _TableCopy:
    """A copy of a replica's tables at one moment.

    Each item of `unread` is the name of an input, and a row to insert into it.
    """

    name: str
    size: int
    """How many rows recipients are told to expect.  They install the snapshot after that many."""
    unread: Iterator[tuple[str, Row]]
    blocks: list[bytes] = field(default_factory=list)
    """The blocks read so far, in case a recipient asks again.  They are stored as bytes, so the
    garbage collector ignores them.
    """

    def block_rows(self, number: int) -> list[tuple[str, Row]]:
        """Return the rows of a block, or [] if the copy has no such block."""
        while len(self.blocks) <= number and (left := self.size - BLOCK * len(self.blocks)) > 0:
            # The last block asks for a row too many, to show that no row is left behind.
            rows = list(islice(self.unread, BLOCK if left > BLOCK else left + 1))
            invariant = "a snapshot has as many rows as it announces"
            require_invariant(len(rows) == min(left, BLOCK), invariant, f"the snapshot {self.name}")
            self.blocks.append(pickle.dumps(rows))
        return pickle.loads(self.blocks[number]) if 0 <= number < len(self.blocks) else []


@dataclass
class SnapshotProgress:
    """The progress of a replica that is receiving a snapshot."""

    giver: str
    done: int = 0
    total: int = 0
    unit: str = "bytes"

    def status(self) -> SnapshotStatus:
        """Return this progress as a part of the node's status."""
        return {"giver": self.giver, "done": self.done, "total": self.total, "unit": self.unit}


class SnapshotFileDriver(Protocol):
    """The driver of `file_snapshots.py`."""

    progress: SnapshotProgress | None

    def uses_file_transfer(self, rows: int) -> bool:
        """Return whether a snapshot travels as a file.

        If so, `Snapshots.copy_tables` is called soon.
        """

    def close_outdated_copy(self) -> None:
        """Close the file, because its snapshot is outdated."""

    def start_fetch_if_needed(self) -> None:
        """Begin to fetch a file, if the last tick waits for one."""


class Snapshots:
    """The snapshots of one node.  `stream` is a name that is unique to this start of the node."""

    def __init__(self, evaluator: Evaluator, stream: str) -> None:
        self._evaluator = evaluator
        self._name = stream
        self._made = 0
        names = [collection.name for collection in evaluator.program.collections]
        logs = [name.removesuffix(COPIED) for name in names if name.endswith(COPIED)]
        self._sources = {log: snapshot_source_tables(evaluator.program, log) for log in logs}
        self._copies: dict[str, _TableCopy] = {}
        self.files: SnapshotFileDriver | None = None
        self._taking = log_collections_named(evaluator.program, TAKING)
        self._was_taking = False
        giving = [log + name for log in self._sources for name in (COPYING, GIVING)]
        self.signals = giving + self._taking
        """The node need only call the methods while one of these collections has rows, and once
        more after they are empty again.
        """

    def has_stopped_receiving(self) -> bool:
        """Return whether the node has finished a snapshot since the last call, or given it up."""
        was_taking = self._was_taking
        self._was_taking = any(map(self._evaluator.count, self._taking))
        return was_taking and not self._was_taking

    def do_requested_work(self) -> bool:
        """Do the snapshot work that the last tick has requested.

        Return whether this has inserted rows, so that the node must tick.
        """
        count = self._evaluator.count
        inserted = False
        files = self.files
        if files is not None:
            files.start_fetch_if_needed()
        for log, sources in self._sources.items():
            if count(log + COPYING):
                if self.waits_for_copy(log):
                    if files is None or not files.uses_file_transfer(
                        sum(map(count, sources.values()))
                    ):
                        self.copy_tables(log)
                        inserted = True
            elif log in self._copies:
                if not count(log + GIVING):
                    del self._copies[log]
                    if files is not None:
                        files.close_outdated_copy()
                elif not count(log + SERVED):
                    for recipient, block in self._evaluator.contents(log + ASKED):
                        self._send_block(log, recipient, block)
                        inserted = True
                else:
                    inserted = True  # the next tick shows who still waits
        return inserted

    def waits_for_copy(self, log: str) -> bool:
        """Return whether a log applies nothing until `copy` is called."""
        count = self._evaluator.count
        return bool(count(log + COPYING) and not count(log + COPIED) and not count(log + BUSY))

    def offered_snapshot(self, log: str) -> tuple[int, int] | None:
        """Return the position and the slot of the snapshot that this replica gives."""
        rows: list[Any] = self._evaluator.contents(log + GIVING)
        return next((reached[:2] for _, reached, _ in rows), None)

    def status(self) -> SnapshotStatus | None:
        """Return the `SnapshotProgress` of the snapshot that this replica takes."""
        if self.files is not None and self.files.progress is not None:
            return self.files.progress.status()
        for name in self._taking:
            rows: list[Any] = self._evaluator.contents(name)
            for _, donor, _, total in rows:
                done = self._evaluator.count(name.removesuffix(TAKING) + "taken")
                return SnapshotProgress(donor, done, total, "rows").status()
        return None

    def copy_tables(self, log: str) -> None:
        """Copy the tables for a snapshot, and tell the next tick that the copy exists."""
        evaluator = self._evaluator
        sources = self._sources[log]
        tables = [*sources.values()]
        steps = evaluator.select([Selection(table) for table in tables], maxsize)
        rows = (
            (source, row)
            for source, found in zip(sources, steps, strict=True)
            for row in chain.from_iterable(found)
        )
        self._made += 1
        size = sum(map(evaluator.count, tables))
        self._copies[log] = _TableCopy(f"{self._name} {self._made}", size, rows)
        ((reached,),) = evaluator.contents(log + REACHES)
        evaluator.insert(log + COPIED, [(reached, size)])

    def _send_block(self, log: str, recipient: object, block: Any) -> None:
        copy = self._copies[log]
        insert = self._evaluator.insert
        insert(log + SERVED, [(recipient, copy.name, block)])
        for number, (source, row) in enumerate(copy.block_rows(block), block * BLOCK):
            insert(log + NUMBERS, [(block, number)])
            insert(source, [(number, *row)])
