"""`count()` and `sum_` in several states: an unknown function for each, and two laws.

A total without matches is 0.  If no match adds more in one state than in another, nor does the
total.  These laws compare the states directly, so the solver needs no reasoning about sets.
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.logic.clauses import Clause, Encoder, Moment
from bloomish.analysis.logic.formulas import (
    Function,
    Term,
    all_equal,
    and_,
    compare,
    equal,
    exists,
    forall,
    if_,
    number,
    or_,
)
from bloomish.analysis.logic.values import Value
from bloomish.checks.type_relations import INT

ZERO = number(0, "Int")


class Totals:
    """The totals of one question."""

    def __init__(self, encoder: Encoder) -> None:
        self.encoder = encoder
        self._known: dict[ir.Rule, list[tuple[Function, Function]]] = {}
        """For each rule and state: the total of a group, and what a match adds to it."""

    def clause(self, rule: ir.Rule, moment: Moment) -> Clause:
        """Return the rows of any rule; raise Unsupported."""
        if (summand := _summand(rule, moment)) is None:
            return self.encoder.clause(rule, moment)
        theory, (place, value) = self.encoder.theory, summand
        args = (*rule.args[:place], value, *rule.args[place + 1 :])
        matches = self.encoder.clause(replace(rule, args=args), moment)
        row = [*matches.row]
        group = [one.term for one in (*row[:place], *row[place + 1 :])]
        gs, ms = theory.variables(term.sort for term in group), matches.variables
        total = theory.function((g.sort for g in gs), "Int")
        adds = if_(and_(matches.condition, all_equal(group, gs)), row[place].term, ZERO)
        weight = theory.define([*gs, *ms], adds)
        there = theory.function((g.sort for g in gs), "Bool")

        def law(holds: Term, *functions: Function) -> None:
            # With these triggers, a law never makes the solver think of another group.
            for function in functions:
                theory.assume(forall(gs, holds, [function(*gs)]))

        some = equal(there(*gs), matches.some(group, gs))
        law(and_(some, or_(there(*gs), equal(total(*gs), ZERO))), total, there)
        # A rule that has no match in a state has no variables there.
        known = self._known.setdefault(replace(rule, name=f"{rule.name} {len(ms)}"), [])
        for other in known:
            for (low, less), (high, more) in ((other, (total, weight)), ((total, weight), other)):
                beaten = exists(ms, compare(">", less(*gs, *ms), more(*gs, *ms)))
                law(or_(compare("<=", low(*gs), high(*gs)), beaten), low, high)
        known.append((total, weight))
        xs = theory.variables(g.sort for g in gs)
        values = [
            Value(x, one.type) for x, one in zip(xs, row[:place] + row[place + 1 :], strict=True)
        ]
        values.insert(place, Value(total(*xs), INT))
        return Clause(xs, there(*xs), values)


def _summand(rule: ir.Rule, moment: Moment) -> tuple[int, ir.Expr] | None:
    """Return the place of a rule's only aggregate, and what a match adds, if that is an int."""
    checker = moment.checker
    columns, types = checker.schema.collections[rule.head].columns, checker.rule(rule)
    found = [(place, arg) for place, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)]
    if len(found) != 1 or any(isinstance(column.type, ir.Lattice) for column in columns):
        return None
    ((place, arg),) = found
    if columns[place].type != INT:
        return None
    if arg == ir.Aggregate("count"):
        return place, ir.Const(1)
    if arg.name == "sum" and arg.value is not None and checker.expr(arg.value, types) == INT:
        return place, arg.value
    return None
