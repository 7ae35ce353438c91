"""Rules over the integers, for services and plans.  No verdict depends on this file."""

from __future__ import annotations

from bloomish.analysis.logic.clauses import Encoder
from bloomish.analysis.logic.expressions import Scope
from bloomish.analysis.logic.formulas import Term, apply, compare, if_, number
from bloomish.analysis.logic.values import Value
from bloomish.checks.type_relations import INT

ZERO = number(0, "Int")


class IntegerScope(Scope):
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
