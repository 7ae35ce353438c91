"""Lets a replica of a service turn away new calls that add rows, while a member lacks memory.

A call is refused at the replica where it arrives, before it is answered early or enters the log.
So a refusal never makes replicas differ.  A repeated call still gets its remembered result.
Queries, timers, results of tasks and steps of commits are not new calls of an operation, so they
always pass.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.service_structure import ADD, SERVING, Written, part_name
from bloomish.programs.serving.records import Call
from bloomish.runtime.node.replica.log_rule_builder import (
    INT,
    WILD,
    LogRuleBuilder,
    make_comparison,
)

SHORTAGE = "-shortage"
"""The input with the reason why operations that only add rows are turned away.  "" ends that."""
CRITICAL_SHORTAGE = "-dire_shortage"
"""The same input for the operations that also delete some rows."""
NO_MEMORY = "no memory"
"""The outcome of a call that is refused for lack of memory.  Clients raise `NodeUnavailable` for
any outcome that they do not know."""
_TURNED_AWAY = "-turned_away"
_STR = ir.Plain("str")


def growing_operations(service: Written, deletes: bool) -> list[str]:
    """Return the operations that may add rows, and that delete rows too, or never do.

    An operation that deletes counts only if it has a rule that inserts whole rows.
    """
    written = {*service.tables, *(part_name(name, ADD) for name in service.counters)}
    found = []
    for name, operation in service.operations.items():
        rules = [rule for rule in service.operation_rules(name) if rule.head in written]
        if operation.kind != "operation" or operation.function:
            continue
        if deletes == any(rule.op == "<-" for rule in rules):
            puts = (
                rule.op != "<-" and not rule.sets and rule.head in service.tables for rule in rules
            )
            found += [name] if (any(puts) if deletes else rules) else []
    return found


def add_admission_rules(program: ir.Program) -> ir.Program:
    """Add the rules that refuse calls during a memory shortage to a compiled service."""
    new = LogRuleBuilder(program, f"{SERVING}.", "admission")
    source = program.service and program.service.source
    known = ("ready_call", "known_result", "local_result", "fresh_request", "excess_request")
    if not (source and new.has_collections(*known)):
        return program
    has = new.make_atom
    lacks = new.negated_atom
    rule = new.add_rule
    request, call, why = map(ir.Var, ("request", "call", "why"))
    new.declare_collection(_TURNED_AWAY, "scratch", request=_STR, why=_STR)
    refused = has(_TURNED_AWAY, request, why)
    facts = [*program.facts]
    operation = ir.Field(call, Call._fields.index("operation"), _STR)
    is_new = (has("ready_call", request, call), lacks("known_result", request))
    for given in (SHORTAGE, CRITICAL_SHORTAGE):
        short = f"{given}_now"
        adding = f"{given}_stops"
        new.declare_collection(given, "input", why=_STR)
        new.declare_collection(short, "table", ir.Column("one", INT, key=True), why=_STR)
        new.declare_collection(adding, "const", operation=_STR)
        reason = has(short, ir.Const(0), why)
        rule(reason, "<+-", has(given, why), make_comparison(why, "!=", ir.Const("")))
        rule(reason, "<-", has(given, ir.Const("")), reason)
        is_stopped = (has(short, WILD, why), *is_new, has(adding, operation))
        rule(refused, "<=", *is_stopped, lacks("excess_request", request))
        if names := growing_operations(Written(source), deletes=given == CRITICAL_SHORTAGE):
            facts.append(ir.Facts(f"{SERVING}.{adding}", tuple(zip(names))))
    result = ir.TupleExpr((ir.Const(NO_MEMORY), why, ir.Const(())))
    rule(has("local_result", request, result), "<=", refused)

    def guard_rule(original: ir.Rule) -> ir.Rule:
        if original.head != f"{SERVING}.fresh_request" or isinstance(
            original.args[0], ir.Aggregate
        ):
            return original
        return replace(original, body=(*original.body, lacks(_TURNED_AWAY, original.args[0])))

    return replace(new.program(map(guard_rule, program.rules)), facts=tuple(facts))
