"""Notices a node that is started with the data folder of another node.

Several nodes may share a folder, as under `bloomish run`.  So the store of another node proves no
mistake.  A node refuses to start only if the folder is also named after a single node.  In all
other cases, `status` compares the folders of the nodes.
"""

from collections.abc import Collection
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.runtime.store.last_commit_file import is_store_open


def unused_stores(store: Path) -> list[str]:
    """Return the other nodes with a store in the same folder, unless one of them runs there."""
    markers = [marker for marker in store.parent.glob("*.mark") if marker.stem != store.stem]
    return [] if any(map(is_store_open, markers)) else sorted(marker.stem for marker in markers)


def require_own_folder(folder: Path, name: str, listed: Collection[str]) -> None:
    """Raise BloomishError if a node would begin empty in the folder of another `listed` node."""
    if folder.absolute().name not in listed or (folder / f"{name}.sqlite").exists():
        return
    if owners := [other for other in listed if (folder / f"{other}.sqlite").exists()]:
        raise BloomishError(
            f"{folder} has the store of {owners[0]}, and none of {name}; nothing has been changed",
            fix=f"start {name} with the folder that has {name}.sqlite. The folders may be "
            f"swapped. If the disk of {name} is lost, give it a new, empty folder",
        )
