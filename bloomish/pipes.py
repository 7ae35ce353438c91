"""The Python interface of sources and sinks, for `bloomish source` and `bloomish sink`."""

from bloomish.runtime.operate.pipes.interface import (
    Chunk,
    Cursor,
    Record,
    Refused,
    Results,
    Sink,
    Source,
    Unreachable,
)

__all__ = ["Chunk", "Cursor", "Record", "Refused", "Results", "Sink", "Source", "Unreachable"]
