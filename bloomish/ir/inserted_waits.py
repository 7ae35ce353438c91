"""Finds the collections that `coordinate` has inserted to make rules wait.

A name alone proves nothing, because a user may call a module `stream_keys`.  An inserted path has
a module of `programs/protocols/streams.py`, or rules that say where they come from, or it deletes
the rows of closed windows from the table that it is named after.
"""

from bloomish import ir
from bloomish.ir.memoization import once_per_program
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
LATER = f"{ORDER}.later_"
"""The name prefix of the rows that rules send to a timer."""
SHOWN = f"{ORDER}.shown_"
"""The name prefix of the rows of a final output."""
COMMAND = ir.Var("command")
"""The variable for an entry in the rules of this queue."""
CHOICES = "or_neutral_"
"""The name prefix of the view with a constant table's rows, or else with a neutral row."""
ALL_ROWS, MERGING, STATED = "rows", "merging", "stated"
"""The names by which others know partial results: see `analysis/streams/partial_results.py`."""


def flatten_name(name: str) -> str:
    return name.replace(".", "_")


def outermost_path(name: str) -> str:
    """Return the outermost path of a collection, or "" if it has none."""
    return name.partition(".")[0] if "." in name else ""


@once_per_program
def inserted_paths(program: ir.Program) -> frozenset[str]:
    """Return the paths under which collections were inserted for windows, rounds or time order."""
    ours = {module.path for module in program.modules if module.source.startswith(f"{MODULES}:")}
    ours |= {outermost_path(rule.head) for rule in program.rules if rule.origin == ORIGIN}
    ours = {path for path in ours if path.startswith(PREFIX)}
    if ours:
        ours |= {reclaim_module_path(table) for table in _tables_emptied_by_waits(program, ours)}
    return frozenset(ours)


def is_inserted(program: ir.Program, collection: str) -> bool:
    """Return whether a collection was inserted to make rules wait."""
    return outermost_path(collection) in inserted_paths(program)


def reclaim_module_path(table: str) -> str:
    """Return the path of the collections that find the rows of closed windows in a table."""
    return f"{PREFIX}table_{flatten_name(table)}"


def reclaimed_tables(program: ir.Program) -> set[str]:
    """Return the tables from which inserted rules delete the rows of closed windows."""
    return _tables_emptied_by_waits(program, {*inserted_paths(program)})


def _tables_emptied_by_waits(program: ir.Program, paths: set[str]) -> set[str]:
    after_waits = {
        rule.head
        for rule in program.rules
        if any(outermost_path(atom.collection) in paths for atom in atoms_of(rule))
    }
    return {
        rule.head
        for rule in program.rules
        if rule.op == "<-" and (over := f"{reclaim_module_path(rule.head)}.over") in after_waits
        if any(atom.collection == over for atom in atoms_of(rule))
    }
