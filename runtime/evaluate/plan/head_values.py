"""The values of a rule's head, and which of them need a conversion to the type of their column."""

from bloomish import ir
from bloomish.ir.service_structure import SUMS
from bloomish.ir.walk import LEAVES
from bloomish.lattices.builtin_lattice_types import leaf_types, takes_none
from bloomish.runtime.evaluate.plan.expression_encoding import ANY
from bloomish.runtime.evaluate.plan.plan_types import HeadValue
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


def head_values(planned: PlannedRule) -> list[HeadValue]:
    """Return the head's values: the plain columns, then the value and `by` of each aggregate."""
    same_form = columns_without_conversion(planned)
    values: list[HeadValue] = []
    aggregated: list[ir.Expr | None] = []
    for place, arg in enumerate(planned.rule.args):
        if isinstance(arg, ir.Aggregate):
            aggregated += [arg.value, arg.by]
        elif same_form[place]:
            values.append(HeadValue(planned.compile(arg), known=False))
        else:
            values.append(_converted_value(planned, place, arg))
    source = planned.rule.source
    never_fails = source is not None and source.head.startswith(SUMS)
    for expr in aggregated:
        data = ("const", None) if expr is None else planned.compile(expr)
        if never_fails and not (expr is None or isinstance(expr, LEAVES)):
            data = ("tried", data)
        values.append(HeadValue(data, known=False))
    return values


def columns_without_conversion(planned: PlannedRule) -> list[bool]:
    """Return for each head column whether its value certainly needs no conversion."""
    rule = planned.rule
    if rule.raw:
        return [True] * len(rule.args)
    return [pair in planned.forms for pair in zip(rule.args, rule.head_types, strict=True)]


def _converted_value(planned: PlannedRule, place: int, arg: ir.Expr) -> HeadValue:
    """Return the value of a head column, converted to the column's type."""
    source = planned.rule.source
    type_ = planned.rule.head_types[place]
    assert source is not None
    data = planned.compile(arg)
    if type_ == ANY or _certainly_has_type(planned, arg, type_):
        return HeadValue(data, known=False)
    misfit = planned.callbacks.register_type_error(source.head, f"{place}", type_)
    conformed = ("conform", planned.type_data(type_), misfit, data)
    return HeadValue(conformed, known=not takes_none(type_))


def _certainly_has_type(planned: PlannedRule, arg: ir.Expr, type_: ir.Type) -> bool:
    """Return whether an expression certainly gives a value of this type, and never a bottom."""
    match arg:
        case ir.Here():
            return type_ == ir.Plain("Address")
        case ir.Now():
            return type_ == ir.Plain("float")
        case ir.Const(value):
            return type_ == ir.Plain(type(value).__name__)
        case ir.TupleExpr(items) if isinstance(type_, ir.TupleOf):
            return len(items) == len(type_.items) and all(
                kind == ANY
                or (item, kind) in planned.forms
                or _certainly_has_type(planned, item, kind)
                for item, kind in zip(items, type_.items, strict=True)
            )
        case ir.Field(of, _, ir.Plain() | ir.TupleOf() as given) if given == type_:
            return not planned.callbacks.expressions.may_be_none(of, planned.rule.types)
    return False


def column_never_converts(type_: ir.Type) -> bool:
    """Return whether a column takes values as they are.  Float and Decimal columns convert ints."""
    parts = leaf_types(type_)
    return all(
        isinstance(part, ir.Plain) and part.name not in ("float", "Decimal") for part in parts
    )
