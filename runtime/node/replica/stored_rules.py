"""Finds the rules with which a node has written its data, also if that node is replicated."""

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from bloomish import ir
from bloomish.runtime.node.group.storage_program import program_of_node
from bloomish.runtime.node.replica.program_versions import Version, saved_version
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
    return StoredRules(node, path, saved and program_of_node(saved))


def own_rules(program: ir.Program, path: Path | None, newest: Version) -> Version:
    """Return `newest` with stored rules in place of its own.  `path` is their store, if any."""
    saved = saved_version(path, program, newest, is_exact=False)
    return replace(newest, program=saved.program, externals=saved.externals, has_own_rules=True)
