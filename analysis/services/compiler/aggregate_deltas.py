"""Splits the matches of an aggregate after a call into those that stay and those that are new.

An invariant on `balance(account, sum_(n)) <= entries(_, account, n)` needs the sum after the
call.  If the call inserts `rows`, the matches of that sum are:

    matches(call, id, account, n) <= notin(rows(call, id, _, _)) & wanted(call, account)
                                     & entries(id, account, n)
    matches(call, id, account, n) <= rows(call, id, account, n) & wanted(call, account)

The first rule has the stored matches whose keys the call leaves alone.  It begins with the negated
atoms that say so.  Each other rule begins at a written key, and no two rules share a match.  So the
engine can adjust a total that it keeps, and need not read the group: see
`plan/aggregate_inlining.py`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import ChangeScratches
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    WILD,
    negated_atom,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.service_structure import Written
from bloomish.ir.variable_binding import generated_variables
from bloomish.ir.walk import aggregate_kinds


def is_incremental_aggregate(views: ViewProperties, rule: ir.Rule) -> bool:
    """Return whether a rule has aggregates, and the engine can keep their results."""
    has_summaries = {kind.has_summary for kind in aggregate_kinds(rule)} == {True}
    return has_summaries and not views.recursive_component(rule.head)


def key_arguments(service: Written, literal: ir.Atom) -> tuple[ir.Expr, ...]:
    """Return the arguments of an atom in the key of its table."""
    return literal.args[: service.key_size(literal.collection)]


def has_plain_key(service: Written, rule: ir.Rule, literal: ir.Atom) -> bool:
    """Return whether each match of a rule has one key for an atom, which needs no computation."""
    stored = frozenset[str]().union(*map(generated_variables, rule.body))
    return not service.has_lattice_columns(literal.collection) and all(
        isinstance(arg, ir.Const) or (isinstance(arg, ir.Var) and arg.name in stored)
        for arg in key_arguments(service, literal)
    )


def written_key_atoms(
    service: Written, changes: ChangeScratches, literal: ir.Atom
) -> list[ir.Atom]:
    """Return atoms of which one holds if the call writes the row that `literal` looks at."""
    key = key_arguments(service, literal)
    found = [changes.masked(CALL, *key)] if changes.masked else []
    if changes.rows is not None:
        found.append(changes.rows(CALL, *key, *(WILD for _ in literal.args[len(key) :])))
    return found


def delta_match_bodies(
    service: Written,
    changes: Mapping[str, ChangeScratches],
    rule: ir.Rule,
    changed: Sequence[ir.Atom],
) -> Iterator[tuple[list[ir.Atom], ir.Rule, Sequence[ir.Atom]]]:
    """Yield ways to find the matches in which one of the `changed` atoms has a written key.

    The first atom with a written key decides which way finds a match.  So each way has atoms over
    the call's writes, the rest of the rule, and the `changed` atoms that may read stored rows.
    """
    untouched: list[ir.Atom] = []
    for number, literal in enumerate(changed):
        writes = changes[literal.collection]
        stored = changed[:number]
        rest = replace(rule, body=tuple(other for other in rule.body if other != literal))
        keys = written_key_atoms(service, writes, literal)
        coming = [writes.rows(CALL, *literal.args)] if writes.rows else []
        if literal.negated:
            for place, key in enumerate(keys):
                if key not in coming:
                    yield (
                        [key, *map(negated_atom, (*keys[:place], *coming)), *untouched],
                        rest,
                        stored,
                    )
        elif coming:
            yield [*coming, *untouched], rest, stored
        untouched += map(negated_atom, keys)
