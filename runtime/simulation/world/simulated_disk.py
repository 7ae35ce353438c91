"""A disk in memory that loses what was not synced."""

from collections.abc import Iterable
from typing import Any

from bloomish import ir
from bloomish.runtime.evaluate.changes import join_changes, unpack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.step.core import Writes

Tables = dict[str, dict[Row, None]]
"""The rows of each table that has ever had some."""


class SimulatedDisk:
    """The durable tables of a simulated node."""

    def __init__(self) -> None:
        self.is_new = True
        """Whether nothing was ever synced."""
        self._tables: Tables = {}
        self._written: Writes = []
        self._synced: Writes = []
        """Synced writes that are not yet applied to `_tables`.  Most runs never read them."""

    def write(self, writes: Writes) -> None:
        """Buffer changes.  A crash loses them unless `sync` is called first."""
        self._written += writes

    def sync(self) -> None:
        """Make all writes safe."""
        self.is_new = self.is_new and not self._written
        self._synced += self._written
        self._written = []

    def crash(self) -> None:
        """Discard the writes that were not synced."""
        self._written = []

    def tables(self) -> Tables:
        """Return the tables with only the synced writes."""
        synced, self._synced = self._synced, []
        for name, (removed, added) in unpack_changes(join_changes(*synced)):
            table = self._tables.setdefault(name, {})
            for row in removed:
                table.pop(row, None)
            table.update(dict.fromkeys(added))
        return self._tables

    def queue_sizes(self, table: str) -> list[tuple[str, int, int, int]]:
        """Return each receiver with the count of its rows, their bytes, and their last number."""
        receivers = sorted({str(row[0]) for row in self.tables().get(table, ())})
        queues = {receiver: self.queue_after(table, receiver, 0) for receiver in receivers}
        return [
            (receiver, len(queue), sum(len(rows) for _, rows in queue), queue[-1][0])
            for receiver, queue in queues.items()
        ]

    def queue_after(self, table: str, receiver: str, number: int) -> list[tuple[int, bytes]]:
        """Return the synced rows of a receiver that follow a number, in order."""
        rows: Iterable[Any] = self.tables().get(table, ())
        return sorted(row[1:] for row in rows if row[0] == receiver and row[1] > number)

    def stored_rows(self, program: ir.Program) -> dict[str, list[Row]]:
        """Return the stored rows that a node with this program loads at its start."""
        durable = (
            collection.name
            for collection in program.collections
            if collection.kind == "table" and collection.durable
        )
        empty: dict[str, list[Row]] = {name: [] for name in durable}
        return empty | {name: list(rows) for name, rows in self.tables().items()}
