"""Rules over ints, lists and optionals, for services and plans.  No verdict depends on this."""

from bloomish import ir
from bloomish.analysis.logic.expression_encoding import MatchScope
from bloomish.analysis.logic.rule_encoding import Clause, RuleEncoder
from bloomish.analysis.logic.smt_formulas import (
    Sort,
    Term,
    Theory,
    and_,
    apply_symbol,
    compare,
    equal,
    forall,
    if_,
    not_,
    numeral,
)
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    ValueEncoder,
    carrier,
    has_order_preserving_encoding,
)
from bloomish.checks.type_relations import ANY, BOOL, INT, STR
from bloomish.ir.service_structure import split_constant_prefix
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.plain_value_methods import ENUMERATED

ZERO = numeral(0, "Int")


class OptionalValues(ValueEncoder):
    """Values in which `T | None`, for an ordered T, is numbered in the same way as `Any`."""

    @property
    def none(self) -> Term:
        return super().encode_constant(None, ANY).term

    def encode_constant(self, value: object, type_: ir.Type) -> SymbolicValue:
        if (inner := _ordered_inner_type(carrier(type_))) is None:
            return super().encode_constant(value, type_)
        if value is None:
            return SymbolicValue(self.none, carrier(type_))
        return self.cast_to_column(self.encode_constant(value, inner), type_)

    def cast_to_column(self, value: SymbolicValue, type_: ir.Type) -> SymbolicValue:
        plain = carrier(type_)
        if _ordered_inner_type(value.type) and plain == ANY:
            return value._replace(type=ANY)
        if _ordered_inner_type(value.type) == plain:
            return SymbolicValue(
                self._from_any(value.term, plain), plain, equal(value.term, self.none)
            )
        if _ordered_inner_type(plain) and value == super().encode_constant(None, ANY):
            return SymbolicValue(self.none, plain)
        if _ordered_inner_type(plain) == value.type:
            return SymbolicValue(if_(value.bottom, self.none, self._as_any(value)), plain)
        if plain == ANY and value.is_ordered_non_null:
            return SymbolicValue(self._as_any(value), ANY)
        return super().cast_to_column(value, type_)

    def _as_any(self, value: SymbolicValue) -> Term:
        """Return the number that encodes `value` as an `Any`.

        It differs from the number of None.
        """
        key = "any", value.type
        if self.theory.is_first_use((key, "is not None")):
            x = self.theory.new_variable(value.term.sort)
            made = self._apply_injection(key, [x])
            self.theory.assume_axiom(forall([x], not_(equal(made, self.none)), [made]))
        return self._apply_injection(key, [value.term])

    def _from_any(self, term: Term, type_: ir.Type) -> Term:
        """Return the inverse of `_as_any`."""
        return self.theory.unknown((("any", type_), 0), [term], self.sort_of_type(type_))


class ExampleValues(OptionalValues):
    """Values for finding examples, and never for proofs.

    Here, values of different types may get the same number when they are converted to `Any`.  A
    one-to-one conversion would need axioms for which the solver finds no model.  So None is 0, and
    the numbers from 0 on are shifted up by one to make room for it.
    """

    def __init__(self, theory: Theory, integer_sort: Sort) -> None:
        super().__init__(theory, integer_sort)
        theory.assume_axiom(equal(self.none, numeral(0)))

    def _as_any(self, value: SymbolicValue) -> Term:
        x = if_(value.term, numeral(1), numeral(0)) if value.type == BOOL else value.term
        x = apply_symbol("to_real", x, sort="Real") if x.sort == "Int" else x
        return if_(compare("<", x, numeral(0)), x, apply_symbol("+", x, numeral(1), sort="Real"))

    def _from_any(self, term: Term, type_: ir.Type) -> Term:
        x = if_(
            compare("<", term, numeral(0)), term, apply_symbol("-", term, numeral(1), sort="Real")
        )
        return (
            equal(x, numeral(1))
            if type_ == BOOL
            else _int_application("to_int", x)
            if type_ == INT
            else x
        )


def _ordered_inner_type(type_: ir.Type) -> ir.Type | None:
    """Return the T of a `T | None`, if T is ordered."""
    inner = getattr(type_, "of", None) if is_optional(type_) else None
    return inner if inner and has_order_preserving_encoding(inner) else None


class IntegerScope(MatchScope):
    def value(self, expr: ir.Expr) -> SymbolicValue:
        """Return the value of an expression.

        `"p" + x` and `formatted("p{}", x)` give the same term.  The size of a value is never
        negative.
        """
        if isinstance(expr, ir.Size) and not isinstance(expr.of, str):
            if getattr(self._expression_type(expr.of), "name", "") in (
                "str",
                "bytes",
                "List",
                "MapUnion",
            ):
                size = super().value(expr)
                return size._replace(term=if_(compare("<", size.term, ZERO), ZERO, size.term))
        if isinstance(expr, ir.Method) and (split := split_constant_prefix(expr)):
            prefix, rest = split
            if self._expression_type(rest) == STR:
                expr = ir.Binary("+", ir.Const(prefix), rest) if prefix else rest
        return super().value(expr)

    def _encode_binary(self, op: str, left: SymbolicValue, right: SymbolicValue) -> SymbolicValue:
        """Return a comparison or arithmetic.  A `T | None` equals only the same T, or None."""
        if op == "==":
            for value, other in ((left, right), (right, left)):
                if inner := _ordered_inner_type(value.type):
                    if other.type in (inner, value.type) or other == self.values.encode_constant(
                        None, ANY
                    ):
                        return SymbolicValue(
                            equal(value.term, self.values.cast_to_column(other, value.type).term),
                            BOOL,
                        )
        return super()._encode_binary(op, left, right)

    def arithmetic(
        self, op: str, left: SymbolicValue, right: SymbolicValue
    ) -> SymbolicValue | None:
        """Return arithmetic on ints as Python computes it, or None if it is unknown."""
        if {left.type, right.type} != {INT} or op == "/":
            return None
        a, b = left.term, right.term
        if op in ("+", "-", "*"):
            return SymbolicValue(_int_application(op, a, b), INT)
        top, low = (
            if_(compare("<", b, ZERO), _int_application("-", term), term) for term in (a, b)
        )
        down = _int_application("div", top, low)
        if op == "div":
            up = _int_application("-", _int_application("div", _int_application("-", top), low))
            return SymbolicValue(if_(compare("<", top, ZERO), up, down), INT)
        return SymbolicValue(
            down if op == "//" else _int_application("-", a, _int_application("*", b, down)), INT
        )


def _int_application(symbol: str, *args: Term) -> Term:
    return apply_symbol(symbol, *args, sort="Int")


class IntegerEncoder(RuleEncoder):
    """Translates rules with exact arithmetic on ints.

    It is not `lean`: other formulas could change the classes of operations.
    """

    scope = IntegerScope
    integer_sort = "Int"
    lean = False

    def __init__(self, for_examples: bool = False) -> None:
        super().__init__()
        self.values = (ExampleValues if for_examples else OptionalValues)(
            self.theory, self.integer_sort
        )

    def each_items(self, scope: MatchScope, literal: ir.Each) -> Clause:
        """Return the items of `each`.

        The items of a list have its item type, and each index has one item.
        """
        values = self.values
        source = literal.source
        numbered = source if isinstance(source, ir.Method) and source.name == ENUMERATED else None
        container = scope.value(numbered.receiver if numbered else source)
        is_list = isinstance(container.type, ir.Plain) and container.type.name == "List"
        type_ = getattr(container.type, "of", None) if is_list else None
        if (
            type_ is None
            or not has_order_preserving_encoding(type_)
            or (numbered and not literal.items[1:])
        ):
            return super().each_items(scope, literal)
        item = SymbolicValue(self.theory.new_variable(values.sort_of_type(type_)), type_)
        there = values.unknown_result("has item", [container, item], BOOL).term
        if numbered:
            place = SymbolicValue(self.theory.new_variable("Int"), INT)
            exists = values.unknown_result("has place", [container, place], BOOL).term
            is_there = equal(
                item.term, values.unknown_result("item at", [container, place], type_).term
            )
            return Clause([place.term, item.term], and_(there, exists, is_there), [place, item])
        items = (
            [values.tuple_item(item, 0), values.tuple_item(item, 1)]
            if literal.items[1:]
            else [item]
        )
        return Clause([item.term], there, items)
