"""Rules over integers and lists, for services and plans.  No verdict depends on this file."""

from __future__ import annotations

from bloomish import ir
from bloomish.analysis.logic.clauses import Clause, Encoder
from bloomish.analysis.logic.expressions import Scope
from bloomish.analysis.logic.formulas import Term, and_, apply, compare, equal, if_, number
from bloomish.analysis.logic.values import Value, is_ordered
from bloomish.checks.type_relations import BOOL, INT, STR
from bloomish.ir.service import after_prefix
from bloomish.lattices.plain_methods import ENUMERATED

ZERO = number(0, "Int")


class IntegerScope(Scope):
    def value(self, expr: ir.Expr) -> Value:
        """Return the value of an expression.  Both ways to put a prefix before a text are equal."""
        if isinstance(expr, ir.Method) and (split := after_prefix(expr)):
            prefix, rest = split
            if self._type(rest) == STR:
                expr = ir.Binary("+", ir.Const(prefix), rest) if prefix else rest
        return super().value(expr)

    def arithmetic(self, op: str, left: Value, right: Value) -> Value | None:
        """Return arithmetic on ints as Python computes it, or None if it is unknown."""
        if {left.type, right.type} != {INT} or op == "/":
            return None
        a, b = left.term, right.term
        if op in ("+", "-", "*"):
            return Value(_int(op, a, b), INT)
        top, low = (if_(compare("<", b, ZERO), _int("-", x), x) for x in (a, b))
        down = _int("div", top, low)
        if op == "div":
            up = _int("-", _int("div", _int("-", top), low))
            return Value(if_(compare("<", top, ZERO), up, down), INT)
        return Value(down if op == "//" else _int("-", a, _int("*", b, down)), INT)


def _int(symbol: str, *args: Term) -> Term:
    return apply(symbol, *args, sort="Int")


class IntegerEncoder(Encoder):
    """Translates rules with exact arithmetic on ints.

    It is not `lean`: other formulas could change the classes of operations.
    """

    scope, whole, lean = IntegerScope, "Int", False

    def each(self, scope: Scope, literal: ir.Each) -> Clause:
        """Return the items of `each`.  Those of a list have their type, and one for each place."""
        values, source = self.values, literal.source
        numbered = source if isinstance(source, ir.Method) and source.name == ENUMERATED else None
        whole = scope.value(numbered.receiver if numbered else source)
        is_list = isinstance(whole.type, ir.Plain) and whole.type.name == "List"
        type_ = getattr(whole.type, "of", None) if is_list else None
        if type_ is None or not is_ordered(type_) or (numbered and not literal.items[1:]):
            return super().each(scope, literal)
        item = Value(self.theory.variable(values.sort(type_)), type_)
        there = values.unknown("has item", [whole, item], BOOL).term
        if numbered:
            place = Value(self.theory.variable("Int"), INT)
            exists = values.unknown("has place", [whole, place], BOOL).term
            is_there = equal(item.term, values.unknown("item at", [whole, place], type_).term)
            return Clause([place.term, item.term], and_(there, exists, is_there), [place, item])
        items = [values.item(item, 0), values.item(item, 1)] if literal.items[1:] else [item]
        return Clause([item.term], there, items)
