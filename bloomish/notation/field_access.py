"""Fields by name: `line.qty` becomes `field(line, 1, int)`, once the type of `line` is known.

Until then it is a method whose name begins with a dot.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from bloomish import ir
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.range_restriction import order_body
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import ANY, choices_of, plain_type
from bloomish.ir import transform
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.schema import Schema
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.walk import walk
from bloomish.lattices.plain_methods import plain_methods
from bloomish.notation.columns import column_type
from bloomish.notation.tuple_patterns import Records


def has_named_fields(rule: ir.Rule) -> bool:
    """Return whether a rule reads a field by its name."""
    return any(isinstance(part, ir.Method) and part.name[0] == "." for part in walk(rule))


def resolve_field_names(rule: ir.Rule, declarations: ir.Program, records: Records) -> ir.Rule:
    """Return the rule with each field name, as in `line.qty`, replaced by its index and type."""
    order_body(rule)  # only bound variables have types
    checker = _FieldNameChecker(Schema(declarations), records)
    types = checker.rule(rule)

    def change(expr: ir.Expr) -> ir.Expr | None:
        if isinstance(expr, ir.Method) and expr.name[0] == ".":
            return transform.transform_expr(checker.resolve_attribute(expr, types), change)
        return None

    try:
        return replace(
            rule,
            args=tuple(transform.transform_head_arg(arg, change) for arg in rule.args),
            body=tuple(transform.transform_literal(literal, change) for literal in rule.body),
        )
    except TypeMismatch as clash:
        raise clash.at(rule.span) from None


class _FieldNameChecker(RuleChecker):
    """The types of a rule that still has names of fields."""

    def __init__(self, schema: Schema, records: Records) -> None:
        super().__init__(schema)
        self.records = records

    def type_of(self, expr: ir.Expr, variables: Mapping[str, ir.Type]) -> ir.Type:
        if isinstance(expr, ir.Method) and expr.name[0] == ".":
            found = self.resolve_attribute(expr, variables)
            return found.type if isinstance(found, ir.Field) else self.type_of(found, variables)
        if expr in self.records:
            return column_type(self.records[expr])
        return super().type_of(expr, variables)

    def resolve_attribute(self, expr: ir.Method, variables: Mapping[str, ir.Type]) -> ir.Expr:
        """Return what `x.name` means: a field, a part of a date, an Enum's value; raise Clash."""
        name = expr.name[1:]
        of = expr.receiver
        text = expr_text(expr)
        written = self.type_of(of, variables)
        type_ = plain_type(written)
        if isinstance(type_, ir.TupleOf) and type_.record:
            if name not in type_.fields:
                raise TypeMismatch(
                    "TYP17",
                    f"`{text}`: {type_.record} has no field `{name}`",
                    f"its fields are {', '.join(type_.fields)}",
                )
            place = type_.fields.index(name)
            match of:
                case ir.Field(ir.TupleExpr((value,)), 0):  # `as_record(value, Line)`
                    of = value
            return ir.Field(of, place, type_.items[place])
        if isinstance(written, ir.Plain) and isinstance(type_, ir.Plain):
            if name == "value" and choices_of(written):
                return of
            scalar = BY_NAME.get(type_.name)
            if scalar and name in scalar.methods and not callable(getattr(scalar.cls, name)):
                return ir.Method(name, of)
        if isinstance(written, ir.Lattice) or name in plain_methods(type_):
            raise TypeMismatch("FUN01", f"`{text}` is not called", f"write `{text}(...)`")
        raise TypeMismatch(
            "TYP17",
            f"`{text}`: `{expr_text(of)}` is {type_text(type_)}, and only records have fields",
            f"say which NamedTuple class it is: `as_record({expr_text(of)}, Record).{name}`"
            if type_ == ANY or isinstance(type_, ir.TupleOf)
            else "declare its column with a NamedTuple class",
        )
