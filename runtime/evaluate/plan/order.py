"""The order in which a plan joins: which literal should run next, among those that can.

Atoms without variables come first, because they are tested only once.  Then come assignments,
atoms with known columns, `each`, and all other atoms.  If an `each` binds the rest of an atom's
key, it goes before that atom, because a partial key may match many rows.  A constant, such as the
state "open", may match most of a table.  So a lookup by constants alone waits for the events.

Only the data can tell which of several lookups finds the fewest rows.  So the plan has a branch for
each of the `rivals`, and the engine chooses for each match.

Rows are looked up by any value that is known, even a computed one.  If that computation fails, the
failure counts only if every other literal matches.  To find that out, the engine scans instead, for
that one match.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloomish import ir
from bloomish.ir.binding import (
    Names,
    assigned,
    assignments,
    bindings,
    firmness,
    is_positive,
    ranged,
)
from bloomish.ir.walk import conjuncts, variables_of
from bloomish.lattices.structure import is_optional
from bloomish.runtime.evaluate.plan.expressions import equals_exactly, usable
from bloomish.runtime.evaluate.plan.offsets import solved
from bloomish.runtime.evaluate.plan.rule import PlannedRule

_BEFORE_PARTIAL_KEYS = (2, True)
"""This rank is worse than a lookup by the whole key, and better than any other atom."""


def prefer(planned: PlannedRule, place: int, bound: Names) -> tuple[int | str, ...]:
    """Rank a literal that can run next; the greatest rank is the best."""
    literal, relation = planned.rule.body[place]
    if isinstance(literal, ir.Each):
        return _BEFORE_PARTIAL_KEYS if _completes_a_key(planned, literal, bound) else (1,)
    if isinstance(literal, ir.Atom):
        if literal.order is not None and not bound >= set(literal.order.after):
            return (-2,)
        if _is_guard(planned, literal):
            return (4,)
        known = _known_columns(planned, literal, relation, bound)
        return _worth(planned, literal, relation, known, bound)
    pair = assigned(literal, bound)
    return (3, *firmness(pair[1])) if pair is not None and _may_bind(planned, *pair) else (-1,)


def rivals(planned: PlannedRule, place: int, waiting: Sequence[int], bound: Names) -> list[int]:
    """Return the `waiting` atoms that could run in place of the one at `place`, the best first.

    A rival must be joined to that atom, so that running it first narrows the atom's lookup.
    """
    atoms = {one: atom for one in waiting if is_positive(atom := planned.literals[one])}
    free = {one: ranged(atom) - bound for one, atom in atoms.items()}
    joined = free.pop(place)
    while (more := joined.union(*(names for names in free.values() if names & joined))) != joined:
        joined = more
    found = [
        one
        for one, names in free.items()
        if names & joined and bindings(atoms[one])[0].needs <= bound
    ]
    return sorted(found, key=lambda one: prefer(planned, one, bound), reverse=True)


def sought(planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names) -> ir.Expr | None:
    """For a free variable `arg`, return a known `expr` from a condition `arg == expr`; or None.

    Rows can be looked up by that expression if `==` on its type means identical values.  The
    condition is still tested afterwards.
    """
    present = type_.of if isinstance(type_, ir.Plain) and is_optional(type_) else type_
    if not isinstance(arg, ir.Var) or arg.name in bound or not present:
        return None
    expressions, types = planned.callbacks.expressions, planned.rule.types
    for literal in planned.literals if equals_exactly(present) else ():
        for name, value in assignments(literal.test) if isinstance(literal, ir.Condition) else ():
            if name == arg.name and usable(value, bound):
                if expressions.type(value, types) == present:
                    return value
    return None


def bounds(planned: PlannedRule, arg: ir.Expr, bound: Names) -> dict[str, ir.Expr]:
    """Return the known bounds that conditions put on `arg`, under the keys "least" and "most"."""
    found = {}
    for literal in planned.literals:
        for test in conjuncts(literal.test) if isinstance(literal, ir.Condition) else ():
            if isinstance(test, ir.Binary) and test.op in ("<", "<=", ">", ">="):
                low, high = (test.left, test.right)[:: 1 if "<" in test.op else -1]
                for name, side, value in (("most", low, high), ("least", high, low)):
                    if side == arg and usable(value, bound):
                        found[name] = value
    return found


def _is_guard(planned: PlannedRule, atom: ir.Atom) -> bool:
    """Return whether an atom only asks if some row exists, whatever the other rows are."""
    if planned.rule.grouping is not None or planned.needs_all_values:
        return False
    return all(isinstance(arg, (ir.Wild, ir.Const, ir.Here)) for arg in atom.args)


def _completes_a_key(planned: PlannedRule, each: ir.Each, bound: Names) -> bool:
    """Return whether the elements of `each` bind the rest of an atom's partly known key."""
    for atom, relation in planned.rule.body:
        if is_positive(atom) and not planned.relations[relation].ephemeral:
            key = set(range(planned.relations[relation].key))
            known = _known_columns(planned, atom, relation, bound)
            later = _known_columns(planned, atom, relation, bound | ranged(each))
            if known and not key <= known and key <= later:
                return True
    return False


def _known_columns(
    planned: PlannedRule, atom: ir.Atom, relation: int, bound: Names
) -> frozenset[int]:
    types = planned.column_types(atom, relation)
    return frozenset(
        column
        for column, arg in enumerate(atom.args)
        if usable(arg, bound)
        or sought(planned, arg, types[column], bound) is not None
        or solved(planned, arg, types[column], bound) is not None
    )


def _worth(
    planned: PlannedRule, atom: ir.Atom, relation: int, known: frozenset[int], bound: Names
) -> tuple[int, ...]:
    """Rank an atom: prefer a lookup by key, then a join, then many known columns, then few rows.

    A recursive relation tends to have more rows than the relations that it is derived from.
    """
    spec = planned.relations[relation]
    by_key = spec.key > 0 and known.issuperset(range(spec.key))
    joins = bool(known) and (spec.ephemeral or any(_varies(planned, atom.args[n]) for n in known))
    is_early = bool(known) and (by_key or joins or not _awaits_event(planned, bound))
    is_call = spec.ephemeral and not known
    is_below = relation not in planned.stratum
    return 2 * is_early, by_key, joins, is_call, len(known), spec.ephemeral, is_below


def _varies(planned: PlannedRule, arg: ir.Expr) -> bool:
    return not variables_of(arg) <= planned.constants


def _awaits_event(planned: PlannedRule, bound: Names) -> bool:
    """Return whether an event could run now, and would bind a variable."""
    return any(
        is_positive(literal)
        and planned.relations[relation].ephemeral
        and bindings(literal)[0].needs <= bound
        and not ranged(literal) <= bound
        for literal, relation in planned.rule.body
    )


def _may_bind(planned: PlannedRule, name: str, expr: ir.Expr) -> bool:
    """Return whether an assignment may run before the literals that range over its variable.

    It may if `==` on the variable's type means identical values, and the expression cannot fail.
    """
    if name not in planned.ranged:
        return True
    types = planned.rule.types
    type_ = types.get(name)
    if not isinstance(type_, ir.Plain) or not equals_exactly(type_):
        return False
    if isinstance(expr, ir.Var):
        return types.get(expr.name) == type_
    if isinstance(expr, ir.Const):
        return type(expr.value).__name__ == ("str" if type_.name == "Address" else type_.name)
    return False
