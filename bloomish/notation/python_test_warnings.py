"""Warns of Python that looks at a variable of the rules, such as `x is None` or `type(x)`.

Python lets no object change what these mean.  So they run once, on the variable itself, and only
the source text can reveal them.

A function without the mark `@function` gets the warning if it tests a variable of an optional type
with `is None`, or returns a constant unless `isinstance` holds.  It gets none if None is the
default of that parameter, or if the class passes None for it in another call.
"""

import ast
import inspect
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from bloomish import ir
from bloomish.checks.impure_functions import read_function
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import conjuncts
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.notation.class_body_records import DeclaredCollection, StatedRule
from bloomish.notation.class_source import ClassSource
from bloomish.notation.terms import Term, Var

_INSPECTING = {
    f"builtins.{name}"
    for name in ("isinstance", "type", "callable", "hasattr", "repr", "ascii", "hash", "id")
}
_ONCE = "Python looks at the variable once, and not at its value in each row"
_USE_A_FUNCTION = "compute that in a function with the mark `@function`, and call it in the rule"


def identity_test_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each such expression in a class."""
    finder = _Finder(source)
    for statement, nodes in source.nodes.items():
        for node in () if finder.is_no_rule(statement) else nodes:
            if found := finder.mistake_in(node) or finder.lost_test_in(node, statement):
                yield Diagnostic("identity-test", source.span(statement), *found)


class _Finder:
    """Finds these mistakes in one class.  A finding is a pair: what is wrong, and the fix."""

    def __init__(self, source: ClassSource) -> None:
        self._source = source
        self._nodes = [node for nodes in source.nodes.values() for node in nodes]
        assigned = Counter(_stored_names(self._nodes))
        self._changing = {name for name, times in assigned.items() if times > 1}
        """The names that need not always stand for a variable."""
        for node in self._nodes:
            if isinstance(node, (ast.For, ast.comprehension)):
                self._changing.update(_stored_names([*ast.walk(node.target)]))
            elif isinstance(node, ast.Assign) and isinstance(node.value, ast.IfExp):
                self._changing.update(_stored_names(node.targets))

    def is_no_rule(self, statement: ast.stmt) -> bool:
        """Return whether a statement only helps to debug the class."""
        match statement:
            case ast.Expr(ast.Call(function)):
                return self._source.names.qualified_name(function) == "builtins.print"
        return isinstance(statement, ast.Assert)

    def _is_term(self, node: ast.expr) -> bool:
        """Return whether an expression is a variable, or is computed from one."""
        match node:
            case ast.Attribute(inner) | ast.Subscript(inner) | ast.BinOp(inner):
                return self._is_term(inner)
            case ast.Call(ast.Attribute(inner)):
                return self._is_term(inner)
            case ast.Call(function, []):  # such as `caller()`
                return self._source.names.qualified_name(function).startswith("bloomish.notation.")
            case ast.Name(name) if name not in self._changing:
                return isinstance(self._source.names.value(node), Term)
        return False

    def _is_hashed_data(self, node: ast.expr) -> bool:
        """Return whether an expression is a set or a dict whose keys are plain values."""
        match node:
            case ast.Set(keys) | ast.Dict(keys):
                return all(isinstance(key, ast.Constant) for key in keys)
        value = self._source.names.value(node)
        if not isinstance(value, (set, frozenset, dict)) or not value:
            return False
        return not any(isinstance(key, Term) for key in value)

    def mistake_in(self, node: ast.AST) -> tuple[str, str] | None:
        """Return a finding if an expression itself looks at a variable."""
        match node:
            case ast.Compare(left, [ast.Is() | ast.IsNot() as op], [right]):
                if not (self._is_term(left) and (self._is_term(right) or _is_constant(right))):
                    return None
                test = ast.Compare(left, [ast.Eq() if type(op) is ast.Is else ast.NotEq()], [right])
                fix = f"write the test as a part of the rule: `({ast.unparse(test)})`"
            case ast.Compare(left, [ast.In() | ast.NotIn() as op], [right]):
                if not (self._is_term(left) and self._is_hashed_data(right)):
                    return None
                call = f"one_of({ast.unparse(left)}, [*{ast.unparse(right)}])"
                fix = f"write `{call}`" if type(op) is ast.In else f"write `not_({call})`"
            case ast.Call(ast.Attribute(table, "get"), [key, *_]):
                if not (self._is_term(key) and self._is_hashed_data(table)):
                    return None
                fix = _USE_A_FUNCTION
            case ast.Call(function, [first, *_]) if self._is_term(first):
                if self._source.names.qualified_name(function) not in _INSPECTING:
                    return None
                fix = _USE_A_FUNCTION
            case _:
                return None
        return f"`{ast.unparse(node)}` is the same for all rows: {_ONCE}", fix

    def lost_test_in(self, call: ast.AST, statement: ast.stmt) -> tuple[str, str] | None:
        """Return a finding if a plain function tests a variable's type, or if it `is None`."""
        if not isinstance(call, ast.Call) or not _is_plain_function(function := self._called(call)):
            return None
        for parameter, argument in _arguments(function, call).items():
            variable = self._source.names.value(argument)
            if isinstance(variable, Var) and parameter in _type_checked_parameters(function):
                name = ast.unparse(call.func)
                return (
                    f"`{name}` tests the type of `{ast.unparse(argument)}`, and so gives one "
                    f"constant for all rows: {_ONCE}",
                    f"give `{name}` the mark `@function`",
                )
            if (
                isinstance(variable, Var)
                and self._may_be_none(variable, statement)
                and parameter in _tested_parameters(function, frozenset())
                and not self._is_optional_part(function, parameter)
            ):
                name = ast.unparse(call.func)
                return (
                    f"`{name}` tests `{ast.unparse(argument)}` with `is`, which is the same for "
                    f"all rows: {_ONCE}",
                    f"give `{name}` the mark `@function`; if it builds a part of a rule, write "
                    f"`{parameter} == None` there",
                )
        return None

    def _called(self, call: ast.Call) -> Any:
        return self._source.names.value(call.func)

    def _may_be_none(self, variable: Var, statement: ast.stmt) -> bool:
        span = self._source.span(statement)
        return any(
            _is_optional_in(rule, variable._expr)
            for rule in self._source.scope.statements.rules
            if (rule.span.file, rule.span.line) == (span.file, span.line)
        )

    def _is_optional_part(self, function: Any, parameter: str) -> bool:
        """Return whether None tells a function to leave out a part of the rule that it builds."""
        if inspect.signature(function).parameters[parameter].default is None:
            return True
        calls = (node for node in self._nodes if isinstance(node, ast.Call))
        given = (_arguments(function, call) for call in calls if self._called(call) is function)
        return any(_is_none(arguments.get(parameter)) for arguments in given)


def _stored_names(nodes: Sequence[ast.AST]) -> Iterator[str]:
    return (node.id for node in nodes if isinstance(node, ast.Name) and type(node.ctx) is ast.Store)


def _is_constant(node: ast.expr) -> bool:
    """Return whether an expression is a literal, or may be a member of an Enum."""
    return isinstance(node, (ast.Constant, ast.Attribute))


def _is_none(node: ast.AST | None) -> bool:
    return isinstance(node, ast.Constant) and node.value is None


def _is_plain_function(value: object) -> bool:
    return inspect.isfunction(value) and not (value.__module__ or "").startswith("bloomish.")


def _arguments(function: Any, call: ast.Call) -> dict[str, ast.expr]:
    """Return the arguments of a call by their parameters; none if that is not plain to see."""
    if any(isinstance(argument, ast.Starred) for argument in call.args):
        return {}
    named = {keyword.arg or "**": keyword.value for keyword in call.keywords}
    try:
        bound = inspect.signature(function).bind_partial(*call.args, **named).arguments
    except TypeError:
        return {}
    return {name: node for name, node in bound.items() if isinstance(node, ast.expr)}


def _tested_parameters(function: Any, callers: frozenset[object]) -> set[str]:
    """Return the names that a function, or one that it calls, compares with None by `is`."""
    tree, names = read_function(function)
    tested = set()
    for node in ast.walk(tree):
        match node:
            case ast.Compare(ast.Name(name), [ast.Is() | ast.IsNot()], [ast.Constant(None)]):
                tested.add(name)
            case ast.Call(inner) if _is_plain_function(called := names.value(inner)):
                if called not in callers:
                    given = _arguments(called, node)
                    for parameter in _tested_parameters(called, callers | {called}) & given.keys():
                        if inspect.signature(called).parameters[parameter].default is not None:
                            tested.add(ast.unparse(given[parameter]))
    return tested


def _type_checked_parameters(function: Any) -> Iterator[str]:
    """Yield each `x` of an `if not isinstance(x, str): return CONSTANT` in a function."""
    tree, names = read_function(function)
    for statement in getattr(tree, "body", ()) if isinstance(tree, ast.FunctionDef) else ():
        match statement:
            case ast.If(
                ast.UnaryOp(ast.Not(), ast.Call(test, [ast.Name(name), kinds])),
                [ast.Return(ast.Constant())],
            ) if names.qualified_name(test) == "builtins.isinstance":
                listed = kinds.elts if isinstance(kinds, ast.Tuple) else [kinds]
                if all(names.value(kind) in (str, int, float, bytes, bool) for kind in listed):
                    yield name


def _is_optional_in(rule: StatedRule, variable: ir.Expr) -> bool:
    """Return whether a variable comes only from optional columns, and no condition bars None."""
    columns = {one.name: one.columns for one in rule.uses if isinstance(one, DeclaredCollection)}
    types = [
        column.type
        for atom in filter(is_positive, rule.body)
        for argument, column in zip(atom.args, columns.get(atom.collection, ()), strict=False)
        if argument == variable
    ]
    tests = (
        test for one in rule.body if isinstance(one, ir.Condition) for test in conjuncts(one.test)
    )
    has_value = ir.Binary("!=", variable, ir.Const(None)) in tests
    return bool(types) and all(map(is_optional, types)) and not has_value
