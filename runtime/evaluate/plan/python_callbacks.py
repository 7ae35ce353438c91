"""The Python functions that the engine calls, by number.

The reference evaluator's compiler makes these functions, so both evaluators get the same results.
A plan stores only recipes for making the functions.  So a plan can be pickled, and another process
can use it.
"""

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import TIMED
from bloomish.ir.walk import Node, walk_expressions
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.reference.expressions import (
    EvaluationFailure,
    ExpressionCompiler,
    TickEnvironment,
    is_built_in,
)

Function = Callable[..., Any]


class FunctionNumber(int):
    """The number of a function.  By this class, linking finds the number in an expression."""


class ErrorNumber(int):
    """The number of an error text, which linking finds in the same way."""


@dataclass
class CallbackRecipes:
    """How to make each function, and how to word the error for each value that does not fit."""

    names: list[str] = field(default_factory=list)
    functions: list[Callable[[ExpressionCompiler], Function]] = field(default_factory=list)
    misfits: list[Callable[[ExpressionCompiler, object], str]] = field(default_factory=list)
    timed: set[int] = field(default_factory=set)
    """The numbers of the functions that run under the time limit of a call."""

    def count(self) -> int:
        """Return how many functions and error texts there are."""
        return len(self.functions) + len(self.misfits)

    def extend(self, more: CallbackRecipes) -> None:
        """Append other recipes, whose numbers then begin behind the present ones."""
        self.timed.update(len(self.functions) + number for number in more.timed)
        self.names += more.names
        self.functions += more.functions
        self.misfits += more.misfits


class CallbackTable:
    """The Python functions of a plan, for one node.  The planner registers them here."""

    def __init__(
        self,
        program: ir.Program,
        externals: Externals,
        rosters: Mapping[str, Sequence[str]],
        node: str,
        seed: int,
    ) -> None:
        self.values = values = Values(program.lattices, externals.lattices)
        roles = {
            collection.name: collection.role
            for collection in program.collections
            if collection.kind == "roster"
        }
        sizes = {name: len(set(rosters.get(role, ()))) for name, role in roles.items()}
        self.expressions = ExpressionCompiler(
            program, externals, values, TickEnvironment(node, seed, sizes)
        )
        self.recipes = CallbackRecipes()
        self.columns = {
            collection.name: tuple(column.type for column in collection.columns)
            for collection in program.collections
        }
        self.untyped: set[int] = set()  # relations that the planner added
        self.merges = [
            values.lattice_operations(ir.Lattice(lattice.name)).merge
            for lattice in program.lattices
        ]

    def without_recipes(self) -> CallbackTable:
        """Return a table for the same node, in which one rule can number its functions from 0."""
        table = copy(self)
        table.recipes = CallbackRecipes()
        return table

    def calls_user_function(self, *parts: Node) -> bool:
        """Return whether these parts of a rule call a function that is not one of bloomish."""
        functions = self.expressions.externals.functions
        return any(
            isinstance(expr, ir.Call) and not is_built_in(functions[expr.function])
            for part in parts
            for expr in walk_expressions(part)
        )

    def make_functions(self) -> list[Function]:
        """Make the functions of the recipes."""
        return [make(self.expressions) for make in self.recipes.functions]

    def type_error_text(self, number: int, value: object) -> str:
        """Return the error message for a value that does not have the needed form."""
        return self.recipes.misfits[number](self.expressions, value)

    def register_expression(
        self, name: str, expr: ir.Expr, types: Mapping[str, ir.Type], rule: str
    ) -> int:
        """Register an expression whose variables are its parameters; return its number."""
        number = self._add_function(name, partial(_make_expression_callback, expr, types, rule))
        if rule.startswith(TIMED):
            self.recipes.timed.add(number)
        return number

    def register_method(
        self, method: ir.Method, types: Mapping[str, ir.Type], is_normal: bool
    ) -> int:
        """Register a method; return its number."""
        return self._add_function(
            method.name, partial(_make_method_callback, method, dict(types), is_normal)
        )

    def register_random(self, rule: str, values: int) -> int:
        """Register a `random()`, and return its number.

        The function takes the tick number, and then `values` values of the body's rows.
        """
        return self._add_function("random", partial(_make_random_callback, rule, values))

    def register_field_error(self, place: int, type_: ir.Type, lattice: bool) -> int:
        """Register the error text for a value that lacks this item; return its number."""
        return self._add_error_text(partial(_field_error_text, place, type_, lattice))

    def register_type_error(self, collection: str, column: str, type_: ir.Type) -> int:
        """Register the error text for a value that does not fit a column; return its number."""
        return self._add_error_text(partial(_column_error_text, f"{collection}.{column}", type_))

    def _add_function(self, name: str, make: Callable[[ExpressionCompiler], Function]) -> int:
        self.recipes.names.append(name)
        self.recipes.functions.append(make)
        return FunctionNumber(len(self.recipes.functions) - 1)

    def _add_error_text(self, text: Callable[[ExpressionCompiler, object], str]) -> int:
        self.recipes.misfits.append(text)
        return ErrorNumber(len(self.recipes.misfits) - 1)


def _make_expression_callback(
    expr: ir.Expr, types: Mapping[str, ir.Type], rule: str, expressions: ExpressionCompiler
) -> Function:
    slots = {name: place for place, name in enumerate(types)}
    compiled = expressions.compile(expr, slots, types, rule)
    return lambda *values: compiled(values)


def _make_method_callback(
    method: ir.Method,
    types: Mapping[str, ir.Type],
    is_normal: bool,
    expressions: ExpressionCompiler,
) -> Function:
    return expressions.compile_method(method, types, is_normal=is_normal)


def _make_random_callback(rule: str, values: int, expressions: ExpressionCompiler) -> Function:
    compiled = expressions.compile(ir.Random(), {}, {}, rule, list(range(values)))

    def random(tick: int, *body: object) -> Any:
        expressions.moment.tick = tick
        return compiled(body)

    return random


def _field_error_text(
    place: int, type_: ir.Type, lattice: bool, expressions: ExpressionCompiler, value: object
) -> str:
    try:
        expressions.compile_field_access(place, type_, lattice)(value)
    except EvaluationFailure as failure:
        return str(failure)
    return f"field({value!r}, {place}, ...): it does not fit"


def _column_error_text(
    column: str, type_: ir.Type, expressions: ExpressionCompiler, value: object
) -> str:
    try:
        expressions.values.conform(type_)(value)
    except ValueError as misfit:
        return f"{column}: {misfit}"
    return f"{column}: {value!r} does not fit"
