"""`or_zero`: a count or a sum that is 0 for a group without matches.

The IR has no node for `or_zero`.  `left(e, count()) <= event(e) & or_zero(free(e, _))` becomes

    left(e, count()) <= event(e) & free(e, _)
    left_matched(e) <= event(e) & free(e, _)
    left(e, 0) <= event(e) & notin(left_matched(e))
"""

from collections.abc import Container
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.checks.caller_identity import CALLER
from bloomish.checks.type_relations import plain_type
from bloomish.ir.errors import ProgramError
from bloomish.ir.scalars import AMOUNTS, BY_NAME
from bloomish.ir.walk import variables_of
from bloomish.notation.body_literals import Body, as_body
from bloomish.notation.class_body_records import Reference, StatedRule
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail


class OrZero(Reference):
    """The literals of a body that may have no match."""

    __slots__ = ("literals",)

    def __init__(self, literals: tuple[ir.Literal, ...]) -> None:
        self.literals = literals


def or_zero(rows: Any) -> Body:
    """Let a count or a sum be 0 if these literals have no match.

    `left(e, count()) <= event(e) & or_zero(free(e, _))` has a row for every event.
    """
    body = as_body(rows)
    if body._mark:
        fail("TIM03", f"the mark `{body._mark}` is inside `or_zero`", "write it before `or_zero`")
    return Body(body._parts, body._uses | {OrZero(body._literals())})


def expand_or_zero(
    stated: StatedRule, taken: Container[str]
) -> tuple[ir.Collection, StatedRule, StatedRule] | None:
    """Return the scratch of the groups that have a match, its rule, and the rule of the zeros.

    Return None for a rule without `or_zero`.  The scratch gets a name that is not `taken`.
    """
    marks = [used for used in stated.uses if isinstance(used, OrZero)]
    if not marks:
        return None
    if len(marks) > 1:
        raise _or_zero_error(
            stated, "a rule has `or_zero` twice", "count each in a scratch of its own"
        )
    aggregates = [arg for arg in stated.args if isinstance(arg, ir.Aggregate)]
    if not aggregates or any(aggregate.kind.zero is None for aggregate in aggregates):
        what = "`or_zero` needs a head whose aggregates are `count`, `sum_` or `collect`"
        raise _or_zero_error(stated, what, "for another default write a second rule, with `notin`")
    rest = list(stated.body)
    for literal in marks[0].literals:
        rest.remove(literal)
    group = [
        (replace(column, key=False), arg)
        for column, arg in zip(stated.head.columns, stated.args, strict=True)
        if not isinstance(arg, (ir.Aggregate, ir.Wild)) and not isinstance(column.type, ir.Lattice)
        if not _is_broadcast_address(stated, rest, arg)
    ] or [(ir.Column("matched", ir.Plain("bool")), ir.Const(True))]
    outside = frozenset({CALLER.name}).union(*map(variables_of, rest))
    for _, arg in group:
        for lost in sorted(variables_of(arg) - outside):
            what = f"`{lost}` names a group, but has a value only inside `or_zero`"
            raise _or_zero_error(
                stated, what, "list the groups outside: `event(e) & or_zero(free(e, _))`"
            )
    name = f"{stated.head.name.replace('.', '_')}_matched"
    while name in taken:
        name += "_"
    scratch = ir.Collection(name, "scratch", tuple(column for column, _ in group), span=stated.span)
    args = tuple(arg for _, arg in group)
    zeros = tuple(
        _zero_constant(arg, column) if isinstance(arg, ir.Aggregate) else arg
        for column, arg in zip(stated.head.columns, stated.args, strict=True)
    )
    unmatched = (*rest, ir.Atom(name, args, negated=True, span=stated.span))
    copy = replace(stated, rule=None, if_missing=None)
    return (
        scratch,
        replace(copy, head=Collection(scratch), args=args, op="<=", sets=()),
        replace(copy, args=zeros, body=unmatched),
    )


def _is_broadcast_address(stated: StatedRule, rest: list[ir.Literal], arg: ir.HeadArg) -> bool:
    """Return whether a rule sends the same row to each node that one literal lists.

    All these nodes then get the zero or none does, and the planner must be able to see that.
    """
    if stated.op != "<~" or not isinstance(arg, ir.Var) or arg != stated.args[0]:
        return False
    match [one for one in (*stated.args[1:], *stated.body) if arg.name in variables_of(one)]:
        case [ir.Atom(_, (ir.Var(),)) as nodes]:
            return nodes in rest
    return False


def _zero_constant(aggregate: ir.Aggregate, column: ir.Column) -> ir.Const:
    type_ = plain_type(column.type)
    if aggregate.kind.is_sum and isinstance(type_, ir.Plain) and type_.name in AMOUNTS:
        return ir.Const(BY_NAME[type_.name].example(0))
    return ir.Const(aggregate.kind.zero)


def _or_zero_error(stated: StatedRule, what: str, fix: str) -> ProgramError:
    return ProgramError(stated.span, what, fix, code="AGG09")
