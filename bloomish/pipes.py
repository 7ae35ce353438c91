"""The Python interface of sources and sinks, for `bloomish source` and `bloomish sink`."""

from bloomish.runtime.operate.pipes.source_sink_interface import (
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
