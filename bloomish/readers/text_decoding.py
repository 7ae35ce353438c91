"""Turns the bytes of a user's file into text.  Every reader of files starts here.

The text has no byte order mark, and its lines end in `\\n`.  The bytes may be UTF-8, UTF-16 or
UTF-32.  Windows-1252 is read with a note.  Anything else is refused, with the line and the fix.

CSV that a program has written is the exception: its quoted cells keep every character.  Such a file
is UTF-8, and its first line ends in a bare `\\n`.
"""

from __future__ import annotations

import codecs
import gzip
import io
import logging
import re
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from itertools import chain
from pathlib import Path
from typing import IO, cast

from bloomish.ir import limits
from bloomish.ir.errors import BloomishError

STANDARD_INPUT = "standard input"

_CHUNK = 2**16
_ENCODINGS = (
    (re.compile(rb"\xff\xfe\0\0|\0\0\xfe\xff"), "utf-32"),
    (re.compile(rb"\xff\xfe|\xfe\xff"), "utf-16"),
    (re.compile(rb"[^\0]\0[^\0]\0"), "utf-16-le"),
    (re.compile(rb"\0[^\0]\0[^\0]"), "utf-16-be"),
)
_NOT_TEXT = {
    b"PK\x03\x04": ("a workbook or a zip archive", "save the sheet as CSV, or unpack the archive"),
    b"\xd0\xcf\x11\xe0": ("an Excel workbook", "save the sheet as CSV"),
    b"\x1f\x8b": ("compressed with gzip", "unpack it with `gunzip`"),
    b"PAR1\x15": ("a Parquet file", "export it as CSV or JSON"),
    b"SQLite format 3\0": ("an SQLite database", "export it as text"),
}
_UNDECODED = re.compile("[\udc80-\udcff]")
_DECODED = re.compile("[^\0-\x7f\u0240-\u036f\u0700-\u07ff\udc80-\udcff]")
"""Characters that indicate real UTF-8. The rare characters that are left out can arise by chance,
as from `ß“` and `É»`."""
_OTHER_SCRIPT = re.compile(rb"[\xa1-\xff]{4}|(?:[\x81-\x9f][\x40-\xfc]){3}")
"""Western words have few non-ASCII letters in a row.  Cyrillic and Asian words consist only of such
letters."""
_SAVE = "save the file as UTF-8"
_NUL = "delete it, or save the file as UTF-8 text"

codecs.register_error("bloomish.mark", lambda fault: ("\udcff", getattr(fault, "end", 0)))


class BadText(BloomishError):
    """A file cannot be read, or is not text.  The message names the file."""


Report = Callable[[BloomishError], object]


def lowercase_suffix(path: str | Path) -> str:
    """Return the suffix of a file in lower case: `.sql` for `MODEL.SQL`."""
    return Path(path).suffix.lower()


def read_text(path: str | Path) -> str:
    """Return the text of a file, or raise BadText."""
    return _join_within_limit(file_lines(path), str(path))


def read_standard_input() -> str:
    """Return the text of the standard input, or raise BadText."""
    return _join_within_limit(input_lines(), STANDARD_INPUT)


def file_lines(path: str | Path, report: Report | None = None) -> Iterator[str]:
    """Yield the lines of a file, or raise BadText."""
    with _open_binary(path) as stream:
        yield from stream_lines(
            stream, str(path), report, is_table=lowercase_suffix(path) == ".csv"
        )


def _open_binary(path: str | Path) -> io.BufferedReader:
    try:
        return open(path, "rb")
    except (OSError, ValueError) as fault:  # ValueError: a NUL in the name
        raise BadText(f"{path}: {getattr(fault, 'strerror', fault)}") from None


@contextmanager
def open_maybe_gzipped(path: str) -> Iterator[IO[bytes]]:
    """Open a file that may be compressed with gzip.  Raise BadText."""
    with _open_binary(path) as stream:
        is_packed = stream.peek(2).startswith(b"\x1f\x8b")
        try:
            yield cast(IO[bytes], gzip.GzipFile(fileobj=stream)) if is_packed else stream
        except (gzip.BadGzipFile, EOFError, zlib.error) as fault:
            raise BadText(f"{path}: the file is damaged: {fault}", fix="copy it again") from None


def input_lines(report: Report | None = None) -> Iterator[str]:
    """Yield the lines of the standard input, or raise BadText."""
    stream = getattr(sys.stdin, "buffer", None)  # a notebook's input has none
    return stream_lines(stream or io.BytesIO(sys.stdin.read().encode()), STANDARD_INPUT, report)


def stream_lines(
    stream: IO[bytes],
    name: str,
    report: Report | None = None,
    idle: Callable[[], bool] = lambda: False,
    is_table: bool = False,
) -> Iterator[str]:
    """Yield each line of a stream as soon as it has arrived, or raise BadText.

    With `report`, call it for a line that cannot be decoded, and yield an empty line instead.
    Whenever all lines that have arrived have been yielded and the stream is `idle`, yield an empty
    text.
    """
    chunks = iter(partial(getattr(stream, "read1", stream.read), _CHUNK), b"")
    head = b""
    while len(head) < 4 and b"\n" not in head and (chunk := next(chunks, b"")):
        head += chunk
    for magic, (kind, fix) in _NOT_TEXT.items():
        if head.startswith(magic):
            raise BadText(f"{name}: this is not text: it is {kind}", fix=fix)
    encoding = next((known for start, known in _ENCODINGS if start.match(head)), "utf-8")
    legacy = _EncodingDetector(name, "" if encoding == "utf-8" else encoding.upper())
    verbatim = is_table and encoding == "utf-8" and bool(re.match(rb"[^\r\n]*\n", head))
    number = quotes = 0
    for batch in _decode_chunks(chain([head], chunks), encoding, name, idle, verbatim):
        if (
            (batch_text := "".join(batch)).isascii()
            and '"' not in batch_text
            and "\0" not in batch_text
        ):
            number += len(batch) if batch_text else 0
            yield from batch
            continue
        for line in batch:
            number = number + 1
            in_cell = quotes % 2
            quotes += line.count('"') if verbatim else 0
            try:
                if "\0" in line and (not verbatim or "\0" in "".join(line.split('"')[in_cell::2])):
                    raise BadText(f"{name}:{number}: this line has a NUL", fix=_NUL)
                text = line if line.isascii() else legacy.decode_line(line, number)
                # Files that were joined by `cat` keep their byte order marks.
                yield text if in_cell else text.lstrip("\ufeff")
            except BadText as fault:
                if report is None:
                    raise
                report(fault)
                yield "\n" * line.endswith("\n")


def _decode_chunks(
    chunks: Iterable[bytes], encoding: str, name: str, idle: Callable[[], bool], verbatim: bool
) -> Iterator[list[str]]:
    """Yield the lines of each chunk.  Bytes that the encoding forbids are lone surrogates there."""
    errors = "surrogateescape" if encoding == "utf-8" else "bloomish.mark"
    characters = codecs.getincrementaldecoder(encoding)(errors)
    decoder = io.IncrementalNewlineDecoder(characters, translate=not verbatim)
    begun = io.StringIO()
    number = 1
    for chunk in chain(chunks, [b""]):
        first, *others = decoder.decode(chunk, final=not chunk).split("\n")
        begun.write(first)
        if begun.tell() > limits.LINE:
            raise BadText(
                f"{name}:{number}: the line is longer than the limit of {limits.LINE:,} characters",
                fix="write one row or statement per line",
            )
        if others:
            yield [line + "\n" for line in (begun.getvalue(), *others[:-1])]
            number += len(others)
            begun = io.StringIO()
            begun.write(others[-1])
            if idle():
                yield [""]
    if last := begun.getvalue().removesuffix("\x1a"):  # DOS ends a file with Ctrl-Z
        yield [last]


class _EncodingDetector:
    """Decides between Unicode and Windows-1252 at the first line that is not ASCII."""

    def __init__(self, name: str, encoding: str) -> None:
        self._name = name
        self._encoding = encoding

    def decode_line(self, line: str, number: int) -> str:
        """Return a line as text, or raise BadText."""
        where = f"{self._name}:{number}"
        if not _UNDECODED.search(line):
            if self._encoding == "Windows-1252":
                raise BadText(f"{where}: this line is UTF-8, but earlier ones are not", fix=_SAVE)
            self._encoding = self._encoding or "UTF-8"
            return line
        if self._encoding in ("", "Windows-1252") and (western := _decode_windows_1252(line)):
            if not self._encoding:
                _log_warning(
                    f"NOTE: {where}: this is not UTF-8, so the file is read as Windows-1252"
                )
            self._encoding = "Windows-1252"
            return western
        known = self._encoding or "UTF-8"
        raise BadText(f"{where}: this line is not {known} text", fix=_SAVE)


def _decode_windows_1252(line: str) -> str:
    """Return a line decoded as Windows-1252, or "" if it does not look like that."""
    data = line.encode("utf-8", "surrogateescape")
    if _DECODED.search(line) or _OTHER_SCRIPT.search(data):
        return ""
    try:
        return data.decode("cp1252")
    except UnicodeDecodeError:
        return ""


@cache  # some files are read several times
def _log_warning(text: str) -> None:
    logging.getLogger("bloomish.text").warning("%s", text)


def _join_within_limit(all_lines: Iterable[str], name: str) -> str:
    text = io.StringIO()
    for line in all_lines:
        text.write(line)
        if text.tell() > limits.FILE:
            raise BadText(
                f"{name}: the file is longer than the limit of {limits.FILE:,} characters",
                fix="split it, or leave out its data",
            )
    return text.getvalue()
