"""Finds out whether a value in a rule is a non-decreasing function of another one.

    views(id, time // 60 - back) <= viewed(_, id, time) & each(back, (0, 1, 2))

The window is `TIME // 60 - back`, for one of three constant *choices* of `back`.  So no row whose
time is at least `t` changes a window below `t // 60 - 2`.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from decimal import Decimal
from itertools import count

from bloomish import ir
from bloomish.analysis.streams.bounded_time_differences import (
    Interval,
    Pair,
    time_difference_bounds,
)
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import conjuncts, mentions, variables_of, walk_expressions

TIME = ir.Var("-time")
"""The argument of a `MonotoneFunction`.  No variable of a program can have this name."""
MOST_FORMS = 32
"""How many equal forms of an expression are tried."""
RISING_METHODS = ("date", "year", "timestamp", "days", "total_seconds", "to_date", "to_datetime")


@dataclass(frozen=True, slots=True)
class MonotoneFunction:
    """A non-decreasing function of `TIME`.  Its `choices` bind its other variables."""

    value: ir.Expr = TIME
    choices: tuple[ir.Literal, ...] = ()
    is_endless: bool = False
    """Whether the function is only a lower bound, so that a row may matter to all later windows."""

    @property
    def first_windows_function(self) -> MonotoneFunction:
        """The function that gives only the first windows."""
        return MonotoneFunction(self.value, self.choices)

    def apply_to(self, time: ir.Expr, names: Iterator[str]) -> MonotoneFunction:
        """Return this function applied to `time`.

        Its other variables get new names from `names`.
        """
        own = {variable for literal in self.choices for variable in variables_of(literal)} - {
            TIME.name
        }
        new: dict[ir.Expr, ir.Expr] = {ir.Var(name): ir.Var(next(names)) for name in sorted(own)}
        new[TIME] = time
        choices = tuple(
            expression_rewriting.transform_literal(literal, new.get) for literal in self.choices
        )
        return MonotoneFunction(
            expression_rewriting.transform_expr(self.value, new.get), choices, self.is_endless
        )

    def compose_after(self, inner: MonotoneFunction) -> MonotoneFunction:
        """Return the composition of two functions: first `inner`, then this one."""
        names = choice_names()
        first = inner.apply_to(TIME, names)
        second = self.apply_to(first.value, names)
        choices = (*first.choices, *second.choices)
        return MonotoneFunction(second.value, choices, self.is_endless or inner.is_endless)

    @property
    def added_constant(self) -> int | None:
        """The constant that the function adds, or None if it does anything else."""
        return None if self.choices else _constant_offset(self.value)


def choice_names() -> Iterator[str]:
    return (f"choice_{number}" for number in count(1))


def as_monotone_function(
    rule: ir.Rule,
    value: ir.Expr,
    time: ir.Expr,
    is_constant: Callable[[ir.Atom], bool],
    type_of: Callable[[ir.Expr], ir.Type],
    is_narrow: bool = False,
) -> MonotoneFunction | None:
    """Express `value` as a non-decreasing function of `time`, or return None.

    `time` is an argument of an atom of the rule.  The function may have several choices, as in
    `time // 60 - back`.  Then `value` lies between the least and the greatest of their results.

    With `is_narrow`, an interval counts only if the rule states both of its ends.
    """
    if mentions(time, ir.Wild):
        return None
    if direct := _function_from_equalities(rule, value, time, is_constant):
        return direct
    for between, inner in _values_near_time(
        rule, time, is_constant, time_difference_bounds(rule, type_of, is_narrow)
    ):
        if outer := _function_from_equalities(rule, value, between, is_constant):
            return outer.compose_after(inner)
    return None if is_narrow else _as_coarser_window(value, time)


def _as_coarser_window(value: ir.Expr, time: ir.Expr) -> MonotoneFunction | None:
    """Return a window as a function of a shorter one that divides it: a day is 24 hours."""
    match value, time:
        case (
            ir.Binary("//", dividend, ir.Const(int(long))),
            ir.Binary("//", same, ir.Const(int(short))),
        ) if dividend == same and 0 < short < long and long % short == 0:
            return MonotoneFunction(ir.Binary("//", TIME, ir.Const(long // short)))
    return None


def _values_near_time(
    rule: ir.Rule,
    time: ir.Expr,
    is_constant: Callable[[ir.Atom], bool],
    bounds: Mapping[Pair, Interval],
) -> Iterator[tuple[ir.Expr, MonotoneFunction]]:
    """Yield `(value, function)` for each value of a rule that stays near `time`.

    Such a value is one of several functions of the time, or lies in an interval around it.
    """
    choice = ir.Var("choice")
    for literal in rule.body:
        match literal:
            case ir.Each((item,), ir.TupleExpr(items)):
                rises = [_function_from_equalities(rule, expr, time, is_constant) for expr in items]
                values = tuple(rise.value for rise in rises if rise and not rise.choices)
                if values and len(values) == len(items):
                    yield (
                        item,
                        MonotoneFunction(choice, (ir.Each((choice,), ir.TupleExpr(values)),)),
                    )
    for (near, other), ends in bounds.items():
        if not (inner := _function_from_equalities(rule, other, time, is_constant)):
            continue
        if ends.most is None:
            first = ir.Binary("+", TIME, ir.Const(ends.least)) if ends.least else TIME
            yield near, MonotoneFunction(first, is_endless=True).compose_after(inner)
        else:
            moved = ir.TupleExpr(tuple(ir.Binary("+", TIME, ir.Const(end)) for end in ends))
            yield near, MonotoneFunction(choice, (ir.Each((choice,), moved),)).compose_after(inner)


def _function_from_equalities(
    rule: ir.Rule, value: ir.Expr, time: ir.Expr, is_constant: Callable[[ir.Atom], bool]
) -> MonotoneFunction | None:
    """Return a value as a function of a time, if the rule's equalities say how it is computed."""
    equal = [pair for literal in rule.body for pair in _equalities(literal)]
    known: dict[ir.Expr, ir.Expr] = {}
    for form in _equivalent_expressions(time, equal):
        known[form] = TIME
        match form:  # If `t + 1` is a function of the time, then so is `t`.
            case ir.Binary("+" | "-" as op, ir.Var() as moved, ir.Const(int() | timedelta()) as by):
                known.setdefault(moved, ir.Binary("-" if op == "+" else "+", TIME, by))
    for form in _equivalent_expressions(value, equal):
        function = (
            expression_rewriting.transform_expr(form, known.get)
            if form not in known
            else known[form]
        )
        if _has_time(function) and _is_non_decreasing(function):
            free = variables_of(function) - {TIME.name}
            if (choices := _constant_choice_literals(rule, free, is_constant)) is not None:
                return MonotoneFunction(function, choices).apply_to(TIME, choice_names())
    return None


def _equalities(literal: ir.Literal) -> Iterator[tuple[ir.Expr, ir.Expr]]:
    if isinstance(literal, ir.Condition):
        for test in conjuncts(literal.test):
            if isinstance(test, ir.Binary) and test.op == "==":
                yield from ((test.left, test.right), (test.right, test.left))


def _equivalent_expressions(
    value: ir.Expr, equal: Sequence[tuple[ir.Expr, ir.Expr]]
) -> list[ir.Expr]:
    """Return an expression, and others that are equal to it in each match of a rule."""
    forms = [value]
    for form in forms:
        others = (
            expression_rewriting.transform_expr(form, {expr: other}.get)
            for expr, other in equal
            if variables_of(expr)
        )
        forms += [new for new in dict.fromkeys(others) if new not in forms][
            : MOST_FORMS - len(forms)
        ]
    return forms


def _has_time(value: ir.Expr) -> bool:
    return TIME in walk_expressions(value)


def _is_positive(value: ir.Expr) -> bool:
    if not isinstance(value, ir.Const):
        return False
    if isinstance(value.value, timedelta):
        return value.value > timedelta()
    return isinstance(value.value, int | float | Decimal) and value.value > 0


def _is_non_decreasing(value: ir.Expr) -> bool:
    """Return whether an expression never falls while `TIME` rises."""
    if value == TIME or not _has_time(value):
        return not mentions(value, ir.Here, ir.Now, ir.Random, ir.TickNumber)
    match value:
        case ir.Binary("+", left, right):
            return _is_non_decreasing(left) and _is_non_decreasing(right)
        case ir.Binary("-", left, ir.Binary("%", offset, size)) if _has_time(offset):
            # `t - t % 60`, or `t - (t - start) % 60`: the beginning of the window
            is_moved = isinstance(offset, ir.Binary) and offset.op in ("+", "-")
            is_moved = is_moved and offset.left == left and isinstance(offset.right, ir.Const)  # type: ignore[union-attr]
            return _is_non_decreasing(left) and (offset == left or is_moved) and _is_positive(size)
        case ir.Binary("-", left, right):
            return _is_non_decreasing(left) and not _has_time(right) and _is_non_decreasing(right)
        case ir.Binary("*", left, right) if _is_positive(left):
            return _is_non_decreasing(right)
        case ir.Binary("*" | "/" | "//" | "div", left, right):
            return _is_non_decreasing(left) and _is_positive(right)
        case ir.Method(name, receiver, ()):
            return name in RISING_METHODS and _is_non_decreasing(receiver)
    return False


def _constant_offset(value: ir.Expr) -> int | None:
    match value:
        case ir.Binary("+", ir.Const(int(by)), inner) | ir.Binary("+", inner, ir.Const(int(by))):
            return None if (rest := _constant_offset(inner)) is None else rest + by
        case ir.Binary("-", inner, ir.Const(int(by))):
            return None if (rest := _constant_offset(inner)) is None else rest - by
    return 0 if value == TIME else None


def _constant_choice_literals(
    rule: ir.Rule, free: frozenset[str], is_constant: Callable[[ir.Atom], bool]
) -> tuple[ir.Literal, ...] | None:
    """Return literals over constants that bind the variables `free`, or None if there are none.

    They allow each value that these variables can have in the rule, and perhaps more.
    """
    choices: list[ir.Literal] = []
    unbound = set(free)
    for literal in rule.body:
        if is_positive(literal) and is_constant(literal):
            retained = [
                arg if isinstance(arg, ir.Var) and arg.name in unbound else ir.Wild()
                for arg in literal.args
            ]
            literal = replace(literal, args=tuple(retained))
        elif not (
            isinstance(literal, ir.Each) and isinstance(literal.source, ir.Const | ir.TupleExpr)
        ):
            continue
        elif variables_of(literal.source) or not all(
            isinstance(item, ir.Var) for item in literal.items
        ):
            continue
        if bound := variables_of(literal) & unbound:
            choices.append(literal)
            unbound -= bound
    return None if unbound else tuple(choices)
