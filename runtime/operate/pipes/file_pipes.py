"""The source and the sink for files."""

from bloomish.runtime.operate.pipes.file_sink import FileSink
from bloomish.runtime.operate.pipes.file_source import FileSource

__all__ = ["FileSink", "FileSource"]
