"""What a source and a sink must do.  Their methods may block: one thread calls all of them."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError


class Unreachable(BloomishError):
    """The system behind a source or a sink fails for now.  It is closed, and opened again."""


class Refused(BloomishError):
    """A destination will never take one of the results of a write, and has stored none of them."""


class Incomplete(BloomishError):
    """A sink lacks results: its cursors do not fit, its table is gone, or a rule fails."""


class Record(NamedTuple):
    """One record with all that is known of it, as a decoder gets it."""

    key: Any
    """Bytes, or None.  With a schema registry, a key in Avro is already decoded."""
    value: Any
    """The same, or the line of a file.  The value of a tombstone is None."""
    headers: Mapping[str, bytes | None]
    time: datetime | None
    partition: Any
    offset: Any


class Replaced(BloomishError):
    """A newer sink has taken over the destination."""

    def __init__(self, destination: str) -> None:
        super().__init__(
            f"a newer sink writes to {destination}, so this one stops",
            fix="run only one sink for an output",
        )


class Chunk(NamedTuple):
    """The next records of one partition."""

    records: Sequence[Any]
    """Each is a row: a JSON text as `str` or `bytes`, a dict of the columns, or a tuple.

    It may also be a `Record` with such a value.
    """
    position: Any
    """Where the partition goes on after them: any value that JSON can hold."""
    lag: int = 0
    """How much is left to read after them.  0 says that the partition has nothing more for now."""
    partition: str = ""
    places: Sequence[object] = ()
    """Where each record is, for messages.  By default, the records are counted from 1."""
    header: str = ""
    """If this is given, the records are lines of CSV with this header.  Titles may precede it."""
    sample_number: str = "0.5"
    """A number with the decimal mark of these lines, or "" if no line has shown that mark."""


class Source(ABC):
    """Reads records from a system that can repeat them, from any position that it has named."""

    name = "source"
    """The node stores the positions under this name."""
    place_name = "record"
    lag_unit = "records"
    encoding = ""
    """The encoding of the records that are bytes, unless a decoder reads them.  "" is UTF-8."""
    skips_blanks = False
    """Whether an empty text is no record at all.  Otherwise it is an unreadable one."""
    needs_metadata = False
    """Whether a decoder or a change log reads more than the values, if it gets each `Record`."""
    may_become_idle = False
    """Whether a lag of 0 lets the watermark go on, so that it must not hide any record."""
    open_transactions: Sequence[str] = ()
    """The partitions that an open transaction has held back for some seconds, for `status`."""

    @abstractmethod
    def open(self, positions: Mapping[str, Any]) -> None:
        """Go on at the position of each partition.  One without a position begins at its start."""

    @abstractmethod
    def read(self) -> Sequence[Chunk]:
        """Return the next records, at most a few megabytes.  Wait at most a second for them.

        The first call after `open` returns a chunk for each partition, even if it is empty.
        """

    def close(self) -> None:  # noqa: B027
        """Release what `open` has taken."""


class Cursor(NamedTuple):
    """The last result of one node that a sink has stored."""

    node: str
    identity: str
    """Tells this result from one that a restored or another cluster has given the same number."""
    number: int
    since: str = ""
    """The `--from` with which the sink has begun to follow this cluster."""


class Results(NamedTuple):
    """Some results of one node, with their numbers."""

    node: str = ""
    identity: str = ""
    numbers: Sequence[int] = ()
    rows: Sequence[tuple[Any, ...]] = ()


class Sink(ABC):
    """Stores results in a system that can store its cursors in the same transaction."""

    @abstractmethod
    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        """Return the cursors of the last `write`, or none.  Each column has a `name`."""

    @abstractmethod
    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        """Add the results, and replace all cursors by these: both for good, or neither."""

    def close(self) -> None:  # noqa: B027
        """Release what `open` has taken."""
