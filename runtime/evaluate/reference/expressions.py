"""The definition of expressions: the value of each operator, and when it fails a tick.

An expression is compiled to a function of a match, which is the tuple of all values that the body
has bound so far.  `None` is a bottom: nothing is known yet.  Arithmetic with a bottom gives a
bottom, and no `<` or `>` holds with it.  So a Max or Min without a value passes no threshold.
"""

import math
import operator
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from hashlib import blake2b
from pathlib import PurePath
from traceback import walk_tb
from typing import Any, assert_never

from bloomish import ir
from bloomish.checks.expression_types import ExpressionChecker, TypeMismatch
from bloomish.checks.type_relations import ANY, BOOL, plain_type
from bloomish.ir import limits, scalars
from bloomish.ir.aggregates import computed_aggregate
from bloomish.ir.errors import BloomishError
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import SCANNING, TIMED
from bloomish.ir.sets import set_of, union
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.lattice_methods import method_of
from bloomish.lattices.plain_value_methods import PlainMethod, plain_methods
from bloomish.lattices.records_and_enums import wrap_with_record_conversion
from bloomish.lattices.values import INT_MAX, INT_MIN, Values, ValueTypeError, truncated_repr
from bloomish.runtime.evaluate.local_fault_classification import (
    ERRORS,
    WATCH,
    CallUnfinished,
    FaultCause,
)
from bloomish.runtime.evaluate.reference.value_meter import ValueMeter, own_bytes

Match = tuple[Any, ...]
Compiled = Callable[[Match], Any]
SHOWN_FRAMES = 4
"""A log shows this many lines from each end of a long traceback."""
SHORT = 1024
"""A value with at most this many bytes is built without a look at the limit of a tick."""
RAISED: ContextVar[deque[tuple[str, Exception]] | None] = ContextVar("raised", default=None)
"""In a test: the latest calls of the user's functions that have raised, with their exceptions."""


class EvaluationFailure(Exception):
    """The reason why a tick fails, as text.  The evaluator adds the rule and the rows.

    `cause` becomes that of the `TickFailed`.
    """

    is_fault = False
    """Whether this machine is to blame.  The engine then looks for no other failure of the rule."""

    def __init__(self, message: str, cause: str = "") -> None:
        super().__init__(message)
        self.cause = cause


class MachineFailure(EvaluationFailure):
    """A function was interrupted, or has met an error of this machine."""

    is_fault = True


class ValueTooLarge(EvaluationFailure):
    """A value exceeds the limit of a tick."""


class FailedValue:
    """Stands in a match for a value that could not be computed."""

    def __init__(self, failure: EvaluationFailure) -> None:
        self.failure = failure


@dataclass(slots=True)
class TickEnvironment:
    """Everything that expressions can read besides the rows."""

    node: str
    seed: int
    rosters: Mapping[str, int]
    now: float = 0.0
    tick: int = 0


class ExpressionCompiler:
    """Compiles the expressions of one program."""

    def __init__(
        self,
        program: ir.Program,
        externals: Externals,
        values: Values,
        moment: TickEnvironment,
        meter: ValueMeter | None = None,
    ) -> None:
        self._meter = meter
        self.values = values
        self.moment = moment
        self.externals = externals
        self._functions = {decl.name: decl for decl in program.functions}
        self._typing = ExpressionChecker(program)

    def compile(
        self,
        expr: ir.Expr,
        slots: Mapping[str, int],
        types: Mapping[str, ir.Type],
        rule: str = "",
        trail: Sequence[int] = (),
    ) -> Compiled:
        """Return the expression as a function of a match.

        `slots` has the place of each variable in the match, and `types` its type.  `trail` has the
        places of all values of the body's rows, in the order of the rule's text.
        """
        compiled = self._compile(expr, slots, types, rule, trail)
        match expr:
            case ir.Call() | ir.Method() if self._meter:
                count = self._meter.count_all
            case ir.Binary("+" | "|") | ir.TupleExpr() | ir.SetExpr() | ir.MapExpr() if self._meter:
                count = self._meter.count_own
            case _:
                return compiled
        return lambda match: count(compiled(match))

    def _compile(
        self,
        expr: ir.Expr,
        slots: Mapping[str, int],
        types: Mapping[str, ir.Type],
        rule: str,
        trail: Sequence[int],
    ) -> Compiled:
        def compile_inner(inner: ir.Expr) -> Compiled:
            return self.compile(inner, slots, types, rule, trail)

        match expr:
            case ir.Var(name):
                return _compile_variable(slots[name])
            case ir.Const(value):
                constant = self.values.conform(ir.Plain("Any"))(value)
                return lambda match: constant
            case ir.Unary("-", operand):
                return _apply(_negate, compile_inner(operand))
            case ir.Unary(_, operand):
                return _apply(lambda value: not truth_value(value), compile_inner(operand))
            case ir.Binary("and", left, right):
                first, second = compile_inner(left), compile_inner(right)
                return lambda match: truth_value(first(match)) and truth_value(second(match))
            case ir.Binary("or", left, right):
                first, second = compile_inner(left), compile_inner(right)
                return lambda match: truth_value(first(match)) or truth_value(second(match))
            case ir.Binary("|", left, right):
                return self._compile_merge(expr, compile_inner(left), compile_inner(right), types)
            case ir.Binary(op, left, right):
                return _apply(_BINARY[op], compile_inner(left), compile_inner(right))
            case ir.When(test, then, otherwise):
                holds = compile_inner(test)
                yes = compile_inner(then)
                no = compile_inner(otherwise)
                if (common := self.widened_type(expr, types)) is not None:
                    widen = partial(_call_user_function, "when", self.values.conform(common))
                    yes, no = _apply(widen, yes), _apply(widen, no)
                return lambda match: yes(match) if truth_value(holds(match)) else no(match)
            case ir.Call(function, args):
                return _apply(self._compile_function(function, rule), *map(compile_inner, args))
            case ir.Method() if (spelled := self.expand_to_datetime(expr, types)) is not None:
                return compile_inner(spelled)
            case ir.Method(_, receiver, args):
                return _apply(
                    self.compile_method(expr, types),
                    compile_inner(receiver),
                    *map(compile_inner, args),
                )
            case ir.Size(of):
                if isinstance(of, str):
                    roster = of
                    return lambda match: self.moment.rosters[roster]
                return self._compile_size(of, compile_inner(of), types)
            case ir.Here():
                return lambda match: self.moment.node
            case ir.Now():
                return lambda match: self.moment.now
            case ir.TickNumber():
                return lambda match: self.moment.tick
            case ir.Random():
                places = tuple(trail)
                return lambda match: self._compile_random(rule, [match[place] for place in places])
            case ir.TupleExpr(items):
                return _apply(lambda *parts: parts, *map(compile_inner, items))
            case ir.SetExpr(items):
                return _apply(lambda *parts: set_of(parts), *map(compile_inner, items))
            case ir.MapExpr(items):
                pairs = [(compile_inner(key), compile_inner(value)) for key, value in items]
                return lambda match: tuple(
                    sorted(((key(match), value(match)) for key, value in pairs), key=order_key)
                )
            case ir.Field(of, place, type_):
                known = self.may_be_none(of, types)
                return _apply(self.compile_field_access(place, type_, known), compile_inner(of))
            case ir.Wild():
                raise TypeError("`_` has no value")
            case _:
                assert_never(expr)

    # ------------------------------------------------------------- lattices

    def expression_lattice(self, expr: ir.Expr, types: Mapping[str, ir.Type]) -> ir.Lattice | None:
        """Return the lattice of an expression's value, or None if it is plain or unknown."""
        type_ = self.expression_type(expr, types)
        return type_ if isinstance(type_, ir.Lattice) else None

    def expression_type(self, expr: ir.Expr, types: Mapping[str, ir.Type]) -> ir.Type:
        """Return the type of an expression; Any if it has none, which only Dedalus allows."""
        try:
            return self._typing.type_of(expr, types)
        except TypeMismatch:
            return ir.Plain("Any")

    def widened_type(self, expr: ir.When, types: Mapping[str, ir.Type]) -> ir.Type | None:
        """Return the type to which `when` converts its value, as from 0 to 0.0; or None."""
        common = self.expression_type(expr, types)
        sides = {
            plain_type(self.expression_type(side, types)) for side in (expr.then, expr.otherwise)
        }
        return None if common == ANY or sides == {plain_type(common)} else common

    def _compile_merge(
        self, expr: ir.Expr, left: Compiled, right: Compiled, types: Mapping[str, ir.Type]
    ) -> Compiled:
        lattice = self.expression_lattice(expr, types)
        if lattice is None:
            return _apply(_union, left, right)
        operations = self.values.lattice_operations(lattice)
        conform = self.values.conform(lattice)
        return _apply(
            lambda a, b: _call_user_function("merge", operations.merge, conform(a), conform(b)),
            left,
            right,
        )

    def compile_method(
        self, expr: ir.Method, types: Mapping[str, ir.Type], is_normal: bool = False
    ) -> Callable[..., Any]:
        """Return a method as a function of its receiver and its arguments.

        `is_normal` says that the receiver has the normal form of its lattice already.
        """
        name = expr.name
        lattice = self.expression_lattice(expr.receiver, types)
        if lattice is None:
            found = plain_methods(plain_type(self.expression_type(expr.receiver, types))).get(name)
            if found is None:
                raise BloomishError(
                    f"`{expr_text(expr)}`: a value of type Any has no method `{name}`\n"
                    "  help: give its column a lattice type, there or with `use(...)`"
                )
            return self._plain_method(name, found, self.expression_type(expr, types))
        spec = method_of(self.values.declared, lattice, name)
        function = spec.bind(self.values, lattice)
        result = self.values.conform(self.expression_type(expr, types))
        receive = self.values.conform(lattice)

        def method(value: Any, *arguments: Any) -> Any:
            receiver = value if is_normal else receive(value)
            return _conform_result(
                name, result, _call_user_function(name, function, receiver, *arguments)
            )

        return method

    def _plain_method(self, name: str, found: PlainMethod, result: ir.Type) -> Callable[..., Any]:
        """Return a method of a plain value.  Like arithmetic, it gives None for None."""
        conform = self.values.conform(result)
        of_none = False if result == BOOL else None

        def method(value: Any, *arguments: Any) -> Any:
            if value is None:
                return of_none
            if found.length:
                # For wrong arguments, the method itself gives the error.
                with suppress(TypeError):
                    _require_room(found.length(value, *arguments))
            return _conform_result(
                name, conform, _call_user_function(name, found.run, value, *arguments)
            )

        return method

    def expand_to_datetime(self, expr: ir.Method, types: Mapping[str, ir.Type]) -> ir.Expr | None:
        """Return `x.to_datetime()` as arithmetic, which the engine computes once for equal `x`."""
        if expr.name != "to_datetime" or self.expression_lattice(expr.receiver, types) is not None:
            return None
        since = ir.Binary("*", ir.Const(scalars.SECOND), expr.receiver)
        return ir.Binary("+", ir.Const(scalars.EPOCH), since)

    def may_be_none(self, expr: ir.Expr, types: Mapping[str, ir.Type]) -> bool:
        """Return whether a tuple may be None, as a bottom or as an optional value.

        The items of such a tuple are then None, too.
        """
        return self.expression_lattice(expr, types) is not None or self.is_optional(expr, types)

    def is_optional(self, expr: ir.Expr, types: Mapping[str, ir.Type]) -> bool:
        """Return whether an expression is a `T | None`, or an item of one."""
        inside = isinstance(expr, ir.Field) and self.is_optional(expr.of, types)
        return inside or is_optional(self.expression_type(expr, types))

    def compile_field_access(
        self, place: int, type_: ir.Type, lattice: bool
    ) -> Callable[[Any], Any]:
        """Return the function that reads an item of a tuple.

        With `lattice`, the value may be a bottom, and then the item is one too.
        """
        conform = self.values.conform(type_)

        def field(value: Any) -> Any:
            if value is None and lattice:
                return None
            call = f"field({truncated_repr(value)}, {place}, {type_text(type_)})"
            if not isinstance(value, tuple):
                raise EvaluationFailure(f"{call}: it is not a tuple")
            if place >= len(value):
                raise EvaluationFailure(f"{call}: its length is {len(value)}")
            try:
                return conform(value[place])
            except ValueTypeError as misfit:
                raise EvaluationFailure(f"{call}: {misfit}") from None

        return field

    def _compile_size(self, of: ir.Expr, inner: Compiled, types: Mapping[str, ir.Type]) -> Compiled:
        lattice = self.expression_lattice(of, types)
        if self.is_optional(of, types):
            return _apply(lambda value: None if value is None else _length(value), inner)
        if lattice is None:
            return _apply(_length, inner)
        spec = method_of(self.values.declared, lattice, "size")
        return _apply(spec.bind(self.values, lattice), inner)

    # ------------------------------------------------------ functions, chance

    def _compile_function(self, name: str, rule: str) -> Callable[..., Any]:
        params = self._functions[name].params
        function = wrap_with_record_conversion(
            self.externals.functions[name], params, self.values.declared
        )
        result = self.values.conform(self._functions[name].result)
        is_own = is_built_in(self.externals.functions[name])
        is_watched = not (is_own or rule.startswith((TIMED, SCANNING)))

        def call(*args: Any) -> Any:
            watch = WATCH.get() if is_watched else None
            value = _call_user_function(
                name, partial(watch.run, name, function) if watch else function, *args
            )
            try:
                return result(value)
            except ValueTypeError as misfit:
                raise EvaluationFailure(f"{name} returned {misfit}") from None

        return call

    def _compile_random(self, rule: str, body: list[Any]) -> float:
        """Return a number that depends on seed, node, tick, rule and rows: 53 bits of a hash."""
        moment = self.moment
        digest = keyed_hash(moment.seed, [moment.node, moment.tick, rule, *body])
        return (int.from_bytes(digest, "big") >> 11) / (1 << 53)


def keyed_hash(seed: int, values: list[Any]) -> bytes:
    """Return 8 bytes that depend only on the seed and the values."""
    text = (seed & ((1 << 64) - 1)).to_bytes(8, "little") + pack_value(values)
    return blake2b(text, digest_size=8).digest()


def pack_value(value: Any) -> bytes:
    """Return a value as MessagePack; a set becomes a sorted array."""
    import msgpack  # imported late: a node with the engine hardly ever needs it

    return bytes(msgpack.packb(value, default=_to_packable, use_bin_type=True))


def _to_packable(value: Any) -> Any:
    import msgpack

    if isinstance(value, frozenset):
        return sorted(value, key=order_key)
    return msgpack.ExtType(*scalars.to_extension(value))


def truth_value(value: Any) -> bool:
    """Return the value of a condition; raise Failure if it is not a bool."""
    if value is True or value is False:
        return bool(value)
    raise EvaluationFailure(f"{value!r} is used as a condition and is not a bool")


def _compile_variable(place: int) -> Compiled:
    return lambda match: value_or_raise(match[place])


def value_or_raise(value: Any) -> Any:
    """Return a value of a match, or raise the failure of its computation."""
    if type(value) is FailedValue:
        raise value.failure
    return value


def _apply(function: Callable[..., Any], *args: Compiled) -> Compiled:
    if len(args) == 2:
        first, second = args
        return lambda match: function(first(match), second(match))
    return lambda match: function(*[arg(match) for arg in args])


def is_built_in(function: Callable[..., Any]) -> bool:
    """Return whether a function is one of bloomish, and not of a user."""
    return (getattr(function, "__module__", None) or "").startswith("bloomish.")


def _call_user_function(name: str, function: Callable[..., Any], *args: Any) -> Any:
    """Call a user's function; turn any exception into a Failure with the arguments."""
    try:
        return function(*args)
    except EvaluationFailure:
        raise
    except CallUnfinished as fault:
        raise MachineFailure(str(fault)) from None
    except Exception as error:
        how = f"raised {type(error).__name__}: {error}"
        if isinstance(error, ERRORS) and (watch := WATCH.get()):
            watch.note(name, args, FaultCause.ERROR, how)
        shown = ", ".join(map(repr, args))
        if (raised := RAISED.get()) is not None:
            raised.append((f"{name}({shown})", error))
        failure = MachineFailure if isinstance(error, ERRORS) else EvaluationFailure
        raise failure(f"{name}({shown}) {how}", _function_cause(name, error)) from error


def _function_cause(name: str, error: Exception) -> str:
    """Return what a function has raised, and in which of the user's lines, without any value."""
    lines = [
        f"{_file_name(PurePath(frame.f_code.co_filename))}:{line}"
        for frame, line in walk_tb(error.__traceback__)
        if not str(frame.f_globals.get("__name__")).startswith("bloomish.")
    ]
    if not lines or isinstance(error, scalars.Incomputable):
        return _error_cause(error)
    if len(lines) > 2 * SHOWN_FRAMES:
        lines[SHOWN_FRAMES:-SHOWN_FRAMES] = ["..."]
    return f"{type(error).__name__} in the function `{name}`, at {' > '.join(lines)}"


def _file_name(path: PurePath) -> str:
    """Return the name of a file.  Until a switch, that may be in the archive of the old version."""
    return "/".join((*(part for part in path.parts if part.endswith(".zip")), path.name))


def _error_cause(error: Exception) -> str:
    match error:
        case scalars.Incomputable():
            return error.cause
        case ZeroDivisionError():
            return scalars.DIVISION_BY_ZERO
        case OverflowError():
            return scalars.OVERFLOW
    return ""


def _conform_result(name: str, conform: Callable[[object], Any], value: Any) -> Any:
    if value is None:  # a bottom
        return None
    try:
        return conform(value)
    except ValueTypeError as misfit:
        raise EvaluationFailure(f"{name} returned {misfit}") from None


# ------------------------------------------------------------------ arithmetic


def is_number(value: Any) -> bool:
    return type(value) is int or type(value) is float


def checked_int(value: int) -> int:
    """Return the int if it fits into 64 bits.  Otherwise raise Failure."""
    if INT_MIN <= value <= INT_MAX:
        return value
    raise EvaluationFailure(f"int overflow: {value} does not fit 64 bits", scalars.OVERFLOW)


def checked_number(value: Any) -> Any:
    """Return a result of arithmetic: ints have 64 bits, NaN fails, -0.0 becomes 0.0."""
    if type(value) is int:
        return checked_int(value)
    if value != value:
        raise EvaluationFailure("the result is not a number (NaN)")
    return value + 0.0


def _apply_scalar_operation(
    function: Callable[[str, Sequence[Any]], Any], name: str, *values: Any
) -> Any:
    try:
        result = function(name, values)
    except ValueError as fault:
        raise EvaluationFailure(str(fault), _error_cause(fault)) from None
    return checked_number(result) if is_number(result) else result


def _arithmetic_operator(
    name: str, function: Callable[[Any, Any], Any]
) -> Callable[[Any, Any], Any]:
    def apply(a: Any, b: Any) -> Any:
        if a is None or b is None:
            return None
        if not (is_number(a) and is_number(b)):
            return _apply_scalar_operation(scalars.computed, name, a, b)
        try:
            return checked_number(function(a, b))
        except ZeroDivisionError:
            raise EvaluationFailure(
                f"{a!r} {name} {b!r}: division by zero", scalars.DIVISION_BY_ZERO
            ) from None
        except OverflowError:
            raise EvaluationFailure(f"{a!r} {name} {b!r}: overflow", scalars.OVERFLOW) from None

    return apply


def _require_room(size: int) -> None:
    """Fail before a value of `size` bytes is built, if it alone exceeds the limit of a tick."""
    if size > SHORT and size > (most := limits.tick_bytes()):
        raise ValueTooLarge(limits.too_many_bytes(most))


def _plus(a: Any, b: Any) -> Any:
    if type(a) is type(b) and isinstance(a, (str, bytes, tuple)):
        _require_room(own_bytes(a) + own_bytes(b))
        return a + b
    return _ADD(a, b)


def _truncating_divide(a: Any, b: Any) -> Any:
    if type(a) is not int or type(b) is not int:
        raise EvaluationFailure(f"{a!r} div {b!r}: not two ints")
    quotient = abs(a) // abs(b)
    return quotient if (a < 0) == (b < 0) else -quotient


def _negate(value: Any) -> Any:
    if value is None:
        return None
    if not is_number(value):
        return _apply_scalar_operation(scalars.computed, "-", value)
    return checked_number(-value)


def _union(a: Any, b: Any) -> Any:
    if isinstance(a, frozenset) and isinstance(b, frozenset):
        return union(a, b)
    raise EvaluationFailure(f"{a!r} | {b!r}: not two values of one lattice")


def _length(value: Any) -> Any:
    if isinstance(value, (frozenset, tuple, str, bytes)):
        return len(value)
    raise EvaluationFailure(f"size({value!r}): it has no size")


_ADD = _arithmetic_operator("+", operator.add)

# ----------------------------------------------------------------- comparison


def _compare_as_numbers(a: Any, b: Any) -> bool:
    """Return whether two values compare as numbers.  A Decimal and a float do not."""
    if is_number(a) and is_number(b):
        return True
    return (type(a), type(b)) in ((int, Decimal), (Decimal, int))


def values_equal(a: Any, b: Any) -> bool:
    """Return whether `a == b` in rules: 1 == 1.0, but other kinds are different."""
    if _compare_as_numbers(a, b):
        return bool(a == b)
    return order_key(a) == order_key(b)


def _comparison_operator(holds: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    def compare(a: Any, b: Any) -> bool:
        if a is None or b is None:
            return False
        if _compare_as_numbers(a, b):
            return holds(a, b)
        return holds(order_key(a), order_key(b))

    return compare


COMPARISONS = {
    "<": _comparison_operator(operator.lt),
    "<=": _comparison_operator(operator.le),
    ">": _comparison_operator(operator.gt),
    ">=": _comparison_operator(operator.ge),
}
_BINARY: dict[str, Callable[[Any, Any], Any]] = {
    "+": _plus,
    "-": _arithmetic_operator("-", operator.sub),
    "*": _arithmetic_operator("*", operator.mul),
    "/": _arithmetic_operator("/", operator.truediv),
    "//": _arithmetic_operator("//", operator.floordiv),
    "%": _arithmetic_operator("%", operator.mod),
    "div": _arithmetic_operator("div", _truncating_divide),
    "==": values_equal,
    "!=": lambda a, b: not values_equal(a, b),
    **COMPARISONS,
}

# ----------------------------------------------------------------- aggregates


def compute_aggregate(
    name: ir.AggregateName,
    pairs: list[tuple[Any, Any]],
    priority: Callable[[Any], bytes],
) -> Any:
    """Return the aggregate of a group that is not empty, given a pair (value, by) per match."""
    values = [value for value, _ in pairs]
    known = [value for value in values if value is not None]
    match name:
        case "count":
            return len({order_key(value) for value in values})
        case "collect":
            return tuple(distinct_values(values))
        case "choose":
            return min(values, key=lambda value: (priority(value), order_key(value)))
        case "argmax":
            return max(pairs, key=lambda pair: (order_key(pair[1]), order_key(pair[0])))[0]
        case "argmin":
            return min(pairs, key=lambda pair: (order_key(pair[1]), order_key(pair[0])))[0]
        case "sum" | "avg" if any(type(value) in scalars.BY_CLASS for value in known):
            return _apply_scalar_operation(scalars.total, name, *known)
        case "sum":
            return _exact_sum(known) if known else None
        case "avg":
            return checked_number(_exact_sum(known, exact=True) / len(known)) if known else None
        case "min":
            return min(known, key=order_key, default=None)
        case "max":
            return max(known, key=order_key, default=None)
        case "index":
            raise TypeError("`index` ranks rows, and does not make one row of a group")
        case _:
            return _apply_scalar_operation(computed_aggregate, name, *values)


def distinct_values(values: list[Any]) -> list[Any]:
    """Return the different values, sorted."""
    different = {order_key(value): value for value in values}
    return [different[key] for key in sorted(different)]


def _exact_sum(values: list[Any], exact: bool = False) -> Any:
    """Add up values; the order never changes the result, because floats are rounded once."""
    for value in values:
        if not is_number(value):
            raise EvaluationFailure(f"sum of {value!r}, which is not a number")
    if all(type(value) is int for value in values):
        return sum(values) if exact else checked_int(sum(values))
    try:
        return checked_number(math.fsum(sorted(values)))
    except (OverflowError, ValueError) as error:
        raise EvaluationFailure(f"sum: {error}", _error_cause(error)) from None
