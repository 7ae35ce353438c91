"""Keeps digests of some tables up to date, at a cost proportional to the writes.

A table's digest is the sum of its rows' digests, as in a store.  So the removed and added rows of
each commit are enough to update it.  A *scan* reads all rows.  The first scan gives the initial
sum.  Later scans run slowly, and correct the sum if memory has changed without a write.

All work waits in a queue and happens in short steps, so that the node can work between them.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from sys import maxsize

from bloomish.runtime.evaluate.changes import LongValues, has_layers, join_changes, packed_size
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.store.changes_to_sql import ChangeTranslator
from bloomish.runtime.store.net_changes import NetChanges
from bloomish.runtime.store.sql_tables import DIGESTS, StoredTable, stored_table

Digests = Mapping[str, str]
"""The digest of each table."""

STEP_BYTES = 1 << 16
"""How many bytes of changes one step reads."""
SCAN_BYTES = 1 << 18
"""How many bytes of rows one step of a scan reads."""
SLOW_STEPS = 2
"""How many steps a later scan takes in each call of `advance_background_scan`."""
HELD = 10_000
"""How many changes of a table with a large set may wait for the next reading."""


class TableDigests:
    """The digests of some tables of one evaluator."""

    def __init__(self, evaluator: Evaluator, tables: Sequence[str], has_disk: bool) -> None:
        self._evaluator = evaluator
        declared = {collection.name: collection for collection in evaluator.program.collections}
        self._tables = {name: stored_table(declared[name], name, None) for name in tables}
        self._translator = ChangeTranslator(self._tables)
        self.follows_writes = has_disk and all(declared[name].durable for name in tables)
        """Whether commits report all changes.  Otherwise each reading needs a scan."""
        self._commits: list[dict[str, bytes]] = []
        """The changes that are not in the queue yet."""
        self._held = defaultdict[str, list[bytes]](list)
        """The changes of tables with a large set.  The digest of a row reads the whole set, so only
        their net effect is added, and as late as possible."""
        self._queue: deque[Iterator[None]] = deque()
        self._written = Counter[str]()
        """For each table: the amount that changes have added to its digest since the start."""
        self._base: dict[str, int] | None = None
        """The digests that the last scan found, minus the value that `_written` had at that time.
        """
        self._slow_scan: Iterator[None] | None = None

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Record the changes of a commit, to add them to the digests later."""
        if self.follows_writes and (names := packed.keys() & self._tables):
            held = {name for name in names if name in self._held or has_layers(packed[name])}
            for name in held:
                self._held[name].append(packed[name])
            self._commits.append({name: packed[name] for name in names - held})

    def enqueue_changes(self, hold: int = HELD) -> None:
        """Put the changes so far into the queue, except for `hold` of a table with a large set."""
        for name in [name for name, changes in self._held.items() if len(changes) > hold]:
            self._queue.append(self._add_net_effect(name, self._held.pop(name)))
        commits, self._commits = self._commits, []
        if any(commits):
            self._queue.append(self._add_commits(commits))

    def read(self, take: Callable[[Digests], None], scan: bool) -> None:
        """Queue a step that calls `take` with the digests as they are now.

        With `scan`, also begin a scan.

        The last tick must not have changed the tables.  A commit includes the rows of `<+` at once,
        but a scan sees them only after the next tick.
        """
        self.enqueue_changes(hold=0)
        is_needed = self._base is None or not self.follows_writes
        if is_needed or (scan and self._slow_scan is None):
            copies = self._evaluator.select([*map(Selection, self._tables)], maxsize)
            self._queue.append(self._begin_scan(copies, is_needed))
        self._queue.append(self._deliver_digests(take))

    def step(self) -> bool:
        """Do a little of the work in the queue.  Return whether more is left."""
        if self._queue and not [*islice(self._queue[0], 1)]:
            self._queue.popleft()
        return bool(self._queue)

    def advance_background_scan(self) -> bool:
        """Take a few steps of the background scan.  Return whether they have finished it."""
        if self._slow_scan is None or len([*islice(self._slow_scan, SLOW_STEPS)]) == SLOW_STEPS:
            return False
        self._slow_scan = None
        return True

    def _add_commits(self, commits: Sequence[Mapping[str, bytes]]) -> Iterator[None]:
        for batch in _chunk_commits(commits):
            self._written.update(self._translator.digest_deltas(batch))
            yield

    def _add_net_effect(self, name: str, changes: Sequence[bytes]) -> Iterator[None]:
        long = LongValues()
        net = NetChanges(self._tables, long.find_by_serial)
        for packed in changes:
            net.add(long.consume_definitions(join_changes({name: packed}, known=long)))
            yield
        for part in net:
            self._written[name] += part.digest
            yield

    def _begin_scan(self, copies: Sequence[Iterator[list[Row]]], at_once: bool) -> Iterator[None]:
        scan = self._scan(copies, self._written.copy())
        if at_once:
            yield from scan
        else:
            self._slow_scan = scan

    def _scan(self, copies: Sequence[Iterator[list[Row]]], written: Counter[str]) -> Iterator[None]:
        base = {name: -written[name] for name in self._tables}
        for (name, table), steps in zip(self._tables.items(), copies, strict=True):
            for digest in self._incremental_digests(table, steps):
                base[name] += digest
                yield
        self._base = base

    def _incremental_digests(self, table: StoredTable, steps: Iterator[list[Row]]) -> Iterator[int]:
        """Yield the digest of a few rows at a time.  The engine makes no Python rows for that."""
        if (pack := getattr(steps, "packed", None)) is None:
            return (table.digest(table.to_sql(rows)) for rows in steps if rows)
        parts = ({table.name: rows} for rows in iter(partial(pack, SCAN_BYTES), b""))
        return (self._translator.digest_deltas([part])[table.name] for part in parts)

    def _deliver_digests(self, take: Callable[[Digests], None]) -> Iterator[None]:
        assert self._base is not None, "the first scan comes earlier in the queue"
        sums = {name: (base + self._written[name]) % DIGESTS for name, base in self._base.items()}
        take({name: f"{total:016x}" for name, total in sums.items()})
        yield


def _chunk_commits(
    commits: Sequence[Mapping[str, bytes]],
) -> Iterator[Sequence[Mapping[str, bytes]]]:
    start = size = 0
    for end, commit in enumerate(commits, start=1):
        size += packed_size(commit)
        if size >= STEP_BYTES or end == len(commits):
            yield commits[start:end]
            start = end
            size = 0
