"""Keeps `bloomish data import` from giving a replica a disk that is not its own.

The rows of a replica include its votes, the name of its disk and the numbers of its commands.  If
it imported another replica's rows, or its own outdated rows, it could vote twice, and the log would
mistake its commands for repetitions.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.service import SERVING
from bloomish.programs.log.interface import DISK, OWN_TO_A_DISK, RESERVED
from bloomish.runtime.input.records import json_records
from bloomish.runtime.node.replica.membership import membership_inputs
from bloomish.runtime.node.replica.sessions import senders
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.transfer import export_rows
from bloomish.runtime.store.upgrade import saved_program


def signed(lines: Iterable[str], store: Path) -> Iterator[str]:
    """Yield the lines of an export, and add the replica's name to the line of its disk."""
    program = saved_program(store)
    disks = membership_inputs(program, DISK) if program is not None else ()
    starts = tuple(json.dumps({"table": name})[:-1] for name in disks)
    for line in lines:
        is_disk = line.startswith(starts)
        yield json.dumps({**json.loads(line), "node": store.stem}) if is_disk else line


class Reread:
    """Lines that can be read several times, although they come only once and may be many.

    They wait in a file without a name, in `folder` if that exists.
    """

    def __init__(self, lines: Iterable[str], folder: Path) -> None:
        self._unread = iter(lines)
        self._folder = folder if folder.is_dir() else None
        self._file: IO[str] | None = None

    def __iter__(self) -> Iterator[str]:
        try:
            if self._file is None:
                self._file = TemporaryFile("w+", dir=self._folder)  # noqa: SIM115
                self._file.writelines(f"{json.dumps(line)}\n" for line in self._unread)
            self._file.seek(0)
            yield from map(json.loads, self._file)
        except OSError as fault:
            raise BloomishError(
                f"the rows cannot be kept in a temporary file: {fault}\n"
                "  help: make room for them in the folder of the store"
            ) from None

    def close(self) -> None:
        """Delete the file."""
        if self._file is not None:
            with suppress(OSError):
                self._file.close()


def require_own_rows(
    lines: Iterable[str], store: Path, program: ir.Program, allow_empty: bool
) -> None:
    """Raise BloomishError if the lines of an import belong to another replica, or are cut short."""
    tables = membership_inputs(program, *OWN_TO_A_DISK)
    if not tables:
        return
    tables += tuple(sender + RESERVED for sender in senders(program))
    theirs = _lines_of(tables, lines)
    is_own = all(line["node"] == store.stem for line in theirs if "node" in line)
    is_cut, counts = False, Counter[str]()
    try:
        ours = _lines_of(tables, _counted(export_rows(store, TABLES), counts))
        is_own &= _rows(ours) == _rows(theirs)
        # The user may delete rows of their own tables, so look at the last one of a protocol.
        last = [one for one in counts if one in tables or one.startswith(f"{SERVING}.")][-1:]
        is_cut = bool(ours) and any(len(_lines_of([one], lines)) < counts[one] for one in last)
    except (BloomishError, StoreError):  # there is no store to compare with
        is_own &= any("node" in line for line in theirs)
    if theirs and not is_own:
        raise BloomishError(
            f"these are not the latest rows of {store.stem}, so it would forget its votes\n"
            "  help: to make a new cluster from them, run "
            "`bloomish restore FILE --cluster cluster.toml --data DIR`"
        )
    if is_cut and not allow_empty:
        raise BloomishError(
            f"these lines lack rows of the log that {store.stem} has, so they are only a part of "
            "an export\n  help: export again.  To replace the whole store by these rows, add "
            "`--allow-empty`"
        )


def _counted(export: Iterable[str], counts: Counter[str]) -> Iterator[str]:
    """Yield the lines of an export, and count those of each table."""
    for line in export:
        counts[json.loads(line)["table"]] += 1
        yield line


def _lines_of(tables: Sequence[str], lines: Iterable[str]) -> list[dict[str, Any]]:
    """Return the rows of these tables.  The import itself says what is wrong with other lines."""
    values = (value for _, value, _ in json_records(enumerate(lines, 1)))
    entries = (one for value in values for one in (value if isinstance(value, list) else [value]))
    return [one for one in entries if isinstance(one, dict) and one.get("table") in tables]


def _rows(lines: Iterable[dict[str, Any]]) -> dict[str, Any]:
    return {line["table"]: line.get("row") for line in lines}
