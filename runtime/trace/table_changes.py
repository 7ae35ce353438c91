"""Finds out how a node's tables change, tick by tick, and which tables should be equal."""

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.analysis.shipped_programs import is_protocol_internal
from bloomish.programs.log.interface import INPUTS
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.trace.trace import Columns, Replicas, Rows

ROWS = 2_000
"""A table with more rows is no longer followed: comparing it at every tick would take too long."""


class TableChanges:
    """Compares the tables of one node with what they held after its last tick.

    A Dedalus program has no tables: `kind` is then `scratch`.
    """

    def __init__(self, program: ir.Program, kind: ir.Kind = "table") -> None:
        self._before: dict[str, list[Row]] = {
            collection.name: [] for collection in program.collections if collection.kind == kind
        }
        self._durable = [
            collection.name
            for collection in program.collections
            if collection.kind == "channel" and (collection.durable or collection.loss)
        ]
        self.too_large: list[str] = []
        """Tables that have grown too large since `since_last_tick` was last called."""

    def reset(self) -> None:
        """Take all tables as empty, because the node has crashed."""
        self._before = dict.fromkeys(self._before, [])

    def durable_rows_taken(self, evaluator: Evaluator) -> Rows:
        """Return the rows of durable channels that the last tick took."""
        return {name: rows for name in self._durable if (rows := evaluator.contents(name))}

    def since_last_tick(self, evaluator: Evaluator) -> tuple[Rows, Rows]:
        """Return the rows that were added to each table, and those that were removed."""
        added: dict[str, Sequence[Row]] = {}
        removed: dict[str, Sequence[Row]] = {}
        self.too_large = []
        for name, before in list(self._before.items()):
            now = evaluator.contents(name)
            if now == before:
                continue
            if len(now) > ROWS:
                del self._before[name]
                self.too_large.append(name)
                continue
            self._before[name] = now
            old, new = set(before), set(now)
            added[name] = [row for row in now if row not in old]
            removed[name] = [row for row in before if row not in new]
        return added, removed


def column_names(members: Sequence[tuple[str, ir.Program]]) -> Columns:
    """Return the names of the columns of each node's tables and outputs."""
    return {
        node: {
            collection.name: [column.name for column in collection.columns]
            for collection in program.collections
            if collection.kind in ("table", "output")
        }
        for node, program in members
    }


def user_inputs(members: Sequence[tuple[str, ir.Program]]) -> tuple[str, ...]:
    """Return the inputs of all nodes, except for inputs that the runtime fills."""
    names = {
        collection.name
        for _, program in members
        for collection in program.collections
        if collection.kind == "input"
    }
    return tuple(sorted(name for name in names if name.rpartition(".")[2] not in INPUTS))


def generated_collections(members: Sequence[tuple[str, ir.Program]]) -> tuple[str, ...]:
    """Return the tables, outputs and channels that the user has not written."""
    programs = {id(program): program for _, program in members}.values()
    shown = (
        (program, collection)
        for program in programs
        for collection in program.collections
        if collection.kind in ("table", "output", "channel")
    )
    names = (
        name
        for program, collection in shown
        if is_protocol_internal(collection, program)
        for name in (collection.name, collection.wire or collection.name)
    )
    return tuple(sorted({*names}))


def replicated_tables(members: Sequence[tuple[str, ir.Program]]) -> Iterator[Replicas]:
    """Yield the tables that several nodes hold, and that should be equal at quiescence.

    A program states them with `converged(table)`.  If it states none, all its tables and outputs
    are compared, but not those of the modules that it uses: protocols keep different notes at each
    node.  Clients are not compared, because they hold what their own users want to know.
    """
    roles: dict[tuple[str, str], list[str]] = {}
    programs = {program.name: program for _, program in members}
    for node, program in members:  # two roles may run one program; west-0 is a node of west
        roles.setdefault((program.name, node.rpartition("-")[0]), []).append(node)
    for (name, _), nodes in roles.items():
        own = [
            collection for collection in programs[name].collections if "." not in collection.name
        ]
        names = {
            assumption.collection
            for assumption in programs[name].assumptions
            if assumption.kind == "converged"
        }
        stated = bool(names)
        is_client = len(programs) > 1 and any(collection.kind == "input" for collection in own)
        if not stated and not is_client:
            names = {
                collection.name for collection in own if collection.kind in ("table", "output")
            }
        if len(nodes) > 1:
            yield from (Replicas(collection, tuple(nodes), stated) for collection in sorted(names))
