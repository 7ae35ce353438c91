"""Warns of statements in a class body that Python runs, but that add nothing to the program."""

import ast
import inspect
from collections.abc import Iterator

from bloomish.ir.diagnostics import Diagnostic
from bloomish.notation.body_literals import Body
from bloomish.notation.class_source import ClassSource
from bloomish.notation.terms import Term
from bloomish.notation.user_functions import Function

_TERM_BUILDERS = {f"bloomish.notation.{name}" for name in ("builtins", "helper_functions", "terms")}
"""The modules whose functions return a value or a condition."""


def stray_condition_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each condition that is a statement of its own."""
    stated = source.scope.statements
    places = {(rule.span.line, rule.span.column) for rule in stated.rules}
    places |= {(facts.span.line, facts.span.column) for facts in stated.facts}
    for statement in source.statements:
        if isinstance(statement, ast.Expr) and _is_condition_or_value(source, statement.value):
            span = source.span(statement)
            if (span.line, span.column) not in places:
                yield Diagnostic(
                    "dropped-condition",
                    span,
                    f"`{ast.unparse(statement.value)}` is not part of a rule, so it has no effect",
                    "join it to its rule with `&`, and put a body of several lines in parentheses",
                )


def _is_condition_or_value(source: ClassSource, node: ast.expr) -> bool:
    """Return whether an expression is a condition or a value, and so neither a rule nor a fact."""
    match node:
        case ast.Compare(left, [ast.Lt() | ast.LtE()], [right]):
            may_be_a_head = isinstance(left, ast.Call)
            return (
                _is_condition_or_value(source, left)
                or not may_be_a_head
                and _is_condition_or_value(source, right)
            )
        case ast.Compare(left, _, others):
            return any(_is_condition_or_value(source, operand) for operand in (left, *others))
        case ast.BinOp(left, ast.BitAnd(), right):
            return _is_condition_or_value(source, left) and _is_condition_or_value(source, right)
        case ast.BinOp(left, _, right):
            return _is_condition_or_value(source, left) or _is_condition_or_value(source, right)
        case ast.Tuple(items):
            return any(_is_condition_or_value(source, item) for item in items)
        case ast.UnaryOp(_, inner) | ast.Attribute(inner):
            return _is_condition_or_value(source, inner)
        case ast.Call(function, arguments):
            value = source.names.value(function)
            if inspect.isfunction(value):
                return value.__module__ in _TERM_BUILDERS
            if source.names.qualified_name(function) in ("builtins.abs", "builtins.round"):
                return any(_is_condition_or_value(source, argument) for argument in arguments)
            return isinstance(value, Function) or _is_condition_or_value(source, function)
    return isinstance(source.names.value(node), (Term, Body))


def method_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each function that takes `self`.  A program has no instances."""
    is_service = any(hasattr(base, "_bloomish_service") for base in source.scope.bases)
    for statement in source.statements:
        if isinstance(statement, (ast.FunctionDef, ast.AsyncFunctionDef)):
            parameters = [parameter.arg for parameter in statement.args.args]
            if parameters[:1] == ["self"]:
                name = statement.name
                yield Diagnostic(
                    "method",
                    source.span(statement),
                    f"nothing calls the method `{name}`, because a program has no instances",
                    f"declare `{name} = {'operation' if is_service else 'input'}(...)`, and write "
                    f"rules that read it, such as `rows(x) <+ {name}(x)`",
                )
