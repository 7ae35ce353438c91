"""Fields by name: `line.qty` becomes `field(line, 1, int)`, once the type of `line` is known.

Until then it is a method whose name begins with a dot.  The same pass resolves `document["key"]`,
and adds the conversions of `json_type.py`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.checks.expression_types import COMPARISONS, TypeMismatch
from bloomish.checks.range_restriction import order_body
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import ANY, STR, enum_choices, plain_type
from bloomish.ir import expression_rewriting
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.json_documents import DOCUMENT, JSON, has_json, is_document
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.walk import walk_expressions
from bloomish.lattices.plain_value_methods import ENUMERATED, JSON_BUILDERS, plain_methods
from bloomish.notation.column_types import column_type
from bloomish.notation.json_type import (
    convert_json_comparison,
    convert_json_each,
    insert_json_conversions,
)
from bloomish.notation.terms import INDEX, index_error
from bloomish.notation.tuple_patterns import Records


def needs_type_resolution(
    rule: ir.Rule, collections: Mapping[str, ir.Collection], functions: Sequence[ir.FunctionDecl]
) -> bool:
    """Return whether a rule reads a field by its name, or may have a value of type `Json`."""
    parts = [*walk_expressions(rule)]
    has_names = any(isinstance(part, ir.Method) and part.name[0] == "." for part in parts)
    return has_names or any(
        map(has_json, _json_boundary_types(rule, parts, collections, functions))
    )


def _json_boundary_types(
    rule: ir.Rule,
    parts: Iterable[object],
    collections: Mapping[str, ir.Collection],
    functions: Sequence[ir.FunctionDecl],
) -> Iterator[ir.Type]:
    """Yield the types through which a value of type `Json` may enter or leave a rule."""
    read = (literal.collection for literal in rule.body if isinstance(literal, ir.Atom))
    for name in {rule.head, *read} & collections.keys():
        yield from (column.type for column in collections[name].columns)
    for part in parts:
        match part:
            case ir.Method(name) if name in JSON_BUILDERS:
                yield JSON
            case ir.Const(value) if is_document(value):
                yield JSON
            case ir.Field(_, _, type_):
                yield type_
            case ir.Call(name):
                for function in functions:
                    if function.name == name:
                        yield from (*function.params, function.result)


def resolve_field_names(rule: ir.Rule, declarations: ir.Program, records: Records) -> ir.Rule:
    """Return the rule with each field name, as in `line.qty`, replaced by its index and type."""
    order_body(rule)  # only bound variables have types
    schema = Schema(declarations)
    used_types = _json_boundary_types(
        rule, walk_expressions(rule), schema.collections, declarations.functions
    )
    checker = _FieldNameChecker(schema, records, any(map(has_json, used_types)))
    types = checker.infer_variable_types(rule)
    type_of = partial(checker.type_of, variables=types)

    def change(expr: ir.Expr) -> ir.Expr | None:
        resolved = checker.resolve_expression(expr, types)
        return None if resolved == expr else expression_rewriting.transform_expr(resolved, change)

    def arguments(collection: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
        if collection not in checker.schema.collections:  # the answer of a query
            return args
        columns = checker.schema.collections[collection].columns
        return tuple(
            arg
            if isinstance(arg, ir.Aggregate)
            else insert_json_conversions(arg, column.type, type_of)
            for arg, column in zip(args, columns, strict=True)
        )

    def resolved_literal(literal: ir.Literal) -> ir.Literal:
        if isinstance(literal, ir.Atom):
            literal = replace(literal, args=arguments(literal.collection, literal.args))
        elif isinstance(literal, ir.Each) and checker.uses_json:
            literal = convert_json_each(literal, type_of)
        return expression_rewriting.transform_literal(literal, change)

    try:
        head = arguments(rule.head, rule.args)
        return replace(
            rule,
            args=tuple(expression_rewriting.transform_head_arg(arg, change) for arg in head),
            body=tuple(map(resolved_literal, rule.body)),
        )
    except TypeMismatch as clash:
        raise clash.at(rule.span) from None


class _FieldNameChecker(RuleChecker):
    """The types of a rule that still has names of fields, and lacks conversions of `Json`."""

    def __init__(self, schema: Schema, records: Records, uses_json: bool) -> None:
        super().__init__(schema)
        self.uses_json = uses_json
        self.records = records

    def type_of(self, expr: ir.Expr, variables: Mapping[str, ir.Type]) -> ir.Type:
        if isinstance(expr, ir.Method) and expr.name == ENUMERATED:
            if plain_type(self.type_of(expr.receiver, variables)) == DOCUMENT:
                expr = replace(expr, receiver=ir.Method("as_list", expr.receiver))
        if (found := self.resolve_expression(expr, variables)) != expr:
            return found.type if isinstance(found, ir.Field) else self.type_of(found, variables)
        if expr in self.records:
            return column_type(self.records[expr])
        return super().type_of(expr, variables)

    def element_types(self, type_: ir.Type, each: ir.Each) -> tuple[ir.Type, ...]:
        if plain_type(type_) == DOCUMENT:
            return (STR, JSON) if len(each.items) == 2 else (JSON,) * len(each.items)
        return super().element_types(type_, each)

    def resolve_expression(self, expr: ir.Expr, variables: Mapping[str, ir.Type]) -> ir.Expr:
        """Return what an expression means, without resolving its parts; raise TypeMismatch."""
        type_of = partial(self.type_of, variables=variables)
        match expr:
            case ir.Method(name, receiver, args) if name == INDEX:
                if plain_type(type_of(receiver)) != DOCUMENT:
                    raise TypeMismatch("PYT12", *index_error(expr_text(receiver)))
                return ir.Method("get", receiver, args)
            case ir.Method(name) if name[0] == ".":
                return self.resolve_attribute(expr, variables)
            case _ if not self.uses_json:
                return expr
            case ir.Binary(op) if op in COMPARISONS:
                return convert_json_comparison(expr, type_of)
            case ir.When(_, then, otherwise):
                if DOCUMENT in (plain_type(type_of(then)), plain_type(type_of(otherwise))):
                    then = insert_json_conversions(then, JSON, type_of)
                    return replace(
                        expr, then=then, otherwise=insert_json_conversions(otherwise, JSON, type_of)
                    )
            case ir.Call(name, args) if declared := self.schema.functions.get(name):
                if len(args) == len(declared.params):
                    pairs = zip(args, declared.params, strict=True)
                    return ir.Call(
                        name, tuple(insert_json_conversions(*pair, type_of) for pair in pairs)
                    )
        return expr

    def subscript_text(self, expr: ir.Expr, variables: Mapping[str, ir.Type]) -> str:
        """Return `x["a"]["b"]` for `x.a.b`, or "" unless the attributes are members of JSON."""
        if not isinstance(expr, ir.Method) or expr.name[0] != ".":
            return ""
        name = expr.name[1:]
        if not name.isidentifier():
            return ""
        if inner := self.subscript_text(expr.receiver, variables):
            return f'{inner}["{name}"]'
        type_ = plain_type(self.type_of(expr.receiver, variables))
        is_member = type_ == DOCUMENT and name not in plain_methods(type_)
        return f'{expr_text(expr.receiver)}["{name}"]' if is_member else ""

    def resolve_attribute(self, expr: ir.Method, variables: Mapping[str, ir.Type]) -> ir.Expr:
        """Return what `x.name` means: a field, a part of a date, or an Enum's value.

        Raise TypeMismatch if it is none of these.
        """
        name = expr.name[1:]
        of = expr.receiver
        text = expr_text(expr)
        if subscripts := self.subscript_text(expr, variables):
            what = f"`{text}`: the members of a JSON object are no attributes"
            raise TypeMismatch("TYP17", what, f"write `{subscripts}`")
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
            if name == "value" and enum_choices(written):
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
