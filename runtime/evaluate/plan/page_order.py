"""The join order of a rule that stops early.  It follows the sizes of the tables in each call.

    newest.answer(at, id) <= posts(id, author, at) & users(author, False)

The plan may begin with the users, and read the first posts of each.  Or it may read all posts in
order, look up each author, and stop.  It has a branch for each way, and the engine chooses.  The
users go first if they are fewer than the square root of the rows of the page, times all authors.

The same choice is made if other rows bound the order, as those of a running total do.

If rows can tie, the rule reads the distinct values of `at` in order, and the posts for each value.
After the users, it may also read the posts themselves in order, together with their ties.

A page reads more than its own rows in these cases:

- The call is an operation whose rule has arithmetic or a function.  It reads all matches.
- The rows that pass a test all come late in the order, or one of several `answer` rules matches few
  rows.  The call reads in order until each rule has filled a page.
- A bound computes with the sorted column, as in `earlier >= period - period % 12`.  For each
  bounding row, the call reads the rows within the other bounds.
- The rule tests a scratch that computes, or that joins many rows with many.  The call reads all
  rows that its other literals select.
"""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.ir.early_termination import ordered_atom_indices
from bloomish.ir.service_structure import SERVING, TIMED
from bloomish.ir.variable_binding import Names, binding_patterns, is_positive
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.plan.linear_comparisons import ShiftedComparison
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


def may_reorder_page(planned: PlannedRule) -> bool:
    """Return whether a rule stops early, and the engine may choose its order.

    A call in the log has one order, because it must derive the same rows at each replica.
    """
    return planned.stop_after is not None and planned.rule.name.startswith(TIMED)


def scan_order(planned: PlannedRule, atom: ir.Atom, bound: Names) -> ir.InOrder | None:
    """Return the order in which to read an atom once the variables `bound` are known.

    A table takes the order of its distinct values, if a join narrows the table but not the values.
    """
    if atom.order is None or not atom.order.breaks_ties or not may_reorder_page(planned):
        return atom.order
    values = planned.literals[scan_place(planned)]
    assert isinstance(values, ir.Atom) and values.order is not None
    by = values.args[values.order.column]
    is_joined = (variables_of(atom) & bound) - variables_of(values)
    if is_joined and by in atom.args and bound >= {*values.order.after}:
        if not variables_of(by) <= bound:
            return replace(values.order, column=atom.args.index(by))
    return atom.order


def scan_place(planned: PlannedRule) -> int:
    """Return the place of the atom that gives the first column of the order."""
    (place,) = ordered_atom_indices(planned.literals)
    return place


def may_stop(planned: PlannedRule, atom: ir.Atom, order: ir.InOrder, bound: Names) -> bool:
    """Return whether an ordered scan may stop early once the variables `bound` are known.

    A page needs only the first rows of all.  So its scan need not wait for its own columns, nor
    in a query for the rows that bound them.
    """
    needed = {*order.after}
    if planned.rule.grouping is None and not order.breaks_ties:
        needed -= variables_of(atom)
        if may_reorder_page(planned):
            needed -= _stored_variables(planned)
    return bound >= needed


def solved_bounds(
    planned: PlannedRule, place: int, order: ir.InOrder, bound: Names
) -> list[ShiftedComparison]:
    """Return the bounds that earlier rows put on the sort column by a sum, as in `at - 11 <= t`."""
    atom = planned.literals[place]
    assert isinstance(atom, ir.Atom)
    earlier = _stored_variables(planned) & {*order.after}
    return [
        comparison
        for limit in planned.range_limits[place]
        if limit.narrows_step(bound) and limit.needs & earlier
        if (comparison := limit.comparison).value == atom.args[order.column]
        if comparison.op != "==" and (comparison.amount or comparison.shift is not None)
    ]


def ready_scan(planned: PlannedRule, waiting: Sequence[int], bound: Names) -> int | None:
    """Return the place of the ordered scan, if it is `waiting` and could run next."""
    place = scan_place(planned)
    atom = planned.literals[place]
    assert isinstance(atom, ir.Atom) and atom.order is not None
    is_ready = binding_patterns(atom)[0].needs <= bound and may_stop(
        planned, atom, atom.order, bound
    )
    return place if is_ready and place in waiting else None


def is_event(planned: PlannedRule, place: int) -> bool:
    """Return whether a literal reads the rows of the call, or rows that are derived from them."""
    literal, relation = planned.rule.body[place]
    return is_positive(literal) and planned.relations[relation].ephemeral


def may_precede_scan(planned: PlannedRule, place: int, bound: Names) -> bool:
    """Return whether an atom's size tells how much of the ordered table it leaves.

    That holds if it joins or bounds that table, or depends on a further value of the call.
    """
    own = variables_of(planned.literals[place])
    needed = own.union(*(limit.needs for limit in planned.range_limits[place]))
    ordered = _ordered_variables(planned)
    scan = planned.literals[scan_place(planned)]
    assert isinstance(scan, ir.Atom) and scan.order is not None
    narrows = (own - bound) & ordered.union(scan.order.after)
    return bool(narrows or (needed & bound) - planned.constant_variables - ordered)


def has_choices_of_order(planned: PlannedRule, atom: ir.Atom) -> bool:
    """Return whether an atom has the values of a sort column that is a bool or has choices."""
    is_values = f"{SERVING}.values." in atom.collection and atom.order is None
    return planned.stop_after is not None and is_values and len(atom.args) == 1


def only_filters_scan(planned: PlannedRule, atom: ir.Atom, bound: Names) -> bool:
    """Return whether an atom has no known value, and only says which ordered rows count."""
    names = variables_of(atom)
    return (
        may_reorder_page(planned)
        and atom.order is None
        and frozenset() < names <= _ordered_variables(planned) - {*bound}
    )


def _ordered_variables(planned: PlannedRule) -> frozenset[str]:
    ordered = (atom for atom in filter(is_positive, planned.literals) if atom.order)
    return frozenset[str]().union(*map(variables_of, ordered))


def _stored_variables(planned: PlannedRule) -> set[str]:
    """Return the variables that stored rows bind, and the call does not."""
    stored, given = set[str](), set[str]()
    for place, literal in enumerate(planned.literals):
        if is_positive(literal):
            (given if is_event(planned, place) else stored).update(variables_of(literal))
    return stored - given
