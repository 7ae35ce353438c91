"""Tuple patterns: `letter((n, who))` binds `n` and `who` to the items of a tuple.

The program as data has no patterns.  A variable takes the whole tuple, and conditions bind its
items: `letter(item_1) & (n == field(item_1, 0, int)) & (who == field(item_1, 1, str))`.

A record, `Line(item=i, qty=n)`, brings its own type.  So it is also a pattern in an `Any` column,
in `each`, and on one side of `==`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.checks.type_relations import meet_types
from bloomish.ir import expression_rewriting
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.variable_binding import UnboundVariables, evaluation_order, is_positive
from bloomish.ir.walk import variables_of, walk_expressions
from bloomish.notation.column_types import column_type

Records = dict[ir.Expr, type]
"""The tuples of a rule that are written as records, and their NamedTuple classes."""


def without_patterns(
    rule: ir.Rule, collections: Mapping[str, ir.Collection], records: Records
) -> ir.Rule:
    """Return the rule with a variable and conditions in place of each pattern.

    A tuple whose variables are all bound elsewhere is a value, and stays.
    """
    if not any(isinstance(part, ir.TupleExpr) for part in walk_expressions(rule)):
        return rule
    names = (ir.Var(f"item_{number}") for number in count(1))
    fresh = (name for name in names if name.name not in variables_of(rule))
    rule = replace(
        rule, body=tuple(_name_wildcards(literal, fresh, records) for literal in rule.body)
    )
    while (found := _first_binding_pattern(rule, collections, records)) is not None:
        pattern, type_ = found
        tuple_variable = next(fresh)

        def change(
            expr: ir.Expr, pattern: ir.TupleExpr = pattern, tuple_variable: ir.Var = tuple_variable
        ) -> ir.Var | None:
            return tuple_variable if expr == pattern else None

        records |= {
            expression_rewriting.transform_expr(expr, change): cls
            for expr, cls in records.items()
            if expr != pattern
        }
        rule = replace(
            rule,
            args=tuple(expression_rewriting.transform_head_arg(arg, change) for arg in rule.args),
            body=(
                *(expression_rewriting.transform_literal(literal, change) for literal in rule.body),
                *_item_conditions(pattern, type_, tuple_variable, rule.span, records),
            ),
        )
    for part in walk_expressions(rule):
        if isinstance(part, ir.TupleExpr) and ir.Wild() in part.items:
            raise ProgramError(
                rule.span,
                f"`_` has no value that the tuple `{expr_text(part)}` could use",
                "use a variable that the body binds; to negate some items of a tuple, first split "
                "the tuples in a scratch",
                code="VAR03",
            )
    return rule


def _name_wildcards(literal: ir.Literal, fresh: Iterator[ir.Var], records: Records) -> ir.Literal:
    """Return the literal with a variable for each `_` in its tuples."""

    def change(expr: ir.Expr) -> ir.Expr | None:
        if isinstance(expr, ir.TupleExpr):
            items = (next(fresh) if item == ir.Wild() else item for item in expr.items)
            named = ir.TupleExpr(
                tuple(expression_rewriting.transform_expr(item, change) for item in items)
            )
            if expr in records:
                records[named] = records[expr]
            return named
        return None

    binds = is_positive(literal) or isinstance(literal, ir.Each)
    binds |= any(expr in records for expr in _matched_expressions(literal))
    return expression_rewriting.transform_literal(literal, change) if binds else literal


def _matched_expressions(literal: ir.Literal) -> tuple[ir.Expr, ...]:
    """Return the expressions that a literal matches with values."""
    match literal:
        case ir.Atom(_, items, False) | ir.Each(items):
            return items
        case ir.Condition(ir.Binary("==", left, right)):
            return (left, right)
    return ()


def _first_binding_pattern(
    rule: ir.Rule, collections: Mapping[str, ir.Collection], records: Records
) -> tuple[ir.TupleExpr, ir.TupleOf] | None:
    """Return the first tuple that has to bind variables, with the type of its column."""
    try:
        evaluation_order(rule.body)
        return None
    except UnboundVariables as stuck:
        waiting = stuck.waiting
        bound = stuck.bound
    for atom in filter(is_positive, waiting):
        declared = collections[atom.collection]
        for arg, column in zip(atom.args, declared.columns, strict=True):
            if isinstance(arg, ir.TupleExpr) and not variables_of(arg) <= bound:
                if arg in records:
                    return arg, _record_type_in_column(column, records[arg], rule.span)
                if _pattern_fits_type(arg, column.type, records):
                    assert isinstance(column.type, ir.TupleOf)
                    return arg, column.type
                raise ProgramError(
                    rule.span,
                    f"`{expr_text(arg)}` cannot bind variables, because the column "
                    f"`{column.name}` of `{declared.name}` may hold other values",
                    f"declare the items of the tuple: `{column.name}=(int, str)`",
                    code="VAR08",
                )
    for literal in waiting:
        for arg in _matched_expressions(literal):
            if isinstance(arg, ir.TupleExpr) and arg in records:
                own = variables_of(arg)
                rest = [other for other in _matched_expressions(literal) if other != arg]
                if isinstance(literal, ir.Each):
                    rest = [literal.source]
                if not own <= bound and all(variables_of(other) <= bound for other in rest):
                    return arg, _record_type(records[arg])
    for literal in waiting:
        match literal:
            case ir.Each((_, ir.TupleExpr() as pair), ir.Method(_, source)) if pair not in records:
                if variables_of(source) <= bound and not variables_of(pair) <= bound:
                    return pair, _type_of_pairs(source, pair, rule, collections)
    return None


def _type_of_pairs(
    source: ir.Expr, pair: ir.TupleExpr, rule: ir.Rule, collections: Mapping[str, ir.Collection]
) -> ir.TupleOf:
    """Return the item type of the list of pairs `source`, which `each` matches with `pair`."""
    for atom in filter(is_positive, rule.body):
        for arg, column in zip(atom.args, collections[atom.collection].columns, strict=True):
            item = getattr(column.type, "of", None)
            if (
                arg == source
                and isinstance(item, ir.TupleOf)
                and _pattern_fits_type(pair, item, {})
            ):
                return item
    raise ProgramError(
        rule.span,
        f"`{expr_text(pair)}` cannot bind variables, because `{expr_text(source)}` is no column "
        "with a list of pairs",
        "declare it as `list[tuple[str, int]]`, or match a record: `each(Line(k, n), ...)`",
        code="VAR08",
    )


def _record_type(record: type) -> ir.TupleOf:
    type_ = column_type(record)
    assert isinstance(type_, ir.TupleOf)
    return type_


def _record_type_in_column(column: ir.Column, record: type, span: ir.Span) -> ir.TupleOf:
    """Return the type of a record that is matched with a column."""
    type_ = _record_type(record)
    if meet_types(type_, column.type) is None:
        raise ProgramError(
            span,
            f"the column `{column.name}` is {type_text(column.type)}, not {type_.record}",
            f"match it with a value of type {type_text(column.type)}",
            code="TYP02",
        )
    return type_


def _pattern_fits_type(pattern: ir.TupleExpr, type_: ir.Type, records: Records) -> bool:
    """Return whether every value of the type has the items that the pattern names."""
    return (
        isinstance(type_, ir.TupleOf)
        and len(type_.items) == len(pattern.items)
        and all(
            item in records or _pattern_fits_type(item, part, records)
            for item, part in zip(pattern.items, type_.items, strict=True)
            if isinstance(item, ir.TupleExpr)
        )
    )


def _item_conditions(
    pattern: ir.TupleExpr, type_: ir.TupleOf, value: ir.Expr, span: ir.Span, records: Records
) -> Iterator[ir.Condition]:
    """Yield a condition for each item of the pattern: it equals that item of the value."""
    for place, (item, part) in enumerate(zip(pattern.items, type_.items, strict=True)):
        found = ir.Field(value, place, part)
        if isinstance(item, ir.TupleExpr) and item in records:
            yield from _item_conditions(item, _record_type(records[item]), found, span, records)
        elif isinstance(item, ir.TupleExpr) and isinstance(part, ir.TupleOf):
            yield from _item_conditions(item, part, found, span, records)
        else:
            yield ir.Condition(ir.Binary("==", item, found), span)
