"""The values of rules as terms: how they compare, and how they get into columns."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from typing import Any

from bloomish import ir
from bloomish.analysis.induction.opaque_values import OpaqueValues
from bloomish.analysis.induction.quantifiers import existential_formula, universal_formula
from bloomish.analysis.induction.sort_inference import (
    NODE,
    ORDERED,
    Shape,
    Untranslatable,
    flatten_sorts,
)
from bloomish.analysis.induction.step_axioms import StepTheory, positive_use
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Sort,
    Term,
    and_,
    compare,
    equal,
    forall,
    if_,
    implies,
    not_,
    numeral,
    or_,
)

NUMERIC = ("Int", "Real")
"""The sorts of computed numbers.  A `Real` is the quotient of `/`."""


@dataclass(frozen=True)
class Constant:
    """An int, a float, a str or bytes that a rule names.

    It takes the sort of the value that it is combined with.
    """

    value: Any


@dataclass(frozen=True)
class SymbolicSet:
    """A set, given by its membership test.  `has` takes the terms of one element."""

    shape: Shape
    has: Callable[[Sequence[Term]], Term]
    size: Callable[[], Term] | None = None


@dataclass(frozen=True)
class SetLiteral:
    """A set that a rule writes out, such as `{x}`."""

    items: Sequence[Value]


@dataclass(frozen=True)
class MapLiteral:
    """A map that a rule writes out, such as `{k: v}`."""

    items: Sequence[tuple[Value, Value]]


@dataclass(frozen=True)
class UntranslatedValue:
    """A value without a translation.  A rule may pass it on, but not look at it."""

    feature: str


type Value = (
    Term | Constant | SymbolicSet | SetLiteral | MapLiteral | UntranslatedValue | list[Value]
)
"""A list stands for a tuple or a record."""
Box = Callable[[Term, Sort], Term]
"""A function that converts a computed int to the equal value of an uninterpreted sort."""


def encode_constant(value: object) -> Value:
    """Return the value of a constant of a rule."""
    if isinstance(value, bool):
        return TRUE if value else FALSE
    if isinstance(value, tuple):
        return [encode_constant(item) for item in value]
    if isinstance(value, frozenset):
        return SetLiteral([encode_constant(item) for item in sorted(value, key=repr)])
    if type(value) in (int, float, str, bytes):
        return Constant(value)
    raise Untranslatable(f"the constant {value!r}")


def flatten_terms(value: Value) -> list[Term]:
    """Return the terms of a value, from left to right.

    The value must be a term, or nested lists of terms.
    """
    if isinstance(value, list):
        return [term for item in value for term in flatten_terms(item)]
    if not isinstance(value, Term):
        raise untranslatable_error(value)
    return [value]


def nest_terms(shape: Shape, terms: Iterator[Term]) -> Value:
    """Take terms from the iterator `terms`, and nest them as `shape` says.

    This is the inverse of `flatten_terms`.
    """
    return [nest_terms(item, terms) for item in shape] if isinstance(shape, list) else next(terms)


def untranslatable_error(*values: Value) -> Untranslatable:
    """Return the reason why an operation on these values has no translation."""
    for value in values:
        if isinstance(value, UntranslatedValue):
            return Untranslatable(value.feature)
    return Untranslatable("an operation on values of this type")


class ValueOperations:
    """The operations on values, in one theory."""

    def __init__(self, theory: StepTheory) -> None:
        self.theory = theory
        self.sorts = theory.sorts
        self.opaque = OpaqueValues(theory)

    def fresh_value(self, shape: Shape) -> Value:
        """Return a value that consists of new variables."""
        return nest_terms(shape, iter(self.theory.variables(flatten_sorts(shape))))

    def kind(self, value: Value) -> str:
        """Return the type of a value that has no parts, as text."""
        if isinstance(value, Constant):
            return type(value.value).__name__
        if isinstance(value, Term):
            return self.sorts.kind(value.sort)
        raise untranslatable_error(value)

    def coerce_to_shape(self, value: Value, shape: Shape, box: Box | None = None) -> Value:
        """Return `value` as terms of the sorts in `shape`.

        Raise Untranslatable if it does not fit.  A computed int can be converted only with `box`.
        """
        if isinstance(shape, list):
            if not isinstance(value := self.unpack_record(value), list) or len(value) != len(shape):
                raise untranslatable_error(value)
            return [self.coerce_to_shape(*pair, box) for pair in zip(value, shape, strict=True)]
        if isinstance(value, Term) and value.sort == shape:
            return value
        if self.sorts.is_any(shape):
            return self._as_any(value, box)
        if fields := self.sorts.field_sorts(shape):
            return self.opaque.make_record(
                shape, flatten_terms(self.coerce_to_shape(value, fields, box))
            )
        if self.sorts.type_of(shape) is not None:
            raise untranslatable_error(value)
        if self.kind(value) != self.sorts.kind(shape):
            raise Untranslatable(f"a {self.kind(value)} as a {self.sorts.kind(shape)}")
        if shape in NUMERIC:
            return self.as_arithmetic_term(value)
        if isinstance(value, Constant):
            return self.theory.literal_constant(value.value, shape)
        assert isinstance(value, Term)
        if value.sort not in NUMERIC:
            self.sorts.unify_sorts(value.sort, shape)
            return value
        if box is None:
            raise Untranslatable("a computed int in this place")
        return box(value, shape)

    def is_any(self, value: Value) -> bool:
        """Return whether a value has the type `Any`, so that its structure is unknown."""
        return isinstance(value, Term) and self.sorts.is_any(value.sort)

    def type_of(self, value: Value) -> ir.Type | None:
        """Return the type of an opaque record, set or map; None for any other value."""
        return self.sorts.type_of(value.sort) if isinstance(value, Term) else None

    def unpack_record(self, value: Value) -> Value:
        """Return an opaque record as the list of its fields, and any other value as it is."""
        if isinstance(value, Term) and (fields := self.sorts.field_sorts(value.sort)):
            return nest_terms(
                fields, (symbol(value) for symbol in self.opaque.field_symbols(value.sort))
            )
        return value

    def _as_any(self, value: Value, box: Box | None) -> Term:
        if isinstance(value := self.unpack_record(value), list):
            items = self.coerce_to_shape(value, [self.sorts.any_sort] * len(value), box)
            return self.opaque.make_tuple(flatten_terms(items))
        if not (isinstance(value, Term) and value.sort == NODE or self.type_of(value)):
            if self.kind(value) == "ratio":
                raise Untranslatable("a quotient outside of a comparison")
            value = self.coerce_to_shape(value, self.sorts.sort_inside_any(self.kind(value)), box)
        assert isinstance(value, Term)
        return self.opaque.as_any(value)

    def identity_formula(self, left: Value, right: Value) -> Term:
        """Return the formula that two values are the same.

        Unlike `equality_formula`, this also compares an `Any` with a typed value, if that needs no
        conversion.
        """
        if self.is_any(left) != self.is_any(right):
            if self._is_exact(left) and self._is_exact(right):
                return equal(
                    *flatten_terms(self.coerce_to_shape([left, right], [self.sorts.any_sort] * 2))
                )
        elif isinstance(left, list) or isinstance(right, list):
            return and_(*(self.identity_formula(*pair) for pair in self._item_pairs(left, right)))
        return self.equality_formula(left, right)

    def _is_exact(self, value: Value) -> bool:
        if isinstance(value := self.unpack_record(value), list):
            return all(map(self._is_exact, value))
        return self.kind(value) in ("int", "str", "bool", "Any")

    def add_axioms(self) -> None:
        """Add the laws about opaque values to the theory.  Call this after the last translation."""
        stated: set[Sort] = set()
        while left := [sort for sort in self.sorts.opaque_types if sort not in stated]:
            stated.add(sort := left[0])
            if self.sorts.field_sorts(sort):
                self._add_record_order_axiom(sort)
                continue
            packed = self.theory.new_variable(sort)
            key = flatten_terms(self.fresh_value(self.sorts.key_sorts(sort)))
            # This call declares the symbols through which a counterexample is read.
            self.opaque.membership_formula(packed, key)
            if not self.opaque.map_value(packed, key) and self.sorts.key_sorts(sort) == NODE:
                self.opaque.assert_quorum_intersection(sort)

    def _add_record_order_axiom(self, sort: Sort) -> None:
        """Add the axiom that records are sorted by their first field.

        In a theory with bounds, they are sorted by all fields.
        """
        theory = self.theory
        symbols = self.opaque.field_symbols(sort)
        term, other = theory.variables([sort, sort])
        if not symbols or not all(self.sorts.has_order(field(term).sort) for field in symbols):
            return
        if theory.bounds is not None:
            for low, high in pairwise(theory.sort_values(sort)):
                theory.add_axiom(
                    self.less_than_formula(self.unpack_record(low), self.unpack_record(high))
                )
            return
        firsts = symbols[0](term), symbols[0](other)
        law = implies(
            self.less_than_formula(term, other, True), self.less_than_formula(*firsts, True)
        )
        theory.add_axiom(
            forall([term, other], law, firsts),
            positive_use(symbols[0]),
            positive_use(theory.rank_function(sort)),
        )

    def as_arithmetic_term(self, value: Value) -> Term:
        """Return an int, or a quotient, as a term of arithmetic."""
        if self.kind(value) not in ("int", "ratio"):
            raise Untranslatable(f"arithmetic on a {self.kind(value)}")
        if isinstance(value, Constant):
            return numeral(value.value, "Int")
        assert isinstance(value, Term)
        return value if value.sort in NUMERIC else self.theory.rank_function(value.sort)(value)

    def _comparable_terms(self, left: Value, right: Value) -> tuple[Term, Term]:
        """Return two scalar values as terms that can be compared."""
        terms = [operand for operand in (left, right) if isinstance(operand, Term)]
        if any(term.sort == "Real" for term in terms):
            raise Untranslatable("a quotient outside of a comparison")  # 2.0 is not the value 2
        if any(self.is_any(term) or self.type_of(term) for term in terms):
            if len(terms) < 2 or terms[0].sort != terms[1].sort:
                raise Untranslatable(f"a {self.kind(left)} that meets a {self.kind(right)}")
        if any(term.sort == "Int" for term in terms) or not terms and self.kind(left) == "int":
            return self.as_arithmetic_term(left), self.as_arithmetic_term(right)
        shape = (
            terms[0].sort
            if terms
            else self.sorts.shape_of_type(repr(left), ir.Plain(self.kind(left)))
        )
        first, second = flatten_terms(
            [self.coerce_to_shape(left, shape), self.coerce_to_shape(right, shape)]
        )
        return first, second

    def equality_formula(self, left: Value, right: Value) -> Term:
        """Return the formula that two values are the same."""
        if isinstance(left, list) or isinstance(right, list):
            return and_(*(self.equality_formula(*pair) for pair in self._item_pairs(left, right)))
        for operand in (left, right):
            if isinstance(operand, SymbolicSet):
                element = self.fresh_value(operand.shape)
                sides = [self.contains(side, element) for side in (left, right)]
                return and_(
                    *(
                        universal_formula(flatten_terms(element), implies(*ordered_sides))
                        for ordered_sides in (sides, sides[::-1])
                    )
                )
        return equal(*self._comparable_terms(left, right))

    def less_than_formula(self, left: Value, right: Value, or_equal: bool = False) -> Term:
        """Return `left < right`, or `left <= right`.  Tuples compare item by item."""
        if isinstance(left, list) or isinstance(right, list):
            return self.lexicographic_less(list(self._item_pairs(left, right)), or_equal)
        kind = self.kind(left)
        symbol = "<=" if or_equal else "<"
        if kind not in ORDERED and not (isinstance(left, Term) and self.sorts.has_order(left.sort)):
            raise Untranslatable(f"the order of {kind}")
        if isinstance(left, Constant) or isinstance(right, Constant):
            if kind == "int" == self.kind(right):
                return compare(
                    symbol, self.as_arithmetic_term(left), self.as_arithmetic_term(right)
                )
        first, second = self._comparable_terms(left, right)
        if kind == "bool":
            return or_(not_(first), second) if or_equal else and_(not_(first), second)
        if first.sort not in NUMERIC:
            first, second = (self.theory.rank_function(term.sort)(term) for term in (first, second))
        return compare(symbol, first, second)

    def lexicographic_less(self, pairs: Sequence[tuple[Value, Value]], or_equal: bool) -> Term:
        """Return the lexicographic `<` of the pairs' left and right sides; `<=` with `or_equal`."""
        if not pairs:
            return TRUE if or_equal else FALSE
        result = self.less_than_formula(*pairs[-1], or_equal)
        for left, right in reversed(pairs[:-1]):
            result = or_(
                self.less_than_formula(left, right),
                and_(self.equality_formula(left, right), result),
            )
        return result

    def if_then_else(self, test: Term, then: Value, otherwise: Value) -> Value:
        """Return the value that is `then` if `test` holds, and `otherwise` if it does not."""
        if isinstance(then, list) or isinstance(otherwise, list):
            return [self.if_then_else(test, *pair) for pair in self._item_pairs(then, otherwise)]
        return if_(test, *self._comparable_terms(then, otherwise))

    def contains(self, set_: Value, element: Value) -> Term:
        """Return the formula that a set has an element."""
        if isinstance(set_, SetLiteral):
            return or_(*(self.equality_formula(element, item) for item in set_.items))
        if not isinstance(set_ := self.as_symbolic_set(set_), SymbolicSet):
            raise untranslatable_error(set_)
        try:
            return set_.has(flatten_terms(self.coerce_to_shape(element, set_.shape)))
        except Untranslatable:
            other = self.fresh_value(set_.shape)
            terms = flatten_terms(other)
            return existential_formula(
                terms, and_(set_.has(terms), self.equality_formula(other, element))
            )

    def as_symbolic_set(self, value: Value) -> Value:
        """Return an opaque set as its elements, and any other value as it is."""
        type_ = self.type_of(value)
        if not (isinstance(type_, ir.Lattice) and type_.name == "SetUnion"):
            return value
        assert isinstance(value, Term)
        opaque = self.opaque
        return SymbolicSet(
            opaque.key_shape(value),
            partial(opaque.membership_formula, value),
            partial(opaque.size, value),
        )

    def _item_pairs(self, left: Value, right: Value) -> Iterator[tuple[Value, Value]]:
        left, right = self.unpack_record(left), self.unpack_record(right)
        if not (isinstance(left, list) and isinstance(right, list) and len(left) == len(right)):
            raise untranslatable_error(left, right)
        return zip(left, right, strict=True)
