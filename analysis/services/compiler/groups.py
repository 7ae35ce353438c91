"""Compiles a partitioned service to a program for each of its groups.

The programs differ only in the number of the group, the role of its log, and the facts of tables.
An operation that may have several keys is compiled twice.  If all its keys are in one group, it
runs as in any service.  As a commit, it reads copies of rows, and only reports its writes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import product

from bloomish import ir
from bloomish.analysis.services.compiler import frame
from bloomish.analysis.services.compiler.batching import touch
from bloomish.analysis.services.compiler.builder import (
    ANY,
    CALL,
    STR,
    WILD,
    Builder,
    atom,
    fresh,
    serving,
    test,
    unkeyed,
    unpacked,
)
from bloomish.analysis.services.compiler.calls import Calls
from bloomish.analysis.services.compiler.edits import add_edit_keys, add_edits
from bloomish.analysis.services.compiler.feeds import add_feed
from bloomish.analysis.services.compiler.pages import with_indexes
from bloomish.analysis.services.compiler.reading import Reader
from bloomish.analysis.services.compiler.service import LOCAL, LOGGED, all_rows
from bloomish.analysis.services.compiler.states import ALL, State, apply, folded
from bloomish.analysis.services.compiler.trials import may_take_long
from bloomish.analysis.services.compiler.untyped import marked, may_store_untyped_sets, unmarked
from bloomish.analysis.services.compiler.views import Views
from bloomish.checks.origins import ARGUMENTS, Origin
from bloomish.checks.partition import Partitioning, Reach, Rows
from bloomish.ir import transform
from bloomish.ir.service import DUE, Write, Written, is_scheduled, part
from bloomish.lattices.values import Values
from bloomish.notation.elaborate import Compiled
from bloomish.programs.serving.partitions.keys import group_of_key
from bloomish.programs.serving.partitions.records import COMMIT, READING
from bloomish.programs.serving.records import BARRIER, EDIT

_TAG, _ROW, _NODE = map(ir.Var, ("tag", "row", "node"))
_GROUP = ir.Var("group")
_GROUPS = ir.Var("groups")


def compile_groups(source: Compiled, role: str = "") -> dict[str, Compiled]:
    """Return the Program of each group, by its role: `bank0`, `bank1`, ... for the role `bank`."""
    service = Written(source.program)
    protocol = frame.protocol_of(service, Partitions=True)
    partition = service.service.partition
    assert partition is not None
    stem = role or source.program.name.lower()
    roles = tuple(f"{stem}{number}" for number in range(partition.groups))
    externals = frame.externals_of(source, protocol)
    start = frame.start(service, protocol, frozenset(), "replica")
    out = Builder(start, Values(start.lattices, externals.lattices))
    keys = Partitioning(service)
    add_feed(out, service)
    _Compiler(out, service, keys).run()
    _add_groups(out, roles)
    frame.add_inputs(out, service, serving("client_request"))
    several = (name for name, reach in keys.reach.items() if reach.several)
    kinds = {name: READING for name in several if service.operations[name].kind == "query"}
    frame.add_facts(out, service, frozenset(), kinds)
    frame.add_snapshots(out, service, protocol)
    whole = out.program()
    partition = replace(partition, roles=roles)
    return {
        name: Compiled(_of_group(whole, replace(partition, group=number), keys), externals)
        for number, name in enumerate(roles)
    }


def _add_groups(out: Builder, roles: tuple[str, ...]) -> None:
    out.state("groups", *enumerate(roles))
    out.state("group_count", (len(roles),))
    out.state("debt_numbers", *((number, 0) for number in range(len(roles))))
    for number, role in enumerate(roles):
        name = serving(f"nodes{number}")
        columns = (ir.Column("node", ir.Plain("Address")),)
        out.declare(ir.Collection(name, "roster", columns, role=role))
        out.rule(atom(serving("declared_node"), ir.Const(number), _NODE), atom(name, _NODE))


def _of_group(program: ir.Program, partition: ir.Partition, keys: Partitioning) -> ir.Program:
    assert program.service is not None and program.service.source is not None
    role = partition.roles[partition.group]
    tables = Written(program.service.source).tables

    def own(facts: ir.Facts) -> ir.Facts:
        if facts.collection not in tables:
            return facts
        rows = (
            row
            for row in facts.rows
            if partition.group
            == group_of_key(row[0] if facts.collection in keys.split else (), partition.groups)
        )
        return replace(facts, rows=tuple(rows))

    number = ir.Facts(serving("own_group"), ((partition.group,),))
    return replace(
        program,
        collections=tuple(
            replace(collection, role=role) if collection.role == "replica" else collection
            for collection in program.collections
        ),
        facts=tuple(facts for facts in (*map(own, program.facts), number) if facts.rows),
        service=replace(program.service, partition=partition),
    )


class _Copies(State):
    """The state that a commit reads.

    The tables in `copies` are read from their copies, and all others from the commit's own group.
    """

    def __init__(self, copies: Mapping[str, str]) -> None:
        self._copies = copies

    def name(self, collection: str) -> str:
        return self._copies.get(collection, collection)


class _Compiler:
    def __init__(self, out: Builder, service: Written, keys: Partitioning) -> None:
        self.out = out
        self.service = service
        self.keys = keys
        self.views = Views(service)
        self.indexed = with_indexes(service)
        self.indexed_views = Views(self.indexed)
        self.base = State(out, self.indexed, self.indexed_views, {})
        self.marks = may_store_untyped_sets(service.program)
        self.shipped: dict[str, set[Write]] = {}

    def reader(self, path: str, evaluation: str) -> Reader:
        clock = f"{evaluation}.now"
        return Reader(self.out, self.indexed, self.indexed_views, self.base, serving(path), clock)

    def run(self) -> None:
        out = self.out
        service = self.service
        out.state("split_table", *((table,) for table in self.keys.split))
        touch(out, BARRIER, ())
        add_edits(self.reader(f"ordered.{EDIT}", LOGGED))
        add_edit_keys(out, service)
        for name, operation in service.operations.items():
            reach = self.keys.reach[name]
            self.find_keys(name, reach, "route")
            if is_tried := may_take_long(service, self.views, name):
                out.state("may_take_long", (name,))
            if operation.kind == "query" and not reach.several:
                self.find_keys(name, reach, "read")
                Calls(self.reader(f"viewed.{name}", LOCAL), name, LOCAL, True)
                continue
            self.find_keys(name, reach, "claimed")
            touch(out, name, reach.keys)
            Calls(self.reader(f"ordered.{name}", LOGGED), name, LOGGED, False)
            if is_tried:
                Calls(self.reader(f"viewed.{name}", LOCAL), name, LOCAL, True)
            if reach.several or operation.kind == "timer":
                self.commit(name, reach)
            if is_scheduled(operation):
                self.scan(name)
        for table, kinds in self.shipped.items():
            path = serving(f"admitting.{table}")
            changes = folded(out, service, table, kinds, serving("commit_write"), path, self.marks)
            apply(out, service, table, changes, ALL)

    def find_keys(self, name: str, reach: Reach, where: str) -> None:
        """Add the rules of an operation to an embedded `Keys`."""
        call = atom(serving(f"{where}.call"), _TAG, CALL, ir.Const(name), ARGUMENTS)
        for key in reach.keys:
            self.out.rule(atom(serving(f"{where}.key"), _TAG, key.value), call, *key.ranging)
        if where == "claimed" and reach.several and reach.anchor is not None:
            self.out.rule(atom(serving("claimed.anchor"), _TAG, reach.anchor.value), call)
        if where == "route":
            self.out.state("routes", *((name, origin.route) for origin in reach.keys))

    def commit(self, name: str, reach: Reach) -> None:
        """Add the rules that gather the rows of a commit, and those that run it."""
        out = self.out
        service = self.service
        out.state("spread_operation", (name,))
        anchor = reach.anchor if reach.several else None
        copies = {}
        for table in dict.fromkeys(rows.table for rows in reach.rows if rows.key != anchor):
            columns = unkeyed(service.collections[table].columns)
            copies[table] = out.scratch(serving(f"commit.{name}.copy.{table}"), columns).name
            out.rule(
                atom(copies[table], *(unmarked if self.marks else unpacked)(_ROW, columns, 1)),
                atom(f"{LOGGED}.call", CALL, ir.Const(name + COMMIT), WILD),
                atom(serving("cargo"), CALL, _ROW),
                test("==", ir.Field(_ROW, 0, STR), ir.Const(table)),
            )
        for rows in reach.rows:
            if rows.table in copies:
                self.gather(name, rows)
        reader = replace(self.reader(f"commit.{name}", LOGGED), state=_Copies(copies), keeps=False)
        Calls(reader, name, LOGGED, False, name + COMMIT)
        for table, kind in filter(None, map(service.write_of, service.rules_of(name))):
            self.shipped.setdefault(table, set()).add(kind)

    def gather(self, name: str, rows: Rows) -> None:
        """Add the rules that put these rows into a commit's cargo.

        Each group contributes only the rows of its own keys.
        """
        call = atom(serving("gathering_call"), CALL, ir.Const(name), ARGUMENTS)
        row = fresh("v", len(rows.columns))
        sent = marked(row, self.service.collections[rows.table].columns) if self.marks else row
        head = atom(serving("cargo"), CALL, ir.TupleExpr((ir.Const(rows.table), *sent)))
        known = {
            place: origins for place, origins in enumerate(rows.columns) if origins is not None
        }
        for origins in product(*known.values()):
            tests = (
                literal
                for place, origin in zip(known, origins, strict=True)
                for literal in _is(row[place], origin)
            )
            self.out.rule(head, call, *tests, atom(rows.table, *row))

    def scan(self, name: str) -> None:
        """Add the rule that finds the due rows of a timer or task whose keys are in this group."""
        due = part(name, DUE)
        path = self.keys.due[name]
        row, body = all_rows(self.reader(f"scan.{name}", LOCAL), due, due)
        key: ir.Expr = row.items[path[0]] if path else ir.Const(())
        for place in path[1:]:
            key = ir.Field(key, place, ANY)
        self.out.rule(
            atom(serving("due"), ir.Const(name), row),
            *body,
            atom(serving("group_count"), _GROUPS),
            atom(serving("own_group"), _GROUP),
            test("==", ir.Call("group_of_key", (key, _GROUPS)), _GROUP),
        )
        self.out.state("schedule", (due, name))


def _is(column: ir.Var, origin: Origin) -> Iterator[ir.Literal]:
    """Yield literals that bind a column to each value of an origin, using fresh variables."""

    def renamed(value: ir.Expr) -> ir.Expr | None:
        if isinstance(value, ir.Var) and value not in (CALL, ARGUMENTS):
            return ir.Var(f"{column.name}_{value.name}")
        return None

    yield from (transform.literal(range_, renamed) for range_ in origin.ranging)
    yield test("==", column, transform.expr(origin.value, renamed))
