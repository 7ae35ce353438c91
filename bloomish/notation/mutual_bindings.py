"""Lets literals compute an argument from each other's variables.

In `left(x + 1, y) & right(y + 1, x)`, each literal needs a variable that only the other binds.  So
a new variable takes one argument, and a condition compares it afterwards:
`left(value_1, y) & right(y + 1, x) & (value_1 == x + 1)`.
"""

from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.ir.variable_binding import UnboundVariables, evaluation_order
from bloomish.ir.walk import variables_of


def with_mutual_bindings(rule: ir.Rule) -> ir.Rule:
    """Return a rule whose body can run.  If there is none, return `rule`, which a check refuses."""
    names = (f"value_{number}" for number in count(1))
    fresh = (ir.Var(name) for name in names if name not in variables_of(rule))
    body = [*rule.body]
    while True:
        try:
            evaluation_order(body)
        except UnboundVariables as stuck:
            if (found := _computed_argument(stuck)) is None:
                return rule
        else:
            return rule if len(body) == len(rule.body) else replace(rule, body=tuple(body))
        literal, place = found
        values = [*_matched(literal)]
        computed, values[place] = values[place], next(fresh)
        body[body.index(literal)] = (
            replace(literal, args=tuple(values))
            if isinstance(literal, ir.Atom)
            else replace(literal, items=tuple(values))
        )
        body.append(ir.Condition(ir.Binary("==", values[place], computed), span=literal.span))


def _computed_argument(stuck: UnboundVariables) -> tuple[ir.Atom | ir.Each, int] | None:
    """Return a literal that could bind a variable, and the place of an argument that delays it."""
    for literal in stuck.waiting:
        if isinstance(literal, ir.Each) or (isinstance(literal, ir.Atom) and not literal.negated):
            own = {value.name for value in _matched(literal) if isinstance(value, ir.Var)}
            for place, value in enumerate(_matched(literal)):
                if own - stuck.bound and variables_of(value) - own - stuck.bound:
                    return literal, place
    return None


def _matched(literal: ir.Atom | ir.Each) -> tuple[ir.Expr, ...]:
    return literal.args if isinstance(literal, ir.Atom) else literal.items
