"""Loads files into the tables of a service.

All files are read and checked first, and their rows wait in a temporary file.  Then the rows go
through the log in *steps*, each of which takes effect whole or not at all.  A row that is there
already changes nothing, so a load may be repeated.

An invariant may refuse a step although later rows would satisfy it.  Then the rows are regrouped,
so that rows that need each other share a step.  If it is not known which rows need each other, all
later rows are added to the step.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, compress
from operator import itemgetter
from typing import Any, NamedTuple, cast

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.service_structure import Written
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.programs.serving.partitions.keys import group_of, require_group
from bloomish.readers.text_decoding import open_maybe_gzipped
from bloomish.runtime.client.request_lifecycle import QUESTION_MAXIMUM
from bloomish.runtime.client.service.call_results import Refused
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.plain_lines import Packing
from bloomish.runtime.input.postgresql_reader import read_dump_batches
from bloomish.runtime.input.row_reader import RowBatch, RowReader, format_of
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.framing import pack, unpack_message, unpack_value
from bloomish.runtime.operate.edits.edit_sender import (
    SHOWN,
    Editor,
    PackedChange,
    audit_note,
    split_by_size,
)
from bloomish.runtime.operate.edits.refusal_blame import (
    grouping_columns,
    suspect_row_patterns,
    tables_that_may_resolve,
)
from bloomish.runtime.operate.edits.spilled_rows import SpilledRows, find_duplicates

STEP = 1 << 19
"""About how many bytes a step has.  The calls of the service wait while a step is applied."""
PROGRESS = 10_000
"""The reader reports its progress after this many rows."""

Progress = Callable[[str], None]


class LoadRefused(BloomishError):
    """A key or an invariant forbids some rows; the text names their lines."""


@dataclass
class LoadFile:
    """The rows of a file, and the line of each."""

    table: str
    path: str
    rows: SpilledRows
    groups: array[int] = field(default_factory=lambda: array("H"))
    """The group of each row, if the service has groups."""
    keys: array[int] = field(default_factory=lambda: array("q"))
    """The hash of each row's key."""
    lines: array[int] = field(default_factory=lambda: array("q"))

    def place(self, number: int) -> str:
        """Return a row's location in the file.  A JSON array's rows all get its first line."""
        line = self.lines[number]
        first = bisect_left(self.lines, line)
        end = bisect_right(self.lines, line)
        return f"{self.path}:{line}" + f": item {number - first + 1}" * (end - first > 1)


class _RowChunk(NamedTuple):
    """Some rows of a file, by their numbers."""

    file: LoadFile
    numbers: Sequence[int]
    size: int
    joins: bool = False
    """Whether this piece must be loaded in the same step as the piece before it."""

    @property
    def change(self) -> PackedChange:
        return PackedChange(self.file.table, (), self.file.rows.packed_rows(self.numbers))


@dataclass(frozen=True)
class ReadOptions:
    """How to read the files of a load."""

    times: TimeParser = field(default_factory=TimeParser)
    are_dumps: bool = False
    has_header: bool | None = None
    """Whether each dump begins with a header.  None: only if it has exactly the column names."""
    encoding: str | None = None

    def read_batches(self, reader: RowReader, path: str) -> Iterator[RowBatch]:
        """Yield the rows of a file."""
        if not self.are_dumps:
            yield from reader.file_batches(path)
            return
        with open_maybe_gzipped(path) as stream:
            yield from read_dump_batches(reader, stream, format_of(path) == "csv", self.has_header)


def _restore_sets(reader: RowReader, row: Row) -> Row:
    """Return an unpacked row with its sets restored."""
    cells = zip(reader.columns, reader.conform, row, strict=True)
    return tuple(
        cell if isinstance(column.type, ir.Plain) and not column.type.of else conform(cell)
        for column, conform, cell in cells
    )


def read_files(
    editor: Editor,
    paths: Sequence[tuple[str, str]],
    progress: Progress,
    reading: ReadOptions,
    groups: int = 0,
) -> list[LoadFile]:
    """Read a file for each table.  Return them in an order in which they can be loaded."""
    service = editor.service
    values = editor.source.values()
    files = list[LoadFile]()
    partition = service.service.partition if groups else None
    for table, path in [(editor.resolve_table_name(table), path) for table, path in paths]:
        columns = service.collections[table].columns
        key = itemgetter(0 if (size := service.key_size(table)) == 1 else slice(size))
        place = service.partition_place(table)
        packing = Packing(pack, unpack_value, wanted={*range(size), place})
        reader = RowReader(
            path,
            table,
            columns,
            values,
            for_table=True,
            times=reading.times,
            packing=packing,
            encoding=reading.encoding,
        )
        files.append(file := LoadFile(table, path, SpilledRows(partial(_restore_sets, reader))))
        for numbers, rows, packed in reading.read_batches(reader, path):
            _require_sizes(reader, numbers, packed[1] if packed else [*map(len, map(pack, rows))])
            if packed is None:
                file.rows.extend(rows)
            else:
                file.rows.extend_packed(*packed)
            file.keys.extend(map(hash, map(key, rows)))
            file.lines.extend(numbers)
            if partition is not None:
                file.groups.extend(group_of(partition, row, place) for row in rows)
            if partition is not None and place is not None:
                _require_groups(reader, partition, numbers, [row[place] for row in rows])
            if len(file.rows) % PROGRESS < len(rows):
                progress(f"{file.path}: {len(file.rows):,} rows read")
    for table in dict.fromkeys(loaded_file.table for loaded_file in files):
        _check_duplicate_keys(
            service, [loaded_file for loaded_file in files if loaded_file.table == table]
        )
    order = _tables_in_order(service)
    return sorted(files, key=lambda loaded_file: order.index(loaded_file.table))


def _require_sizes(reader: RowReader, lines: Sequence[int], sizes: Sequence[int]) -> None:
    """Raise BloomishError for a line whose row fits into no command."""
    if (size := max(sizes, default=0)) > QUESTION_MAXIMUM:
        what = f"the row has {size:,} bytes, and a service takes at most {QUESTION_MAXIMUM:,}"
        fault = Message(what, "keep long data in a file or a database, and store its name")
        raise reader.bad_row_error(lines[sizes.index(size)], fault)


def _require_groups(
    reader: RowReader, partition: ir.Partition, lines: Sequence[int], keys: Sequence[object]
) -> None:
    """Raise BloomishError for the first line whose key must name a group, and names none."""
    for line, key in zip(lines, keys, strict=True) if partition.place == "prefix" else ():
        try:
            require_group(partition, key)
        except ValueError as fault:
            raise reader.bad_row_error(line, fault) from None


def _check_duplicate_keys(service: Written, files: Sequence[LoadFile]) -> None:
    """Raise BloomishError if the files of a table have different rows with one key."""
    table = files[0].table
    size = service.key_size(files[0].table)
    doubtful = find_duplicates([file.keys for file in files])
    first: dict[object, tuple[LoadFile, int, Row]] = {}
    if not doubtful:
        return
    for file in files:
        for number, key in enumerate(file.keys):
            if key not in doubtful:
                continue
            row = file.rows[number]
            other, at, earlier = first.setdefault(order_key(row[:size]), (file, number, row))
            if earlier != row:
                raise BloomishError(
                    f"{file.place(number)}: {row_text(table, row)} has the same key as the row in "
                    f"{other.place(at)}",
                    fix="keep one of the two",
                )


def _tables_in_order(service: Written) -> list[str]:
    """Return the tables in load order: each comes after the tables whose rows it may need."""
    needs: dict[str, list[str]] = {table: [] for table in service.tables}
    for invariant in service.invariants:
        curing = tables_that_may_resolve(service, invariant)
        for table in service.base_tables(invariant) - curing:
            needs[table] += sorted(curing)
    return [
        table
        for component in strongly_connected_components(service.tables, needs)
        for table in component
    ]


class BulkLoad:
    """The files of one `bloomish load`, and how many of their rows the service has received."""

    def __init__(self, files: Sequence[LoadFile], skips: bool, progress: Progress) -> None:
        self._files = files
        self._skips = skips
        self._progress = progress
        self.total = sum(len(file.rows) for file in files)
        self.loaded = self.skipped = 0
        self._grouped: list[str] = []
        """The invariants for which the rows were regrouped.  The last one decides the present order
        of the rows.
        """

    @property
    def target_groups(self) -> set[int]:
        """The groups that get rows, if the service has groups."""
        return {group for file in self._files for group in file.groups}

    async def load_into(self, editor: Editor, group: int | None = None) -> None:
        """Load the rows into one log.  With a `group`, load only the rows of that group."""
        left: list[_RowChunk] = []
        for file in self._files:
            numbers: Sequence[int] = range(len(file.rows))
            if group is not None:
                numbers = array("q", compress(numbers, map(group.__eq__, file.groups)))
            if self._skips:
                numbers = await self._rows_with_new_keys(editor, file, numbers)
            sizes = file.rows.row_sizes(numbers)
            left += (
                _RowChunk(file, numbers[piece], size) for piece, size in split_by_size(sizes, STEP)
            )
        self._grouped.clear()
        while left:
            if refusal := (await editor.node.status()).get("memory_refusal"):
                raise LoadRefused(refusal)
            del left[: await self._load_step(editor, left)]

    async def _rows_with_new_keys(
        self, editor: Editor, file: LoadFile, numbers: Sequence[int]
    ) -> array[int]:
        """Return the numbers of the rows whose keys the table lacks."""
        size = editor.service.key_size(file.table)
        await editor.catch_up()
        taken = {pack(row[:size]) for row in await editor.node.contents(file.table)}
        new = array(
            "q", (number for number in numbers if pack(file.rows[number][:size]) not in taken)
        )
        self.skipped += len(numbers) - len(new)
        return new

    async def _load_step(self, editor: Editor, left: list[_RowChunk]) -> int:
        """Load the first pieces of `left` as one step, and return how many they were.

        If an invariant requires another grouping of the rows, regroup `left` instead, and return 0.
        """
        end = 1
        size = left[0].size
        while end < len(left) and ((size := size + left[end].size) <= STEP or left[end].joins):
            end += 1
        while True:
            step = left[:end]
            self._progress(f"{self.loaded:,} of {self.total:,} rows loaded")
            try:
                await editor.write_packed(
                    [piece.change for piece in step], audit_note(_step_summary(step))
                )
            except Refused as refusal:
                curing = tables_that_may_resolve(editor.service, refusal.reason)
                helping = [at for at, piece in enumerate(left) if piece.file.table in curing]
                if max(helping, default=0) < end or self._grouped[-1:] == [refusal.reason]:
                    raise LoadRefused(_explain_refusal(editor, step, refusal)) from None
                columns = grouping_columns(editor.service, refusal.reason)
                if columns and refusal.reason not in self._grouped:
                    self._grouped.append(refusal.reason)
                    left[:] = _regroup_rows(left, columns)
                    return 0
                end = helping[-1] + 1
            else:
                self.loaded += sum(len(piece.numbers) for piece in step)
                return end


def _regroup_rows(
    left: Sequence[_RowChunk], columns: Mapping[str, Sequence[int]]
) -> list[_RowChunk]:
    """Split the rows into new pieces, so that rows which agree in `columns` share a step."""
    groups: dict[object, list[tuple[LoadFile, int]]] = {}
    for left_piece in left:
        if left_piece.file.table not in columns:
            continue
        file, numbers, *_ = left_piece
        for number in numbers:
            key = order_key(tuple(map(file.rows[number].__getitem__, columns[file.table])))
            groups.setdefault(key, []).append((file, number))
    all_groups = [*groups.values()]
    found: list[_RowChunk] = []
    sizes = (
        sum(size for file, number in numbered_rows for size in file.rows.row_sizes([number]))
        for numbered_rows in all_groups
    )
    for piece, size in split_by_size(sizes, STEP):
        by_file: dict[int, _RowChunk] = {}
        for file, number in chain.from_iterable(all_groups[piece]):
            if id(file) not in by_file:
                by_file[id(file)] = _RowChunk(file, [], 0 if by_file else size, bool(by_file))
            cast(list[int], by_file[id(file)].numbers).append(number)
        found += by_file.values()
    last = max(at for at, piece in enumerate(left) if piece.file.table in columns)
    before = [piece for piece in left[:last] if piece.file.table not in columns]
    return [*before, *found, *left[last + 1 :]]


def _step_summary(step: Sequence[_RowChunk]) -> str:
    counts: dict[tuple[str, str], int] = {}
    for file, numbers, *_ in step:
        counts[file.table, file.path] = counts.get((file.table, file.path), 0) + len(numbers)
    loaded = (
        f"{pluralize(count, 'row')} from {path} into {table}"
        for (table, path), count in counts.items()
    )
    return f"loaded {', '.join(loaded)}"


def _wire_form(value: object) -> Any:
    """Return a value as a node would send it, with tuples for its sets."""
    return unpack_message(pack([0, value]))[1]


def _explain_refusal(editor: Editor, step: Sequence[_RowChunk], refusal: Refused) -> str:
    """Return why a step was refused, with the lines of the rows that the refusal is about."""
    service = editor.service
    reason = refusal.reason
    wanted: dict[tuple[str, tuple[int, ...]], dict[object, Any]] = {}
    if reason in service.collections:
        for evidence in refusal.rows:
            for table, pattern in suspect_row_patterns(service, reason, evidence):
                if pattern:
                    cells = _wire_form(tuple(pattern.values()))
                    wanted.setdefault((table, tuple(pattern)), {}).setdefault(cells, evidence)
    found = [
        (order, number, evidence)
        for order, (file, numbers, *_) in enumerate(step)
        for (table, places), patterns in wanted.items()
        if table == file.table
        for number, row in zip(
            numbers, map(unpack_value, file.rows.packed_rows(numbers)), strict=True
        )
        if (evidence := patterns.get(tuple(row[place] for place in places))) is not None
    ]
    if not found:
        first, numbers, *_ = step[0]
        last, others, *_ = step[-1]
        span = f"from {first.place(numbers[0])} to {last.place(others[-1])}"
        return f"the rows {span} are refused: {editor.explain_refusal(refusal)}"
    found.sort(key=itemgetter(0, 1))
    *_, evidence = found[0]
    places = [
        *dict.fromkeys(
            step[at].file.place(number) for at, number, value in found if value == evidence
        )
    ]
    said = [f"{places[0]}: {editor.explain_refusal(Refused(reason, [evidence]))}"]
    if others_ := places[1:]:
        more = f" and {len(others_) - SHOWN:,} more" * (len(others_) > SHOWN)
        said.append(f"  it may also be about {', '.join(others_[:SHOWN])}{more}")
    if len(refusal.rows) > 1:
        said.append("  later rows are refused for the same reason")
    fix = "correct the row, or the stored one with `bloomish exec`; then run the command again"
    if reason in service.tables:
        fix = "correct the row, or keep the stored ones with `--skip-existing`"
    return "\n".join([*said, f"  help: {fix}"])
