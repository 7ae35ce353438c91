"""Keeps integers exact in columns that also have floats.

In pyDatalog, 2 and 2.0 are one value. A column of floats does the same, but it rounds integers
beyond 2**53, and a float is no index. If that may matter to a program, its columns with floats have
the type `Any` instead, and each integer is an int.

The type of a column follows from the values that can reach it: int, float (also for ints and floats
together), str, bytes, bool, a tuple of types, or else `Any`.  A float rounds integers beyond 2**53,
and cannot be an index.  So if a program mixes ints and floats, its columns with floats may get the
type `Any`, in which each whole number is an int.  They get the type `Any` if the program contains
one of these: an integer above 2**26, a product in a recursion, `**`, `in`, a pattern or an index.
"""

from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.checks.type_relations import ANY, FLOAT, INT
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import variables_of, walk_expressions
from bloomish.readers.column_inference import Place, Types, infer_columns
from bloomish.readers.pydatalog.functions import whole

_SMALL = 2**26
"""The product of two integers below this bound is still exact as a float."""


def with_column_types(program: ir.Program) -> ir.Program:
    """Return the program with names and types for its columns."""
    found, types = _infer_types(program, {})
    if not _mixes_int_and_float(types) or not _needs_integers(program):
        return found
    facts = (
        replace(table_facts, rows=tuple(map(whole.__wrapped__, table_facts.rows)))
        for table_facts in program.facts
    )
    rules = tuple(
        replace(
            rule,
            args=tuple(
                expression_rewriting.transform_head_arg(arg, _with_integer_normalization)
                for arg in rule.args
            ),
            body=tuple(
                expression_rewriting.transform_literal(literal, _with_integer_normalization)
                for literal in rule.body
            ),
        )
        for rule in program.rules
    )
    computes = any(
        isinstance(expr, ir.Call) and expr.function == "whole"
        for rule in rules
        for expr in walk_expressions(rule)
    )
    functions = (*program.functions, *[whole._decl] * computes)
    program = replace(program, facts=tuple(facts), rules=rules, functions=functions)
    floats: dict[Place, ir.Type] = {
        place: ANY for place, evidence in types.items() if FLOAT in evidence
    }
    return _infer_types(program, floats)[0]


def _infer_types(program: ir.Program, given: dict[Place, ir.Type]) -> tuple[ir.Program, Types]:
    """Infer the types. A head column that is computed from an untyped variable becomes `Any`."""
    found, types = infer_columns(program, given)
    unknown: dict[Place, ir.Type] = {
        (rule.head, column): ANY
        for number, rule in enumerate(program.rules)
        for column, arg in enumerate(rule.args)
        if types.get((rule.head, column)) and not isinstance(arg, ir.Var | ir.Aggregate)
        if not all(types.get((number, name)) for name in variables_of(arg))
    }
    return infer_columns(program, given | unknown) if unknown else (found, types)


def _mixes_int_and_float(types: Types) -> bool:
    return any({INT, FLOAT} <= evidence for evidence in types.values())


def _needs_integers(program: ir.Program) -> bool:
    """Return whether there is a large integer, a product in a recursion, `in`, or a call."""
    values = [value for facts in program.facts for row in facts.rows for value in row]
    for rule in program.rules:
        if any(isinstance(literal, ir.Each) for literal in rule.body):
            return True
        again = any(
            isinstance(literal, ir.Atom) and literal.collection == rule.head
            for literal in rule.body
        )
        for part in walk_expressions(rule):
            match part:
                case ir.Const(value):
                    values.append(value)
                case ir.Call():
                    return True
                case ir.Binary("*") if again:
                    return True
    return any(map(_is_large, values))


def _is_large(value: Any) -> bool:
    if isinstance(value, tuple):
        return any(map(_is_large, value))
    return isinstance(value, int) and abs(value) > _SMALL


def _with_integer_normalization(expr: ir.Expr) -> ir.Expr | None:
    match expr:
        case ir.Const(value):
            return ir.Const(whole.__wrapped__(value))
        case ir.Binary("+" | "-" | "*" | "/" | "//" | "%") | ir.Call("power"):
            return ir.Call("whole", (expr,))
    return None
