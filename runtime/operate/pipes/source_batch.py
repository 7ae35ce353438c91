"""What one commit of a node gets from a source: rows, their places, and rejected records."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import chain
from operator import itemgetter
from typing import Any, NamedTuple

from msgpack import Packer

from bloomish.ir.pipe_collection_names import UNKNOWN_KEY
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.source_positions import TimeSpan
from bloomish.runtime.network.framing import pack


class PackedBatchRows(NamedTuple):
    """Rows that the engine has read: their bytes in MessagePack, their number and least time."""

    data: bytes
    rows: int
    least: int
    span: TimeSpan


class RejectedRecord(NamedTuple):
    """A record that is rejected.  A client gets it as a `RejectedRow`."""

    input: str
    row: Row
    reason: str
    kind: str
    partition: str
    place: int | str


@dataclass
class InputRows:
    """The rows of a batch for one input."""

    rows: list[Row] = field(default_factory=list)
    spans: list[TimeSpan] = field(default_factory=list)
    """Where the `rows` were read."""
    packed: list[PackedBatchRows] = field(default_factory=list)
    """Further rows."""

    @property
    def size(self) -> int:
        """The number of all rows."""
        return len(self.rows) + sum(batch.rows for batch in self.packed)

    def earliest_time(self, time: int) -> Any:
        """Return the least value that a row has in its time column, or None."""
        times = chain(map(itemgetter(time), self.rows), (batch.least for batch in self.packed))
        return min(times, default=None)

    def all_rows(self) -> bytes:
        """Return all rows as an array in MessagePack."""
        header = Packer().pack_array_header
        others = pack(self.rows).removeprefix(header(len(self.rows)))
        return b"".join([header(self.size), others, *(batch.data for batch in self.packed)])

    def all_spans(self) -> bytes:
        """Return where `all_rows` were read, as an array in MessagePack."""
        spans = [*self.spans, *(packed.span for packed in self.packed)]
        return pack([*map(tuple, spans)])


@dataclass
class SourceBatch:
    """What one commit of a node gets from a source."""

    inputs: defaultdict[str, InputRows] = field(default_factory=lambda: defaultdict(InputRows))
    rejected: list[RejectedRecord] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    """How many records were late, implausible, unreadable and repeated."""
    firsts: dict[tuple[str, str], RejectedRecord] = field(default_factory=dict)
    """The first record of each of these kinds and each partition."""
    unreadable_keys: list[tuple[str, Row, int]] = field(default_factory=list)
    """The input, the key and the sequence number of each change that no rule gets."""
    notes: dict[tuple[str, str], str] = field(default_factory=dict)
    """For each input and subject: why a change that applies may leave a wrong row."""

    def add_unknown_key(self, input: str) -> None:
        """Note that no rule gets some change of an input, and that its key is unknown."""
        if (entry := (input, UNKNOWN_KEY, 0)) not in self.unreadable_keys:
            self.unreadable_keys.insert(0, entry)  # where the next search finds it at once

    @property
    def size(self) -> int:
        """The number of all rows."""
        return sum(rows.size for rows in self.inputs.values())
