"""Decides which of several logs a key belongs to. The answer is the same in every process."""

from zlib import crc32

from bloomish import Any, function


@function
def shard_of(key: Any, shards: int) -> int:
    """Return a number from 0 to `shards` - 1, computed from a checksum of the key."""
    return crc32(repr(key).encode()) % shards
