"""Keeps `bloomish data import` from giving a replica a disk that is not its own.

The rows of a replica include its votes, the name of its disk and the numbers of its commands.  If
it imported another replica's rows, or its own outdated rows, it could vote twice, and the log would
mistake its commands for repetitions.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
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


def own_rows(lines: Iterable[str], store: Path, program: ir.Program) -> Iterable[str]:
    """Return the lines of an import.  Raise BloomishError if they belong to another replica."""
    tables = membership_inputs(program, *OWN_TO_A_DISK)
    if not tables:
        return lines
    tables += tuple(sender + RESERVED for sender in senders(program))
    given = list(lines)
    theirs = _lines_of(tables, given)
    is_own = all(line["node"] == store.stem for line in theirs if "node" in line)
    try:
        ours = _lines_of(tables, export_rows(store, TABLES))
        is_own &= _rows(ours) == _rows(theirs)
    except (BloomishError, StoreError):  # there is no store to compare with
        is_own &= any("node" in line for line in theirs)
    if theirs and not is_own:
        raise BloomishError(
            f"these are not the latest rows of {store.stem}, so it would forget its votes\n"
            "  help: to make a new cluster from them, run "
            "`bloomish restore FILE --cluster cluster.toml --data DIR`"
        )
    return given


def _lines_of(tables: Sequence[str], lines: Iterable[str]) -> list[dict[str, Any]]:
    """Return the rows of these tables.  The import itself says what is wrong with other lines."""
    values = (value for _, value, _ in json_records(enumerate(lines, 1)))
    entries = (one for value in values for one in (value if isinstance(value, list) else [value]))
    return [one for one in entries if isinstance(one, dict) and one.get("table") in tables]


def _rows(lines: Iterable[dict[str, Any]]) -> dict[str, Any]:
    return {line["table"]: line.get("row") for line in lines}
