"""Finds the collections that `coordinate` has inserted to make rules wait.

A name alone proves nothing, because a user may call a module `stream_keys`.  An inserted path has
a module of `programs/protocols/streams.py`, or rules that say where they come from, or it deletes
the rows of closed windows from the table that it is named after.
"""

from __future__ import annotations

from bloomish import ir
from bloomish.ir.once import once_per_program
from bloomish.ir.walk import atoms_of

PREFIX = "stream_"
"""The prefix of each path under which collections are inserted."""
MODULES = "bloomish.programs.streams"
ORIGIN = "coordination: windows"
LATE = f"{PREFIX}late"
"""The path of the outputs with the rows that came too late."""
ORDER = f"{PREFIX}order"
"""The path of the queue that delivers rows in the order of time."""
NEXT = f"{ORDER}.next_"
"""The name prefix of the view with the rows of an entry that this queue delivers."""
CHOICES = "or_neutral_"
"""The name prefix of the view with a constant table's rows, or else with a neutral row."""


def flat(name: str) -> str:
    return name.replace(".", "_")


def path_in(name: str) -> str:
    """Return the outermost path of a collection, or "" if it has none."""
    return name.partition(".")[0] if "." in name else ""


@once_per_program
def inserted_paths(program: ir.Program) -> frozenset[str]:
    """Return the paths under which collections were inserted for windows, rounds or time order."""
    ours = {module.path for module in program.modules if module.source.startswith(f"{MODULES}:")}
    ours |= {path_in(rule.head) for rule in program.rules if rule.origin == ORIGIN}
    ours = {path for path in ours if path.startswith(PREFIX)}
    if ours:
        ours |= {reclaiming(table) for table in _emptied(program, ours)}
    return frozenset(ours)


def is_inserted(program: ir.Program, collection: str) -> bool:
    """Return whether a collection was inserted to make rules wait."""
    return path_in(collection) in inserted_paths(program)


def reclaiming(table: str) -> str:
    """Return the path of the collections that find the rows of closed windows in a table."""
    return f"{PREFIX}table_{flat(table)}"


def reclaimed_tables(program: ir.Program) -> set[str]:
    """Return the tables from which inserted rules delete the rows of closed windows."""
    return _emptied(program, {*inserted_paths(program)})


def _emptied(program: ir.Program, paths: set[str]) -> set[str]:
    after_waits = {
        rule.head
        for rule in program.rules
        if any(path_in(atom.collection) in paths for atom in atoms_of(rule))
    }
    return {
        rule.head
        for rule in program.rules
        if rule.op == "<-" and (over := f"{reclaiming(rule.head)}.over") in after_waits
        if any(atom.collection == over for atom in atoms_of(rule))
    }
