"""Keeps `bloomish data import` from giving a replica a disk that is not its own.

The rows of a replica include its votes, the name of its disk and the numbers of its commands.  If
it imported another replica's rows, or its own outdated rows, it could vote twice, and the log would
mistake its commands for repetitions.

The row that names the disk is the last line of an export.  So `import` and `restore` notice if the
end of an export is lost, while the user may still change, add or remove any other line.
"""

import json
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any

from msgpack import UnpackException

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import decode_value
from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import APPLIED, CONFIGURATION, DISK, OWN_TO_A_DISK, RESERVED
from bloomish.runtime.input.record_splitting import json_records
from bloomish.runtime.network.framing import channels_in_frame, frame_of_rows
from bloomish.runtime.node.replica.inserted_mechanisms import stored_mechanisms
from bloomish.runtime.node.replica.log_discovery import log_prefixes, membership_inputs
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes
from bloomish.runtime.node.step.durable_delivery import OUTBOX, TABLES
from bloomish.runtime.store.errors import OTHER_PLAN, StoreError
from bloomish.runtime.store.export_import import export_rows
from bloomish.runtime.store.upgrade import saved_program


def add_replica_name(lines: Iterable[str], store: Path) -> Iterator[str]:
    """Yield the lines of an export.  The line of the disk comes last, with the replica's name."""
    program = saved_program(store)
    disks = membership_inputs(program, DISK) if program is not None else ()
    starts = tuple(json.dumps({"table": name})[:-1] for name in disks)
    last = []
    for line in lines:
        if line.startswith(starts):
            last.append(json.dumps({**json.loads(line), "node": store.stem}))
        else:
            yield line
    yield from last


class SpooledLines:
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
                f"the rows cannot be kept in a temporary file: {fault}",
                fix="make room for them in the folder of the store",
            ) from None

    def close(self) -> None:
        """Delete the file."""
        if self._file is not None:
            with suppress(OSError):
                self._file.close()


def require_complete_export(lines: Iterable[str], program: ir.Program, file: Path) -> None:
    """Raise BloomishError if the export of a replica has lost its last lines."""
    counts = _count_entries(lines, ())[1]
    _require_end(counts, program, str(file))
    if not all(
        counts[log + CONFIGURATION] or counts[log + APPLIED] for log in log_prefixes(program)
    ):
        raise BloomishError(
            f"{file} lacks the rows of the log. It is only a part of an export, or its replica "
            "never had the state",
            fix="use a complete export, a backup, or the disk of a replica",
        )


def _require_end(counts: Counter[str], program: ir.Program, name: str) -> None:
    for log in log_prefixes(program):
        if counts[log + CONFIGURATION] and not counts[log + DISK]:
            raise BloomishError(
                f"{name} is only a part of an export: it lacks the last line, with the row of "
                f"`{log + DISK}`",
                fix="export or copy it again, and keep that line",
            )


def require_own_rows(
    lines: Iterable[str], store: Path, program: ir.Program, allow_empty: bool
) -> None:
    """Raise BloomishError if the lines of an import belong to another replica, or are cut short."""
    tables = membership_inputs(program, *OWN_TO_A_DISK)
    if not tables:
        return
    tables += tuple(sender + RESERVED for sender in sender_prefixes(program))
    theirs, given = _count_entries(lines, tables)
    _require_end(given, program, "the input")
    is_own = all(line["node"] == store.stem for line in theirs if "node" in line)
    is_cut = False
    try:
        ours, stored = _count_entries(export_rows(store, TABLES), tables)
        is_own &= _rows_by_table(ours) == _rows_by_table(theirs)
        # An export may have the disk in its middle.  The user may delete rows of
        # their own tables, so look at the last table of a protocol.
        last = [table for table in stored if table in tables or table.startswith(f"{SERVING}.")][
            -1:
        ]
        is_cut = bool(ours) and any(given[table] < stored[table] for table in last)
    except BloomishError, StoreError:  # there is no store to compare with
        is_own &= any("node" in line for line in theirs)
    if theirs and not is_own:
        raise BloomishError(
            f"these are not the latest rows of {store.stem}, so it would forget its votes",
            fix="to make a new cluster from them, run "
            "`bloomish restore EXPORT --data 'DIR/{node}'`",
        )
    if is_cut and not allow_empty:
        raise BloomishError(
            f"these lines lack rows of the log that {store.stem} has, so they are only a part of "
            "an export",
            fix="export again.  To replace the whole store by these rows, add `--allow-empty`",
        )


def require_deliverable_messages(lines: Iterable[str], program: ir.Program, node: str) -> None:
    """Raise BloomishError if messages wait for a channel whose rows now go through a log."""
    heads = {rule.head for rule in program.rules if rule.op == "<~"}
    sent = {one.wire for one in program.collections if one.name in heads}
    replaced = stored_mechanisms(program, node).commands - sent
    for entry in _count_entries(lines, [OUTBOX.name])[0] if replaced else ():
        wires: list[str] = []
        with suppress(LookupError, TypeError, ValueError, UnpackException):  # the import tells
            if isinstance(packed := decode_value(entry["row"]["rows"]), bytes):
                wires = channels_in_frame(frame_of_rows("", packed))
        if stranded := sorted(replaced.intersection(wires)):
            raise BloomishError(
                f"{node} has rows on their way in {', '.join(stranded)}, which this plan sends "
                "through a log. So they would never arrive",
                fix=OTHER_PLAN,
            )


def _count_entries(
    lines: Iterable[str], tables: Collection[str]
) -> tuple[list[dict[str, Any]], Counter[str]]:
    """Return the entries of these tables, and how many entries each table has.

    The import itself says what is wrong with other lines.
    """
    found = []
    counts = Counter[str]()
    for _, value, _ in json_records(enumerate(lines, 1)):
        entries = value if isinstance(value, list) else [value]
        for entry in entries:
            if isinstance(entry, dict) and isinstance(table := entry.get("table"), str):
                counts[table] += 1
                if table in tables:
                    found.append(entry)
    return found, counts


def _rows_by_table(lines: Iterable[dict[str, Any]]) -> dict[str, Any]:
    return {line["table"]: line.get("row") for line in lines}
