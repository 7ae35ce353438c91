"""Expressions as values.  Whatever is not listed here is an unknown function of its operands."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import assert_never

from bloomish import ir
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Term,
    and_,
    apply_symbol,
    compare,
    equal,
    forall,
    if_,
    implies,
    is_positive_number,
    not_,
    numeral,
    or_,
)
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    UnsupportedRule,
    ValueEncoder,
    carrier,
    has_order_preserving_encoding,
    lattice_arguments,
)
from bloomish.checks.expression_types import COMPARISONS, ExpressionChecker, TypeMismatch
from bloomish.checks.type_relations import (
    ANY,
    BOOL,
    DECIMAL,
    FLOAT,
    INT,
    NUMBERS,
    STR,
    type_of_constant,
)
from bloomish.ir.scalars import ARITHMETIC
from bloomish.ir.text import expr_text
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.lattice_methods import method_of

OPERATORS = {"gt": ">", "gt_eq": ">=", "lt": "<", "lt_eq": "<=", "plus": "+", "minus": "-"}
"""Methods of `Max` and `Min` that mean an operator."""


@dataclass(slots=True)
class MatchScope:
    """The variables of one match, and the values of expressions over them.

    `types` are the variables' declared types.  `outside` gives the value of `here`, of a clock, and
    of the size of a roster.
    """

    values: ValueEncoder
    checker: ExpressionChecker
    types: Mapping[str, ir.Type]
    outside: Callable[[ir.Expr], Term]
    bound: dict[str, SymbolicValue] = field(default_factory=dict)

    def condition_formula(self, expr: ir.Expr) -> Term:
        """Return the formula that a condition holds."""
        return self.values.cast_to_column(self.value(expr), BOOL).term

    def column_value(self, expr: ir.Expr, type_: ir.Type) -> SymbolicValue:
        """Return the value of an expression as a column of this type holds it."""
        values = self.values
        plain = carrier(type_)
        if isinstance(expr, ir.Const):
            return values.encode_constant(expr.value, type_)
        if isinstance(expr, ir.SetExpr) and (element := lattice_arguments(plain, "SetUnion")):
            return values.make_set(
                [self.column_value(item, element[0]) for item in expr.items], plain
            )
        if isinstance(expr, ir.MapExpr) and (entry := lattice_arguments(plain, "MapUnion")):
            pairs = [
                (self.column_value(key_expr, entry[0]), self.column_value(value_expr, entry[1]))
                for key_expr, value_expr in expr.items
            ]

            def map_has_atom(key: Term, *atom: Term) -> Term:
                """Return the formula that the map has this key, with this atom in its value."""
                has = (
                    and_(equal(key, value.term), values.has_atom(entry_key, entry[1], atom))
                    for value, entry_key in pairs
                )
                return or_(*has)

            flat = tuple(part for pair in pairs for part in pair)
            return values.unknown_result("map", flat, plain)._replace(
                atoms=map_has_atom, items=flat
            )
        return values.cast_to_column(self.value(expr), type_)

    def value(self, expr: ir.Expr) -> SymbolicValue:
        """Return the value of an expression in this match."""
        values = self.values
        match expr:
            case ir.Var(name):
                return self.bound[name]
            case ir.Const(value):
                return values.encode_constant(value, type_of_constant(value))
            case ir.Here():
                return SymbolicValue(self.outside(expr), STR)
            case ir.Now() | ir.Random():
                return SymbolicValue(self.outside(expr), FLOAT)
            case ir.TickNumber() | ir.Size(str()):
                return SymbolicValue(self.outside(expr), INT)
            case ir.Unary("not", operand):
                return SymbolicValue(not_(self.condition_formula(operand)), BOOL)
            case ir.Unary(_, operand):
                return self.value(ir.Binary("-", ir.Const(0), operand))
            case ir.Binary("and" | "or" as op, left, right):
                return SymbolicValue(
                    (and_ if op == "and" else or_)(*map(self.condition_formula, (left, right))),
                    BOOL,
                )
            case ir.Binary("|", left, right):
                return self._encode_merge(self._expression_type(expr), left, right)
            case ir.Binary(op, left, right):
                return self._encode_binary(op, self.value(left), self.value(right))
            case ir.When():
                return self._encode_when(expr)
            case ir.Size(of):
                assert not isinstance(of, str)
                return self._encode_method("size", of, (), INT)
            case ir.Method(name, receiver, args):
                return self._encode_method(name, receiver, args, self._expression_type(expr))
            case ir.Call(name, args):
                declared = self.checker.schema.functions[name]
                optional = isinstance(declared.result, ir.Lattice)
                optional &= has_order_preserving_encoding(carrier(declared.result))
                operands = [*map(self.value, args)]
                # two roles may have different functions of one name
                key: object = (self.checker, name)
                return values.unknown_result(key, operands, declared.result, optional)
            case ir.Field(of, place, type_):
                container = self.value(of)
                if isinstance(container.type, ir.TupleOf) and has_order_preserving_encoding(
                    container.type
                ):
                    return values.cast_to_column(values.tuple_item(container, place), type_)
                key = ("field", place, self._expression_type(of))
                return values.unknown_result(
                    key, [container], type_, has_order_preserving_encoding(carrier(type_))
                )
            case ir.TupleExpr(items):
                return values.make_tuple([*map(self.value, items)])
            case ir.SetExpr(items):
                elements = [*map(self.value, items)]
                kinds = {(element.type, element.bottom) for element in elements}
                if len(kinds) == 1 and elements[0].is_ordered_non_null:
                    return values.make_set(elements, ir.Lattice("SetUnion", (elements[0].type,)))
                return values.unknown_result("set", elements, ANY)
            case ir.MapExpr(pairs):
                return values.unknown_result(
                    "map", [self.value(side) for pair in pairs for side in pair], ANY
                )
            case ir.Wild():
                raise UnsupportedRule("`_` inside an expression")
            case _:
                assert_never(expr)

    def _expression_type(self, expr: ir.Expr) -> ir.Type:
        """Return the type that the checks give an expression; raise Unsupported."""
        try:
            return self.checker.type_of(expr, self.types)
        except TypeMismatch:
            raise UnsupportedRule(f"`{expr_text(expr)}` has no type") from None

    def _encode_when(self, expr: ir.When) -> SymbolicValue:
        """Return one of two values, each converted to their common type."""
        type_ = self._expression_type(expr)
        holds = self.condition_formula(expr.test)
        yes, no = (self.column_value(side, type_) for side in (expr.then, expr.otherwise))
        bottom = FALSE if yes.bottom == no.bottom == FALSE else if_(holds, yes.bottom, no.bottom)
        return SymbolicValue(if_(holds, yes.term, no.term), yes.type, bottom)

    def _encode_merge(self, type_: ir.Type, left: ir.Expr, right: ir.Expr) -> SymbolicValue:
        """Return `left | right`, which has the atoms of both sides."""
        values = self.values
        plain = carrier(type_)
        sides = [self.column_value(side, type_) for side in (left, right)]
        merged = values.unknown_result(
            ("|", type_), sides, type_, has_order_preserving_encoding(plain)
        )
        if not isinstance(plain, ir.Lattice):
            return merged
        return merged._replace(
            atoms=lambda *atom: or_(*(values.has_atom(value, plain, atom) for value in sides))
        )

    def _encode_binary(self, op: str, left: SymbolicValue, right: SymbolicValue) -> SymbolicValue:
        """Return a comparison or a result of arithmetic.  It is exact only on ordered types."""
        values = self.values
        types = {left.type, right.type}
        bottom = or_(left.bottom, right.bottom)
        numbers = types <= {*NUMBERS}
        if op == "!=":
            return SymbolicValue(not_(self._encode_binary("==", left, right).term), BOOL)
        by_value = numbers or types == {INT, DECIMAL}
        if op in COMPARISONS and not (
            by_value or (len(types) == 1 and has_order_preserving_encoding(left.type))
        ):
            unknown = values.unknown_result(op, [left, right], BOOL).term
            return SymbolicValue(
                or_(values.identity_formula(left, right), unknown) if op == "==" else unknown, BOOL
            )
        if op == "==":
            return SymbolicValue(
                values.identity_formula(left, right._replace(type=left.type)), BOOL
            )
        if op in COMPARISONS:
            return SymbolicValue(and_(not_(bottom), _encode_comparison(op, left, right)), BOOL)
        if (known := self.arithmetic(op, left, right)) is not None:
            return known._replace(bottom=bottom)
        result = ANY if not numbers else FLOAT if op == "/" or FLOAT in types else INT
        unknown_value = values.unknown_result(op, [left, right], STR if types == {STR} else result)
        return unknown_value if unknown_value.type == ANY else unknown_value._replace(bottom=bottom)

    def arithmetic(
        self, op: str, left: SymbolicValue, right: SymbolicValue
    ) -> SymbolicValue | None:
        """Return a value for `left op right`, or None if nothing is known about the result.

        `+`, `-` and scaling by a constant keep the order.
        """
        theory = self.values.theory
        adds = op in ("+", "-")
        if op == "*" and is_positive_number(left.term):
            left, right = right, left
        left_name, right_name = (getattr(value.type, "name", "") for value in (left, right))
        is_integer = left_name == right_name == "int" and op != "/"
        numbers = {left_name, right_name} <= {"int", "float"}
        result = (
            "int"
            if is_integer
            else "float"
            if numbers
            else ARITHMETIC.get((left_name, op, right_name))
        )
        if not result or not (adds or (op in ("*", "/", "//") and is_positive_number(right.term))):
            return None
        if is_integer and op != "//":
            return SymbolicValue(apply_symbol(op, left.term, right.term, sort="Real"), INT)
        key = (op, left_name, right_name, adds or right.term)
        function = theory.declare_function(["Real", "Real"], "Real", key)
        if theory.is_first_use(key):
            x, y, *rest = theory.variables(["Real"] * (4 if adds else 2))
            v, w = rest or [right.term] * 2
            less = and_(compare("<=", x, y), compare(">=" if op == "-" else "<=", v, w))
            both = [function(x, v), function(y, w)]
            theory.assume_axiom(forall([x, y, *rest], implies(less, compare("<=", *both)), both))
            if adds and result == left_name:
                moves = compare("<=" if op == "-" else ">=", both[0], x)
                theory.assume_axiom(
                    forall([x, v], implies(compare(">=", v, numeral(0)), moves), both[:1])
                )
        return SymbolicValue(function(left.term, right.term), ir.Plain(result))

    def _encode_method(
        self, name: str, receiver: ir.Expr, args: Sequence[ir.Expr], result: ir.Type
    ) -> SymbolicValue:
        """Return the result of a method.

        A few methods are exact.  Any other is an unknown function, which is monotone if the method
        is marked so.
        """
        values = self.values
        declared = self._expression_type(receiver)
        own = self.value(receiver)
        given = [*map(self.value, args)]
        if own.type == carrier(declared) and isinstance(declared, ir.Lattice):
            element = lattice_arguments(own.type, "SetUnion")
            entry = lattice_arguments(own.type, "MapUnion")
            first = (
                own.type if has_order_preserving_encoding(own.type) else (*element, *entry, ANY)[0]
            )
            fits = [(value.type, value.bottom) for value in given] == [(first, FALSE)]
            if has_order_preserving_encoding(own.type) and name in ("value", "when_true"):
                return own
            if has_order_preserving_encoding(own.type) and name in OPERATORS and fits:
                return self._encode_binary(OPERATORS[name], own, given[0])
            if element and name == "contains" and fits:
                return SymbolicValue(values.has_atom(own, own.type, [given[0].term]), BOOL)
            if element and name == "size":
                return SymbolicValue(
                    values.aggregate_total("size", own.term, values.atom_sorts(own.type)), INT
                )
            if element and name == "is_empty":
                return SymbolicValue(values.is_bottom(own, own.type), BOOL)
            if entry and name in ("at", "contains_key") and fits:
                found = values.map_lookup(own, given[0].term)
                there = SymbolicValue(not_(values.is_bottom(found, entry[1])), BOOL)
                return found if name == "at" else there
        key = (self.checker if isinstance(declared, ir.Lattice) else None, name, declared)
        rises = values.integer_sort == "Real" and self._is_monotone_call(
            name, declared, own, given, result
        )
        optional = has_order_preserving_encoding(carrier(result)) and not (
            rises and result == ir.Lattice("Bool")
        )
        optional &= not (
            has_order_preserving_encoding(declared)
            and all(value.is_ordered_non_null for value in (own, *given))
        )
        marked = self.checker.schema.lattices.get(getattr(declared, "name", ""))
        if rises and marked and name in dict(marked.methods):
            values.marks.add(marked)
        if rises and values.theory.is_first_use((key, *(value.type for value in given))):
            types = [own.type, own.type, *(value.type for value in given)]
            low, high, *rest = every = [
                SymbolicValue(values.theory.new_variable(values.sort_of_type(type_)), type_)
                for type_ in types
            ]
            before, after = (
                values.unknown_result(key, [value, *rest], result, optional)
                for value in (low, high)
            )
            law = implies(
                values.leq_formula(low, high, own.type), values.leq_formula(before, after, result)
            )
            values.theory.assume_axiom(
                forall([value.term for value in every], law, [before.term, after.term])
            )
        return values.unknown_result(key, [own, *given], result, optional)

    def _is_monotone_call(
        self,
        name: str,
        declared: ir.Type,
        own: SymbolicValue,
        given: Sequence[SymbolicValue],
        result: ir.Type,
    ) -> bool:
        """Return whether the method `name` is declared monotone, and that applies to this call."""
        if not isinstance(declared, ir.Lattice) or not isinstance(result, ir.Lattice):
            return False
        exact = isinstance(own.type, ir.Lattice) and own.type == carrier(declared)
        plain = not has_any(declared) and all(value.bottom == FALSE for value in given)
        lattices = self.checker.schema.lattices
        return exact and plain and method_of(lattices, declared, name).kind != "plain"


def _encode_comparison(op: str, left: SymbolicValue, right: SymbolicValue) -> Term:
    """Return a comparison of two values of an ordered type.  Tuples compare item by item."""
    if left.items is None or right.items is None:
        return compare(op, left.term, right.term)
    holds = TRUE if op.endswith("=") else FALSE
    for a, b in reversed([*zip(left.items, right.items, strict=True)]):
        holds = or_(_encode_comparison(op[0], a, b), and_(equal(a.term, b.term), holds))
    return holds
