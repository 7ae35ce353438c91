"""Reports the data folder of a node, and finds folders that are deleted or swapped."""

from collections.abc import Collection

from bloomish.runtime.network.node_status import FolderStatus, Statuses
from bloomish.runtime.node.safety_checks.data_folder import unused_stores
from bloomish.runtime.store.store import Store


def folder_status(store: Store) -> FolderStatus:
    """Return the entry "folder" of a status."""
    return {
        "store": str(store.path.absolute()),
        "was_empty": store.is_new,
        "is_deleted": not store.has_files(),
        "unused_stores": unused_stores(store.path),
    }


def misplaced_nodes(statuses: Statuses, diskless: Collection[str]) -> dict[str, str]:
    """Return each node that runs in the folder of another node, with that other node.

    `diskless` are the nodes whose peers know them with another disk.  If all folders are swapped,
    no peer knows that: each node has begun with an empty store, beside one that nobody uses.
    """
    folders = {
        name: status["folder"]
        for name, status in statuses.items()
        if not isinstance(status, str) and "folder" in status
    }
    empty = {name for name, folder in folders.items() if folder["was_empty"] or name in diskless}
    found = {}
    for name in sorted(empty):
        owners = [other for other in folders[name]["unused_stores"] if other in statuses]
        if len(owners) == 1 and (owners[0] in empty or name in diskless):
            found[name] = owners[0]
    return found
