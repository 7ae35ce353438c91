"""Joins a service and the protocol: its tables, its inputs, its facts and its snapshots."""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import replace
from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    INT,
    STR,
    WILD,
    Builder,
    atom,
    fresh,
    serving,
    test,
    unpacked,
)
from bloomish.analysis.services.compiler.trials import may_take_long
from bloomish.analysis.services.compiler.views import Views
from bloomish.ir import limits
from bloomish.ir.embedding import embedded
from bloomish.ir.errors import ProgramError
from bloomish.ir.json import to_json
from bloomish.ir.service import ANSWER, BUDGET, FAILED, SERVING, Written, part, result_input
from bloomish.notation.columns import column_type
from bloomish.notation.elaborate import compiled, source_of
from bloomish.programs.serving.assembly import base_tables, replica_with
from bloomish.programs.serving.records import BARRIER, DECIDED, Attempt, Token

_REQUEST, _ATTEMPT, _TOKEN, _LATEST = map(ir.Var, ("request", "attempt", "token", "latest"))
_BOOL = ir.Plain("bool")


def protocol_of(service: Written, **more: object) -> type:
    """Return the protocol with the features that a service uses, and those that are true here."""
    operations, views = service.operations.values(), Views(service)
    features = {
        "Trials": any(
            one.kind != "query" and may_take_long(service, views, one.name) for one in operations
        ),
        "Timers": any(one.kind == "timer" for one in operations),
        "Tasks": any(one.kind == "task" for one in operations),
        "Attempts": any(one.attempts for one in operations),
        **more,
    }
    return replica_with(name for name, is_used in features.items() if is_used)


def start(service: Written, cls: type, free: AbstractSet[str], role: str) -> ir.Program:
    """Return a protocol, with the tables and consts of a service."""
    source, protocol = service.program, compiled(cls).program
    for one in source.functions:
        if any(one.name == other.name for other in protocol.functions):
            what = f"the protocol of services has a function `{one.name}`, too"
            raise ProgramError(one.span, what, "rename your function", code="FUN12")
    roles = () if role == "replica" else (("replica", role),)
    inner = embedded(protocol, ir.Module(SERVING, source_of(cls), roles))
    stored = (
        replace(one, durable=one.kind == "table")
        for one in source.collections
        if one.kind in ("table", "const")
    )
    return replace(
        inner,
        name=source.name,
        collections=(*stored, *inner.collections),
        facts=(*source.facts, *inner.facts),
        lattices=source.lattices,
        functions=(*source.functions, *inner.functions),
        doc=source.doc,
        service=replace(service.service, source=_meaning(source), free=tuple(sorted(free))),
        span=source.span,
    )


def _meaning(source: ir.Program) -> ir.Program:
    """Return a service without what does not make it another version."""
    return replace(source, doc="", classes=(), modules=())


def add_inputs(out: Builder, service: Written, routed: str = "") -> None:
    """Add an input for each operation, query and task.

    The names of its first columns are options of a call, so no parameter has them.  With `routed`,
    that collection gets each request and its call, without the other options.
    """
    request, session = ir.Column("request", STR), ir.Column("session", column_type(Token))
    attempt = ir.Column("idempotency_key", column_type(Attempt))
    for name, operation in service.operations.items():
        declared = service.collections[name]
        row, no = fresh("v", len(declared.columns)), ir.Const(False)
        if operation.kind == "query":
            columns, second = (request, session, ir.Column("latest", _BOOL)), _LATEST
            call = ir.TupleExpr((_REQUEST, ir.Const(name), ir.TupleExpr(row), no, no))
            head = atom(serving("new_query"), _REQUEST, call, _TOKEN, _LATEST)
        else:
            columns, second = (request, session, attempt), _ATTEMPT
            flags = (ir.Field(_ATTEMPT, place, _BOOL) for place in (1, 2))
            id_ = ir.Field(_ATTEMPT, 0, STR)
            call = ir.TupleExpr((id_, ir.Const(name), ir.TupleExpr(row), *flags))
            head = atom(serving("new_request"), _REQUEST, call, _TOKEN)
        if routed:
            head = atom(routed, _REQUEST, call)
        if operation.kind != "timer":
            label = result_input(name) if operation.kind == "task" else name
            # Without a key, all rows with a lattice column would merge, or conflict.
            inputs = (*columns, *declared.columns)
            merges = [isinstance(one.type, ir.Lattice) for one in inputs]
            if any(merges):
                keys = merges.index(True)
                inputs = (*(replace(one, key=True) for one in inputs[:keys]), *inputs[keys:])
            out.declare(replace(declared, name=label, columns=inputs))
            out.rule(head, atom(label, _REQUEST, _TOKEN, second, *row))
        if (answer := service.collections.get(part(name, ANSWER))) is not None:
            out.scratch(serving(f"returns.{name}"), (ir.Column("row", _row_type(answer)),))


def _row_type(collection: ir.Collection) -> ir.TupleOf:
    """Return the rows of a collection as a record, which tells clients the names and types."""
    columns = collection.columns
    return ir.TupleOf(tuple(c.type for c in columns), "Row", tuple(c.name for c in columns))


def add_facts(
    out: Builder, service: Written, free: AbstractSet[str], kinds: Mapping[str, str] | None = None
) -> None:
    """Tell the protocol the operations, their classes, and how long it remembers ids."""
    kinds = {name: one.kind for name, one in service.operations.items()} | dict(kinds or {})
    text = to_json(_meaning(service.program), spans=False) + repr(sorted(free))
    out.state("version", (blake2b(text.encode(), digest_size=4).hexdigest(),))
    out.state(
        "operations",
        (BARRIER, "barrier", False),
        (DECIDED, "query", False),
        *((name, kind, name in free) for name, kind in kinds.items()),
    )
    for name, one in service.operations.items():
        if one.attempts:
            out.state("attempt_limit", (name, one.attempts, part(name, FAILED)))
    out.state("lifetime", (True, service.service.hours * 3600))
    out.state("capacity", (service.service.ids,))
    # The rest of a tick's limit is for the copies of the writes: see `runtime/budget.py`.
    out.declare(ir.Collection(BUDGET, "const", (ir.Column("values", INT),)))
    out.facts.append(ir.Facts(BUDGET, ((max(limits.TICK_VALUES, limits.tick_values()) // 3,),)))


def add_snapshots(out: Builder, service: Written, protocol: type) -> None:
    """Let the snapshots of the log carry the base."""
    parts, saved = ir.Var("parts"), ir.Var("saved")
    for table in (*service.tables, *map(serving, base_tables(protocol))):
        columns = out.collections[table].columns
        stored, name = atom(table, *fresh("v", len(columns))), ir.Const(table)
        out.rule(
            atom(serving("order.part"), ir.TupleExpr((name, *stored.args))),
            atom(serving("order.imaged"), WILD),
            stored,
        )
        out.rule(stored, atom(serving("order.installed"), WILD, WILD), stored, op="<-")
        out.rule(
            atom(table, *unpacked(saved, columns, 1)),
            atom(serving("order.installed"), WILD, parts),
            ir.Each((saved,), parts),
            test("==", ir.Field(saved, 0, STR), name),
            op="<+",
        )
