"""Compiles a partitioned service to a program for each of its groups.

The programs differ only in the number of the group, the role of its log, and the facts of tables.
An operation that may have several keys is compiled twice.  If all its keys are in one group, it
runs as in any service.  As a commit, it reads copies of rows, and only reports its writes.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import product

from bloomish import ir
from bloomish.analysis.services.compiler import replication_protocol_binding
from bloomish.analysis.services.compiler.base_and_pending_state import (
    ALL,
    StateCollections,
    add_apply_rules,
    net_changes,
)
from bloomish.analysis.services.compiler.call_conflict_keys import declare_touched_keys
from bloomish.analysis.services.compiler.call_rules import compile_operation
from bloomish.analysis.services.compiler.change_feeds import add_feed
from bloomish.analysis.services.compiler.copied_tables import add_copies
from bloomish.analysis.services.compiler.operator_edits import (
    add_edit_keys,
    add_edits,
    keep_parents,
)
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    CALL,
    STR,
    WILD,
    ProgramBuilder,
    fresh_variables,
    make_atom,
    make_comparison,
    protocol_collection_name,
    tuple_fields,
    without_keys,
)
from bloomish.analysis.services.compiler.service_compiler import (
    LOGGED,
    Readers,
    audit_body,
    audit_refusal,
    base_readers,
    view_scan_body,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import (
    may_store_untyped_sets,
    with_set_marks,
    without_set_marks,
)
from bloomish.analysis.services.compiler.slow_operations import may_take_long
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.checks.call_footprints import ARGUMENTS, CallValue
from bloomish.checks.partition_locality import UNSPLIT, Path
from bloomish.checks.partitioning import CallKeys, Partitioning, RowSelection
from bloomish.ir import expression_rewriting
from bloomish.ir.service_structure import DUE, Write, Written, is_timer_or_task, part_name
from bloomish.lattices.values import Values
from bloomish.notation.elaborate import Compiled
from bloomish.programs.serving.partitions.keys import PLACEMENTS, group_of, group_of_key
from bloomish.programs.serving.partitions.records import COMMIT, PLACEMENT, READING
from bloomish.programs.serving.records import BARRIER, EDIT

_TAG, _ROW, _NODE = map(ir.Var, ("tag", "row", "node"))
_GROUP = ir.Var("group")
_GROUPS = ir.Var("groups")


def compile_groups(source: Compiled, role: str = "") -> dict[str, Compiled]:
    """Return the Program of each group, by its role: `bank0`, `bank1`, ... for the role `bank`."""
    service = Written(source.program)
    protocol = replication_protocol_binding.select_protocol(
        service, Audits=service.invariants, Partitions=True, Copies=service.service.copied
    )
    partition = service.service.partition
    assert partition is not None
    stem = role or source.program.name.lower()
    roles = tuple(f"{stem}{number}" for number in range(partition.groups))
    externals = replication_protocol_binding.replica_externals(source, protocol)
    start = replication_protocol_binding.initial_program(service, protocol, frozenset(), "replica")
    out = ProgramBuilder(start, Values(start.lattices, externals.lattices))
    keys = Partitioning(service)
    add_feed(out, service)
    _PartitionCompiler(base_readers(out, service), service, keys).add_operations()
    add_copies(out, service, keys)
    _add_groups(out, roles)
    replication_protocol_binding.add_inputs(
        out, service, protocol_collection_name("client_request")
    )
    several = (name for name, reach in keys.reach.items() if reach.has_several_keys)
    kinds = {name: READING for name in several if service.operations[name].kind == "query"}
    replication_protocol_binding.add_facts(out, service, frozenset(), kinds)
    replication_protocol_binding.add_snapshots(out, service, protocol)
    if partition.place != "checksum":
        out.state("routes", (PLACEMENT, (partition.place,)))
    base_program = _with_placement(out.program(), partition)
    partition = replace(partition, roles=roles)
    return {
        name: Compiled(
            _specialise_for_group(base_program, replace(partition, group=number), keys), externals
        )
        for number, name in enumerate(roles)
    }


def _with_placement(program: ir.Program, partition: ir.Partition) -> ir.Program:
    """Return a program whose rules find the group of a key as the service says."""
    usual = group_of_key._decl.name
    wanted = PLACEMENTS[partition.place]._decl.name
    if wanted == usual:
        return program

    def replaced(value: ir.Expr) -> ir.Expr | None:
        if isinstance(value, ir.Call) and value.function == usual:
            return replace(value, function=wanted)
        return None

    rules = (
        replace(
            rule,
            args=tuple(expression_rewriting.transform_head_arg(arg, replaced) for arg in rule.args),
            body=tuple(
                expression_rewriting.transform_literal(part, replaced) for part in rule.body
            ),
        )
        for rule in program.rules
    )
    return replace(program, rules=tuple(rules))


def _add_groups(out: ProgramBuilder, roles: tuple[str, ...]) -> None:
    out.state("groups", *enumerate(roles))
    out.state("group_count", (len(roles),))
    out.state("debt_numbers", *((number, 0) for number in range(len(roles))))
    for number, role in enumerate(roles):
        name = protocol_collection_name(f"nodes{number}")
        columns = (ir.Column("node", ir.Plain("Address")),)
        out.declare_collection(ir.Collection(name, "roster", columns, role=role))
        out.add_rule(
            make_atom(protocol_collection_name("declared_node"), ir.Const(number), _NODE),
            make_atom(name, _NODE),
        )


def _specialise_for_group(
    program: ir.Program, partition: ir.Partition, keys: Partitioning
) -> ir.Program:
    assert program.service is not None and program.service.source is not None
    role = partition.roles[partition.group]
    tables = Written(program.service.source).tables

    def own(facts: ir.Facts) -> ir.Facts:
        if facts.collection not in tables:
            return facts
        place = keys.split.get(facts.collection)
        rows = (row for row in facts.rows if group_of(partition, row, place) == partition.group)
        return replace(facts, rows=tuple(rows))

    number = ir.Facts(protocol_collection_name("own_group"), ((partition.group,),))
    return replace(
        program,
        collections=tuple(
            replace(collection, role=role) if collection.role == "replica" else collection
            for collection in program.collections
        ),
        facts=tuple(facts for facts in (*map(own, program.facts), number) if facts.rows),
        service=replace(program.service, partition=partition),
    )


class _CommitState(StateCollections):
    """The state that a commit reads.

    The tables in `copies` are read from their copies, and all others from the commit's own group.
    """

    def __init__(self, copies: Mapping[str, str]) -> None:
        self._copies = copies

    def name(self, collection: str) -> str:
        return self._copies.get(collection, collection)


class _PartitionCompiler:
    def __init__(self, base: Readers, service: Written, keys: Partitioning) -> None:
        self.base = base
        self.out = base.out
        self.service = service
        self.keys = keys
        self.marks = may_store_untyped_sets(service.program)

    def add_operations(self) -> None:
        """Add the rules of all calls, and those that apply the writes of commits."""
        out = self.out
        service = self.service
        views = ViewProperties(service)
        shipped: dict[str, set[Write]] = {}
        out.state("split_table", *((table,) for table, at in self.keys.split.items() if at == 0))
        declare_touched_keys(out, BARRIER, ())
        add_edits(self.base.logged(f"ordered.{EDIT}"))
        add_edit_keys(out, service)
        keep_parents(out, service, self.keys.parents)
        for name, operation in service.operations.items():
            reach = self.keys.reach[name]
            self.add_key_rules(name, reach, "route")
            if is_tried := may_take_long(service, views, name):
                out.state("may_take_long", (name,))
            if operation.kind == "query" and not reach.has_several_keys:
                self.add_key_rules(name, reach, "read")
                compile_operation(self.base.local(f"viewed.{name}"), name, early=True)
                continue
            self.add_key_rules(name, reach, "claimed")
            declare_touched_keys(out, name, reach.keys)
            compile_operation(self.base.logged(f"ordered.{name}"), name, early=False)
            if is_tried:
                compile_operation(self.base.local(f"viewed.{name}"), name, early=True)
            if reach.has_several_keys or operation.kind == "timer":
                for table, kind in self.add_commit_rules(name, reach):
                    shipped.setdefault(table, set()).add(kind)
            if is_timer_or_task(operation):
                self.add_due_scan(name)
        for name in service.invariants:
            self.add_audit_rules(name)
        for table, kinds in shipped.items():
            path = protocol_collection_name(f"admitting.{table}")
            changes = net_changes(
                out,
                service,
                table,
                kinds,
                protocol_collection_name("commit_write"),
                path,
                self.marks,
            )
            add_apply_rules(out, service, table, changes, ALL)

    def add_key_rules(self, name: str, reach: CallKeys, where: str) -> None:
        """Add the rules of an operation to an embedded `Keys`."""
        call = make_atom(
            protocol_collection_name(f"{where}.call"), _TAG, CALL, ir.Const(name), ARGUMENTS
        )
        for key in reach.keys:
            self.out.add_rule(
                make_atom(protocol_collection_name(f"{where}.key"), _TAG, key.value),
                call,
                *key.ranging,
            )
        if where == "claimed" and reach.has_several_keys and reach.coordinator_key is not None:
            self.out.add_rule(
                make_atom(
                    protocol_collection_name("claimed.anchor"), _TAG, reach.coordinator_key.value
                ),
                call,
            )
        if where == "route":
            self.out.state("routes", *((name, origin.origin_route) for origin in reach.keys))

    def add_commit_rules(self, name: str, reach: CallKeys) -> list[tuple[str, Write]]:
        """Add the rules that gather the rows of a commit and run it.  Return its writes."""
        out = self.out
        service = self.service
        out.state("spread_operation", (name,))
        self.add_key_rules(name, reach, "probed")
        anchor = reach.coordinator_key if reach.has_several_keys else None
        if reach.has_several_keys and anchor is None and UNSPLIT in reach.keys:
            out.state("shared_operation", (name,))
        copies = {}
        for table in dict.fromkeys(rows.table for rows in reach.rows if rows.key != anchor):
            columns = without_keys(service.collections[table].columns)
            copies[table] = out.add_scratch(
                protocol_collection_name(f"commit.{name}.copy.{table}"), columns
            ).name
            out.add_rule(
                make_atom(
                    copies[table],
                    *(without_set_marks if self.marks else tuple_fields)(_ROW, columns, 1),
                ),
                make_atom(f"{LOGGED}.call", CALL, ir.Const(name + COMMIT), WILD),
                make_atom(protocol_collection_name("cargo"), CALL, _ROW),
                make_comparison("==", ir.Field(_ROW, 0, STR), ir.Const(table)),
            )
        for rows in reach.rows:
            if rows.table in copies:
                self.add_gather_rules(name, rows)
        reader = replace(
            self.base.logged(f"commit.{name}"), state=_CommitState(copies), keeps=False
        )
        compile_operation(reader, name, early=False, commit=name + COMMIT)
        writes = [*filter(None, map(service.table_write_of_rule, service.operation_rules(name)))]
        for table, kind in writes:
            if self.keys.split.get(table):
                self.add_write_key_rule(name, table, kind, copies.get(table, table))
        return writes

    def add_write_key_rule(self, name: str, table: str, kind: Write, stored: str) -> None:
        """Add the rule that finds the partition key of a commit's writes of one kind.

        A drop or a set has only the row's key.  So a column beside it is read from the row, which
        the commit finds in `stored`.
        """
        columns = self.service.collections[table].columns
        place = self.keys.split[table]
        size = self.service.key_size(table)
        values = (without_set_marks if self.marks else tuple_fields)(_ROW, columns, 2)
        body: list[ir.Literal] = [
            make_atom(f"{LOGGED}.call", CALL, ir.Const(name + COMMIT), WILD),
            make_atom(f"{LOGGED}.write", CALL, _ROW),
            make_comparison("==", ir.Field(_ROW, 0, STR), ir.Const(table)),
            make_comparison("==", ir.Field(_ROW, 1, STR), ir.Const(kind)),
        ]
        key = values[place]
        if place >= size and kind in ("drop", "set"):
            row = fresh_variables("v", len(columns))
            body += (make_comparison("==", row[at], values[at]) for at in range(size))
            body.append(make_atom(stored, *row))
            key = row[place]
        self.out.add_rule(make_atom(protocol_collection_name("write_key"), CALL, _ROW, key), *body)

    def add_gather_rules(self, name: str, rows: RowSelection) -> None:
        """Add the rules that put these rows into a commit's cargo.

        Each group contributes only the rows of its own keys.
        """
        call = make_atom(
            protocol_collection_name("gathering_call"), CALL, ir.Const(name), ARGUMENTS
        )
        row = fresh_variables("v", len(rows.columns))
        sent = (
            with_set_marks(row, self.service.collections[rows.table].columns) if self.marks else row
        )
        head = make_atom(
            protocol_collection_name("cargo"), CALL, ir.TupleExpr((ir.Const(rows.table), *sent))
        )
        known = {
            place: origins for place, origins in enumerate(rows.columns) if origins is not None
        }
        is_copied = rows.table in dict(self.service.service.copied)
        owner = [make_atom(protocol_collection_name("own_group"), ir.Const(0))] * is_copied
        for origins in product(*known.values()):
            tests = (
                literal
                for place, origin in zip(known, origins, strict=True)
                for literal in _origin_binding_literals(row[place], origin)
            )
            self.out.add_rule(head, call, *owner, *tests, make_atom(rows.table, *row))

    def add_due_scan(self, name: str) -> None:
        """Add the rule that finds the due rows of a timer or task whose keys are in this group."""
        due = part_name(name, DUE)
        row, body = view_scan_body(self.base.local(f"scan.{name}"), due, due)
        self.out.add_rule(
            make_atom(protocol_collection_name("due"), ir.Const(name), row),
            *body,
            *_own_key_literals(row, self.keys.due[name]),
        )
        self.out.state("schedule", (due, name))

    def add_audit_rules(self, invariant: str) -> None:
        """Add the rules with which an audit finds the violations whose keys are in this group."""
        views = self.base.views
        is_whole = bool(views.recursive_component(invariant))
        for rule in views.rules(invariant):
            alone = self.base._replace(views=views if is_whole else views.with_only(rule))
            row, body = audit_body(alone, invariant)
            path = self.keys.path_of_absent_key(rule)
            tests = () if path is None else _own_key_literals(row, path)
            self.out.add_rule(audit_refusal(invariant), *body, *tests)


def _own_key_literals(row: ir.TupleExpr, path: Path) -> list[ir.Literal]:
    """Return literals that hold if the partition key of a row belongs to this group."""
    key: ir.Expr = row.items[path[0]] if path else ir.Const(())
    for place in path[1:]:
        key = ir.Field(key, place, ANY)
    return [
        make_atom(protocol_collection_name("group_count"), _GROUPS),
        make_atom(protocol_collection_name("own_group"), _GROUP),
        make_comparison("==", ir.Call("group_of_key", (key, _GROUPS)), _GROUP),
    ]


def _origin_binding_literals(column: ir.Var, origin: CallValue) -> Iterator[ir.Literal]:
    """Yield literals that bind a column to each value of an origin, using fresh variables."""

    def renamed(value: ir.Expr) -> ir.Expr | None:
        if isinstance(value, ir.Var) and value not in (CALL, ARGUMENTS):
            return ir.Var(f"{column.name}_{value.name}")
        return None

    yield from (
        expression_rewriting.transform_literal(range_, renamed) for range_ in origin.ranging
    )
    yield make_comparison("==", column, expression_rewriting.transform_expr(origin.value, renamed))
