"""`count()` and `sum_` in several states: an unknown function for each, and some laws.

1. A total without matches is 0.  It is negative only if a match is, and likewise positive.
2.  If no match adds more in state A than in state B, the total in A is at most that in B.
3.  If each match adds as much in states A and B together as in C and D together, the same holds for
   the total.  So two calls change a total by the sum of what each changes alone.
4.  If a rule reads one table, and calls have changed a known list of its rows, then the total has
   changed by what these rows add.  This law is exact, and replaces laws 2 and 3.

These laws compare the states directly, so the solver needs no reasoning about sets.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import Clause, EvaluationContext, RuleEncoder
from bloomish.analysis.logic.smt_formulas import (
    Function,
    Term,
    all_equal,
    and_,
    apply_symbol,
    compare,
    equal,
    exists,
    forall,
    if_,
    let,
    not_,
    numeral,
    or_,
)
from bloomish.analysis.logic.value_encoding import SymbolicValue
from bloomish.checks.type_relations import DECIMAL, INT

ZERO = numeral(0, "Int")
Rows = Sequence[Sequence[Term]]


class _Total(NamedTuple):
    """A `count` or `sum_` in one state.

    `value` gives the total of a group, and `weight` gives what one match adds to that total.
    """

    value: Function
    weight: Function


class AggregateEncoder:
    """The totals of one question.  `counts` has the value of each variable that holds a count."""

    def __init__(self, encoder: RuleEncoder, counts: Mapping[Term, Term]) -> None:
        self.encoder = encoder
        self._counts = counts
        self.known: dict[ir.Rule, list[_Total]] = {}
        """The totals of each rule, state by state."""
        self._first: dict[ir.Rule, _Total] = {}

    def encode_rule(
        self, rule: ir.Rule, moment: EvaluationContext, changed: Rows | None = None
    ) -> Clause:
        """Return the rows of any rule; raise Unsupported.

        If the rule reads only one table, `changed` may have all rows in which that table differs
        from the first state.  Call this for the first state before any other state.
        """
        if (summand := _aggregate_summand(rule, moment)) is None:
            return self.encoder.encode_rule(rule, moment)
        theory = self.encoder.theory
        place, value = summand
        args = (*rule.args[:place], value, *rule.args[place + 1 :])
        matches = self.encoder.encode_rule(replace(rule, args=args), moment)
        row = [*matches.row]
        group = [cell.term for cell in (*row[:place], *row[place + 1 :])]
        gs = theory.variables(term.sort for term in group)
        amount = row[place]
        total = theory.declare_function((term.sort for term in gs), amount.term.sort)
        zero = _zero_term(amount)
        adds = if_(and_(matches.condition, all_equal(group, gs)), amount.term, zero)
        # A row of a counter is the same match in all states, whatever its count is.
        ms = [variable for variable in matches.variables if variable not in self._counts]
        counts = [
            (variable, self._counts[variable])
            for variable in matches.variables
            if variable in self._counts
        ]
        weight = theory.define_function([*gs, *ms], let(counts, adds))
        there = theory.declare_function((term.sort for term in gs), "Bool")

        def add_law(holds: Term, *functions: Function) -> None:
            # With these triggers, no law makes the solver instantiate another group.
            for function in functions:
                theory.assume_axiom(forall(gs, holds, [function(*gs)]))

        some = equal(there(*gs), matches.exists_match(group, gs))
        add_law(and_(some, or_(there(*gs), equal(total(*gs), zero))), total, there)
        for sign in "<>":
            has_sign = exists(ms, compare(sign, weight(*gs, *ms), zero))
            add_law(or_(not_(compare(sign, total(*gs), zero)), has_sign), total)
        # In a state where a rule has no match, it has no variables either.  So totals are only
        # compared if they have the same number of variables.
        known = self.known.setdefault(replace(rule, name=f"{rule.name} {len(ms)}"), [])
        new = _Total(total, weight)
        first = self._first.get(rule)
        if changed and first and {*map(len, changed)} == {len(ms)}:
            add_law(_changed_rows_axiom(new, first, gs, changed), total)
        else:
            for holds, *triggers in _comparison_axioms(new, known, gs, ms):
                add_law(holds, *triggers)
        known.append(new)
        if changed is not None and not changed and ms:
            self._first[rule] = new
        xs = theory.variables(term.sort for term in gs)
        values = [
            SymbolicValue(term, cell.type)
            for term, cell in zip(xs, row[:place] + row[place + 1 :], strict=True)
        ]
        values.insert(place, SymbolicValue(total(*xs), amount.type))
        return Clause(xs, there(*xs), values)


def _comparison_axioms(
    new: _Total, known: Sequence[_Total], gs: Sequence[Term], ms: Sequence[Term]
) -> Iterator[tuple[Term, *tuple[Function, ...]]]:
    """Yield laws 2 and 3 from the top of this file, each with the totals that trigger it."""
    for other in known:
        for low, high in ((other, new), (new, other)):
            beaten = exists(ms, compare(">", low.weight(*gs, *ms), high.weight(*gs, *ms)))
            yield or_(compare("<=", low.value(*gs), high.value(*gs)), beaten), low.value, high.value
    for three in combinations(known, 3):
        for partner in three:
            four = [new, partner, *(total for total in three if total is not partner)]
            unlike = exists(
                ms, not_(_equal_sums_formula(*(total.weight(*gs, *ms) for total in four)))
            )
            yield or_(_equal_sums_formula(*(total.value(*gs) for total in four)), unlike), new.value


def _changed_rows_axiom(new: _Total, first: _Total, gs: Sequence[Term], changed: Rows) -> Term:
    """Return law 4 from the top of this file.  A row that is listed twice counts once."""
    total = first.value(*gs)
    for place, row in enumerate(changed):
        is_repeated = or_(*(all_equal(row, other) for other in changed[:place]))
        more = apply_symbol("-", new.weight(*gs, *row), first.weight(*gs, *row), sort=total.sort)
        total = apply_symbol(
            "+", total, if_(is_repeated, numeral(0, total.sort), more), sort=total.sort
        )
    return equal(new.value(*gs), total)


def _zero_term(amount: SymbolicValue) -> Term:
    return numeral(0, amount.term.sort)


def _equal_sums_formula(a: Term, b: Term, c: Term, d: Term) -> Term:
    return equal(apply_symbol("+", a, b, sort=a.sort), apply_symbol("+", c, d, sort=a.sort))


def _aggregate_summand(rule: ir.Rule, moment: EvaluationContext) -> tuple[int, ir.Expr] | None:
    """Return the index of a rule's only aggregate, and the amount that each match adds.

    Return None unless the aggregate is a total that can be translated exactly.
    """
    checker = moment.checker
    columns = checker.schema.collections[rule.head].columns
    types = checker.infer_variable_types(rule)
    found = [(place, arg) for place, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)]
    if len(found) != 1 or any(isinstance(column.type, ir.Lattice) for column in columns):
        return None
    ((place, arg),) = found
    type_ = columns[place].type
    if arg.kind.counts and arg.value is None and type_ == INT:
        return place, ir.Const(1)
    if arg.kind.is_sum and arg.value is not None and type_ in (INT, DECIMAL):
        return (place, arg.value) if checker.type_of(arg.value, types) == type_ else None
    return None
