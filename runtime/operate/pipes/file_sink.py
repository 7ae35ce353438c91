"""A sink that appends JSON lines to a file."""

import fcntl
import json
import logging
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, BinaryIO

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.operating_system import sync
from bloomish.output_files import replace_file
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.operate.overwrite_guard import file_prefix_test, require_replaceable
from bloomish.runtime.operate.pipes.file_source import bytes_before, short_hash
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Cursor,
    Results,
    Sink,
    Unreachable,
)
from bloomish.runtime.store.private_files import sync_folder

OWN = ("_node", "_identity", "_number")
"""The keys that the sink adds to each line."""
log = logging.getLogger("bloomish.sink")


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
                f"another sink writes to {self._path}", fix="stop it, or name another file"
            ) from None
        try:
            self._read_cursors()
        except BloomishError:
            self._file.close()
            raise
        sync(self._file.fileno())  # a killed sink may have left lines that are not on disk

    def _read_cursors(self) -> None:
        """Find the cursors after the last whole line, and cut what follows that line."""
        require_replaceable(self._cursor_file, "file of a sink", file_prefix_test(b'{"length": '))
        saved: dict[str, Any] = {"length": 0, "hash": short_hash(b""), "cursors": []}
        with suppress(FileNotFoundError):
            saved = json.loads(self._cursor_file.read_text())
        cursors = {fields[0]: Cursor(*fields) for fields in saved["cursors"]}
        if cursors and not self._file.seek(0, os.SEEK_END):
            self._begin_new_file(saved, cursors)
            return
        length = saved["length"]
        if short_hash(bytes_before(self._file, length)) != saved["hash"]:
            length = 0
            cursors.clear()
        self._length = _follow_lines(self._file, length, cursors)
        self._cursors = [*cursors.values()]
        self._file.seek(self._length)
        if line := self._file.readline():
            if line.endswith(b"\n") or not cursors:
                raise BloomishError(
                    f"{self._path} has a line that no sink has written, at byte {self._length:,}",
                    fix="name a new file, or remove that line",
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
                        if short_hash(bytes_before(rotated, saved["length"])) == saved["hash"]:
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
        sync(self._file.fileno())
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
            "hash": short_hash(bytes_before(self._file, self._length)),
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
        except ValueError, LookupError, TypeError, AttributeError:
            break
        cursors[node] = Cursor(node, identity, number, since)
        offset += len(line)
    return offset


_encode = json.JSONEncoder(ensure_ascii=False).encode
