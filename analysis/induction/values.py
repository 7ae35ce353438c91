"""The values of rules as terms: how they compare, and how they get into columns."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from bloomish import ir
from bloomish.analysis.induction.quantifiers import every, some
from bloomish.analysis.induction.sorts import ORDERED, Shape, Untranslatable, sorts_in
from bloomish.analysis.induction.theory import StepTheory
from bloomish.analysis.logic.formulas import (
    FALSE,
    TRUE,
    Sort,
    Term,
    and_,
    compare,
    equal,
    if_,
    implies,
    not_,
    number,
    or_,
)

NUMERIC = ("Int", "Real")
"""The sorts of computed numbers.  A `Real` is the quotient of `/`."""


@dataclass(frozen=True)
class Constant:
    """An int, a float, a str or bytes that a rule names.  Its sort is that of what it meets."""

    value: Any


@dataclass(frozen=True)
class Members:
    """A set whose elements have a shape.  `has` takes the terms of one element."""

    shape: Shape
    has: Callable[[Sequence[Term]], Term]
    size: Callable[[], Term] | None = None


@dataclass(frozen=True)
class Listed:
    """A set that a rule writes out, such as `{x}`."""

    items: Sequence[Value]


@dataclass(frozen=True)
class Hidden:
    """A value without a translation.  A rule may pass it by, but not look at it."""

    feature: str


Value: TypeAlias = "Term | Constant | Members | Listed | Hidden | list[Value]"
"""A list stands for a tuple or a record."""
Box = Callable[[Term, Sort], Term]
"""Returns the value of a sort that is equal to a computed int."""


def constant(value: object) -> Value:
    """Return the value of a constant of a rule."""
    if isinstance(value, bool):
        return TRUE if value else FALSE
    if isinstance(value, tuple):
        return [constant(item) for item in value]
    if isinstance(value, frozenset):
        return Listed([constant(item) for item in sorted(value, key=repr)])
    if type(value) in (int, float, str, bytes):
        return Constant(value)
    raise Untranslatable(f"the constant {value!r}")


def terms_in(value: Value) -> list[Term]:
    """Return the terms of a value that fits a shape, from left to right."""
    if isinstance(value, list):
        return [term for item in value for term in terms_in(item)]
    if not isinstance(value, Term):
        raise refusal(value)
    return [value]


def shaped(shape: Shape, terms: Iterator[Term]) -> Value:
    """Return the value of a shape that consists of the next terms."""
    return [shaped(item, terms) for item in shape] if isinstance(shape, list) else next(terms)


def refusal(*values: Value) -> Untranslatable:
    """Return the reason why an operation on these values has no translation."""
    for value in values:
        if isinstance(value, Hidden):
            return Untranslatable(value.feature)
    return Untranslatable("an operation on values of this type")


class Values:
    """The operations on values, in one theory."""

    def __init__(self, theory: StepTheory) -> None:
        self.theory = theory
        self.sorts = theory.sorts

    def fresh(self, shape: Shape) -> Value:
        """Return a value that consists of new variables."""
        return shaped(shape, iter(self.theory.variables(sorts_in(shape))))

    def kind(self, value: Value) -> str:
        """Return the type of a value that has no parts, as text."""
        if isinstance(value, Constant):
            return type(value.value).__name__
        if isinstance(value, Term):
            return self.sorts.kind(value.sort)
        raise refusal(value)

    def fit(self, value: Value, shape: Shape, box: Box | None = None) -> Value:
        """Return a value as terms of these sorts.  A computed int needs a `box` for that."""
        if isinstance(shape, list):
            if not isinstance(value, list) or len(value) != len(shape):
                raise refusal(value)
            return [self.fit(*pair, box) for pair in zip(value, shape, strict=True)]
        if self.kind(value) != self.sorts.kind(shape):
            raise Untranslatable(f"a {self.kind(value)} as a {self.sorts.kind(shape)}")
        if shape in NUMERIC:
            return self.number(value)
        if isinstance(value, Constant):
            return self.theory.literal(value.value, shape)
        assert isinstance(value, Term)
        if value.sort not in NUMERIC:
            self.sorts.unify(value.sort, shape)
            return value
        if box is None:
            raise Untranslatable("a computed int in this place")
        return box(value, shape)

    def number(self, value: Value) -> Term:
        """Return an int, or a quotient, as a term of arithmetic."""
        if self.kind(value) not in ("int", "ratio"):
            raise Untranslatable(f"arithmetic on a {self.kind(value)}")
        if isinstance(value, Constant):
            return number(value.value, "Int")
        assert isinstance(value, Term)
        return value if value.sort in NUMERIC else self.theory.rank(value.sort)(value)

    def _alike(self, left: Value, right: Value) -> tuple[Term, Term]:
        """Return two values without parts as terms that can be compared."""
        terms = [one for one in (left, right) if isinstance(one, Term)]
        if any(one.sort == "Real" for one in terms):
            raise Untranslatable("a quotient outside of a comparison")  # 2.0 is not the value 2
        if any(one.sort == "Int" for one in terms) or not terms and self.kind(left) == "int":
            return self.number(left), self.number(right)
        shape = terms[0].sort if terms else self.sorts.shape(repr(left), ir.Plain(self.kind(left)))
        first, second = terms_in([self.fit(left, shape), self.fit(right, shape)])
        return first, second

    def equal(self, left: Value, right: Value) -> Term:
        """Return the formula that two values are the same."""
        if isinstance(left, list) or isinstance(right, list):
            return and_(*(self.equal(*pair) for pair in _pairs(left, right)))
        for one in (left, right):
            if isinstance(one, Members):
                element = self.fresh(one.shape)
                sides = [self.contains(side, element) for side in (left, right)]
                return and_(
                    *(every(terms_in(element), implies(*two)) for two in (sides, sides[::-1]))
                )
        return equal(*self._alike(left, right))

    def less(self, left: Value, right: Value, or_equal: bool = False) -> Term:
        """Return `left < right`, or `left <= right`.  Tuples compare item by item."""
        if isinstance(left, list) or isinstance(right, list):
            return self.in_order(list(_pairs(left, right)), or_equal)
        kind, symbol = self.kind(left), "<=" if or_equal else "<"
        if kind not in ORDERED:
            raise Untranslatable(f"the order of {kind}")
        if isinstance(left, Constant) or isinstance(right, Constant):
            if kind == "int" == self.kind(right):
                return compare(symbol, self.number(left), self.number(right))
        first, second = self._alike(left, right)
        if kind == "bool":
            return or_(not_(first), second) if or_equal else and_(not_(first), second)
        if first.sort not in NUMERIC:
            first, second = (self.theory.rank(one.sort)(one) for one in (first, second))
        return compare(symbol, first, second)

    def in_order(self, pairs: Sequence[tuple[Value, Value]], or_equal: bool) -> Term:
        """Return that the first pair with a difference has its lesser value on the left."""
        if not pairs:
            return TRUE if or_equal else FALSE
        result = self.less(*pairs[-1], or_equal)
        for left, right in reversed(pairs[:-1]):
            result = or_(self.less(left, right), and_(self.equal(left, right), result))
        return result

    def choice(self, test: Term, then: Value, otherwise: Value) -> Value:
        """Return one of two values, as a test decides."""
        if isinstance(then, list) or isinstance(otherwise, list):
            return [self.choice(test, *pair) for pair in _pairs(then, otherwise)]
        return if_(test, *self._alike(then, otherwise))

    def contains(self, set_: Value, element: Value) -> Term:
        """Return the formula that a set has an element."""
        if isinstance(set_, Listed):
            return or_(*(self.equal(element, item) for item in set_.items))
        if not isinstance(set_, Members):
            raise refusal(set_)
        try:
            return set_.has(terms_in(self.fit(element, set_.shape)))
        except Untranslatable:
            other = self.fresh(set_.shape)
            terms = terms_in(other)
            return some(terms, and_(set_.has(terms), self.equal(other, element)))


def _pairs(left: Value, right: Value) -> Iterator[tuple[Value, Value]]:
    if not (isinstance(left, list) and isinstance(right, list) and len(left) == len(right)):
        raise refusal(left, right)
    return zip(left, right, strict=True)
