"""How far a source has read each of its partitions.  The source's node stores this."""

from collections.abc import Sequence
from typing import Any, NamedTuple

MOVED_ON = "another reader has moved the position, so this one goes on from there"
PASSED = "the watermark has passed some of these rows"
"""The two refusals after which a source asks for its position and the watermark again."""


class PartitionProgress(NamedTuple):
    """The state of one file, or of one partition of a topic.  Stores have it as a tuple."""

    name: str
    position: str = "null"
    """Where the source goes on, as JSON."""
    records: int = 0
    """How many records it has read.  A decoded record counts once for each of its rows."""
    newest: Any = None
    """The greatest time of the rows that have passed."""
    mark: Any = None
    """A later row with a smaller time is late."""
    held: tuple[Any, ...] = ()
    """The rows whose times jump ahead: see `timestamp_outliers.py`."""
    has_ended: bool = False
    late: int = 0
    implausible: int = 0
    unreadable: int = 0
    other_inputs: tuple[str, ...] = ()
    """The inputs that it feeds beside the one in the name of its source."""
    last_change: tuple[Any, ...] = ()
    """For a change log: see `LastChange` in `change_events.py`."""
    tombstones: tuple[Any, ...] = ()
    """The deletes whose times are estimated.  They wait for the time of the next row."""
    estimated_time: Any = None
    """The last time with which a change has passed that is not its own, but an estimate or the
    watermark."""

    def as_stored(self) -> tuple[Any, ...]:
        """Return the state as a tuple, without the last fields if they are unused."""
        return tuple(self) if self.other_inputs or self.last_change else self[:-4]

    @property
    def unopposed_times(self) -> list[Any]:
        """The times of the held rows that no later row has stayed behind."""
        return [time for time, _, behind in self.held if not behind]


class TimeSpan(NamedTuple):
    """Where some rows of a batch were read, in the order of these rows."""

    partition: str
    place_name: str
    rows: int
    places: int | Sequence[int | str]
    """The place of each row.  Consecutive numbers are given by the first one."""

    def all_places(self) -> Sequence[int | str]:
        """Return the place of each row."""
        if isinstance(self.places, int):
            return range(self.places, self.places + self.rows)
        return self.places


def source_name(input: str, name: str) -> str:
    """Return the name under which a node knows a source of one of its inputs."""
    return f"{input}:{name}"


def partition_name(source: str, partition: str) -> str:
    """Return the name of a partition in `status` and in messages."""
    return f"{source}/{partition}" if partition else source
