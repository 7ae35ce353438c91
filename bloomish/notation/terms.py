"""Terms: variables, and the expressions that operators make of them.

A term holds the `ir` expression that it means, and what that expression refers to.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from string.templatelib import Template
from typing import TYPE_CHECKING, Any, NoReturn

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.scalars import scalar_type_of
from bloomish.ir.sets import set_of
from bloomish.ir.text import expr_text
from bloomish.ir.value_order import to_plain_value
from bloomish.notation import class_body_scope, syntax_errors
from bloomish.notation.body_literals import Body, Operand, as_body
from bloomish.notation.class_body_records import Reference
from bloomish.notation.column_types import is_record
from bloomish.notation.source_locations import expression_span, fail, user_frame

INT_MIN, INT_MAX = -(1 << 63), (1 << 63) - 1
NOTHING: frozenset[Reference] = frozenset()

if TYPE_CHECKING:
    # A term may stand for a value of any type, as in the record `Line(item, _)`.  Loading checks
    # those types, so type checkers shall accept a term wherever they expect a value.
    class _AnyValue(Any): ...  # type: ignore[misc]
else:

    class _AnyValue:
        __slots__ = ()


def may_name_a_variable(word: Callable[..., Any]) -> Any:
    """Let type checkers accept `at = variables("at")` after `from bloomish import *`.

    mypy keeps the type that a name has at its import, and would refuse `at + 1`.
    """
    return word


INDEX = ".[]"
"""The method that stands for `x[key]` until the type of `x` is known."""


def index_error(text: str) -> tuple[str, str]:
    """Return what is wrong with `text[...]` for a value that is no Json, and the fix."""
    return (
        f"`{text}[...]`: only a value of type Json can be indexed in a rule, and not by a slice",
        f"a MapUnion has `{text}.at(key)`; an item of a tuple is `field({text}, 0, int)`",
    )


class Term(Operand, _AnyValue):
    """An expression over a rule's variables."""

    __slots__ = ("_expr", "_uses")

    def __init__(self, expr: ir.Expr, uses: frozenset[Reference] = NOTHING) -> None:
        self._expr = expr
        self._uses = uses

    def _as_value(self) -> Term:
        return self

    def _as_body(self) -> Body:
        if self._can_be_condition():
            return Conditions(
                (ir.Condition(self._expr, expression_span(user_frame())),), self._uses
            )
        if isinstance(self._expr, ir.Binary) and self._expr.op == "|":
            what = f"`{self!r}` is no condition: `|` joins only comparisons"
            fail("RUL01", what, "for other tests write `either(a, b)`")
        syntax_errors.reject_missing_parentheses(
            f"`{self!r}` is neither a literal nor a condition",
            f"to test a bool write `({self!r} == True)`",
        )

    def _can_be_condition(self) -> bool:
        """Return whether the expression may be a condition by itself."""
        if isinstance(self._expr, ir.Const):  # only a printed program has `lift(False)`
            return isinstance(self._expr.value, bool)
        return isinstance(self._expr, (ir.Method, ir.Call, ir.Field, ir.When))

    def __repr__(self) -> str:
        return expr_text(self._expr)

    def __str__(self) -> str:
        return self._text("`str()`")

    def __format__(self, spec: str) -> str:
        return self._text("an f-string")

    def _text(self, converter: str) -> str:
        # In a rule this would silently make a constant of the variable's name.
        if class_body_scope.current_scope() is not None:
            fail(
                "PYT09",
                f"{converter} cannot convert `{self!r}`: its value is known only when the rule "
                "runs",
                f'write `formatted("{{}}", {self!r})`, with your text around the braces',
            )
        return repr(self)

    __hash__ = object.__hash__

    def __getattr__(self, name: str) -> MethodRef:
        if name.startswith("_"):
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
        return MethodRef(self, name)

    # arithmetic

    def __add__(self, other: Any) -> Term:
        return binary_term("+", self, other)

    def __radd__(self, other: Any) -> Term:
        return binary_term("+", other, self)

    def __sub__(self, other: Any) -> Term:
        return binary_term("-", self, other)

    def __rsub__(self, other: Any) -> Term:
        return binary_term("-", other, self)

    def __mul__(self, other: Any) -> Term:
        return binary_term("*", self, other)

    def __rmul__(self, other: Any) -> Term:
        return binary_term("*", other, self)

    def __truediv__(self, other: Any) -> Term:
        return binary_term("/", self, other)

    def __rtruediv__(self, other: Any) -> Term:
        return binary_term("/", other, self)

    def __floordiv__(self, other: Any) -> Term:
        return binary_term("//", self, other)

    def __rfloordiv__(self, other: Any) -> Term:
        return binary_term("//", other, self)

    def __mod__(self, other: Any) -> Term:
        return binary_term("%", self, other)

    def __rmod__(self, other: Any) -> Term:
        return binary_term("%", other, self)

    def __neg__(self) -> Term:
        term = require_value(self, "`-`")
        return Expression(ir.Unary("-", term._expr), term._uses)

    def __round__(self, places: Any = None) -> Term:
        return self.round() if places is None else self.round(places)

    def __abs__(self) -> Term:
        return when(self < -self, -self, self)

    # lattices and conditions

    def __or__(self, other: Any) -> Term:
        if isinstance(other, (Condition, Body)) or isinstance(self, Condition):
            return either(self, other)
        return binary_term("|", self, other)

    def __ror__(self, other: Any) -> Term:
        return binary_term("|", other, self)

    def __eq__(self, other: object) -> Condition:
        return _make_comparison("==", self, other)

    def __ne__(self, other: object) -> Condition:
        return _make_comparison("!=", self, other)

    def __lt__(self, other: Any) -> Condition:
        return _make_comparison("<", self, other)

    def __le__(self, other: Any) -> Condition:
        return _make_comparison("<=", self, other)

    def __gt__(self, other: Any) -> Condition:
        return _make_comparison(">", self, other)

    def __ge__(self, other: Any) -> Condition:
        return _make_comparison(">=", self, other)

    def __and__(self, other: Any) -> Body:
        return as_body(self).__and__(other)

    def __rand__(self, other: Any) -> Body:
        return as_body(other) & self

    def __pos__(self) -> NoReturn:
        syntax_errors.reject_misplaced_mark("+", repr(self), self._can_be_condition())

    def __invert__(self) -> NoReturn:
        syntax_errors.reject_misplaced_mark("~", repr(self), self._can_be_condition())

    # Python operations that have no meaning in a rule. They raise a helpful error.

    def __bool__(self) -> bool:
        syntax_errors.reject_truth_test(repr(self))

    def __iter__(self) -> Iterator[Any]:
        if type(self) is Var and class_body_scope.current_scope() is None:
            return iter((self,))  # `(x,) = variables("x")`
        syntax_errors.reject_python_join()
        fail(
            "PYT10",
            f"Python cannot iterate over `{self!r}`: its value is known only when the rule runs",
            "in a body, `each(x, values)` ranges over the elements of a set or map; "
            "the aggregates are `sum_`, `min_`, `max_`, `count`",
        )

    def __len__(self) -> int:
        fail("PYT11", "Python's `len` cannot be part of a rule", f"write `size({self!r})`")

    def __contains__(self, item: object) -> bool:
        syntax_errors.reject_python_in(repr(self))

    def __getitem__(self, item: Any) -> Term:
        if isinstance(item, slice):
            fail("PYT12", *index_error(repr(self)))
        receiver = require_value(self, "`[...]`")
        key = require_value(item, "`[...]`")
        # Only a value of type Json has parts, which `field_access.py` checks.
        return Expression(ir.Method(INDEX, receiver._expr, (key._expr,)), self._uses | key._uses)

    def __call__(self, *args: Any, **kwargs: Any) -> NoReturn:
        if isinstance(self._expr, ir.Here):
            fail("FUN02", "`here` is a value, not a function", "write `here` without parentheses")
        inside = class_body_scope.current_scope()
        owner = inside.inherited.get(repr(self)) if inside is not None else None
        if owner is not None:
            fail(
                "USE09",
                f"`{self!r}` is a variable here, which hides the collection `{self!r}` of {owner}",
                f"write `{owner}.{self!r}(...)`",
            )
        fail(
            "VAR06",
            f"`{self!r}` is not a collection, so it has no columns",
            "declare the collection first: `name = table(...)`",
        )

    def __pow__(self, other: Any) -> NoReturn:
        self._reject_operation("`**`")

    __rpow__ = __pow__

    def __matmul__(self, other: Any) -> NoReturn:
        self._reject_operation("`@`")

    def __lshift__(self, other: Any) -> NoReturn:
        self._reject_operation("`<<`")

    def __rshift__(self, other: Any) -> NoReturn:
        self._reject_operation("`>>`")

    def __xor__(self, other: Any) -> NoReturn:
        self._reject_operation("`^`")

    def __int__(self) -> int:
        self._reject_operation("`int`")

    def __float__(self) -> float:
        self._reject_operation("`float`")

    def __index__(self) -> int:
        self._reject_operation("an index")

    def _reject_operation(self, operation: str) -> NoReturn:
        fail(
            "PYT13",
            f"{operation} cannot be part of a rule: it is used on `{self!r}`",
            "compute it in a Python function marked @function",
        )


class Expression(Term):
    """The result of an operator, a function or a constant.

    It is not `Term` itself, because Python swaps `term == var` if the right side's class
    is a subclass of the left side's, and rules keep the order in which they are written.
    """

    __slots__ = ()


class Var(Term):
    """A rule's variable."""

    __slots__ = ()

    def __init__(self, name: str) -> None:
        super().__init__(ir.Var(name))


class Wild(Term):
    """`_`: any value."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(ir.Wild())

    def _as_body(self) -> NoReturn:
        syntax_errors.reject_missing_parentheses("`_` is neither a literal nor a condition")


class Condition(Term):
    """A comparison, or several conditions joined by `either` or `not_`."""

    __slots__ = ()

    def _can_be_condition(self) -> bool:
        return True


class Conditions(Body):
    """A body that has only conditions.  Unlike literals, two such bodies may be joined with `|`."""

    __slots__ = ()

    def _conjoin(self, right: Body) -> Body:
        joined = super()._conjoin(right)
        if isinstance(right, Conditions):
            return Conditions(joined._parts, joined._uses, joined._mark)
        return joined

    def __or__(self, other: Any) -> Condition:
        return either(self, other)

    def __ror__(self, other: Any) -> Any:
        # For `literal | conditions` Python asks this side first.
        return Body.__or__(other, self) if type(other) is Body else either(self, other)


class MethodRef(Term):
    """`voters.contains` before it is called, or a field of a record: `line.qty`."""

    __slots__ = ("_name", "_receiver")

    def __init__(self, receiver: Term, name: str) -> None:
        super().__init__(ir.Method(f".{name}", receiver._expr), receiver._uses)
        self._receiver = receiver
        self._name = name

    def __repr__(self) -> str:
        return f"{self._receiver!r}.{self._name}"

    def _as_value(self) -> Term:
        require_value(self._receiver, f"`.{self._name}`")
        return self

    def __call__(self, *args: Any, **kwargs: Any) -> Term:
        if kwargs:
            fail("FUN03", f"`{self!r}` takes its arguments by position", f"write `{self!r}(x)`")
        receiver = require_value(self._receiver, f"`.{self._name}()`")
        terms = [require_value(arg, f"`{self!r}()`") for arg in args]
        return Expression(
            ir.Method(self._name, receiver._expr, tuple(term._expr for term in terms)),
            receiver._uses.union(*(term._uses for term in terms)),
        )


class Aggregate(Term):
    """`count()`, `max_(x)`, ...: alone in a column of a head."""

    __slots__ = ("_aggregate",)

    def __init__(self, aggregate: ir.Aggregate, uses: frozenset[Reference]) -> None:
        super().__init__(ir.Wild(), uses)
        self._aggregate = aggregate

    def __repr__(self) -> str:
        return expr_text(self._aggregate)

    def _as_body(self) -> NoReturn:
        syntax_errors.reject_aggregate_in_body(repr(self))


# ------------------------------------------------------------- Python values


class RecordReference(Reference):
    """`Line(item=i, qty=n)`: a tuple in a rule, and the class that it is written as."""

    __slots__ = ("cls", "expr")

    def __init__(self, expr: ir.Expr, cls: type[Any]) -> None:
        self.expr = expr
        self.cls = cls


def lift(value: Any) -> Term:
    """Return a Python value as a term; refuse one that the language does not have."""
    if isinstance(value, Operand):
        term: Term = value._as_value()
        return term
    if isinstance(value, Enum):
        return lift(value.value)
    if scalar := scalar_type_of(value):
        try:
            return Expression(ir.Const(scalar.normalise(value)))
        except ValueError as fault:
            why = Message.of(fault)
            what = f"{value!r} cannot be a value of a row: {why.what}"
            fail("TYP15", what, why.fix or "use another")
    if value is None or isinstance(value, (bool, int, float, str, bytes)):
        return Expression(ir.Const(_as_builtin_scalar(value)))
    if isinstance(value, Variables):
        names = ", ".join(map(repr, value))
        fail(
            "VAR04",
            f"`({names})` are several variables in one name",
            f'name each of them: `{names} = variables("{" ".join(map(repr, value))}")`',
        )
    if isinstance(value, (tuple, list)) or is_record(type(value)):
        term = _combine_terms(to_plain_value(value), ir.TupleExpr, tuple)
        if is_record(type(value)):
            return Expression(term._expr, term._uses | {RecordReference(term._expr, type(value))})
        return term
    if isinstance(value, (set, frozenset)):
        return _set_term(value)
    if isinstance(value, dict):
        pairs = [
            (require_value(key, "a map"), require_value(item, "a map"))
            for key, item in value.items()
        ]
        pairs.sort(key=lambda pair: expr_text(pair[0]._expr))
        return Expression(
            ir.MapExpr(tuple((key._expr, item._expr) for key, item in pairs)),
            NOTHING.union(*(side._uses for pair in pairs for side in pair)),
        )
    if isinstance(value, Template):
        _reject_template(value)
    syntax_errors.reject_python_object(value)


def _reject_template(template: Template) -> NoReturn:
    values = "".join(f", {part.expression}" for part in template.interpolations)
    text = "".join(
        part.replace("{", "{{").replace("}", "}}")
        if isinstance(part, str)
        else "{"
        + (f"!{part.conversion}" if part.conversion else "")
        + (f":{part.format_spec}" if part.format_spec else "")
        + "}"
        for part in template
    )
    fail(
        "PYT09",
        "a t-string cannot be part of a rule: it is a template, and no text",
        f"write `formatted({text!r}{values})`",
    )


def _as_builtin_scalar(value: Any) -> object:
    """Return a constant as plain int, float, str or bytes, not as a subclass of these."""
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int):
        if not INT_MIN <= value <= INT_MAX:
            fail("TYP15", f"{int(value)} does not fit into 64 bits", "use a str or bytes")
        return int(value)
    if isinstance(value, float):
        if value != value:
            fail(
                "TYP15",
                "NaN cannot be a value of a row",
                "leave the row out, or use a second collection for such cases",
            )
        return float(value) + 0.0  # turns -0.0 into 0.0
    if isinstance(value, str):
        try:
            value.encode()
        except UnicodeEncodeError:
            fail("TYP15", f"{value!r} has no UTF-8 encoding", "use bytes for what is not text")
        return str.__str__(value)
    return bytes(value)


def _combine_terms(
    values: tuple[Any, ...],
    make: Callable[[tuple[ir.Expr, ...]], ir.Expr],
    constant: Callable[[list[object]], object],
) -> Term:
    """Return several values as one term, which is a constant if all of them are."""
    # `_` stands for any item of a tuple pattern; `patterns` refuses it elsewhere.
    terms = [
        value if isinstance(value, Wild) else require_value(value, "a tuple or set")
        for value in values
    ]
    exprs = tuple(term._expr for term in terms)
    if all(isinstance(expr, ir.Const) for expr in exprs):
        return Expression(
            ir.Const(constant([expr.value for expr in exprs if isinstance(expr, ir.Const)]))
        )
    return Expression(make(exprs), NOTHING.union(*(term._uses for term in terms)))


def _set_term(values: set[Any] | frozenset[Any]) -> Term:
    # Sorted by text, because a Python set's order differs from run to run.
    terms = [require_value(value, "a set") for value in values]
    terms.sort(key=lambda term: expr_text(term._expr))
    return _combine_terms(tuple(terms), ir.SetExpr, set_of)


def require_value(value: Any, of: str) -> Term:
    """Return a term that has a value.  Refuse `_` and aggregates, which have none."""
    term = lift(value)
    if isinstance(term, Wild):
        fail("VAR03", f"`_` has no value that {of} could use", "use a variable that the body binds")
    if isinstance(term, Aggregate):
        fail(
            "AGG02",
            f"`{term!r}` is inside {of}, but an aggregate must be alone in its column",
            "aggregate into a scratch, and use that column in a second rule",
        )
    return term


# ------------------------------------------------------------------ operators


def binary_term(op: Any, left: Any, right: Any) -> Term:
    """Return `left op right`, for arithmetic and merging."""
    left, right = require_value(left, f"`{op}`"), require_value(right, f"`{op}`")
    return Expression(ir.Binary(op, left._expr, right._expr), left._uses | right._uses)


def _make_comparison(op: Any, left: Any, right: Any) -> Condition:
    left, right = require_value(left, f"`{op}`"), require_value(right, f"`{op}`")
    return Condition(ir.Binary(op, left._expr, right._expr), left._uses | right._uses)


def _connect_conditions(op: Any, tests: Sequence[Term]) -> Condition:
    joined: Term = tests[0]
    for test in tests[1:]:
        joined = Condition(ir.Binary(op, joined._expr, test._expr), joined._uses | test._uses)
    return Condition(joined._expr, joined._uses)


def _as_condition(value: Any, of: str) -> Term:
    """Return a condition, or several that are joined by `&`, as one term."""
    if isinstance(value, Body):
        literals = value._literals()
        if value._mark or not all(isinstance(literal, ir.Condition) for literal in literals):
            fail(
                "RUL15",
                f"`{of}` takes conditions, but `{value!r}` is a literal",
                "for a choice between literals write one rule for each; "
                "for the absence of a row write `notin(...)`",
            )
        value._mark_used()
        tests = [
            Expression(lit.test, value._uses) for lit in literals if isinstance(lit, ir.Condition)
        ]
        return _connect_conditions("and", tests)
    return require_value(value, f"`{of}`")


def either(first: Any, second: Any, *more: Any) -> Condition:
    """Hold if one of the conditions holds: `either(x < y, x == 0)`, or `(x < y) | (x == 0)`."""
    return _connect_conditions(
        "or", [_as_condition(value, "either") for value in (first, second, *more)]
    )


def not_(condition: Any) -> Condition:
    """Hold if the condition does not: `not_(voters.contains(x))`."""
    test = _as_condition(condition, "not_")
    return Condition(ir.Unary("not", test._expr), test._uses)


def when(condition: Any, then: Any, otherwise: Any) -> Term:
    """Return `then` if the condition holds, else `otherwise`: `when(n > 0, total / n, 0)`."""
    terms = (
        _as_condition(condition, "when"),
        require_value(then, "`when`"),
        require_value(otherwise, "`when`"),
    )
    uses = NOTHING.union(*(term._uses for term in terms))
    return Expression(ir.When(*(term._expr for term in terms)), uses)


class Variables(tuple[Var, ...]):
    """The result of `variables`, which the user should unpack."""

    __slots__ = ()
