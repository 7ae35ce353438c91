"""Lets a replica of a service turn away new calls that add rows, while a member lacks memory.

A call is refused at the replica where it arrives, before it is answered early or enters the log.
So a refusal never makes replicas differ.  A repeated call still gets its remembered result.
Queries, timers, results of tasks and steps of commits are not new calls of an operation, so they
always pass.
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.ir.service import ADD, SERVING, Written, part
from bloomish.programs.serving.records import Call
from bloomish.runtime.node.replica.log_rules import INT, WILD, LogRules, compared

SHORTAGE = "-shortage"
"""An input with the reason why no rows may be added from now on. "" ends the shortage."""
NO_MEMORY = "no memory"
"""The outcome of a call that is refused for lack of memory.  Clients raise `NodeUnavailable` for
any outcome that they do not know."""
_SHORT, _TURNED_AWAY = "-short", "-turned_away"
_STR = ir.Plain("str")


def adding_operations(service: Written) -> list[str]:
    """Return the operations that may add rows, and delete none."""
    written = {*service.tables, *(part(name, ADD) for name in service.counters)}
    found = []
    for name, operation in service.operations.items():
        writes = {rule.op for rule in service.rules_of(name) if rule.head in written}
        if (
            operation.kind == "operation"
            and not operation.function
            and writes
            and "<-" not in writes
        ):
            found.append(name)
    return found


def with_admission(program: ir.Program) -> ir.Program:
    """Add the rules that refuse calls during a memory shortage to a compiled service."""
    new = LogRules(program, f"{SERVING}.", "admission")
    source = program.service and program.service.source
    known = ("ready_call", "known_result", "local_result", "fresh_request", "excess_request")
    if not (source and new.finds(*known)):
        return program
    has, lacks, rule = new.has, new.lacks, new.rule
    request, call, why = map(ir.Var, ("request", "call", "why"))
    new.declare(SHORTAGE, "input", why=_STR)
    new.declare(_SHORT, "table", ir.Column("one", INT, key=True), why=_STR)
    new.declare(_TURNED_AWAY, "scratch", request=_STR, why=_STR)
    short, refused = has(_SHORT, WILD, why), has(_TURNED_AWAY, request, why)
    is_given = compared(why, "!=", ir.Const(""))
    rule(has(_SHORT, ir.Const(0), why), "<+-", has(SHORTAGE, why), is_given)
    old = has(_SHORT, ir.Const(0), why)
    rule(old, "<-", has(SHORTAGE, ir.Const("")), old)
    new.declare("-adding", "const", operation=_STR)
    operation = ir.Field(call, Call._fields.index("operation"), _STR)
    is_new = (has("ready_call", request, call), lacks("known_result", request))
    rule(refused, "<=", short, *is_new, has("-adding", operation), lacks("excess_request", request))
    result = ir.TupleExpr((ir.Const(NO_MEMORY), why, ir.Const(())))
    rule(has("local_result", request, result), "<=", refused)

    def gated(one: ir.Rule) -> ir.Rule:
        if one.head != f"{SERVING}.fresh_request" or isinstance(one.args[0], ir.Aggregate):
            return one
        return replace(one, body=(*one.body, lacks(_TURNED_AWAY, one.args[0])))

    adding = tuple(zip(adding_operations(Written(source))))
    facts = (*program.facts, *[ir.Facts(f"{SERVING}.-adding", adding)] * bool(adding))
    return replace(new.program(map(gated, program.rules)), facts=facts)
