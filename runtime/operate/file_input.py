"""Implements `--feed [WHO:]COLLECTION=FILE`, which inserts the rows of a file into an input.

WHO says which nodes get the rows:

- a node (`client-1`) gets all rows,
- the nodes of a role (`client`) get one row each, in turn,
- `client-*` means that every node of the role gets every row.

WHO can be left out if only one role has the input.  `--watch` names outputs the same way.
"""

import asyncio
import os
import sys
import threading
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import cycle, islice, starmap
from select import select as readable

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.pipe_collection_names import NEW_REJECTED_RECORDS
from bloomish.ir.text import row_text
from bloomish.lattices.values import Values
from bloomish.readers.text_decoding import STANDARD_INPUT, stream_lines
from bloomish.runtime.client.client import RemoteNode, RowsRejected
from bloomish.runtime.client.errors import without_late_rows
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.input.end_of_input import EndOfInput
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.file_input_outliers import InputOutlierFilter, Sorted
from bloomish.targets.roles_and_nodes import Roles, TargetRole

BATCH = 256
"""Rows per insert.  The rows of an insert share a tick."""
REPLAY_BUFFER = 4 * MIB
"""A larger file is not kept in memory.  It is read once to check it, and once to insert it."""
PAUSE = 0.2
"""For how many seconds the first lines of standard input wait for more lines, so that a header can
be detected.
"""

Inserts = dict[tuple[str, str], list[Row]]
"""Rows by the node and the input that get them."""


class BadOption(BloomishError):
    """A --feed or --watch does not fit the program."""


@dataclass(frozen=True)
class CollectionTarget:
    """The collection and the nodes that a --feed or --watch names."""

    collection: str
    nodes: tuple[str, ...]
    every_node: bool = False
    """Whether every node gets every row."""


@dataclass(frozen=True)
class Feed:
    """One --feed option."""

    source: str
    selection: CollectionTarget
    reader: RowReader
    rows: Iterable[Row] | None
    """The rows of a file, already checked; None for standard input."""

    @property
    def name(self) -> str:
        """What messages call the file input."""
        return STANDARD_INPUT if self.source == "-" else self.source


@dataclass(frozen=True)
class _InputFileRows:
    """The rows of a file, which is read anew each time."""

    path: str
    reader: RowReader

    def __iter__(self) -> Iterator[Row]:
        return (row for batch in self.reader.file_batches(self.path) for row in batch.rows)


def parse_collection_target(
    text: str, declared: Roles, kinds: Sequence[str], what: str
) -> CollectionTarget:
    """Parse `[WHO:]COLLECTION`.  Raise BadOption, with the possible choices, if it is wrong.

    The collection must be of one of `kinds`, which messages call `what`.
    """
    who, _, collection = text.rpartition(":")
    having = [
        role for role in declared.roles if _find_collection(role, collection, kinds) is not None
    ]
    if not having:
        choices = sorted(
            {
                f"{role.name}:{declaration.name}"
                for role in declared.roles
                for declaration in role.program.collections
                if declaration.kind in kinds
            }
        )
        listed = ", ".join(choices) or "none"
        raise BadOption(f"{text!r}: no {what} {collection!r}", fix=f"choose one of: {listed}")
    if not who:
        if len(having) > 1 and what == "input":
            choices = [f"{role.name}:{collection}" for role in having]
            raise BadOption(
                f"{text!r}: several roles have this input", fix=f"write {' or '.join(choices)}"
            )
        return CollectionTarget(collection, tuple(node for role in having for node in role.nodes))
    name, star, rest = who.partition("-*")
    if star and not rest:
        role = _find_role(text, name, declared, having)
        return CollectionTarget(collection, role.nodes, every_node=True)
    for role in declared.roles:
        if who in role.nodes and role in having:
            return CollectionTarget(collection, (who,))
    return CollectionTarget(collection, _find_role(text, who, declared, having).nodes)


def _find_role(text: str, name: str, declared: Roles, having: Sequence[TargetRole]) -> TargetRole:
    for role in having:
        if role.name == name:
            return role
    choices = ", ".join(
        [role.name for role in having] + [node for role in having for node in role.nodes]
    )
    known = any(role.name == name or name in role.nodes for role in declared.roles)
    wrong = "has no such collection" if known else "is not a role or node of this cluster"
    raise BadOption(f"{text!r}: {name} {wrong}", fix=f"choose one of: {choices}")


def _find_collection(
    role: TargetRole, collection: str, kinds: Sequence[str]
) -> ir.Collection | None:
    for candidate in role.program.collections:
        if candidate.name == collection and candidate.kind in kinds:
            return candidate
    return None


def parse_feed(
    text: str,
    declared: Roles,
    progress: Callable[[str], None] = lambda text: None,
    times: TimeParser | None = None,
    encoding: str | None = None,
) -> Feed:
    """Parse a --feed option, and read and check its file before anything is started."""
    left, equals, source = text.partition("=")
    if not equals or not left or not source:
        raise BadOption(f"{text!r} is not [NODE or ROLE:]COLLECTION=FILE")
    selection = parse_collection_target(left, declared, ("input",), "input")
    role = declared.role_of_node(selection.nodes[0])
    collection = _find_collection(role, selection.collection, ("input",))
    assert collection is not None
    values = Values(role.program.lattices, role.externals.lattices)
    name = STANDARD_INPUT if source == "-" else source
    reader = RowReader(
        name, collection.name, collection.columns, values, times=times, encoding=encoding
    )
    if source == "-":
        return Feed(source, selection, reader, None)
    rows = _InputFileRows(source, reader)
    buffer_size = 0 if source.lower().endswith(".gz") else REPLAY_BUFFER
    if (
        not os.path.isfile(source) or os.path.getsize(source) <= buffer_size
    ):  # a pipe is read only once
        return Feed(source, selection, reader, list(rows))
    for number, _ in enumerate(rows):
        if number % BATCH == 0:
            progress(f"{source}: {number:,} rows checked")
    return Feed(source, selection, reader, rows)


async def run_feed(
    option: Feed,
    nodes: dict[str, RemoteNode],
    report: Callable[[str], None],
    ends: EndOfInput,
    holds_back: Callable[[Row, Sequence[str]], bool],
    jumps: InputOutlierFilter,
) -> AsyncIterator[Sequence[Row]]:
    """Insert the rows of a file input.  Yield each batch when the nodes have it.

    Invalid lines of the standard input, and rows that a node rejects, are reported and skipped.
    `holds_back` sees each row with its nodes, and may take that row over.
    """
    selection = option.selection
    round_robin = cycle([selection.nodes] if selection.every_node else zip(selection.nodes))
    first = selection.nodes[0]

    async def share(decided: Sorted, is_held: Callable[[Row, Sequence[str]], bool]) -> None:
        passing, implausible = decided
        for row, why in implausible:
            reason = f"implausible: {option.name}: {why}"
            report(f"{reason}\n  {row_text(selection.collection, row)}")
            if NEW_REJECTED_RECORDS in nodes[first].collections:
                entry = 0, selection.collection, row, reason, "implausible"
                await nodes[first].insert(NEW_REJECTED_RECORDS, [(entry,)])
        shares: Inserts = {}
        for row, names in zip(passing, round_robin, strict=False):
            if not is_held(row, names):
                for name in names:
                    shares.setdefault((name, selection.collection), []).append(row)
        for (name, collection), rows in shares.items():
            ends.record_inserted_rows(name, collection, rows)
        await insert_rows(shares, nodes, report)

    async for batch in _read_batches(option, report):
        await share(jumps.filter_rows(batch), holds_back)
        yield batch
    await share(
        jumps.remaining_held_rows(), lambda row, names: False
    )  # these rows move no watermark


async def insert_rows(
    rows: Inserts, nodes: dict[str, RemoteNode], report: Callable[[str], None]
) -> None:
    """Insert rows at their nodes, and report those that a node rejects."""

    async def at(node: str, collection: str) -> None:
        for part in _split_into_frames(rows[node, collection]):
            try:
                await nodes[node].insert(collection, part)
            except RowsRejected as fault:
                if others := without_late_rows(fault):  # the end of the run counts the late ones
                    report(str(others))

    for outcome in await asyncio.gather(*starmap(at, rows), return_exceptions=True):
        if isinstance(outcome, BaseException):
            raise outcome


async def _read_batches(
    option: Feed, report: Callable[[str], None]
) -> AsyncIterator[Sequence[Row]]:
    if option.rows is None:
        async for batch in _StandardInput(option.reader, report):
            yield batch
        return
    rows = iter(option.rows)
    while batch := list(islice(rows, BATCH)):
        yield batch


def _split_into_frames(rows: Sequence[Row]) -> Iterator[Sequence[Row]]:
    """Split a batch of long rows, so that each part fits into a frame."""
    start = size = 0
    for end, row in enumerate(rows):
        length = len(repr(row))
        if size and size + length > MIB:
            yield rows[start:end]
            start = end
            size = 0
        size += length
    yield rows[start:]


class _StandardInput:
    """Rows from the standard input, in batches.

    A thread reads the lines, because reading blocks.  So a line that somebody types is
    inserted at once, while a long pipe is inserted in full batches.
    """

    AHEAD = 16 * BATCH
    """How many rows the thread may read ahead of the inserts."""

    def __init__(self, reader: RowReader, report: Callable[[str], None]) -> None:
        self._reader = reader
        self._report = report
        self._loop = asyncio.get_running_loop()
        self._rows: deque[Row] = deque()
        self._room = threading.Semaphore(self.AHEAD)
        self._changed = asyncio.Event()
        self._ended = False
        threading.Thread(target=self._read, daemon=True, name="standard input").start()

    def _read(self) -> None:
        # Python cannot exit while a thread waits in the buffer of `sys.stdin`.
        try:
            with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as stream:

                def idle() -> bool:
                    return not readable([stream], [], [], PAUSE)[0]

                text = stream_lines(
                    stream, STANDARD_INPUT, self._report_bad_line, idle, True, self._reader.encoding
                )
                for row in self._reader.rows(text, "", self._report_bad_line):
                    self._room.acquire()
                    self._rows.append(row)
                    if not self._changed.is_set():
                        self._call_in_loop(self._changed.set)
        except (BloomishError, OSError) as fault:
            self._report_bad_line(fault)
        finally:
            self._ended = True
            self._call_in_loop(self._changed.set)

    def _report_bad_line(self, fault: Exception) -> None:
        self._call_in_loop(self._report, str(fault))

    def _call_in_loop(self, function: Callable[..., object], *args: object) -> None:
        """Call a function in the thread of the event loop."""
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(function, *args)

    async def __aiter__(self) -> AsyncIterator[Sequence[Row]]:
        while True:
            self._changed.clear()
            ended = self._ended
            batch = [self._rows.popleft() for _ in range(min(len(self._rows), BATCH))]
            if batch:
                self._room.release(len(batch))
                yield batch
            elif ended:
                return
            else:
                await self._changed.wait()
