"""What the comparisons of a rule say about the rows of each atom, once other values are known.

A *limit* compares a value of one row with a value from outside that row.  The row's value is a
column, as in `at < t`, or is computed from the columns, as in `email.lower() == name`.  An argument
such as `at % 60` in another atom counts as equal to that atom's column.  In a backward query, a
computed column of the head counts as equal to the given value.

Limits let a step find its rows in an index.  The comparisons are still tested afterwards.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import (
    Names,
    generated_variables,
    is_positive,
    possible_assignments,
)
from bloomish.ir.walk import LEAVES, mentions, variables_of
from bloomish.runtime.evaluate.plan.expression_encoding import ANY, MOMENTARY
from bloomish.runtime.evaluate.plan.linear_comparisons import (
    FLOAT,
    INT,
    PREFIX,
    SORTED,
    STR,
    ShiftedComparison,
    comparisons_in,
    solve_comparison,
)
from bloomish.runtime.evaluate.plan.plan_types import Source
from bloomish.runtime.evaluate.reference.expressions import ExpressionCompiler


def column_variable(literal: int, column: int) -> str:
    """Return the variable for the value in a column, if the atom has an expression there."""
    return f"${literal}.{column}"


def head_variable(column: int) -> str:
    """Return the variable for the value in a column of the head, in a backward query."""
    return f"$head.{column}"


class RangePredicate(NamedTuple):
    """A comparison whose `value` depends only on one row, and whose `known` side does not."""

    comparison: ShiftedComparison
    source: Source
    type: ir.Type
    """The type of the value."""
    form: ir.Type
    """The type to which the value is converted first, if it is compared with a column."""
    needs: Names
    """The variables that must be known before the row is read."""
    narrows: Names
    """The variables of the row that the value depends on."""
    replaced: Names
    """The assigned variables whose expressions the value has in their place."""

    def narrows_step(self, bound: Names) -> bool:
        """Return whether the limit narrows a step that follows the variables `bound`."""
        return self.needs <= bound and not self.narrows <= bound and self.replaced.isdisjoint(bound)


class ComputedArgument(NamedTuple):
    """An expression that must equal a column, with the variable for that column's value."""

    name: str
    value: ir.Expr
    type: ir.Type
    converts: bool = True
    """Whether the value is converted to that type."""


def computed_columns(
    place: int, atom: ir.Atom, types: Sequence[ir.Type]
) -> Iterator[ComputedArgument]:
    """Yield the arguments of an atom that are computed."""
    for column, arg in enumerate(atom.args):
        if not isinstance(arg, LEAVES) and variables_of(arg):
            yield ComputedArgument(column_variable(place, column), arg, types[column])


def variable_columns(atom: ir.Atom, types: Sequence[ir.Type]) -> dict[str, int]:
    """Return the variables of an atom, with their columns.  A lattice value changes in place."""
    return {
        arg.name: column
        for column, arg in reversed([*enumerate(atom.args)])
        if isinstance(arg, ir.Var) and not isinstance(types[column], ir.Lattice)
    }


class PredicateFinder:
    """Finds the limits of one rule.  `columns` has the expressions that must equal a column.

    Only a rule that `is_of_call` gets limits from comparisons of texts.
    """

    def __init__(
        self,
        body: Sequence[ir.Literal],
        columns: Sequence[ComputedArgument],
        types: Mapping[str, ir.Type],
        expressions: ExpressionCompiler,
        is_of_call: bool,
    ) -> None:
        self._sorted = {*SORTED, STR} if is_of_call else {*SORTED}
        self._expressions = expressions
        self._types = {**types, **{column.name: column.type for column in columns}}
        self._forms: dict[Source, ir.Type] = {
            column.name: column.type for column in columns if column.converts
        }
        self._given: list[tuple[ShiftedComparison, Source]] = [
            (ShiftedComparison(column.value, "==", ir.Var(column.name)), column.name)
            for column in columns
        ]
        tests = {
            index: literal.test
            for index, literal in enumerate(body)
            if isinstance(literal, ir.Condition)
        }
        for place, test in tests.items():
            self._given += ((comparison, place) for comparison in comparisons_in(test))
        pairs = [pair for test in tests.values() for pair in possible_assignments(test)]
        sources = Counter(name for name, _ in pairs)
        sources.update(name for literal in body for name in generated_variables(literal))
        self._assigned = {name: value for name, value in pairs if sources[name] == 1}

    def predicates_for_atom(
        self, atom: ir.Literal, types: Sequence[ir.Type]
    ) -> list[RangePredicate]:
        """Return the limits on the rows of an atom, whatever the order of the literals is."""
        if not self._given or not is_positive(atom):
            return []
        own = {name: types[column] for name, column in variable_columns(atom, types).items()}
        found = [limit for given in self._given for limit in self._predicates_from(*given, own)]
        if len(found) > 1:
            found.sort(key=lambda limit: repr(limit.comparison))
        return found

    def _predicates_from(
        self, given: ShiftedComparison, source: Source, own: Mapping[str, ir.Type]
    ) -> Iterator[RangePredicate]:
        assigned = {
            name: self._assigned[name]
            for name in variables_of(given.value) & self._assigned.keys()
            if frozenset() < variables_of(self._assigned[name]) <= own.keys()
        }
        if assigned:
            values: dict[ir.Expr, ir.Expr] = {ir.Var(name): expr for name, expr in assigned.items()}
            given = given._replace(
                value=expression_rewriting.transform_expr(given.value, values.get)
            )
        if variables_of(given.value).isdisjoint(own):
            return
        if mentions(given.value, ir.Wild, ir.Random) or mentions(given.known, ir.Wild, ir.Random):
            return
        types = {**self._types, **own}
        if not variables_of(given.value) | variables_of(given.known) <= types.keys():
            return

        def type_of(expr: ir.Expr) -> ir.Type:
            return self._expressions.expression_type(expr, types)

        def is_of_row(comparison: ShiftedComparison) -> bool:
            names = variables_of(comparison.value)
            is_own = names <= own.keys() and not names <= variables_of(comparison.known)
            return is_own and not mentions(comparison.value, *MOMENTARY)

        found = [*filter(is_of_row, solve_comparison(given, type_of))]
        # The whole value needs an index of its own, unless a term needs no further variable.
        if all(variables_of(comparison.known) - variables_of(given.known) for comparison in found):
            found += filter(is_of_row, [given])
        for comparison in found:
            type_ = type_of(comparison.value)
            form = self._forms.get(source, ANY) if comparison is given else ANY
            if _can_use_ordered_index(
                comparison.op, type_, type_of(comparison.known), self._sorted
            ):
                needs = variables_of(comparison.known)
                narrows = variables_of(comparison.value)
                yield RangePredicate(
                    comparison, source, type_, form, needs, narrows, frozenset(assigned)
                )


def _can_use_ordered_index(op: str, type_: ir.Type, other: ir.Type, sorted_: Set[ir.Type]) -> bool:
    """Return whether a sorted index serves a comparison of values of two types."""
    types = {without_none(type_), without_none(other)}
    if op == "==":
        return True
    if op == PREFIX:
        return types == {STR}
    return types == {INT, FLOAT} or (len(types) == 1 and types <= sorted_)
