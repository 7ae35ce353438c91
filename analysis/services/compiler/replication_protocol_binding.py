"""Joins a service and the protocol: its tables, its inputs, its facts and its snapshots."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import replace
from functools import cache
from hashlib import blake2b
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.result_cache import cached_object
from bloomish.analysis.services.compiler.change_feeds import references_in_cycles
from bloomish.analysis.services.compiler.pagination import (
    LAST,
    PAGE,
    PAGING,
    SORTING,
    START,
    may_start_at_none,
    supports_pagination,
)
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    INT,
    STR,
    WILD,
    ProgramBuilder,
    fresh_variables,
    make_atom,
    make_comparison,
    protocol_collection_name,
    tuple_fields,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import may_store_untyped_sets
from bloomish.analysis.services.compiler.slow_operations import may_take_long
from bloomish.analysis.services.compiler.sort_keys import with_sort_keys
from bloomish.analysis.services.compiler.validated_invariants import invariants_to_validate
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir import limits
from bloomish.ir.embedding import embedded_program
from bloomish.ir.errors import ProgramError
from bloomish.ir.json import to_json
from bloomish.ir.migrations import (
    RETIRED,
    all_migration_names,
    migration_digest,
    service_rules_digest,
)
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import (
    ANSWER,
    BUDGET,
    FAILED,
    FIRST_RANKS,
    METERED,
    SERVING,
    Written,
    boundary_input,
    page_input,
    part_name,
    result_input,
    sort_columns,
    sorted_input,
)
from bloomish.ir.walk import is_ranking
from bloomish.notation.column_types import column_type
from bloomish.notation.elaborate import Compiled, class_path, compiled
from bloomish.programs.serving.assembly import base_tables, replica_with
from bloomish.programs.serving.functions import (
    feed_ranks,
    has_an_untyped_set,
    page_start_in_index,
    secret_of_call,
)
from bloomish.programs.serving.partitions.keys import group_in_key
from bloomish.programs.serving.records import (
    BARRIER,
    DECIDED,
    Attempt,
    CallerAttempt,
    CallerQuery,
    Token,
)
from bloomish.targets.python_reference_lookup import find_external

_REQUEST, _TOKEN, _OPTIONS = map(ir.Var, ("request", "token", "options"))

FUNCTIONS = (
    *PAGING,
    *SORTING,
    page_start_in_index,
    group_in_key,
    has_an_untyped_set,
    secret_of_call,
    feed_ranks,
)
"""The functions that compiled rules may call."""


class ElaboratedProtocol(NamedTuple):
    """The rules that all services with the same features share."""

    program: ir.Program
    path: str
    """Where its class is found."""
    base_tables: tuple[str, ...]


def select_protocol(service: Written, **more: object) -> ElaboratedProtocol:
    """Return the protocol with the features that a service uses, and those enabled in `more`."""
    operations = service.operations.values()
    views = ViewProperties(service)
    features = {
        "Trials": any(
            operation.kind != "query" and may_take_long(service, views, operation.name)
            for operation in operations
        ),
        "Feeds": service.service.feed,
        "Secrets": any(map(service.makes_a_secret, service.operations)),
        "Validation": invariants_to_validate(service),
        "Timers": any(operation.kind == "timer" for operation in operations),
        "Tasks": any(operation.kind == "task" for operation in operations),
        "Attempts": any(operation.attempts for operation in operations),
        **more,
    }
    return _protocol_with(tuple(sorted(name for name, is_used in features.items() if is_used)))


@cache
def _protocol_with(features: tuple[str, ...]) -> ElaboratedProtocol:
    """Return a protocol, if possible from the disk.  Running its classes takes much longer."""

    def elaborate() -> ElaboratedProtocol:
        cls = replica_with(features)
        return ElaboratedProtocol(compiled(cls).program, class_path(cls), tuple(base_tables(cls)))

    return cached_object(f"protocol {features}", elaborate)


def initial_program(
    service: Written, protocol: ElaboratedProtocol, free: AbstractSet[str], role: str
) -> ir.Program:
    """Return a protocol, with the tables and consts of a service."""
    source = service.program
    operations = service.operations.values()
    called = [function._decl for function in PAGING] * any(map(supports_pagination, operations))
    called += [function._decl for function in SORTING] * any(
        operation.then for operation in operations
    )
    keyed = with_sort_keys(service)
    called += [page_start_in_index._decl] * any(
        may_start_at_none(keyed, operation) for operation in operations
    )
    called += [has_an_untyped_set._decl] * may_store_untyped_sets(source)
    called += [secret_of_call._decl] * any(map(service.makes_a_secret, service.operations))
    called += [feed_ranks._decl] * bool(references_in_cycles(service))
    if service.service.partition and service.service.partition.place == "prefix":
        called.append(group_in_key._decl)
    for function in source.functions:
        if any(function.name == other.name for other in (*protocol.program.functions, *called)):
            what = f"the protocol of services has a function `{function.name}`, too"
            raise ProgramError(function.span, what, "rename your function", code="FUN12")
    roles = () if role == "replica" else (("replica", role),)
    inner = embedded_program(protocol.program, ir.Module(SERVING, protocol.path, roles))
    stored = (
        replace(collection, durable=collection.kind == "table")
        for collection in source.collections
        if collection.kind in ("table", "const")
    )
    return replace(
        inner,
        name=source.name,
        collections=(*stored, *inner.collections),
        facts=(*source.facts, *inner.facts),
        lattices=source.lattices,
        functions=(*source.functions, *inner.functions, *called),
        doc=source.doc,
        service=replace(service.service, source=_versioned_parts(source), free=tuple(sorted(free))),
        span=source.span,
    )


def replica_externals(source: Compiled, protocol: ElaboratedProtocol) -> Externals:
    """Return the Python functions and lattices that the replicas of a service use."""
    called = {function._decl.name: function.__wrapped__ for function in FUNCTIONS}
    shared = {function.name: find_external(function) for function in protocol.program.functions}
    functions = {**called, **shared, **source.externals.functions}
    return Externals(functions, source.externals.lattices)


def _versioned_parts(source: ir.Program) -> ir.Program:
    """Return a service without the parts that do not affect its version, such as its docstring."""
    return replace(source, doc="", classes=(), modules=())


def add_inputs(out: ProgramBuilder, service: Written, routed: str = "") -> None:
    """Add an input for each operation, query and task, and two for the later pages of a query.

    If `routed` names a collection, it receives each request and its call, but none of the call's
    other options.
    """
    for name, operation in service.operations.items():
        declared = service.collections[name]
        answer = service.collections.get(part_name(name, ANSWER))
        if operation.kind != "timer":
            label = result_input(name) if operation.kind == "task" else name
            first_page = (ir.Const(None),) * len(PAGE) * supports_pagination(operation)
            _add_input(out, operation, replace(declared, name=label), routed, (), first_page)
        if answer is None:
            continue
        out.add_scratch(
            protocol_collection_name(f"returns.{name}"), (ir.Column("row", _row_type(answer)),)
        )
        if supports_pagination(operation):
            size = ir.Column("size__", ir.Plain("int", choices=(operation.first,)))
            place = [column.name for column in answer.columns].index(operation.by)
            default_value = ir.TupleExpr((ir.TupleExpr((LAST,)), ir.Const(None)))
            page = (
                tuple_fields(LAST, answer.columns)[place],
                default_value if operation.then else LAST,
            )
            more = (size, ir.Column(LAST.name, _row_type(answer)))
            _add_input(out, operation, replace(declared, name=page_input(name)), routed, more, page)
            order = ir.Plain("str", choices=(",".join(sort_columns(operation)),))
            label = sorted_input(name) if operation.then else boundary_input(name)
            bounded = replace(declared, name=label)
            _add_input(
                out, operation, bounded, routed, (ir.Column("order__", order), *PAGE), (START, LAST)
            )


def _add_input(
    out: ProgramBuilder,
    operation: ir.Operation,
    declared: ir.Collection,
    routed: str,
    more: tuple[ir.Column, ...],
    page: tuple[ir.Expr, ...],
) -> None:
    """Add an input whose rows are calls.

    The input ends with the columns `more`, and each call's arguments end with `page`.

    The first columns are named after the options of a call, so no parameter can have these names.
    The caller is among the options, so that a client which does not know about callers cannot
    mistake it for a parameter.
    """
    name = ir.Const(operation.name)
    has_caller = operation.has_caller
    no = ir.Const(False)
    parameters = declared.columns[: len(declared.columns) - has_caller]
    row = fresh_variables("v", len(parameters))
    if operation.kind == "query":
        options = ir.Column("latest", column_type(CallerQuery if has_caller else bool))
    else:
        options = ir.Column(
            "idempotency_key", column_type(CallerAttempt if has_caller else Attempt)
        )
    items = getattr(options.type, "items", ())
    fields: list[ir.Expr] = [ir.Field(_OPTIONS, place, item) for place, item in enumerate(items)]
    fields = fields or [_OPTIONS]
    arguments = ir.TupleExpr((*row, *fields[-1:] * has_caller, *page))
    if operation.kind == "query":
        call = ir.TupleExpr((_REQUEST, name, arguments, no, no))
        head = make_atom(protocol_collection_name("new_query"), _REQUEST, call, _TOKEN, fields[0])
    else:
        call = ir.TupleExpr((fields[0], name, arguments, *fields[1:3]))
        head = make_atom(protocol_collection_name("new_request"), _REQUEST, call, _TOKEN)
    inputs = (ir.Column("request", STR), ir.Column("session", column_type(Token)), options)
    columns = (*inputs, *parameters, *more)
    # Without a key, all rows with a lattice column would merge, or conflict.
    merges = [isinstance(column.type, ir.Lattice) for column in columns]
    keys = merges.index(True) if any(merges) else 0
    keyed = (*(replace(column, key=True) for column in columns[:keys]), *columns[keys:])
    out.declare_collection(replace(declared, columns=keyed))
    ends = (
        ir.Var(column.name) if column.name in (START.name, LAST.name) else WILD for column in more
    )
    given = make_atom(declared.name, _REQUEST, _TOKEN, _OPTIONS, *row, *ends)
    out.add_rule(make_atom(routed, _REQUEST, call) if routed else head, given)
    if routed and out.written_service.service and out.written_service.service.copied:
        needs = ir.Field(_TOKEN, Token._fields.index("needs"), ANY)
        token = make_atom(protocol_collection_name("client_token"), _REQUEST, _TOKEN)
        out.add_rule(token, given, make_comparison("!=", needs, ir.Const(())))


def _row_type(collection: ir.Collection) -> ir.TupleOf:
    """Return the rows of a collection as a record, which tells clients the names and types."""
    columns = collection.columns
    return ir.TupleOf(
        tuple(column.type for column in columns), "Row", tuple(column.name for column in columns)
    )


def add_facts(
    out: ProgramBuilder,
    service: Written,
    free: AbstractSet[str],
    kinds: Mapping[str, str] | None = None,
) -> None:
    """Add the facts that describe the service to the protocol.

    They include the operations, their classes, and how long the ids of calls are remembered.
    """
    kinds = {name: operation.kind for name, operation in service.operations.items()} | dict(
        kinds or {}
    )
    text = to_json(_versioned_parts(service.program), spans=False) + repr(sorted(free))
    out.state("version", (blake2b(text.encode(), digest_size=4).hexdigest(),))
    out.state(
        "operations",
        (BARRIER, "barrier", False),
        (DECIDED, "query", False),
        *((name, kind, name in free) for name, kind in kinds.items()),
    )
    for name, operation in service.operations.items():
        if operation.attempts:
            out.state("attempt_limit", (name, operation.attempts, part_name(name, FAILED)))
    out.state(
        "finished_migration",
        *(
            (migration.name, migration_digest(migration))
            for migration in service.service.migrations
        ),
    )
    out.state("finished_migration", *((name, RETIRED) for name in service.service.retired))
    out.state(
        "declared_migration", *((name,) for name in sorted(all_migration_names(service.program)))
    )
    out.state("rules_mark", (service_rules_digest(service.program),))
    out.state("lifetime", (True, service.service.hours * 3600))
    out.state("capacity", (service.service.ids,))
    add_row_limit(out)


def add_row_limit(out: ProgramBuilder) -> None:
    """Add the limit on the rows of an ordered call.  `out` must have the rules of all calls."""
    # A call gets a third of a tick's limit.  The rest is for the copies of its writes: see
    # `runtime/evaluate/call_budget.py`.
    out.declare_collection(ir.Collection(BUDGET, "const", (ir.Column("values", INT),)))
    out.facts.append(ir.Facts(BUDGET, ((max(limits.TICK_VALUES, limits.tick_values()) // 3,),)))
    rankings = [
        (rule.head,)
        for rule in out.rules
        if rule.head.startswith(METERED) and rule.span != ir.Span()
        if is_ranking(rule)
    ]
    if rankings:
        out.declare_collection(ir.Collection(FIRST_RANKS, "const", (ir.Column("ranking", STR),)))
        out.facts.append(ir.Facts(FIRST_RANKS, tuple(dict.fromkeys(rankings))))


def add_snapshots(out: ProgramBuilder, service: Written, protocol: ElaboratedProtocol) -> None:
    """Add the rules that save the service's tables in the log's snapshots, and restore them."""
    parts = ir.Var("parts")
    saved = ir.Var("saved")
    for table in (*service.tables, *map(protocol_collection_name, protocol.base_tables)):
        columns = out.collections[table].columns
        stored = make_atom(table, *fresh_variables("v", len(columns)))
        name = ir.Const(table)
        out.add_rule(
            make_atom(protocol_collection_name("order.part"), ir.TupleExpr((name, *stored.args))),
            make_atom(protocol_collection_name("order.imaged"), WILD),
            stored,
        )
        out.add_rule(
            stored,
            make_atom(protocol_collection_name("order.installed"), WILD, WILD),
            stored,
            op="<-",
        )
        out.add_rule(
            make_atom(table, *tuple_fields(saved, columns, 1)),
            make_atom(protocol_collection_name("order.installed"), WILD, parts),
            ir.Each((saved,), parts),
            make_comparison("==", ir.Field(saved, 0, STR), name),
            op="<+",
        )
