"""Expressions as values.  Whatever is not listed here is an unknown function of its operands."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import assert_never

from bloomish import ir
from bloomish.analysis.logic.formulas import (
    FALSE,
    TRUE,
    Term,
    and_,
    apply,
    compare,
    equal,
    forall,
    if_,
    implies,
    is_positive_number,
    not_,
    number,
    or_,
)
from bloomish.analysis.logic.values import Unsupported, Value, Values, carrier, is_ordered, parts
from bloomish.checks.expression_types import COMPARISONS, Clash, ExpressionChecker
from bloomish.checks.type_relations import ANY, BOOL, DECIMAL, FLOAT, INT, NUMBERS, STR, constant
from bloomish.ir.scalars import ARITHMETIC
from bloomish.ir.text import expr_text
from bloomish.lattices.methods import method_of
from bloomish.lattices.structure import has_any

OPERATORS = {"gt": ">", "gt_eq": ">=", "lt": "<", "lt_eq": "<=", "plus": "+", "minus": "-"}
"""Methods of `Max` and `Min` that mean an operator."""


@dataclass(slots=True)
class Scope:
    """The variables of one match, and the values of expressions over them.

    `types` are the variables' declared types.  `outside` gives the value of `here`, of a clock, and
    of the size of a roster.
    """

    values: Values
    checker: ExpressionChecker
    types: Mapping[str, ir.Type]
    outside: Callable[[ir.Expr], Term]
    bound: dict[str, Value] = field(default_factory=dict)

    def truth(self, expr: ir.Expr) -> Term:
        """Return the formula that a condition holds."""
        return self.values.cast(self.value(expr), BOOL).term

    def column(self, expr: ir.Expr, type_: ir.Type) -> Value:
        """Return the value of an expression as a column of this type holds it."""
        values = self.values
        plain = carrier(type_)
        if isinstance(expr, ir.Const):
            return values.constant(expr.value, type_)
        if isinstance(expr, ir.SetExpr) and (element := parts(plain, "SetUnion")):
            return values.set_of([self.column(item, element[0]) for item in expr.items], plain)
        if isinstance(expr, ir.MapExpr) and (entry := parts(plain, "MapUnion")):
            pairs = [
                (self.column(key_expr, entry[0]), self.column(value_expr, entry[1]))
                for key_expr, value_expr in expr.items
            ]

            def atoms(key: Term, *atom: Term) -> Term:
                """Return the formula that the map has this key, with this atom in its value."""
                has = (
                    and_(equal(key, value.term), values.has_atom(entry_key, entry[1], atom))
                    for value, entry_key in pairs
                )
                return or_(*has)

            flat = tuple(part for pair in pairs for part in pair)
            return values.unknown("map", flat, plain)._replace(atoms=atoms, items=flat)
        return values.cast(self.value(expr), type_)

    def value(self, expr: ir.Expr) -> Value:
        """Return the value of an expression in this match."""
        values = self.values
        match expr:
            case ir.Var(name):
                return self.bound[name]
            case ir.Const(value):
                return values.constant(value, constant(value))
            case ir.Here():
                return Value(self.outside(expr), STR)
            case ir.Now() | ir.Random():
                return Value(self.outside(expr), FLOAT)
            case ir.TickNumber() | ir.Size(str()):
                return Value(self.outside(expr), INT)
            case ir.Unary("not", operand):
                return Value(not_(self.truth(operand)), BOOL)
            case ir.Unary(_, operand):
                return self.value(ir.Binary("-", ir.Const(0), operand))
            case ir.Binary("and" | "or" as op, left, right):
                return Value((and_ if op == "and" else or_)(*map(self.truth, (left, right))), BOOL)
            case ir.Binary("|", left, right):
                return self._merged(self._type(expr), left, right)
            case ir.Binary(op, left, right):
                return self._binary(op, self.value(left), self.value(right))
            case ir.When():
                return self._when(expr)
            case ir.Size(of):
                assert not isinstance(of, str)
                return self._method("size", of, (), INT)
            case ir.Method(name, receiver, args):
                return self._method(name, receiver, args, self._type(expr))
            case ir.Call(name, args):
                declared = self.checker.schema.functions[name]
                optional = isinstance(declared.result, ir.Lattice)
                optional &= is_ordered(carrier(declared.result))
                operands = [*map(self.value, args)]
                # two roles may have different functions of one name
                key: object = (self.checker, name)
                return values.unknown(key, operands, declared.result, optional)
            case ir.Field(of, place, type_):
                whole = self.value(of)
                if isinstance(whole.type, ir.TupleOf) and is_ordered(whole.type):
                    return values.cast(values.item(whole, place), type_)
                key = ("field", place, self._type(of))
                return values.unknown(key, [whole], type_, is_ordered(carrier(type_)))
            case ir.TupleExpr(items):
                return values.tuple_of([*map(self.value, items)])
            case ir.SetExpr(items):
                elements = [*map(self.value, items)]
                kinds = {(element.type, element.bottom) for element in elements}
                if len(kinds) == 1 and elements[0].is_certain:
                    return values.set_of(elements, ir.Lattice("SetUnion", (elements[0].type,)))
                return values.unknown("set", elements, ANY)
            case ir.MapExpr(pairs):
                return values.unknown(
                    "map", [self.value(side) for pair in pairs for side in pair], ANY
                )
            case ir.Wild():
                raise Unsupported("`_` inside an expression")
            case _:
                assert_never(expr)

    def _type(self, expr: ir.Expr) -> ir.Type:
        """Return the type that the checks give an expression; raise Unsupported."""
        try:
            return self.checker.expr(expr, self.types)
        except Clash:
            raise Unsupported(f"`{expr_text(expr)}` has no type") from None

    def _when(self, expr: ir.When) -> Value:
        """Return one of two values, each converted to their common type."""
        type_ = self._type(expr)
        holds = self.truth(expr.test)
        yes, no = (self.column(side, type_) for side in (expr.then, expr.otherwise))
        bottom = FALSE if yes.bottom == no.bottom == FALSE else if_(holds, yes.bottom, no.bottom)
        return Value(if_(holds, yes.term, no.term), yes.type, bottom)

    def _merged(self, type_: ir.Type, left: ir.Expr, right: ir.Expr) -> Value:
        """Return `left | right`, which has the atoms of both sides."""
        values = self.values
        plain = carrier(type_)
        sides = [self.column(side, type_) for side in (left, right)]
        merged = values.unknown(("|", type_), sides, type_, is_ordered(plain))
        if not isinstance(plain, ir.Lattice):
            return merged
        return merged._replace(
            atoms=lambda *atom: or_(*(values.has_atom(value, plain, atom) for value in sides))
        )

    def _binary(self, op: str, left: Value, right: Value) -> Value:
        """Return a comparison or a result of arithmetic.  It is exact only on ordered types."""
        values = self.values
        types = {left.type, right.type}
        bottom = or_(left.bottom, right.bottom)
        numbers = types <= {*NUMBERS}
        if op == "!=":
            return Value(not_(self._binary("==", left, right).term), BOOL)
        by_value = numbers or types == {INT, DECIMAL}
        if op in COMPARISONS and not (by_value or (len(types) == 1 and is_ordered(left.type))):
            unknown = values.unknown(op, [left, right], BOOL).term
            return Value(or_(values.same(left, right), unknown) if op == "==" else unknown, BOOL)
        if op == "==":
            return Value(values.same(left, right._replace(type=left.type)), BOOL)
        if op in COMPARISONS:
            return Value(and_(not_(bottom), _order(op, left, right)), BOOL)
        if (known := self.arithmetic(op, left, right)) is not None:
            return known._replace(bottom=bottom)
        result = ANY if not numbers else FLOAT if op == "/" or FLOAT in types else INT
        unknown_value = values.unknown(op, [left, right], STR if types == {STR} else result)
        return unknown_value if unknown_value.type == ANY else unknown_value._replace(bottom=bottom)

    def arithmetic(self, op: str, left: Value, right: Value) -> Value | None:
        """Return a value for `left op right`, or None if nothing is known about the result.

        `+`, `-` and scaling by a constant keep the order.
        """
        theory = self.values.theory
        adds = op in ("+", "-")
        if op == "*" and is_positive_number(left.term):
            left, right = right, left
        left_name, right_name = (getattr(value.type, "name", "") for value in (left, right))
        whole = left_name == right_name == "int" and op != "/"
        numbers = {left_name, right_name} <= {"int", "float"}
        result = (
            "int" if whole else "float" if numbers else ARITHMETIC.get((left_name, op, right_name))
        )
        if not result or not (adds or (op in ("*", "/", "//") and is_positive_number(right.term))):
            return None
        if whole and op != "//":
            return Value(apply(op, left.term, right.term, sort="Real"), INT)
        key = (op, left_name, right_name, adds or right.term)
        function = theory.function(["Real", "Real"], "Real", key)
        if theory.first_time(key):
            x, y, *rest = theory.variables(["Real"] * (4 if adds else 2))
            v, w = rest or [right.term] * 2
            less = and_(compare("<=", x, y), compare(">=" if op == "-" else "<=", v, w))
            both = [function(x, v), function(y, w)]
            theory.assume(forall([x, y, *rest], implies(less, compare("<=", *both)), both))
            if adds and result == left_name:
                moves = compare("<=" if op == "-" else ">=", both[0], x)
                theory.assume(forall([x, v], implies(compare(">=", v, number(0)), moves), both[:1]))
        return Value(function(left.term, right.term), ir.Plain(result))

    def _method(
        self, name: str, receiver: ir.Expr, args: Sequence[ir.Expr], result: ir.Type
    ) -> Value:
        """Return the result of a method.

        A few methods are exact.  Any other is an unknown function, which is monotone if the method
        is marked so.
        """
        values = self.values
        declared = self._type(receiver)
        own = self.value(receiver)
        given = [*map(self.value, args)]
        if own.type == carrier(declared) and isinstance(declared, ir.Lattice):
            element = parts(own.type, "SetUnion")
            entry = parts(own.type, "MapUnion")
            first = own.type if is_ordered(own.type) else (*element, *entry, ANY)[0]
            fits = [(value.type, value.bottom) for value in given] == [(first, FALSE)]
            if is_ordered(own.type) and name in ("value", "when_true"):
                return own
            if is_ordered(own.type) and name in OPERATORS and fits:
                return self._binary(OPERATORS[name], own, given[0])
            if element and name == "contains" and fits:
                return Value(values.has_atom(own, own.type, [given[0].term]), BOOL)
            if element and name == "size":
                return Value(values.total("size", own.term, values.atom_sorts(own.type)), INT)
            if element and name == "is_empty":
                return Value(values.is_bottom(own, own.type), BOOL)
            if entry and name in ("at", "contains_key") and fits:
                found = values.entry(own, given[0].term)
                there = Value(not_(values.is_bottom(found, entry[1])), BOOL)
                return found if name == "at" else there
        key = (self.checker if isinstance(declared, ir.Lattice) else None, name, declared)
        rises = values.whole == "Real" and self._rises(name, declared, own, given, result)
        optional = is_ordered(carrier(result)) and not (rises and result == ir.Lattice("Bool"))
        optional &= not (is_ordered(declared) and all(value.is_certain for value in (own, *given)))
        marked = self.checker.schema.lattices.get(getattr(declared, "name", ""))
        if rises and marked and name in dict(marked.methods):
            values.marks.add(marked)
        if rises and values.theory.first_time((key, *(value.type for value in given))):
            types = [own.type, own.type, *(value.type for value in given)]
            low, high, *rest = every = [
                Value(values.theory.variable(values.sort(type_)), type_) for type_ in types
            ]
            before, after = (
                values.unknown(key, [value, *rest], result, optional) for value in (low, high)
            )
            law = implies(values.below(low, high, own.type), values.below(before, after, result))
            values.theory.assume(
                forall([value.term for value in every], law, [before.term, after.term])
            )
        return values.unknown(key, [own, *given], result, optional)

    def _rises(
        self, name: str, declared: ir.Type, own: Value, given: Sequence[Value], result: ir.Type
    ) -> bool:
        """Return whether the method `name` is declared monotone, and that applies to this call."""
        if not isinstance(declared, ir.Lattice) or not isinstance(result, ir.Lattice):
            return False
        exact = isinstance(own.type, ir.Lattice) and own.type == carrier(declared)
        plain = not has_any(declared) and all(value.bottom == FALSE for value in given)
        lattices = self.checker.schema.lattices
        return exact and plain and method_of(lattices, declared, name).kind != "plain"


def _order(op: str, left: Value, right: Value) -> Term:
    """Return a comparison of two values of an ordered type.  Tuples compare item by item."""
    if left.items is None or right.items is None:
        return compare(op, left.term, right.term)
    holds = TRUE if op.endswith("=") else FALSE
    for a, b in reversed([*zip(left.items, right.items, strict=True)]):
        holds = or_(_order(op[0], a, b), and_(equal(a.term, b.term), holds))
    return holds
