"""Compiles a whole service: each operation for the log, and for the view if it runs there."""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler import replication_protocol_binding
from bloomish.analysis.services.compiler.base_and_pending_state import (
    ALL,
    StateCollections,
    add_apply_rules,
    net_changes,
)
from bloomish.analysis.services.compiler.call_conflict_keys import add_conflict_key_rules
from bloomish.analysis.services.compiler.call_rules import (
    Refusal,
    compile_operation,
    compile_refusals,
)
from bloomish.analysis.services.compiler.change_feeds import add_feed
from bloomish.analysis.services.compiler.escrow import (
    add_spending_rules,
    escrowed_counters,
    with_escrow,
)
from bloomish.analysis.services.compiler.magic_sets import BodyRewriter
from bloomish.analysis.services.compiler.operator_edits import add_edits, tables_used_by
from bloomish.analysis.services.compiler.pagination import with_indexes
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    ProgramBuilder,
    fresh_variables,
    make_atom,
    protocol_collection_name,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import AS_SENT
from bloomish.analysis.services.compiler.slow_operations import may_take_long
from bloomish.analysis.services.compiler.validated_invariants import (
    add_validation_rules,
    unvalidated_guard,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.offline_calls import bounded_queries
from bloomish.analysis.services.stale_reads import collections_read, stale_reads, survives_restart
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import (
    DUE,
    DUE_ROWS,
    REFUSE,
    SECRET_KEY,
    Write,
    Written,
    is_timer_or_task,
    part_name,
)
from bloomish.ir.walk import atoms_of, mentions
from bloomish.lattices.values import Values
from bloomish.notation.elaborate import Compiled
from bloomish.programs.serving.records import AUDIT, EDIT

LOGGED = protocol_collection_name("logged")
LOCAL = protocol_collection_name("local")
VALIDATION = "validation__"
"""The part of an operation's name under which a replica tries only the refusals of arguments."""


def compile_service(
    source: Compiled, free: AbstractSet[str], role: str = "", escrow: AbstractSet[str] = frozenset()
) -> Compiled:
    """Return the Program that the replicas of a service run.

    `free` names the operations that a replica may answer at once, and `escrow` those that it may
    answer at once if it holds enough escrow rights.  `role` is the role of the replicas in their
    cluster; by default it is the name of the service in lower case.
    """
    service = Written(source.program)
    bounded = [(name,) for name in bounded_queries(service, free)]
    free = free | escrow
    early = (
        name
        for name, operation in service.operations.items()
        if name in free or operation.kind == "query"
    )
    bounds = [(name, min(read.values())) for name in early if (read := stale_reads(service, name))]
    surviving = [(name,) for name, _ in bounds if survives_restart(service, name)]
    final = [rule for name in free for rule in _refusals_of_arguments(service, name)]
    protocol = replication_protocol_binding.select_protocol(
        service,
        Audits=service.invariants and not free,
        FreeCalls=free,
        Escrow=escrow,
        StaleReads=bounds or bounded,
        FreshQueries=bounded,
        StoredBounds=surviving,
        FinalRefusals=final,
    )
    externals = replication_protocol_binding.replica_externals(source, protocol)
    start = replication_protocol_binding.initial_program(
        service, protocol, free, role or source.program.name.lower()
    )
    start = with_escrow(start, escrow)
    out = ProgramBuilder(start, Values(start.lattices, externals.lattices))
    add_feed(out, service)
    add_validation_rules(out, service)
    _add_operations(base_readers(out, service), service, free, escrowed_counters(service, escrow))
    replication_protocol_binding.add_inputs(out, service)
    replication_protocol_binding.add_facts(out, service, free)
    out.state("stale_bound", *bounds)
    out.state("bounded_query", *bounded)
    out.state("surviving_operation", *surviving)
    replication_protocol_binding.add_snapshots(out, service, protocol)
    return Compiled(out.program(), externals)


def compile_calls(source: Compiled) -> Compiled:
    """Return the rules with which a replica runs calls, keeps scratches and finds due rows.

    These rules are for planning only.  They lack the protocol, which takes a second to load.  The
    calls come from inputs, all operations are ordered, and no violation is excused.
    """
    service = Written(source.program)
    call = ir.Column("id", STR)
    given = {
        "call": (call, ir.Column("operation", STR), ir.Column("arguments", ANY)),
        "now": (ir.Column("time", ir.Plain("float")),),
    }
    stored = [
        collection
        for collection in source.program.collections
        if collection.kind in ("table", "const")
    ]
    inputs = [
        ir.Collection(f"{path}.{name}", "input", columns)
        for path in (LOGGED, LOCAL)
        for name, columns in given.items()
    ]
    key = ir.Collection(SECRET_KEY, "const", (ir.Column("one", INT, True), ir.Column("key", STR)))
    due = ir.Collection(DUE_ROWS, "scratch", (ir.Column("name", STR), ir.Column("row", ANY)))
    as_sent = ir.FunctionDecl(AS_SENT, "", (ANY,), ANY)  # a function of the protocol
    start = replace(
        source.program,
        collections=(*stored, *inputs, key, due),
        rules=(),
        functions=(
            *source.program.functions,
            as_sent,
            *(function._decl for function in replication_protocol_binding.FUNCTIONS),
        ),
        service=replace(service.service, source=source.program),
    )
    ours = {
        function._decl.name: function.__wrapped__
        for function in replication_protocol_binding.FUNCTIONS
    }
    ours[AS_SENT] = lambda value: value
    externals = Externals({**ours, **source.externals.functions}, source.externals.lattices)
    out = ProgramBuilder(start, Values(start.lattices, externals.lattices))
    base = base_readers(out, service)
    for name, operation in service.operations.items():
        is_query = operation.kind == "query"
        reader = base.local(f"viewed.{name}") if is_query else base.logged(f"ordered.{name}")
        compile_operation(reader, name, early=is_query, is_legal=True)
        if is_timer_or_task(operation):
            _add_due_scan(base, name)
    replication_protocol_binding.add_row_limit(
        out
    )  # it decides which rankings an ordered call may cut
    scratches = {
        name for name, collection in out.collections.items() if collection.kind == "scratch"
    }
    rules = tuple(rule for rule in out.rules if rule.head in scratches)
    facts = tuple(
        table_facts
        for table_facts in out.program().facts
        if table_facts.collection in out.collections
    )
    return Compiled(replace(out.program(), rules=rules, facts=facts), externals)


def _refusals_of_arguments(service: Written, operation: str) -> list[ir.Rule]:
    """Return the `refuse` rules of an operation that read neither a table nor the time."""
    own = service.operation_rules(operation)

    def is_fixed(refusal: ir.Rule) -> bool:
        read = collections_read(own, [refusal])
        rules = (
            refusal,
            *(rule for rule in own if rule.head in read),
            *service.transitive_view_rules(read),
        )
        return not any(map(service.base_tables, read)) and not any(
            mentions(rule, ir.Now) for rule in rules
        )

    return [rule for rule in own if rule.head == part_name(operation, REFUSE) and is_fixed(rule)]


class Readers(NamedTuple):
    """Makes the readers of one state.  `service` has the rules that use indexes."""

    out: ProgramBuilder
    service: Written
    views: ViewProperties
    state: StateCollections

    def logged(self, path: str) -> BodyRewriter:
        """Return a reader for calls in the log.  Its collections begin with `path`."""
        return self._reader(path, LOGGED)

    def local(self, path: str) -> BodyRewriter:
        """Return a reader for calls that one replica runs alone."""
        return self._reader(path, LOCAL)

    def _reader(self, path: str, evaluation: str) -> BodyRewriter:
        name = protocol_collection_name(path)
        return BodyRewriter(self.out, self.service, self.views, self.state, name, evaluation)


def base_readers(out: ProgramBuilder, service: Written) -> Readers:
    """Return the readers of the state that has only the writes of the log."""
    indexed = with_indexes(service)
    views = ViewProperties(indexed)
    return Readers(out, indexed, views, StateCollections(out, indexed, views, {}))


def _add_operations(
    base: Readers, service: Written, free: AbstractSet[str], escrowed: AbstractSet[str]
) -> None:
    """Add the rules of all calls: of operations, queries, edits and audits."""
    out = base.out
    views = ViewProperties(service)
    pending = _pending_writes(service, free)
    view = base._replace(state=StateCollections(out, base.service, base.views, pending, base.state))
    for name, operation in service.operations.items():
        if operation.kind != "query":
            calls = compile_operation(base.logged(f"ordered.{name}"), name, early=False)
            add_spending_rules(out, calls.writes, escrowed, early=False)
            if name in free:
                _add_final_refusals(base, service, name, calls.refusals)
        if is_tried := may_take_long(service, views, name):
            out.state("may_take_long", (name,))
        if operation.kind == "query" or name in free:
            calls = compile_operation(view.local(f"viewed.{name}"), name, early=True)
            add_spending_rules(out, calls.writes, escrowed, early=True)
        elif is_tried:  # a trial reads the base; an overlay would cost memory
            compile_operation(base.local(f"viewed.{name}"), name, early=True)
        if operation.kind == "query" and _reads_any(service, name, pending.keys()):
            out.state("polling_query", (name,))
        if is_timer_or_task(operation):
            _add_due_scan(base, name)
    add_conflict_key_rules(out, service)
    add_edits(base.logged(f"ordered.{EDIT}"))
    out.state("early_table", *((table,) for table in tables_used_by(service, free)))
    for table, kinds in pending.items():
        path = protocol_collection_name(f"admitting.{table}")
        changes = net_changes(
            out, service, table, kinds, protocol_collection_name("admitted_write"), path
        )
        add_apply_rules(out, service, table, changes, ALL)
    for name in service.invariants:
        base.out.add_rule(audit_refusal(name), *audit_body(base, name)[1])


def _pending_writes(service: Written, free: AbstractSet[str]) -> dict[str, set[Write]]:
    """Return the kinds of writes that the free operations make to each table."""
    pending: dict[str, set[Write]] = {}
    rules = (rule for name in sorted(free) for rule in service.operation_rules(name))
    for table, kind in filter(None, map(service.table_write_of_rule, rules)):
        pending.setdefault(table, set()).add(kind)
    return pending


def _add_final_refusals(
    base: Readers, service: Written, name: str, refusals: Sequence[Refusal]
) -> None:
    """Tell the protocol which calls of a free operation no attempt can make succeed."""
    rules = _refusals_of_arguments(service, name)
    if rules:
        run = part_name(name, VALIDATION)
        compile_refusals(base.local(f"viewed.{run}"), name, run, rules)
        base.out.state("validated_operation", (name, run))
    final = {rule.name for rule in rules}
    for rule, refused in refusals:
        if rule.name in final:
            base.out.add_rule(make_atom(protocol_collection_name("hopeless_call"), CALL), refused)


def _reads_any(service: Written, query: str, tables: AbstractSet[str]) -> bool:
    return any(
        not service.base_tables(body_atom.collection).isdisjoint(tables)
        for rule in service.operation_rules(query)
        for body_atom in atoms_of(rule)
    )


def _add_due_scan(base: Readers, name: str) -> None:
    """Add the rule with which the leader finds the due rows of a timer or a task."""
    due = part_name(name, DUE)
    row, body = view_scan_body(base.local(f"scan.{name}"), due, due)
    base.out.add_rule(make_atom(protocol_collection_name("due"), ir.Const(name), row), *body)
    base.out.state("schedule", (due, name))


def audit_refusal(invariant: str) -> ir.Atom:
    """Return the head with which the audit of a replica reports that an invariant has rows."""
    return make_atom(f"{LOCAL}.refusal", CALL, ir.Const(0), ir.Const(invariant))


def audit_body(base: Readers, invariant: str) -> tuple[ir.TupleExpr, list[ir.Literal]]:
    """Return the `view_scan_body` with which an audit finds the rows of an invariant."""
    guard = unvalidated_guard(base.out, invariant)
    return view_scan_body(replace(base.local("audit"), keeps=False), AUDIT, invariant, *guard)


def view_scan_body(
    reader: BodyRewriter, call: str, name: str, *guard: ir.Literal
) -> tuple[ir.TupleExpr, list[ir.Literal]]:
    """Return a tuple of variables, and a rule body that binds it to each row of the view `name`.

    The body runs when the protocol makes the internal call `call`, if `guard` holds.
    """
    row = fresh_variables("v", len(reader.service.collections[name].columns))
    start = make_atom(f"{LOCAL}.call", CALL, ir.Const(call), WILD)
    return ir.TupleExpr(row), reader.rewrite_body(
        ir.Rule("", "", (), "<=", (make_atom(name, *row),)), start, *guard
    )
