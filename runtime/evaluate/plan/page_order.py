"""The join order of a rule that stops early.  It follows the sizes of the tables in each call.

    newest.answer(at, id) <= posts(id, author, at) & users(author, False)

The plan may begin with the users, and read the first posts of each.  Or it may read all posts in
order, look up each author, and stop.  It has a branch for each way, and the engine chooses:

- A constant, or a table that only filters, may match most rows.  So it goes first only while it
  has few rows.
- A lookup by an argument, as in `follows(me, author)`, tends to match a small part.  So it goes
  first up to the square root of the rows of the page, times the rows of the scan.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloomish import ir
from bloomish.ir.early_termination import ordered_atom_indices
from bloomish.ir.service_structure import TIMED
from bloomish.ir.variable_binding import Names, binding_patterns, is_positive
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


def may_reorder_page(planned: PlannedRule) -> bool:
    """Return whether a rule stops early, and the engine may choose its order.

    A call in the log has one order, because it must derive the same rows at each replica.
    """
    return planned.stop_after is not None and planned.rule.name.startswith(TIMED)


def may_stop(planned: PlannedRule, atom: ir.Atom, bound: Names) -> bool:
    """Return whether an ordered scan may stop early once the variables `bound` are known.

    A page needs only the first rows of all.  So its scan need not wait for its own columns.
    """
    assert atom.order is not None
    is_page = planned.rule.grouping is None and not atom.order.breaks_ties
    return bound >= {*atom.order.after} - (variables_of(atom) if is_page else frozenset())


def ready_scan(planned: PlannedRule, waiting: Sequence[int], bound: Names) -> int | None:
    """Return the place of the ordered scan, if it is `waiting` and could run next."""
    (place,) = ordered_atom_indices(planned.literals)
    atom = planned.literals[place]
    assert isinstance(atom, ir.Atom)
    is_ready = binding_patterns(atom)[0].needs <= bound and may_stop(planned, atom, bound)
    return place if is_ready and place in waiting else None


def is_event(planned: PlannedRule, place: int) -> bool:
    """Return whether a literal reads the rows of the call, or rows that are derived from them."""
    literal, relation = planned.rule.body[place]
    return is_positive(literal) and planned.relations[relation].ephemeral


def selects_for_call(planned: PlannedRule, place: int, bound: Names) -> bool:
    """Return whether an atom depends on a value of the call, and the ordered table does not."""
    names = variables_of(planned.literals[place]).union(
        *(limit.needs for limit in planned.range_limits[place])
    )
    return bool((names & bound) - planned.constant_variables - _ordered_variables(planned))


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
