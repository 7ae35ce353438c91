"""Expressions as the nested tuples that the engine reads.

The engine has no code for users' functions and lattices, most methods and `random()`.  It calls a
Python function for them: see `python_callbacks.py`.
"""

from collections.abc import Callable, Container, Mapping
from typing import assert_never

from bloomish import ir
from bloomish.ir.variable_binding import Names
from bloomish.ir.walk import mentions, variables_of
from bloomish.lattices.builtin_lattice_types import expand_fully
from bloomish.runtime.evaluate.plan.plan_types import Data
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable, Function
from bloomish.runtime.evaluate.plan.type_encoding import type_data

ANY = ir.Plain("Any")
MOMENTARY = (ir.Now, ir.TickNumber, ir.Random)
"""The expressions whose values cannot be computed again after their tick."""


MEASURED = ("SetUnion", "MapUnion", "Antichain")
"""Lattices whose `size()` is the length of the set or map that represents them."""


FAST = {
    f"bloomish.programs.log.rounds.{name}": name for name in ("batched", "batched_by_sender")
} | {
    f"bloomish.programs.log.packing.{name}": name
    for name in ("as_log_receives", "with_set_marks", "without_set_marks", "end_of_vote_page")
}
"""Functions that the engine implements natively, because they run for every batch of a log."""
UNPACKING = "bloomish.programs.serving.functions.edited_rows"
"""The engine implements this function too, but calls Python for bytes that it cannot decode."""


def has_exact_equality(type_: ir.Type) -> bool:
    """Return whether `==` on values of this type means that they are the same value."""
    return isinstance(type_, ir.Plain) and type_.name not in ("Any", "float") and not type_.of


def is_lookup_argument(arg: ir.Expr, bound: Names) -> bool:
    """Return whether rows can be looked up by an argument."""
    if isinstance(arg, ir.Var):
        return arg.name in bound
    return variables_of(arg) <= bound and not mentions(arg, ir.Wild, ir.Random)


def qualified_name(function: Function) -> str:
    """Return the name by which the engine may know a function, and compute it without Python."""
    return f"{function.__module__}.{function.__qualname__}"


class EngineExpressionCompiler:
    """Compiles the expressions of one rule.

    `register` returns the register of a variable.  `trail` returns the registers of all values of
    the body's rows.  `stored` has the variables whose values come from columns of their own type.
    """

    def __init__(
        self,
        callbacks: CallbackTable,
        types: Mapping[str, ir.Type],
        rule: str,
        register: Callable[[str], int],
        trail: Callable[[], list[int]],
        stored: Container[ir.Expr],
    ) -> None:
        self._callbacks = callbacks
        self._types = types
        self._rule = rule
        self._register = register
        self._trail = trail
        self._stored = stored

    def __call__(self, expr: ir.Expr) -> Data:
        match expr:
            case ir.Var(name):
                return ("reg", self._register(name))
            case ir.Const(value):
                return ("const", self._callbacks.values.conform(ANY)(value))
            case ir.Unary("-", operand):
                return ("neg", self(operand))
            case ir.Unary(_, operand):
                return ("not", self(operand))
            case ir.Binary("|", left, right):
                return self._compile_merge(expr, left, right)
            case ir.Binary(op, left, right):
                return ("binary", op, self(left), self(right))
            case ir.When():
                return self._compile_when(expr)
            case ir.Here():
                return ("here",)
            case ir.Now():
                return ("now",)
            case ir.TickNumber():
                return ("tick",)
            case ir.TupleExpr(items):
                return ("tuple", [self(item) for item in items])
            case ir.SetExpr(items):
                return ("set", [self(item) for item in items])
            case ir.MapExpr(items):
                return ("map", [(self(key), self(value)) for key, value in items])
            case ir.Field(of, place, type_):
                known = self._callbacks.expressions.may_be_none(of, self._types)
                misfit = self._callbacks.register_field_error(place, type_, known)
                container_type = None if known else self._certain_type(of)
                fits = isinstance(container_type, ir.TupleOf) and container_type.items[place:][
                    :1
                ] == (type_,)
                data = type_data(self._callbacks.values, ANY if fits else type_)
                return ("field", place, data, misfit, known, self(of))
            case ir.Random():
                return self._compile_random()
            case ir.Size(of):
                if isinstance(of, str):
                    return ("const", self._callbacks.expressions.moment.rosters[of])
                return self._compile_size(of)
            case ir.Call(name, args):
                return self._compile_call(name, args)
            case ir.Method(name, receiver, ()) if (
                part := self._compile_lex_part(name, receiver)
            ) is not None:
                return part
            case ir.Method() if (lookup := self._compile_lookup(expr)) is not None:
                return lookup
            case ir.Method(name, receiver, args):
                if spelled := self._callbacks.expressions.expand_to_datetime(expr, self._types):
                    return self(spelled)
                number = self._callbacks.register_method(
                    expr, self._types, receiver in self._stored
                )
                return ("call", number, [self(arg) for arg in (receiver, *args)])
            case ir.Wild():
                raise TypeError("`_` has no value")
            case _:
                assert_never(expr)

    def _certain_type(self, expr: ir.Expr) -> ir.Type | None:
        """Return the type that the value certainly has, or None.  Its items then need no check."""
        if isinstance(expr, ir.Var) and expr in self._stored:
            return self._types[expr.name]
        return expr.type if isinstance(expr, ir.Field) else None

    def _compile_when(self, expr: ir.When) -> Data:
        chosen: Data = ("when", self(expr.test), self(expr.then), self(expr.otherwise))
        common = self._callbacks.expressions.widened_type(expr, self._types)
        if common is None:
            return chosen
        misfit = self._callbacks.register_type_error(self._rule, "when", common)
        return ("conform", type_data(self._callbacks.values, common), misfit, chosen)

    def _compile_call(self, name: str, args: tuple[ir.Expr, ...]) -> Data:
        function = qualified_name(self._callbacks.expressions.externals.functions[name])
        if function in FAST:
            return (FAST[function], *map(self, args))
        call = self._python_call(name, ir.Call(name, self._parameter_variables(len(args))), args)
        return ("unpacked", call[1], *call[2]) if function == UNPACKING else call

    def _parameter_variables(self, count: int) -> tuple[ir.Var, ...]:
        return tuple(ir.Var(f"_{place}") for place in range(count))

    def _python_call(self, name: str, expr: ir.Expr, args: tuple[ir.Expr, ...]) -> Data:
        """Return the call of a Python function on values that the engine computes."""
        expressions = self._callbacks.expressions
        types = {
            f"_{position}": expressions.expression_type(arg, self._types)
            for position, arg in enumerate(args)
        }
        number = self._callbacks.register_expression(name, expr, types, self._rule)
        return ("call", number, [self(arg) for arg in args])

    def _compile_lex_part(self, name: str, receiver: ir.Expr) -> Data | None:
        """Compile `version()` or `value()` of a Lex to a field access; return None for others.

        A call into Python would copy the Lex's pair, which is often large.
        """
        lattice = self._callbacks.expressions.expression_lattice(receiver, self._types)
        if lattice is None or lattice.name != "Lex" or name not in ("version", "value"):
            return None
        place = ("version", "value").index(name)
        part = lattice.args[place]
        if not isinstance(part, ir.Lattice) or expand_fully(part).name not in ("Max", "Min"):
            return None  # the bottom of this part is not None, unlike the bottom of the Lex
        number = self._callbacks.register_type_error(self._rule, name, part)
        data = type_data(self._callbacks.values, part)
        return ("field", place, data, number, True, self(receiver))

    def _compile_lookup(self, method: ir.Method) -> Data | None:
        """Compile a lookup in a stored set or map; return None if the method is something else.

        A call into Python would copy the whole set or map.
        """
        expressions = self._callbacks.expressions
        lattice = expressions.expression_lattice(method.receiver, self._types)
        is_normal = method.receiver in self._stored or (
            isinstance(method.receiver, ir.Method)
            and method.receiver.name in ("at", "adds", "removes")
        )
        if lattice is None or not is_normal:
            return None
        parts = map(self, (method.receiver, *method.args))
        given = tuple(expressions.expression_type(arg, self._types) for arg in method.args)
        match lattice, method.name:
            case ir.Lattice("SetUnion" | "MapUnion"), "size":
                return ("size", *parts)
            case ir.Lattice("MapUnion", (_, ir.Lattice() as inner)), "at":
                return (
                    "at",
                    *parts,
                    ("const", self._callbacks.values.lattice_operations(inner).bottom),
                )
            case ir.Lattice("MapUnion"), "contains_key":
                return ("contains", *parts)
            case ir.Lattice("SetUnion", (element,)), "contains" if has_exact_equality(element):
                if given == (element,):
                    return ("contains", *parts)
            case ir.Lattice("SetUnion", (element,)), "add" if has_exact_equality(element):
                if given == (element,):
                    data = type_data(self._callbacks.values, lattice)
                    return ("merge", data, next(parts), ("set", [*parts]))
            case ir.Lattice("ORSet", elements), "contains" | "tags" if given == elements:
                return (f"or_{method.name}", *parts)
            case ir.Lattice("ORSet"), "elements" | "size":
                return (f"or_{method.name}", *parts)
            case ir.Lattice("ORSet"), "adds" | "removes":
                number = self._callbacks.register_type_error(self._rule, method.name, lattice)
                place = int(method.name == "removes")
                return (
                    "field",
                    place,
                    type_data(self._callbacks.values, ANY),
                    number,
                    False,
                    *parts,
                )
        return None

    def _compile_merge(self, expr: ir.Binary, left: ir.Expr, right: ir.Expr) -> Data:
        lattice = self._callbacks.expressions.expression_lattice(expr, self._types)
        if lattice is None:
            return ("merge", None, self(left), self(right))
        data = type_data(self._callbacks.values, lattice)
        misfit = self._callbacks.register_type_error(self._rule, "|", lattice)
        return (
            "merge",
            data,
            ("conform", data, misfit, self(left)),
            ("conform", data, misfit, self(right)),
        )

    def _compile_size(self, of: ir.Expr) -> Data:
        lattice = self._callbacks.expressions.expression_lattice(of, self._types)
        if self._callbacks.expressions.is_optional(of, self._types):
            is_none = ("binary", "==", self(of), ("const", None))
            return ("when", is_none, ("const", None), ("size", self(of)))
        if lattice is None or expand_fully(lattice).name in MEASURED:
            return ("size", self(of))
        return self._python_call("size", ir.Size(ir.Var("_0")), (of,))

    def _compile_random(self) -> Data:
        trail = self._trail()
        args = [("tick",), *(("reg", register) for register in trail)]
        return ("call", self._callbacks.register_random(self._rule, len(trail)), args)
