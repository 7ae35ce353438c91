"""Lets a service whose keys name their groups refuse each call with a key that names none.

The refusals are ordinary `refuse` rules, so one machine gives them, too.
"""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.checks.call_footprints import ARGUMENTS, CALL, CallValue
from bloomish.checks.partition_locality import UNSPLIT
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.errors import ProgramError
from bloomish.ir.expression_rewriting import transform_literal
from bloomish.ir.service_structure import ID, REFUSE, Written, is_timer_or_task, part_name

NO_SUCH_GROUP = "no such group"


def names_no_group(key: ir.Expr, groups: int) -> ir.Condition:
    """Return the test that a key does not begin with a group's number and a slash."""
    tests = [ir.Method("startswith", key, (ir.Const(f"{number}/"),)) for number in range(groups)]
    return ir.Condition(ir.Unary("not", _any_of(tests)))


def _any_of(tests: Sequence[ir.Expr]) -> ir.Expr:
    """Return the `or` of some tests, as a balanced tree, since there may be hundreds."""
    half = len(tests) // 2
    return ir.Binary("or", _any_of(tests[:half]), _any_of(tests[half:])) if half else tests[0]


def with_group_refusals(service: Written, keys: Partitioning, span: ir.Span) -> ir.Program:
    """Return a service in which these refusals come before all others."""
    partition = service.service.partition
    assert partition is not None
    _check_keys(service, keys, partition.groups, span)
    rules: list[ir.Rule] = []
    operations = []
    for name, operation in service.operations.items():
        named = [key for key in keys.reach[name].keys if key != UNSPLIT]
        added = [
            ir.Rule(
                f"{part_name(name, REFUSE)}_group_{number}",
                part_name(name, REFUSE),
                (ir.Const(NO_SUCH_GROUP),),
                "<=",
                _refusal_body(service, name, key, partition.groups),
                span=span,
            )
            for number, key in enumerate(() if is_timer_or_task(operation) else named, 1)
        ]
        rules += added
        own_rules = (*(rule.name for rule in added), *operation.rules)
        operations.append(replace(operation, rules=own_rules))
    return replace(
        service.program,
        rules=(*rules, *service.program.rules),
        service=replace(service.service, operations=tuple(operations)),
    )


def _refusal_body(
    service: Written, name: str, key: CallValue, groups: int
) -> tuple[ir.Literal, ...]:
    arguments = tuple(
        ir.Var(f"v{place}") for place in range(len(service.collections[name].columns))
    )

    def by_variable(value: ir.Expr) -> ir.Expr | None:
        if isinstance(value, ir.Field) and value.of == ARGUMENTS:
            return arguments[value.place]
        return None

    text = ir.Var("key")
    tests: list[ir.Literal] = [*key.ranging, ir.Condition(ir.Binary("==", text, key.value))]
    body = [ir.Atom(name, arguments), *(transform_literal(test, by_variable) for test in tests)]
    if key.value == CALL:
        body.insert(1, ir.Atom(part_name(name, ID), (CALL,)))
    if isinstance(key.type, ir.Plain) and key.type.name == "Optional":
        body.append(ir.Condition(ir.Binary("!=", text, ir.Const(None))))
    return (*body, names_no_group(text, groups))


def _check_keys(service: Written, keys: Partitioning, groups: int, span: ir.Span) -> None:
    """Refuse a partition column that is no text, and a fact whose key names no group."""
    prefixes = tuple(f"{number}/" for number in range(groups))
    for table, place in keys.split.items():
        if service.collections[table].columns[place].type != ir.Plain("str"):
            what = f"a key can name its group only as a `str`, unlike `{keys.by}` in `{table}`"
            fix = (
                f'declare `{keys.by}` as `str`, with values such as "1/oslo"; or leave out `place`'
            )
            raise ProgramError(span, what, fix, code="SRV07")
    for facts in service.program.facts:
        for row in facts.rows if facts.collection in keys.split else ():
            if not str(key := row[keys.split[facts.collection]]).startswith(prefixes):
                what = f"`{facts.collection}` has a row whose key {key!r} names no group"
                fix = f"begin the key with a number below {groups} and a slash"
                raise ProgramError(span, what, fix, code="SRV07")
