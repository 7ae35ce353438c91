"""A source that follows a growing file."""

import codecs
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from hashlib import blake2b
from typing import Any, BinaryIO

from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.readers.text_decoding import UTF_8, refuse_other_mark
from bloomish.runtime.input.record_parsing import LONGEST
from bloomish.runtime.input.record_splitting import Line
from bloomish.runtime.input.row_reader import first_lines, format_of
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Chunk,
    Source,
)

BLOCK = 1 << 18
"""How many bytes one read takes."""
TAIL = 1 << 10
"""A file is recognised by this many bytes before its position."""
START = 0, 0, blake2b(digest_size=8).hexdigest()
USUAL = UTF_8, "0.5"
"""The encoding and the sample number of a position that names none."""


class FileSource(Source):
    """Reads a file of JSON lines, or a CSV file with a header, while another program appends to it.

    A position is a byte offset, a line number, and a hash of the bytes before the offset.  The
    encoding and a sample number follow, unless they are those of `USUAL`.  A last line without a
    line break may be half written.  It counts only if the file `is_whole`.
    """

    place_name = "line"
    lag_unit = "bytes"
    skips_blanks = True

    def __init__(self, path: str, is_whole: bool = False) -> None:
        if path.lower().endswith(".gz") or not os.path.isfile(path):
            raise BloomishError(
                f"{path} is not a plain file",
                fix="name a file of JSON lines or CSV, which may "
                "be empty. `bloomish run --feed` also reads pipes and gzip",
            )
        self.name = os.path.basename(path)
        self._path = path
        self._is_whole = is_whole
        self._is_table = format_of(path) in ("csv", "tsv")
        self.header_line: Callable[[Sequence[Line]], int] = lambda head: head[0][0]
        """Returns the number of the header among the first lines.  That needs the columns."""
        self.find_sample_number: Callable[[str, Sequence[Any]], str] = lambda header, lines: ""
        """Returns the cell that shows the decimal mark of some lines below a header, or ""."""
        self.has_decoder = False
        """Whether a decoder takes the lines that are no text."""
        self._is_utf_8_proved = False
        self._sample_number = "" if self._is_table else USUAL[1]
        self._header = ""
        """All lines up to the header."""
        self._unfinished = 0
        """How many bytes the last read has left, because no line break follows them."""
        self._offset, self._line, self._hash = START

    def open(self, positions: Mapping[str, Any]) -> None:
        self._offset, self._line, self._hash, *notation = positions.get("") or START
        if self._offset:
            stored, self._sample_number = notation or USUAL
            if self.encoding not in ("", stored) and not self._begins_with_ascii(self._offset):
                raise BloomishError(
                    f"the first lines of {self._path} were read as {stored}, not {self.encoding}",
                    fix="leave out `--encoding`, or read the file anew under another `--name`",
                )
            self.encoding = self.encoding or ("" if stored == UTF_8 else stored)
        if "\n".encode(self.encoding or UTF_8) != b"\n":
            raise BloomishError(
                f"a source cannot find the lines of a growing file in {self.encoding}",
                fix="save the file as UTF-8, or read it once with `bloomish run --feed`",
            )

    def read(self) -> Sequence[Chunk]:
        with open(self._path, "rb") as file:
            if short_hash(bytes_before(file, self._offset)) != self._hash:
                raise BloomishError(
                    f"{self._path} no longer begins with the {self._line:,} lines that were read",
                    fix="only append to the file: undo your edit, and append the corrected line. "
                    "If it is a new file, give it another name, and declare the old source idle",
                )
            lines, end = self._next_lines(file)
            self._hash = short_hash(bytes_before(file, end))
            self._offset = end
            rest = os.fstat(file.fileno()).st_size - end
            lag, self._unfinished = (rest, 0) if lines else (0, rest)
            if self._is_table and end and not self._header:
                self._header = self._read_header(file)
        above = self._header.count("\n") + 1 - self._line if self._header else 0
        self._line += len(lines)
        del lines[: max(above, 0)]
        places = range(self._line - len(lines) + 1, self._line + 1)
        if self._header and not self._sample_number:
            self._sample_number = self.find_sample_number(self._header, lines)
        notation = self.encoding or UTF_8, self._sample_number
        position = (end, self._line, self._hash, *(() if notation == USUAL else notation))
        return [Chunk(lines, position, lag, "", places, self._header, self._sample_number)]

    def _read_header(self, file: BinaryIO) -> str:
        """Return all lines up to the header, or "" if the file has only blank lines so far."""
        head, _ = first_lines(self._lines_from_start(file))
        if not head:
            return ""
        if "\0" in head[0][1]:
            raise self._utf_16_error()
        if "\r" in head[0][1].rstrip("\r\n"):  # all rows would count as a part of the header
            raise BloomishError(
                f"the lines of {self._path} end in a carriage return alone",
                fix="save the file with the line breaks of Unix or Windows",
            )
        lines = dict(head)
        numbers = range(1, self.header_line(head) + 1)
        return "\n".join(lines.get(number, "").rstrip("\r\n") for number in numbers)

    def _utf_16_error(self) -> BloomishError:
        return BloomishError(
            f"{self._path} is not in UTF-8, and a source cannot read UTF-16",
            fix="save it as UTF-8, or read it once with `--feed` and `--encoding utf-16`",
        )

    def _lines_from_start(self, file: BinaryIO) -> Iterator[str]:
        file.seek(0)
        while file.tell() < self._offset and (line := file.readline(LONGEST)):
            yield line.decode(self.encoding or UTF_8, "replace").removeprefix("\ufeff")

    def unread_note(self) -> str:
        """Return what the last read has left of the file, or ""."""
        if not self._unfinished:
            return ""
        return Message(
            f"{self._path}:{self._line + 1}: {pluralize(self._unfinished, 'byte')} not read, "
            "because no line feed ends this line",
            "if the line is complete, end it with a line break of Unix or Windows, or add `--end`",
        )

    def _next_lines(self, file: BinaryIO) -> tuple[list[Any], int]:
        """Return the next complete lines, and the offset behind them."""
        data = file.read(BLOCK)
        if b"\n" not in data:  # of an endless line, only so much is kept that it is unreadable
            data += file.readline(LONGEST)
            rest = data
            while rest and not rest.endswith(b"\n"):
                rest = file.readline(LONGEST)
            if not data or not (rest or self._is_whole):
                return [], self._offset
            data = data.removesuffix(b"\n")
            end = file.tell()
        else:
            data = data[: data.rindex(b"\n")]
            end = self._offset + len(data) + 1
        if not self._offset:
            refuse_other_mark(data, self.encoding or UTF_8, self._path)
            if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
                raise self._utf_16_error()
            data = data.removeprefix(codecs.BOM_UTF8)
        try:
            return [*data.decode(self.encoding or UTF_8).split("\n")], end
        except UnicodeDecodeError as fault:
            self._refuse_another_encoding(data[: fault.start])
            return [*data.split(b"\n")], end

    def _refuse_another_encoding(self, before: bytes) -> None:
        """Raise BloomishError for bytes that are not UTF-8, unless only their line is damaged.

        That is so if the encoding is named, or if earlier characters have shown that it is UTF-8.
        """
        if self.encoding or self.has_decoder or self._is_utf_8_proved:
            return
        if self._begins_with_ascii(self._offset + len(before)):
            line = self._line + before.count(b"\n") + 1
            raise BloomishError(
                f"{self._path}:{line}: this line is not in UTF-8, so the source stops before it",
                fix="save the file as UTF-8, or name its encoding: `--encoding cp1252` for the CSV "
                "of a Western Excel. To reject all such lines, add `--encoding utf-8`",
            )
        self._is_utf_8_proved = True

    def _begins_with_ascii(self, size: int) -> bool:
        """Return whether so many bytes mean the same in each encoding that a source can read."""
        with open(self._path, "rb") as file:
            return all(file.read(min(BLOCK, left)).isascii() for left in range(size, 0, -BLOCK))


def bytes_before(file: BinaryIO, offset: int) -> bytes:
    """Return the last bytes before an offset, and leave the file at that offset."""
    start = file.seek(max(0, offset - TAIL))
    return file.read(offset - start)


def short_hash(data: bytes) -> str:
    return blake2b(data, digest_size=8).hexdigest()
