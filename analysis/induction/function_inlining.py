"""Translates a Python function to a rule expression, if it only returns a simple expression."""

import ast
import inspect
import textwrap
from collections.abc import Callable, Mapping
from typing import Any

from bloomish import ir
from bloomish.analysis.induction.sort_inference import Untranslatable

_OPERATORS: Mapping[type, Any] = {
    ast.Add: "+",
    ast.Sub: "-",
    ast.Mult: "*",
    ast.FloorDiv: "//",
    ast.Mod: "%",
    ast.Eq: "==",
    ast.NotEq: "!=",
    ast.Lt: "<",
    ast.LtE: "<=",
    ast.Gt: ">",
    ast.GtE: ">=",
    ast.And: "and",
    ast.Or: "or",
}
_ANY = ir.Plain("Any")


def function_as_expression(
    declared: ir.FunctionDecl, python: Callable[..., Any]
) -> tuple[list[str], ir.Expr]:
    """Return the parameters of a function, and the expression that it returns."""
    refusal = Untranslatable(f"the function `{declared.name}`")
    try:
        (definition,) = ast.parse(textwrap.dedent(inspect.getsource(python.__code__))).body
    except AttributeError, OSError, SyntaxError, ValueError:
        raise refusal from None
    if not isinstance(definition, ast.FunctionDef) or python.__code__.co_freevars:
        raise refusal
    names = [parameter.arg for parameter in (*definition.args.posonlyargs, *definition.args.args)]
    match definition.body[ast.get_docstring(definition) is not None :]:
        case [ast.Return(ast.expr() as returned)] if len(names) == len(declared.params):
            parameters = dict(zip(names, declared.params, strict=True))
            return names, _PythonExpressionReader(parameters, python.__globals__, refusal).read(
                returned
            )
    raise refusal


def _is_passed_unconverted(type_: ir.Type) -> bool:
    """Return whether a Python function gets values of this type without any conversion.

    For example, a record or an Enum value is first converted to an object.
    """
    if isinstance(type_, ir.TupleOf):
        return not type_.fields and all(map(_is_passed_unconverted, type_.items))
    return isinstance(type_, ir.Plain) and not type_.choices and not type_.of


class _PythonExpressionReader:
    """Reads the expressions that mean the same in Python and in rules."""

    def __init__(
        self, parameters: Mapping[str, ir.Type], globals_: Mapping[str, Any], refusal: Exception
    ) -> None:
        self._parameters = parameters
        self._globals = globals_
        self._refusal = refusal

    def read(self, node: ast.expr) -> ir.Expr:
        read = self.read
        parameters = self._parameters
        match node:
            case ast.Constant(value):
                return ir.Const(value)
            case ast.Name(name) if name in parameters:
                if _is_passed_unconverted(parameters[name]):
                    return ir.Var(name)
            case ast.Name(name) if type(self._globals.get(name)) in (int, str, bool):
                return ir.Const(self._globals[name])
            case ast.Tuple(items):
                return ir.TupleExpr(tuple(map(read, items)))
            case ast.Subscript(of, ast.Constant(int(place))):
                return ir.Field(read(of), place, _ANY)
            case ast.Attribute(ast.Name(name), field):
                record = parameters.get(name)
                if isinstance(record, ir.TupleOf) and field in record.fields:
                    place = record.fields.index(field)
                    if _is_passed_unconverted(record.items[place]):
                        return ir.Field(ir.Var(name), place, _ANY)
            case ast.UnaryOp(ast.USub() | ast.Not() as op, operand):
                return ir.Unary("not" if isinstance(op, ast.Not) else "-", read(operand))
            case (
                ast.BinOp(left, operator, right)
                | ast.BoolOp(operator, [left, right])
                | ast.Compare(left, [operator], [right])
            ) if type(operator) in _OPERATORS:
                return ir.Binary(_OPERATORS[type(operator)], read(left), read(right))
            case ast.IfExp(test, then, otherwise):
                return ir.When(read(test), read(then), read(otherwise))
            case ast.Call(ast.Name(name), arguments, []) if name not in parameters:
                return self._read_call(name, [read(argument) for argument in arguments])
        raise self._refusal

    def _read_call(self, name: str, arguments: list[ir.Expr]) -> ir.Expr:
        called = self._globals.get(name)
        if name in ("max", "min") and called is None and len(arguments) == 2:
            first, second = arguments
            return ir.When(ir.Binary("<" if name == "max" else ">", first, second), second, first)
        is_record = isinstance(called, type) and called.__bases__ == (tuple,)
        if is_record and len(getattr(called, "_fields", ())) == len(arguments) > 0:
            return ir.TupleExpr(tuple(arguments))
        raise self._refusal
