"""Turns the bytes of a user's file into text.  Every reader of files starts here.

The text has no byte order mark, and its lines end in `\\n`.  The bytes are UTF-8, unless the
caller names another encoding.  Other bytes are refused, with the line and the fix.

CSV that a program has written is the exception: its quoted cells keep every character.  Such a file
is UTF-8, and its first line ends in a bare `\\n`.
"""

import codecs
import gzip
import io
import re
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from typing import IO, cast

from bloomish.ir import limits
from bloomish.ir.errors import BloomishError

STANDARD_INPUT = "standard input"
UTF_8 = "utf-8"
NAME_THE_ENCODING = (
    "save the file as UTF-8, or name its encoding: `--encoding cp1252` for the CSV of a Western "
    "Excel, `--encoding utf-16` for its Unicode text. That option holds for all files of a "
    "command, so give the files in other encodings a command of their own"
)

_CHUNK = 2**16
_NOT_TEXT = {
    b"PK\x03\x04": ("a workbook or a zip archive", "save the sheet as CSV, or unpack the archive"),
    b"\xd0\xcf\x11\xe0": ("an Excel workbook", "save the sheet as CSV"),
    b"\x1f\x8b": ("compressed with gzip", "unpack it with `gunzip`"),
    b"PAR1\x15": ("a Parquet file", "export it as CSV or JSON"),
    b"SQLite format 3\0": ("an SQLite database", "export it as text"),
}
_UNDECODED = "\udcff"
"""Stands for bytes that the encoding forbids."""

codecs.register_error("bloomish.mark", lambda fault: (_UNDECODED, getattr(fault, "end", 0)))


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


def refuse_other_mark(head: bytes, encoding: str, name: str) -> None:
    """Raise BadText if a file begins with the mark of UTF-8, and another encoding is named."""
    if head.startswith(codecs.BOM_UTF8) and encoding != UTF_8:
        raise BadText(
            f"{name}: its byte order mark says that it is UTF-8, not {encoding}",
            fix="read this file without `--encoding`",
        )


def stream_lines(
    stream: IO[bytes],
    name: str,
    report: Report | None = None,
    idle: Callable[[], bool] = lambda: False,
    is_table: bool = False,
    encoding: str | None = None,
) -> Iterator[str]:
    """Yield each line of a stream as soon as it has arrived, or raise BadText.

    With `report`, call it for a line that cannot be decoded, and yield an empty line instead.
    Whenever all lines that have arrived have been yielded and the stream is `idle`, yield an empty
    text.  A command without the option `--encoding` gives no `encoding`.
    """
    chunks = iter(partial(getattr(stream, "read1", stream.read), _CHUNK), b"")
    head = b""
    while len(head) < 4 and b"\n" not in head and (chunk := next(chunks, b"")):
        head += chunk
    for magic, (kind, fix) in _NOT_TEXT.items():
        if head.startswith(magic):
            raise BadText(f"{name}: this is not text: it is {kind}", fix=fix)
    fix = NAME_THE_ENCODING if encoding else "save the file as UTF-8"
    encoding = encoding or UTF_8
    refuse_other_mark(head, encoding, name)
    verbatim = is_table and encoding == UTF_8 and bool(re.match(rb"[^\r\n]*\n", head))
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
                if _UNDECODED in line:
                    raise BadText(f"{name}:{number}: this line is not {encoding.upper()}", fix=fix)
                if "\0" in line and (not verbatim or "\0" in "".join(line.split('"')[in_cell::2])):
                    raise BadText(
                        f"{name}:{number}: this line has a NUL", fix=f"delete it, or {fix}"
                    )
                # Files that were joined by `cat` keep their byte order marks.
                yield line if in_cell else line.lstrip("\ufeff")
            except BadText as fault:
                if report is None:
                    raise
                report(fault)
                yield "\n" * line.endswith("\n")


def _decode_chunks(
    chunks: Iterable[bytes], encoding: str, name: str, idle: Callable[[], bool], verbatim: bool
) -> Iterator[list[str]]:
    """Yield the lines of each chunk."""
    characters = codecs.getincrementaldecoder(encoding)("bloomish.mark")
    decoder = io.IncrementalNewlineDecoder(characters, translate=not verbatim)
    begun = io.StringIO()
    number = 1
    for chunk in chain(chunks, [b""]):
        try:
            first, *others = decoder.decode(chunk, final=not chunk).split("\n")
        except UnicodeError as fault:  # such as UTF-16 without its byte order mark
            fix = f"name the byte order, too: `--encoding {encoding}-le` or `{encoding}-be`"
            raise BadText(f"{name}: {fault}", fix=fix) from None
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
