"""The rows of a stopped node: its durable tables, and the views over them."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import SERVING
from bloomish.lattices.values import Values
from bloomish.output_files import resolve_links
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.inspect.query.pending_writes import UNLOGGED
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.clients.incremental_reads import source_form
from bloomish.runtime.node.group.standalone_store import read_survivor
from bloomish.runtime.node.group.storage_program import hosted_program_text
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import StoreError, StoreInUse
from bloomish.runtime.store.scratch_copy import scratch_copy
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import saved_note, saved_program


def open_stopped_store(
    path: Path,
    given: Callable[[], Externals] = Externals,
    rosters: Callable[[str], Mapping[str, Sequence[str]]] = lambda node: {},
) -> RowSource:
    """Return the rows of a store, or raise BloomishError.

    `rosters` is called with the name of the stored node, and returns that node's rosters.
    """
    node, program, tables = read_store(path)

    async def read(selections: Sequence[Selection]) -> list[list[Row]]:
        return [selection.apply(tables[selection.collection]) for selection in selections]

    whole = RowSource(replace(program, service=None), node, read, tables, given, rosters(node))
    if program.service is None:
        return whole
    held = {name for name in tables if not name.startswith(f"{SERVING}.")} | {UNLOGGED.collection}
    return replace(whole, program=source_form(program), read=whole.rows, held=held)


def read_store(path: Path) -> tuple[str, ir.Program, dict[str, list[Row]]]:
    """Return node, program and tables of a store.  Opening a store writes, so this opens a copy.

    For a member of a group, return those of the replicated node.
    """
    path = resolve_links(path)
    try:
        with scratch_copy(path) as copy:
            node = saved_note(copy, "node")
            program = saved_program(copy)
            if program is None:
                raise BloomishError(
                    f"{path}: this is no store of a node, or it is damaged",
                    fix="name a node's `.sqlite` file in the folder of `--data`",
                )
            if hosted_program_text(program):
                _, stored = read_survivor(copy)
                node = role_name(node)
                program = parse_stored_program(stored.notes[PROGRAM])
                tables = {name: [*rows] for name, rows in stored.tables.items()}
            else:
                with closing(Store(copy, node, program, Values(program.lattices), TABLES)) as store:
                    tables = store.tables() or {}
    except StoreInUse as fault:
        raise BloomishError(
            f"{path}: its node runs", fix="ask the node, with `--cluster FILE`"
        ) from fault
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    durable = (
        collection.name
        for collection in program.collections
        if collection.kind == "table" and collection.durable
    )
    return node, program, {name: tables.get(name, []) for name in durable}
