"""The order in which a plan joins: which literal should run next, among those that can.

Atoms without variables come first, because they are tested only once.  Then come assignments,
atoms with known columns, `each`, and all other atoms.  If an `each` binds the rest of an atom's
key, it goes before that atom, because a partial key may match many rows.  A constant, such as the
state "open", may match most of a table.  So a lookup by constants alone waits for the events.

Only the data can tell which of several lookups finds the fewest rows.  So the plan has a branch for
each of the `alternative_atoms`, and the engine chooses for each match.

Rows are looked up by any value that is known, even a computed one.  If that computation fails, the
failure counts only if every other literal matches.  To find that out, the engine scans instead, for
that one match.
"""

from collections.abc import Sequence

from bloomish import ir
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import (
    Names,
    as_assignment,
    binding_patterns,
    binding_priority,
    generated_variables,
    is_positive,
    possible_assignments,
)
from bloomish.ir.walk import LEAVES, conjuncts, variables_of
from bloomish.runtime.evaluate.plan.expression_encoding import (
    has_exact_equality,
    is_lookup_argument,
)
from bloomish.runtime.evaluate.plan.linear_comparisons import ShiftedComparison, comparisons_in
from bloomish.runtime.evaluate.plan.page_order import (
    has_choices_of_order,
    only_filters_scan,
    scan_order,
)
from bloomish.runtime.evaluate.plan.range_scans import candidate_ranges, solve_for_variable
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule

_BEFORE_PARTIAL_KEYS = (2, True)
"""This rank is worse than a lookup by the whole key, and better than any other atom."""
_ONE_ROW = 3
"""A relation that has at most one row is narrower than a range with two sides."""


def rank_literal(
    planned: PlannedRule, place: int, bound: Names, is_ordered: bool = True
) -> tuple[int | str, ...]:
    """Rank a literal that can run next; the greatest rank is the best.

    Unless the plan `is_ordered`, it ignores the advice to read an atom in order.
    """
    literal, relation = planned.rule.body[place]
    if isinstance(literal, ir.Each):
        return _BEFORE_PARTIAL_KEYS if _completes_a_key(planned, literal, bound) else (1,)
    if isinstance(literal, ir.Atom):
        order = scan_order(planned, literal, bound) if is_ordered else None
        if order is not None and not bound >= set(order.after):
            return (-2,)
        if is_ordered and bound and has_choices_of_order(planned, literal):
            return (3,)  # the ordered scan waits for them
        if _is_existence_test(planned, literal):
            return (4,)
        if not (
            binding_patterns(literal)[0].needs <= bound or planned.relations[relation].ephemeral
        ):
            return (-2,)  # it is a rival, but a later lookup may well be by key
        stops_early = bool(is_ordered and planned.stop_after and literal.order)
        filters = is_ordered and only_filters_scan(planned, literal, bound)
        return (*_rank_atom(planned, place, literal, bound), filters, stops_early)
    pair = as_assignment(literal, bound)
    return (
        (3, *binding_priority(pair[1]))
        if pair is not None and _assignment_may_run_early(planned, *pair)
        else (-1,)
    )


def alternative_atoms(
    planned: PlannedRule, place: int, waiting: Sequence[int], bound: Names
) -> list[int]:
    """Return the `waiting` atoms that could run in place of the one at `place`, the best first.

    A rival must be joined to that atom, by a variable or by a limit.  So running it first narrows
    the atom's lookup.
    """
    atoms = {
        index: atom
        for index in waiting
        if is_positive(atom := planned.literals_for_ordering[index])
    }
    free = {index: generated_variables(atom) - bound for index, atom in atoms.items()}
    limits = (
        (limit.needs | limit.narrows) - bound for at in atoms for limit in planned.range_limits[at]
    )
    joined = free.pop(place)
    links = [*free.values(), *limits]
    while (more := joined.union(*(names for names in links if names & joined))) != joined:
        joined = more
    found = [
        index
        for index, names in free.items()
        if names & joined and binding_patterns(atoms[index])[0].needs <= bound
    ]
    return sorted(found, key=lambda index: rank_literal(planned, index, bound), reverse=True)


def equated_expression(
    planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names
) -> ir.Expr | None:
    """For a free variable `arg`, return a known `expr` from a condition `arg == expr`; or None.

    Rows can be looked up by that expression if `==` on its type means identical values.  The
    condition is still tested afterwards.
    """
    if (
        not isinstance(arg, ir.Var)
        or arg.name in bound
        or not has_exact_equality(without_none(type_))
    ):
        return None
    expressions = planned.callbacks.expressions
    types = planned.rule.types
    for literal in planned.literals:
        if not isinstance(literal, ir.Condition):
            continue
        for name, value in possible_assignments(literal.test):
            if name == arg.name and is_lookup_argument(value, bound):
                given = expressions.expression_type(value, types)
                if given == without_none(type_):
                    return value
                if planned.is_of_call and isinstance(value, LEAVES):  # None is identical, too
                    if value == ir.Const(None) or without_none(given) == without_none(type_):
                        return value
    return None


def known_bounds(planned: PlannedRule, arg: ir.Expr, bound: Names) -> list[ShiftedComparison]:
    """Return the known bounds that conditions put on `arg`."""
    found: list[ShiftedComparison] = []
    for literal in planned.literals:
        if not isinstance(literal, ir.Condition):
            continue
        for test in conjuncts(literal.test):
            found += (comparison for comparison in comparisons_in(test) if comparison.op != "==")
    return [
        comparison
        for comparison in found
        if comparison.value == arg and is_lookup_argument(comparison.known, bound)
    ]


def _is_existence_test(planned: PlannedRule, atom: ir.Atom) -> bool:
    """Return whether an atom only asks if some row exists, whatever the other rows are."""
    if planned.rule.grouping is not None or planned.needs_all_values:
        return False
    return all(isinstance(arg, (ir.Wild, ir.Const, ir.Here)) for arg in atom.args)


def _completes_a_key(planned: PlannedRule, each: ir.Each, bound: Names) -> bool:
    """Return whether the elements of `each` bind the rest of an atom's partly known key.

    In a call, any further column counts, because `one_of` becomes an `each`.
    """
    for place, (atom, relation) in enumerate(planned.rule.body):
        if is_positive(atom) and not planned.relations[relation].ephemeral:
            key = set(range(planned.relations[relation].key))
            known = _known_columns(planned, place, atom, bound)
            later = _known_columns(planned, place, atom, bound | generated_variables(each))
            if (
                known
                and not key <= known
                and (key <= later or planned.is_of_call and known < later)
            ):
                return True
    return False


def _known_columns(planned: PlannedRule, place: int, atom: ir.Atom, bound: Names) -> frozenset[int]:
    types = planned.column_types(atom, planned.rule.body[place][1])
    return frozenset(
        column
        for column, arg in enumerate(atom.args)
        if is_lookup_argument(arg, bound)
        or equated_expression(planned, arg, types[column], bound) is not None
        or solve_for_variable(planned, place, arg, bound) is not None
    )


def _rank_atom(planned: PlannedRule, place: int, atom: ir.Atom, bound: Names) -> tuple[int, ...]:
    """Rank an atom: prefer a lookup by key, a join, a range, many known columns, and few rows.

    A recursive relation tends to have more rows than the relations that it is derived from.
    """
    relation = planned.rule.body[place][1]
    spec = planned.relations[relation]
    known = _known_columns(planned, place, atom, bound)
    by_key = spec.key > 0 and known.issuperset(range(spec.key))
    joins = bool(known) and (
        spec.ephemeral or any(_is_non_constant(planned, atom.args[position]) for position in known)
    )
    is_early = bool(known) and (by_key or joins or not _event_could_bind_variable(planned, bound))
    is_call = spec.ephemeral and not known
    ranges = () if by_key or spec.ephemeral else candidate_ranges(planned, place, bound, known)
    narrowness = _ONE_ROW if spec.key == 0 else max((range_.sides for range_ in ranges), default=0)
    is_below = relation not in planned.stratum
    return 2 * is_early, by_key, joins, is_call, narrowness, len(known), spec.ephemeral, is_below


def _is_non_constant(planned: PlannedRule, arg: ir.Expr) -> bool:
    return not variables_of(arg) <= planned.constant_variables


def _event_could_bind_variable(planned: PlannedRule, bound: Names) -> bool:
    """Return whether an event could run now, and would bind a variable."""
    return any(
        is_positive(literal)
        and planned.relations[relation].ephemeral
        and binding_patterns(literal)[0].needs <= bound
        and not generated_variables(literal) <= bound
        for literal, relation in planned.rule.body
    )


def _assignment_may_run_early(planned: PlannedRule, name: str, expr: ir.Expr) -> bool:
    """Return whether an assignment may run before the literals that range over its variable.

    It may if `==` on the variable's type means identical values, and the expression cannot fail.
    """
    if name not in planned.ranged:
        return True
    types = planned.rule.types
    type_ = types.get(name)
    if not isinstance(type_, ir.Plain) or not has_exact_equality(type_):
        return False
    if isinstance(expr, ir.Var):
        return types.get(expr.name) == type_
    if isinstance(expr, ir.Const):
        return type(expr.value).__name__ == ("str" if type_.name == "Address" else type_.name)
    return False
