"""Chooses how a step finds its rows by their limits, and which index that needs.

Limits on one value from below and above give a *range* of a sorted index.  All equations together
give one rank of an index that is sorted by the hash of their values.

An index on a computed value leaves out the rows that fail the tests of their own columns.  So a
test such as `n != 0` still protects `100 // n`.  A row whose value cannot be computed is in each
range, because that failure counts if the other literals match.

In a call of a service:

- If two columns of a table have bounds, the call reads the range with fewer rows.  It tests the
  other bounds on each row.
- If a column is compared with a constant, and another column with an argument, the call reads the
  range of the argument.
- If a computed value is compared with a constant, as in `name.lower() == "ada"`, the call reads all
  rows that the other literals leave.
"""

from collections.abc import Container, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.service_structure import TIMED
from bloomish.ir.variable_binding import Names
from bloomish.ir.walk import LEAVES, mentions, variables_of
from bloomish.runtime.evaluate.plan.expression_encoding import MOMENTARY
from bloomish.runtime.evaluate.plan.linear_comparisons import (
    PREFIX,
    ShiftedComparison,
    comparisons_in,
)
from bloomish.runtime.evaluate.plan.page_order import may_reorder_page
from bloomish.runtime.evaluate.plan.plan_types import ComputedColumn, Data
from bloomish.runtime.evaluate.plan.range_predicates import RangePredicate, variable_columns
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


class IndexRange(NamedTuple):
    """The limits that one sorted index serves."""

    limits: Sequence[RangePredicate]
    is_hashed: bool
    sides: int
    """From how many sides it is bounded by values that are not the same in all matches."""


def solve_for_variable(
    planned: PlannedRule, place: int, arg: ir.Expr, bound: Names
) -> ShiftedComparison | None:
    """Return how to compute a free int of an atom, if an equation adds to that variable."""
    for limit in planned.range_limits[place]:
        comparison = limit.comparison
        if (
            comparison.op == "=="
            and comparison.amount
            and comparison.value == arg
            and limit.narrows_step(bound)
        ):
            return comparison
    return None


def candidate_ranges(
    planned: PlannedRule, place: int, bound: Names, known: Container[int]
) -> list[IndexRange]:
    """Return the ranges of an atom's rows, the most promising first.

    The step looks up the columns `known` in any case.
    """
    atom = planned.literals[place]
    if not planned.range_limits[place]:
        return []
    assert isinstance(atom, ir.Atom)
    given = (arg for column, arg in enumerate(atom.args) if column in known)
    found = {arg.name for arg in given if isinstance(arg, ir.Var)}
    by_value: dict[str, list[RangePredicate]] = {}  # by its text, because the constant 2 equals 2.0
    for limit in planned.range_limits[place]:
        if limit.narrows_step(bound) and not limit.narrows <= bound | found:
            comparison = limit.comparison
            is_hashed = comparison.op == "==" and comparison.shift is None
            by_value.setdefault("" if is_hashed else repr(comparison.value), []).append(limit)
    ranges = [
        IndexRange(alike_limits, not value, _bounded_sides(planned, alike_limits))
        for value, alike_limits in by_value.items()
    ]
    useful = [range_ for range_ in ranges if range_.sides]
    if not useful and _is_read_by_each_call(planned, place):
        # A view tests a row against a constant only once, but each call would do so again.
        useful = [range_ for range_ in ranges if not _is_computed(range_)]
    # A value such as `at + 60` is not worth an index if `at` has bounds itself.
    columns = {range_.limits[0].narrows for range_ in useful if not _is_computed(range_)}
    useful = [
        range_
        for range_ in useful
        if range_.is_hashed or not _is_computed(range_) or range_.limits[0].narrows not in columns
    ]
    return sorted(
        useful, key=lambda range_: (-range_.sides, not range_.is_hashed, _is_computed(range_))
    )


def _is_read_by_each_call(planned: PlannedRule, place: int) -> bool:
    """Return whether an atom reads stored rows for a call, in an order that the plan may choose."""
    atom, relation = planned.rule.body[place]
    assert isinstance(atom, ir.Atom)
    is_free = may_reorder_page(planned) or not (planned.stop_after or atom.order)
    return planned.is_of_call and is_free and not planned.relations[relation].ephemeral


def witness_tests(planned: PlannedRule, place: int, bound: Names) -> list[ir.Expr]:
    """Return the tests of an atom's row, if the rule only asks whether some row passes them.

    Each compares a column with a known value.  So if one row passes, they fail for no other row.
    """
    rule = planned.rule
    atom = planned.literals[place]
    assert isinstance(atom, ir.Atom)
    if not rule.each_tick or rule.grouping is not None or planned.needs_all_values:
        return []
    own = variables_of(atom) - bound
    if not all(isinstance(arg, LEAVES) for arg in atom.args):
        return []
    if any(variables_of(arg) & own for arg in rule.args):
        return []
    tests = []
    for other, literal in enumerate(planned.literals):
        if other == place or variables_of(literal).isdisjoint(own):
            continue
        if not isinstance(literal, ir.Condition) or not _compares_a_column(literal.test, bound):
            return []
        tests.append(literal.test)
    return tests


def _compares_a_column(test: ir.Expr, bound: Names) -> bool:
    if isinstance(test, ir.Binary) and test.op == "!=":
        test = ir.Binary("==", test.left, test.right)
    return not mentions(test, ir.Call) and any(
        isinstance(comparison.value, ir.Var) and variables_of(comparison.known) <= bound
        for comparison in comparisons_in(test)
    )


def _bounded_sides(planned: PlannedRule, limits: Sequence[RangePredicate]) -> int:
    ops = {
        limit.comparison.op
        for limit in limits
        if limit.needs - planned.constant_variables or mentions(limit.comparison.known, *MOMENTARY)
    }
    return 2 if ops & {"==", PREFIX} else len({op[0] for op in ops})


def _is_computed(found: IndexRange) -> bool:
    return found.is_hashed or not isinstance(found.limits[0].comparison.value, ir.Var)


def range_column(planned: PlannedRule, place: int, found: IndexRange) -> tuple[int, list[int]]:
    """Return the column in whose order a range is read, and the tests that its index applies.

    Add that column to those of the rule if it is computed.
    """
    atom, relation = planned.rule.body[place]
    assert isinstance(atom, ir.Atom)
    spec = planned.relations[relation]
    types = planned.column_types(atom, relation)
    if not _is_computed(found):
        return atom.args.index(found.limits[0].comparison.value), []
    own = variable_columns(atom, types)
    tests = {
        at: literal.test
        for at, literal in enumerate(planned.literals)
        if isinstance(literal, ir.Condition) and frozenset() < variables_of(literal) <= own.keys()
        if not mentions(literal, *MOMENTARY)
    }
    constants = [
        (position, arg.value) for position, arg in enumerate(atom.args) if isinstance(arg, ir.Const)
    ]
    limits = found.limits if found.is_hashed else found.limits[:1]
    values = [(limit.comparison.value, limit.form) for limit in limits]
    combined = ir.TupleExpr((*tests.values(), *(value for value, _ in values)))
    is_timed = planned.rule.name.startswith(TIMED) and mentions(combined, ir.Call)
    renamed: dict[ir.Expr, ir.Expr] = {
        ir.Var(name): ir.Var(f"{column}: {planned.rule.types.get(name)}")
        for name, column in own.items()
    }
    forms = [type_ for _, type_ in values]
    written = repr(
        (
            expression_rewriting.transform_expr(combined, renamed.get),
            constants,
            forms,
            found.is_hashed,
            is_timed,
        )
    )
    known = [(number, column.written) for number, column in planned.computed]
    if (relation, written) not in known:
        compiled = planned.expression_compiler(own.__getitem__)
        checks: list[Data] = [
            ("binary", "==", ("reg", column), planned.typed_constant(value, types[column]))
            for column, value in constants
        ]
        checks += map(compiled, tests.values())
        data = [(compiled(value), planned.type_data(type_)) for value, type_ in values]
        has_user_code = planned.callbacks.calls_user_function(combined)
        computed = ComputedColumn(written, checks, data, found.is_hashed, is_timed, has_user_code)
        planned.computed.append((relation, computed))
        known.append((relation, written))
    return spec.arity + known.index((relation, written)), [*tests]
