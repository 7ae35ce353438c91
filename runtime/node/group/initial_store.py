"""Lets a group begin with the store of a single node, its *initial store*.

This is the file NODE.sqlite in the data folder of a member.  A restore puts it there, and so
does a node that ran alone before its role was replicated.  The first primary commits its rows.
Then each member renames the file, so that no single node can start from these outdated rows.
"""

from contextlib import closing
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.group.row_encoding import HostedState
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.upgrade import open_store, saved_note

USED = "-before-its-group"
RETIRED = "retired_identity"
"""The name of the note in which a rebuild keeps the identity of the group's old log."""


def find_initial_store(data: Path | None, node: str) -> Path | None:
    """Return the initial store of a node in a data folder, if there is one."""
    return path if data is not None and (path := data / f"{node}.sqlite").exists() else None


def read_initial_store(path: Path, version: Version) -> HostedState | None:
    """Return the rows of an initial store in a version; None if its node has never begun."""
    with closing(open_store(path, path.stem, version.program, version.values, TABLES)) as store:
        tables = store.tables()
        notes = store.notes()
    kept = {name: text for name, text in notes.items() if name == NOTE}
    return None if tables is None else HostedState(tables, kept)


def retired_identity(path: Path) -> str | None:
    """Return the identity of the log that an initial store replaces, in a rebuilt group."""
    return saved_note(path, RETIRED) or None


def retire_initial_store(path: Path) -> None:
    """Rename the files of an initial store whose group has begun.  Members may share the folder."""
    for file in sorted(path.parent.glob(f"{path.stem}.*"), key=path.__eq__):
        try:
            file.rename(file.with_name(path.stem + USED + file.name.removeprefix(path.stem)))
        except FileNotFoundError:
            continue


def require_no_group(data: Path, node: str, listed: tuple[str, ...]) -> None:
    """Raise BloomishError if a single node would begin empty beside the store of its group.

    `listed` has the nodes of the cluster, whose names may look like those of members.
    """
    stores = (
        path for path in data.glob(f"{node}-*.sqlite") if path.stem.rpartition("-")[0] == node
    )
    member = next((path for path in stores if path.stem not in listed), None)
    if member is not None and not (data / f"{node}.sqlite").exists():
        raise BloomishError(
            f"{member} is the store of a member of the group {node}, but the role is not "
            "replicated now",
            fix="put `replicated` back. To go on with single nodes, run `bloomish backup BACKUP` "
            "while the group runs. Then take `replicated` out, and run "
            "`bloomish restore BACKUP --data 'DIR/{node}'`",
        )
