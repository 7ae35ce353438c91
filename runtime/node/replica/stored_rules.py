"""Finds the rules with which a node has written its data, also if that node is replicated."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.json import parse_stored_program
from bloomish.runtime.node.group.storage_program import hosted_program_text
from bloomish.runtime.store.upgrade import saved_program


class StoredRules(NamedTuple):
    """The program of a node in a store."""

    node: str
    path: Path
    program: ir.Program | None
    """None if the store is missing, or too old to have its program."""


def find_stored_rules(data: Path, node: str, process: str) -> StoredRules:
    """Return the rules of a node in the data folder of a process that runs it.

    A member of a group has them in its initial store, until the group has begun.
    """
    path = data / f"{node}.sqlite"
    if not path.exists():
        path = data / f"{process}.sqlite"
    saved = saved_program(path)
    hosted = hosted_program_text(saved) if saved else ""
    return StoredRules(node, path, parse_stored_program(hosted) if hosted else saved)
