"""Wraps standard output and standard error, so that users' text cannot control the terminal."""

import codecs
import io
import os
import sys
from typing import TextIO, cast

from bloomish.ir.control_characters import escape_control_characters


class _EscapingStream(io.TextIOWrapper):
    """Writes control characters, and characters that the terminal cannot show, as escapes."""

    def __init__(self, original: io.TextIOWrapper) -> None:
        ascii_only = codecs.lookup(original.encoding).name == "ascii"  # no locale is set
        super().__init__(
            original.buffer,
            "utf-8" if ascii_only else original.encoding,
            "backslashreplace",
            line_buffering=original.line_buffering,
            write_through=True,
        )
        self.original = original
        # click would bypass a stream whose encoding is ASCII, so `write` does the escaping instead.
        self._wants_ascii = ascii_only and bool(os.environ.get("PYTHONIOENCODING"))

    def write(self, text: str, /) -> int:
        shown = escape_control_characters(text)
        if self._wants_ascii:
            shown = shown.encode("ascii", "backslashreplace").decode()
        super().write(shown)
        return len(text)

    def close(self) -> None:
        """Leave the buffer open: it belongs to the original."""


def filter_streams() -> None:
    """Replace stdout and stderr by streams that print control characters as escapes."""
    for name in ("stdout", "stderr"):
        if type(stream := getattr(sys, name)) is io.TextIOWrapper:
            stream.reconfigure(errors="backslashreplace", write_through=True)
            setattr(sys, name, _EscapingStream(stream))


def write_data(text: str) -> None:
    """Print text that programs read.  A file or a pipe gets it unchanged, and as UTF-8."""
    stream = unfiltered_stream(sys.stdout)
    if stream.isatty() or not isinstance(stream, io.TextIOWrapper):
        sys.stdout.write(text)
    else:
        stream.buffer.write(text.encode(errors="backslashreplace"))


def unfiltered_stream(stream: TextIO) -> TextIO:
    """Return the stream without its filter, so that colours and cursor movements work.

    The caller must then pass users' text through `escape_control_characters`.
    """
    return cast(TextIO, getattr(stream, "original", stream))
