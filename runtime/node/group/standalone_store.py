"""Turns the store of a member into the store that its node would have alone."""

from contextlib import closing
from pathlib import Path

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program
from bloomish.lattices.values import Values
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.replicated_disk import BEGUN
from bloomish.runtime.node.group.row_encoding import HostedState, decode_cells
from bloomish.runtime.node.group.storage_program import STORED, LogHead, hosted_program_text
from bloomish.runtime.node.group.unapplied_commits import cells_with_log_tail
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import CHOICES, replace_store, saved_note, saved_program
from bloomish.targets.python_reference_lookup import find_externals


def is_member_store(store: Path) -> bool:
    """Return whether a closed store is that of a member of a group."""
    saved = saved_program(store) if store.exists() else None
    return saved is not None and bool(hosted_program_text(saved))


def read_member_store(store: Path) -> HostedState:
    """Return the rows of the replicated node in the closed store of a member."""
    with closing(_open_member_store(store)) as opened:
        return decode_cells(() if opened.is_new else opened.lazy_rows()[STORED])


def read_survivor(store: Path) -> tuple[LogHead, HostedState]:
    """Return the latest state that the closed store of a member has, with its unapplied commits."""
    with closing(_open_member_store(store)) as opened:
        head, cells = cells_with_log_tail(opened.lazy_rows())
    stored = decode_cells(cells)
    if BEGUN not in stored.notes:
        member = saved_note(store, "node")
        raise BloomishError(
            f"this store of {member} has no rows of {role_name(member)}",
            fix="name the store of a member that has kept its disk, or a backup",
        )
    return head, stored


def survivor_text(store: Path, node: str, head: LogHead) -> str:
    """Return how far the store of a member has come."""
    return (
        f"{store} has the rows of {node} up to command {head.number} of term {head.term}; its "
        "group may have acknowledged later commits"
    )


def _open_member_store(store: Path) -> Store:
    keeper = saved_program(store)
    assert keeper is not None
    return Store(store, saved_note(store, "node"), keeper, _values(keeper), TABLES)


def write_standalone_store(store: Path, folder: Path) -> Path:
    """Write the store NODE.sqlite into a folder, given that of a member.  Return its path."""
    node = role_name(saved_note(store, "node"))
    stored = read_member_store(store)
    if BEGUN not in stored.notes:
        raise BloomishError(
            f"this member has no rows of {node} yet", fix="wait until its group has a primary"
        )
    return write_hosted_state(node, stored, folder)


def write_hosted_state(node: str, stored: HostedState, folder: Path, **notes: str) -> Path:
    """Write the store NODE.sqlite into a folder, with some more `notes`.  Return its path."""
    path = folder / f"{node}.sqlite"
    program = parse_stored_program(stored.notes[PROGRAM])
    durable = [
        collection
        for collection in (*program.collections, *TABLES)
        if collection.kind == "table" and collection.durable
    ]
    rows = {collection.name: stored.tables.get(collection.name, ()) for collection in durable}
    notes |= {name: stored.notes[name] for name in (NOTE, CHOICES) if name in stored.notes}
    replace_store(path, node, program, _values(program), TABLES, rows, 0, notes)
    return path


def _values(program: ir.Program) -> Values:
    externals = find_externals(program) if program.lattices else None
    return Values(program.lattices, externals.lattices if externals is not None else {})
