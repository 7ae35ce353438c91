"""A source that follows a growing file, and a sink that appends JSON lines to a file."""

from __future__ import annotations

import codecs
import fcntl
import json
import logging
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
from bloomish.runtime.input.row_reader import format_of
from bloomish.runtime.input.stream_records import LONGEST
from bloomish.runtime.operate.overwrite_guard import file_prefix_test, require_replaceable
from bloomish.runtime.operate.pipes.interface import (
    Chunk,
    Cursor,
    Results,
    Sink,
    Source,
    Unreachable,
)
from bloomish.runtime.store.disk_files import sync_folder

BLOCK = 1 << 18
"""How many bytes one read takes."""
TAIL = 1 << 10
"""A file is recognised by this many bytes before its position."""
START = 0, 0, blake2b(digest_size=8).hexdigest()
OWN = ("_node", "_identity", "_number")
"""The keys that the sink adds to each line."""
log = logging.getLogger("bloomish.sink")


class FileSource(Source):
    """Reads a file of JSON lines, or a CSV file with a header, while another program appends to it.

    A position is a byte offset, a line number, and a hash of the bytes before the offset.  A last
    line without a line break may be half written.  It counts only if the file `is_whole`.
    """

    place_name = "line"
    lag_unit = "bytes"
    skips_blanks = True

    def __init__(self, path: str, is_whole: bool = False) -> None:
        if path.lower().endswith(".gz") or not os.path.isfile(path):
            raise BloomishError(
                f"{path} is not a plain file",
                cure="name a file of JSON lines or CSV, which may "
                "be empty. `bloomish run --feed` also reads pipes and gzip",
            )
        self.name = os.path.basename(path)
        self._path = path
        self._is_whole = is_whole
        self._is_table = format_of(path) in ("csv", "tsv")
        self._header = ""
        self._offset, self._line, self._hash = START

    def open(self, positions: Mapping[str, Any]) -> None:
        self._offset, self._line, self._hash = positions.get("") or START

    def read(self) -> Sequence[Chunk]:
        with open(self._path, "rb") as file:
            if _hash(_bytes_before(file, self._offset)) != self._hash:
                raise BloomishError(
                    f"{self._path} no longer begins with the {self._line:,} lines that were read",
                    cure="only append to the file. If it is a new file, give it another name, "
                    "and declare the old source idle",
                )
            lines, end = self._next_lines(file)
            is_first, self._offset, self._hash = (
                not self._line,
                end,
                _hash(_bytes_before(file, end)),
            )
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
            data = data.removesuffix(b"\n")
            end = file.tell()
        else:
            data = data[: data.rindex(b"\n")]
            end = self._offset + len(data) + 1
        data = data if self._offset else data.removeprefix(codecs.BOM_UTF8)
        try:
            return [*data.decode().split("\n")], end
        except UnicodeDecodeError:
            return [*data.split(b"\n")], end


def _bytes_before(file: BinaryIO, offset: int) -> bytes:
    """Return the last bytes before an offset, and leave the file at that offset."""
    start = file.seek(max(0, offset - TAIL))
    return file.read(offset - start)


def _hash(data: bytes) -> str:
    return blake2b(data, digest_size=8).hexdigest()


def json_objects(columns: Sequence[ir.Column], results: Results) -> list[dict[str, Any]]:
    """Return each result as the JSON object that a sink writes."""
    names = [column.name for column in columns]
    rows: Any = results.rows
    if not {column.type for column in columns} <= {
        ir.Plain("int"),
        ir.Plain("str"),
        ir.Plain("bool"),
    }:
        rows = (map(json_value, row, (column.type for column in columns)) for row in rows)
    return [dict(zip(names, row, strict=True)) for row in rows]


def has_name(file: os.stat_result, path: str | Path) -> bool:
    """Return whether a path still leads to a file."""
    try:
        return os.path.samestat(file, os.stat(path))
    except FileNotFoundError:
        return False


class FileSink(Sink):
    """Appends each result to a file, as a line of JSON that has the result's cursor, too.

    So whichever lines have reached the disk, they say where to go on.  A second file has all
    cursors as of some length of the first one.  It spares a start from reading all lines, and has
    the cursors that have moved without a line.  It is saved before the nodes drop any result.  So
    if the first file was rotated, the second one says where the new file begins.
    """

    def __init__(self, path: str) -> None:
        self._path = Path(path)
        self._cursor_file = Path(f"{path}.cursors")

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        self._columns = columns
        self.was_missing = not self._path.exists()
        self._open_file()
        return self._cursors

    def _open_file(self) -> None:
        self._file = self._path.open("a+b")
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self._file.close()
            raise BloomishError(
                f"another sink writes to {self._path}", cure="stop it, or name another file"
            ) from None
        try:
            self._read_cursors()
        except BloomishError:
            self._file.close()
            raise
        os.fsync(self._file.fileno())  # a killed sink may have left lines that are not on disk

    def _read_cursors(self) -> None:
        """Find the cursors after the last whole line, and cut what follows that line."""
        require_replaceable(self._cursor_file, "file of a sink", file_prefix_test(b'{"length": '))
        saved: dict[str, Any] = {"length": 0, "hash": _hash(b""), "cursors": []}
        with suppress(FileNotFoundError):
            saved = json.loads(self._cursor_file.read_text())
        cursors = {fields[0]: Cursor(*fields) for fields in saved["cursors"]}
        if cursors and not self._file.seek(0, os.SEEK_END):
            self._begin_new_file(saved, cursors)
            return
        length = saved["length"]
        if _hash(_bytes_before(self._file, length)) != saved["hash"]:
            length = 0
            cursors.clear()
        self._length = _follow_lines(self._file, length, cursors)
        self._cursors = [*cursors.values()]
        self._file.seek(self._length)
        if line := self._file.readline():
            if line.endswith(b"\n") or not cursors:
                raise BloomishError(
                    f"{self._path} has a line that no sink has written, at byte {self._length:,}",
                    cure="name a new file, or remove that line",
                )
            self._file.truncate(self._length)

    def _begin_new_file(self, saved: Mapping[str, Any], cursors: dict[str, Cursor]) -> None:
        """Go on in an empty file.  A killed sink may have left more lines than it has `saved`."""
        for path in self._path.parent.iterdir():
            if not path.name.startswith(self._path.stem):
                continue
            with suppress(OSError):
                if path.stat().st_ino == saved.get("inode") and path.is_file():
                    with path.open("rb") as rotated:
                        if _hash(_bytes_before(rotated, saved["length"])) == saved["hash"]:
                            _follow_lines(rotated, saved["length"], cursors)
        if saved["length"]:
            log.warning(
                "NOTE: %s was rotated or removed, so it lacks the earlier results", self._path
            )
        self._length = 0
        self._save([*cursors.values()])

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        objects = json_objects(self._columns, results)
        own = json.dumps({"_node": results.node, "_identity": results.identity})[1:-1]
        lines = (
            f'{text[:-1]}, {own}, "_number": {number}}}\n'
            for text, number in zip(map(_encode, objects), results.numbers, strict=True)
        )
        data = "".join(lines).encode()
        self._follow_rotation()
        self._file.write(data)
        self._file.flush()
        written = os.fstat(self._file.fileno())
        if not written.st_nlink or written.st_size != self._length + len(data):
            raise Unreachable(f"{self._path} was removed or changed during a write")
        os.fsync(self._file.fileno())
        self._length = written.st_size
        self._save(cursors)

    def _follow_rotation(self) -> None:
        """Open the path again if its file was moved, removed, cut or extended."""
        file = os.fstat(self._file.fileno())
        if has_name(file, self._path) and file.st_size == self._length:
            return
        before = {*self._cursors}
        self._file.close()
        self._open_file()
        if {*self._cursors} != before:
            raise Unreachable(f"{self._path} no longer ends with the last result of this sink")

    def _save(self, cursors: Sequence[Cursor]) -> None:
        saved = {
            "length": self._length,
            "hash": _hash(_bytes_before(self._file, self._length)),
            "inode": os.fstat(self._file.fileno()).st_ino,
            "cursors": cursors,
        }
        replace_file(self._cursor_file, json.dumps(saved).encode())
        sync_folder(self._cursor_file.parent)
        self._cursors = [*cursors]

    def close(self) -> None:
        self._file.close()


def _follow_lines(file: BinaryIO, offset: int, cursors: dict[str, Cursor]) -> int:
    """Move the cursors by the whole lines of a sink from an offset on.  Return where these end."""
    since = next((cursor.since for cursor in cursors.values()), "")
    file.seek(offset)
    for line in file:
        if not line.endswith(b"\n"):
            break
        try:
            node, identity, number = map(json.loads(line).__getitem__, OWN)
        except (ValueError, LookupError, TypeError, AttributeError):
            break
        cursors[node] = Cursor(node, identity, number, since)
        offset += len(line)
    return offset


_encode = json.JSONEncoder(ensure_ascii=False).encode
