"""Gives the rows that a seal holds to a seal with other parts.

A seal stores each row under the names of its channel's columns, whichever of them divide the
stream.  Only a seal with a single part has the further column `all`.  So a held row keeps its
values.  An end is about one part, and means nothing to a seal that has other parts.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from bloomish import ir
from bloomish.runtime.store.schema_compatibility import durable_tables

ALL = "all"
HOLDING = ("sent", "kept")
"""The tables of a seal with the rows of its stream."""
ENDS = ("over", "ended", "closed", "expected")
"""The tables that say which parts have ended."""
LOST_END = (
    "{} had ended a part that the new seal does not have, so its stream is open again\n"
    "  help: insert the end that the program declares"
)


def seal_table_kind(name: str) -> str:
    """Return the last name of a table of an inserted seal, such as "kept", or else ""."""
    found = re.fullmatch(r"seal(?:\d*|_\w+)\.(\w+)", name)
    return found[1] if found else ""


def sealed_cells(cells: Mapping[str, Any], table: ir.Collection | None) -> dict[str, Any] | None:
    """Return a row for a seal's table, or None if it needs other columns than `all`."""
    names = [column.name for column in table.columns] if table else []
    if not names or {*names} - {ALL} != cells.keys() - {ALL}:
        return None
    return {name: cells.get(name, True) for name in names}


def with_converted_seals(
    lines: Iterable[str], program: ir.Program, warn: Callable[[str], None]
) -> Iterator[str]:
    """Yield the lines of an export, with the rows of its seals as a program stores them."""
    tables = durable_tables(program)
    has_seal = any(map(seal_table_kind, tables))
    reopened: set[str] = set()
    for line in lines:
        match _parsed(line) if has_seal and '"seal' in line else None:
            case {"table": str(name), "row": dict(cells)} if kind := seal_table_kind(name):
                converted = sealed_cells(cells, tables.get(name))
                if converted is None and kind in ENDS:
                    reopened.add(name)
                    line = "\n"  # errors name the numbers of later lines
                elif converted is not None:
                    line = json.dumps({"table": name, "row": converted}) + "\n"
        yield line
    for name in sorted(reopened):
        warn(LOST_END.format(name))


def _parsed(line: str) -> Any:
    try:
        return json.loads(line)
    except ValueError:  # the import says what is wrong, or reads a row of several lines
        return None
