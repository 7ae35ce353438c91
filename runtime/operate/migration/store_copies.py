"""Copies the stores of a stopped cluster.  A replicated node gets the store that it had alone."""

from collections.abc import Sequence, Set
from pathlib import Path
from tempfile import TemporaryDirectory

from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.group.standalone_store import read_survivor, write_hosted_state
from bloomish.runtime.operate.backup_files import copy_store
from bloomish.runtime.store.errors import StoreInUse
from bloomish.runtime.store.missing_commits import incompleteness_reason, missing_file_suffixes
from bloomish.targets.roles_and_nodes import Roles

NODE = "{node}"
"""Stands for the name of a process in the path of a data folder."""
_EACH_FOLDER = (
    "bring the data folders of all nodes to this machine. If each node has a folder of its own, "
    "write `{node}` for its name, as in `--data 'state/{node}'`"
)


def folder_of(data: Path, process: str) -> Path:
    """Return the data folder of a process."""
    return Path(str(data).replace(NODE, process))


def copy_stores(roles: Roles, data: Path, absent: Set[str], folder: Path) -> dict[str, Path]:
    """Copy the store of each node into a folder.  The processes `absent` must have none."""
    for name in absent:
        if (store := folder_of(data, name) / f"{name}.sqlite").exists():
            raise BloomishError(f"{name} has the store {store}", fix="leave out `--without`")
    copies = {}
    for node in roles.nodes:
        members = roles.groups.get(node, ())
        if initial := _folder_with_initial_store(node, members, data):
            copies[node] = _copy(node, initial, folder)
        elif members:
            present = [member for member in members if member not in absent]
            if 2 * len(present) <= len(members):
                raise BloomishError(
                    f"only a majority of the members of {node} has all its rows",
                    fix="first rebuild that group: see docs/reference/replicated-nodes.md",
                )
            copies[node] = _copy_of_group(node, present, data, folder)
        elif node not in absent:
            copies[node] = _copy(node, data, folder)
    if not copies:
        raise BloomishError(f"no node has a store in {data}", fix=_EACH_FOLDER)
    return copies


def _folder_with_initial_store(node: str, members: Sequence[str], data: Path) -> Path | None:
    """Return where a restore or a migration has put the store of a group that has not begun."""
    folders = {member: folder_of(data, member) for member in members}
    if any((folder / f"{member}.sqlite").exists() for member, folder in folders.items()):
        return None
    return next((one for one in folders.values() if (one / f"{node}.sqlite").exists()), None)


def _copy_of_group(node: str, members: Sequence[str], data: Path, folder: Path) -> Path:
    with TemporaryDirectory(dir=folder) as scratch:
        states = (read_survivor(_copy(member, data, Path(scratch))) for member in members)
        _, latest = max(states, key=lambda state: (state[0].term, state[0].number))
        return write_hosted_state(node, latest, folder)


def _copy(name: str, data: Path, folder: Path) -> Path:
    store = folder_of(data, name) / f"{name}.sqlite"
    if not store.exists():
        raise BloomishError(
            f"{name} has no store {store}",
            fix=f"{_EACH_FOLDER}. If that node stores nothing, or has lost its disk, add "
            f"`--without {name}`",
        )
    missing = missing_file_suffixes(store)
    try:
        copy = copy_store(store, folder, name)
    except StoreInUse as fault:
        raise BloomishError(f"{name} is running", fix="stop all nodes first") from fault
    if (gap := incompleteness_reason(copy, store, missing)) and gap.needs_consent:
        raise BloomishError(gap.what, fix=gap.fix)
    return copy
