"""Tells apart two logs that have reached the same slot with other entries.

If all data folders are put back, a log goes back, and then fills its slots anew.  No stored name
can show that, because the name comes back with the folders.  The entries show it: each command has
its sender's number and clock reading, so two histories share no command after they have forked.

So a checksum of the last entries stands for all entries.  It is computed only when a backup asks,
and costs a call nothing.  An idle log has deleted its entries.  Its time then stands for them,
because that is the greatest clock reading in them.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple
from zlib import crc32

import msgpack

DEPTH = 3
"""How many entries a history has checksums of."""


class LogHistory(NamedTuple):
    """What is known about the entries before some slot."""

    checksums: Sequence[int] = ()
    """The `batch_checksum` of the last entries, the newest first."""
    time: float = 0.0
    """The log's time after these entries, or 0 if that is unknown."""

    @property
    def is_known(self) -> bool:
        """Whether this history can be told from any other."""
        return any(self.checksums) or bool(self.time)

    def matches(self, other: LogHistory) -> bool | None:
        """Return whether two histories of one slot are the same, or None if nothing shows it."""
        pairs = [*zip(self.checksums, other.checksums, strict=False)]
        if any(map(any, pairs)):
            return all(mine == theirs for mine, theirs in pairs)
        return self.time == other.time if self.time and other.time else None

    def merged_with(self, other: LogHistory) -> LogHistory:
        """Return all that is known from two descriptions of the same history."""
        return LogHistory(max(self.checksums, other.checksums, key=len), self.time or other.time)


def batch_checksum(batch: Any) -> int:
    """Return a checksum of the senders, numbers and clocks of a batch; 0 if it has no commands."""
    size, rounds = batch
    if not size:
        return 0
    heads = [(*sent, *command[:-1]) for _, commands in rounds for *sent, command in commands]
    return crc32(msgpack.packb(heads)) or 1
