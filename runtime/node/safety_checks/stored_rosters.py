"""Keeps the rosters that a store's rows depend on, and refuses a start with other ones.

A role may also have a shared table whose earlier rows a new node would never get.  Its roster may
shrink, but not grow.

The rosters are in a file beside the store, so that an operator can accept a change by deleting that
file.  A store without such a file gets one at its next start.
"""

import json
from collections.abc import Mapping
from pathlib import Path

from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import Rosters
from bloomish.runtime.store.online_copy import sync_file
from bloomish.runtime.store.private_files import sync_folder

ENDING = ".rosters"
SAME_NODES = (
    "give all nodes the same cluster file, with the nodes that the cluster had before. To change "
    "these nodes, start a new cluster with empty data folders, and insert the rows there"
)

NO_GROWTH = "+"
"""In the file, this and the name of a role stand before the roster that must not grow."""


def roster_difference(first: Rosters, second: Rosters) -> tuple[str, str] | None:
    """Return how each side describes the first roster in which they differ, if there is one."""
    for role in sorted(first.keys() & second.keys()):
        if first[role] != second[role]:
            return _describe_roster(role, first[role]), _describe_roster(role, second[role])
    return None


def _describe_roster(role: str, nodes: list[str]) -> str:
    return f"{pluralize(len(nodes), 'node')} of the role {role} ({', '.join(nodes)})"


def check_rosters(store: Path, rosters: Rosters, stranded: Mapping[str, str] = {}) -> None:
    """Raise BloomishError if the rows of a closed store were written with other rosters.

    `stranded` has the tables for whose sake a roster must not grow, each with its obstacle.
    """
    path = store.with_suffix(ENDING)
    if not (rosters and store.exists() and path.exists()):
        return
    try:
        stored = dict(json.loads(path.read_bytes()))
        closed = [role for role in rosters if role.startswith(NO_GROWTH) and role in stored]
        new = [node for role in closed for node in sorted({*rosters[role]} - {*stored.pop(role)})]
        found = roster_difference(stored, rosters)
    except (OSError, ValueError, TypeError, AttributeError) as fault:
        raise BloomishError(
            f"{path} cannot be read: {fault}",
            fix="if the cluster has the same nodes as before, delete this file",
        ) from fault
    if found:
        raise BloomishError(
            f"{store.stem} has stored its rows with {found[0]}, but now there are {found[1]}. The "
            "rules place rows or close windows by these nodes, so their results would be wrong",
            fix=f"{SAME_NODES}. If your rules allow for the change, stop all nodes, and delete "
            f"the file NODE{ENDING} in each data folder",
        )
    if new:
        tables = ", ".join(f"`{table}` ({obstacle})" for table, obstacle in stranded.items())
        raise BloomishError(
            f"{store.stem} has stored its rows without {', '.join(new)}. A new node would lack the "
            f"earlier rows of these tables for good, because they cannot be merged: {tables}",
            fix="keep the nodes that the cluster had. If a new node may lack these rows, stop all "
            f"nodes, and delete the file NODE{ENDING} in each data folder",
        )


def save_rosters(store: Path, rosters: Rosters) -> None:
    """Write down the rosters with which a node begins.  Raise BloomishError if that fails."""
    path = store.with_suffix(ENDING)
    content = json.dumps(rosters).encode()
    try:
        if not rosters:
            path.unlink(missing_ok=True)
        elif not path.exists() or path.read_bytes() != content:
            draft = path.with_name(f".{path.name}")
            draft.write_bytes(content)
            sync_file(draft)
            draft.replace(path)
            sync_folder(path.parent)
    except OSError as fault:
        raise BloomishError(
            f"{path} cannot be written: {fault}", fix="make room in a folder that is writable"
        ) from fault
