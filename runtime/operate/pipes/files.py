"""A source that follows a growing file, and a sink that appends JSON lines to a file."""

from __future__ import annotations

import codecs
import fcntl
import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import Any, BinaryIO

from bloomish import ir
from bloomish.files import replace_file
from bloomish.ir.errors import BloomishError
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.input.row_text import format_of
from bloomish.runtime.input.stream_records import LONGEST
from bloomish.runtime.operate.pipes.interface import Chunk, Cursor, Results, Sink, Source
from bloomish.runtime.operate.replacing import begins_with, require_replaceable
from bloomish.runtime.store.disk import sync_folder

BLOCK, TAIL = 1 << 18, 1 << 10
"""How many bytes one read takes, and by how many bytes before its position a file is recognised."""
START = 0, 0, blake2b(digest_size=8).hexdigest()
UNSAVED = 1 << 22
"""After so many bytes of lines, the sink saves its cursors again."""
OWN = ("_node", "_identity", "_number")
"""The keys that the sink adds to each line."""


class FileSource(Source):
    """Reads a file of JSON lines, or a CSV file with a header, while another program appends to it.

    A position is a byte offset, a line number, and a hash of the bytes before the offset.  A last
    line without a line break may be half written.  It counts only if the file `is_whole`.
    """

    place_name, lag_unit, skips_blanks = "line", "bytes", True

    def __init__(self, path: str, is_whole: bool = False) -> None:
        if path.lower().endswith(".gz") or not os.path.isfile(path):
            raise BloomishError(
                f"{path} is not a plain file",
                cure="name a file of JSON lines or CSV, which may "
                "be empty. `bloomish run --feed` also reads pipes and gzip",
            )
        self.name, self._path, self._is_whole = os.path.basename(path), path, is_whole
        self._is_table, self._header = format_of(path) in ("csv", "tsv"), ""
        self._offset, self._line, self._hash = START

    def open(self, positions: Mapping[str, Any]) -> None:
        self._offset, self._line, self._hash = positions.get("") or START

    def read(self) -> Sequence[Chunk]:
        with open(self._path, "rb") as file:
            if _hash(_before(file, self._offset)) != self._hash:
                raise BloomishError(
                    f"{self._path} no longer begins with the {self._line:,} lines that were read",
                    cure="only append to the file. If it is a new file, give it another name, "
                    "and declare the old source idle",
                )
            lines, end = self._next_lines(file)
            is_first, self._offset, self._hash = not self._line, end, _hash(_before(file, end))
            lag = os.fstat(file.fileno()).st_size - end if lines else 0
            if self._is_table and end and not self._header:
                file.seek(0)
                self._header = file.readline(LONGEST).decode("utf-8-sig", "replace").strip("\r\n")
        if "\r" in self._header:  # all rows would count as a part of the header
            raise BloomishError(
                f"the lines of {self._path} end in a carriage return alone",
                cure="save the file with the line breaks of Unix or Windows",
            )
        self._line += len(lines)
        if is_first and self._is_table:
            del lines[:1]
        places = range(self._line - len(lines) + 1, self._line + 1)
        return [Chunk(lines, (end, self._line, self._hash), lag, "", places, self._header)]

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
            data, end = data.removesuffix(b"\n"), file.tell()
        else:
            data = data[: data.rindex(b"\n")]
            end = self._offset + len(data) + 1
        data = data if self._offset else data.removeprefix(codecs.BOM_UTF8)
        try:
            return [*data.decode().split("\n")], end
        except UnicodeDecodeError:
            return [*data.split(b"\n")], end


def _before(file: BinaryIO, offset: int) -> bytes:
    """Return the last bytes before an offset, and leave the file at that offset."""
    start = file.seek(max(0, offset - TAIL))
    return file.read(offset - start)


def _hash(data: bytes) -> str:
    return blake2b(data, digest_size=8).hexdigest()


def json_objects(columns: Sequence[ir.Column], results: Results) -> list[dict[str, Any]]:
    """Return each result as the JSON object that a sink writes."""
    names = [one.name for one in columns]
    rows: Any = results.rows
    if not {one.type for one in columns} <= {ir.Plain("int"), ir.Plain("str"), ir.Plain("bool")}:
        rows = (map(json_value, row, (one.type for one in columns)) for row in rows)
    return [dict(zip(names, row, strict=True)) for row in rows]


class FileSink(Sink):
    """Appends each result to a file, as a line of JSON that has the result's cursor, too.

    So whichever lines have reached the disk, they say where to go on.  A second file has all
    cursors as of some length of the first one.  It spares a start from reading all lines, and has
    the cursors that have moved without a line.
    """

    def __init__(self, path: str) -> None:
        self._path, self._cursor_file = Path(path), Path(f"{path}.cursors")
        self._next_saving = 0

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        self._columns, self._file = columns, self._path.open("a+b")
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self._file.close()
            raise BloomishError(
                f"another sink writes to {self._path}", cure="stop it, or name another file"
            ) from None
        try:
            cursors = self._stored_cursors()
        except BloomishError:
            self._file.close()
            raise
        os.fsync(self._file.fileno())  # a killed sink may have left lines that are not on disk
        return cursors

    def _stored_cursors(self) -> list[Cursor]:
        """Return the cursors after the last whole line, and cut what follows that line."""
        require_replaceable(self._cursor_file, "file of a sink", begins_with(b'{"length": '))
        length, cursors = 0, dict[str, Cursor]()
        with suppress(FileNotFoundError):
            saved = json.loads(self._cursor_file.read_text())
            if _hash(_before(self._file, saved["length"])) == saved["hash"]:
                length, cursors = saved["length"], {x[0]: Cursor(*x) for x in saved["cursors"]}
        since = next((one.since for one in cursors.values()), "")
        self._file.seek(length)
        for line in self._file:
            is_torn = not line.endswith(b"\n")
            if is_torn and cursors:
                self._file.truncate(length)
                break
            try:
                node, identity, number = map(json.loads(b"" if is_torn else line).__getitem__, OWN)
            except (ValueError, LookupError, TypeError, AttributeError):
                raise BloomishError(
                    f"{self._path} has a line that no sink has written, at byte {length:,}",
                    cure="name a new file, or remove that line",
                ) from None
            cursors[node], length = Cursor(node, identity, number, since), length + len(line)
        return [*cursors.values()]

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        objects = json_objects(self._columns, results)
        own = json.dumps({"_node": results.node, "_identity": results.identity})[1:-1]
        lines = (
            f'{text[:-1]}, {own}, "_number": {number}}}\n'
            for text, number in zip(map(_encode, objects), results.numbers, strict=True)
        )
        self._file.write("".join(lines).encode())
        self._file.flush()
        os.fsync(self._file.fileno())
        length = self._file.seek(0, os.SEEK_END)
        is_in_a_line = any(
            (one.node, one.number) == (results.node, number)
            for one in cursors
            for number in results.numbers[-1:]
        )
        if not is_in_a_line or length >= self._next_saving:
            saved = {"length": length, "hash": _hash(_before(self._file, length))}
            replace_file(self._cursor_file, json.dumps(saved | {"cursors": cursors}).encode())
            sync_folder(self._cursor_file.parent)
            self._next_saving = length + UNSAVED

    def close(self) -> None:
        self._file.close()


_encode = json.JSONEncoder(ensure_ascii=False).encode
