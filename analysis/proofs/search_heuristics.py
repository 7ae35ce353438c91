"""Which proofs are worth trying, and for how long.

Nothing here is trusted: a mistake only loses proofs.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.logic.smt_formulas import FALSE
from bloomish.analysis.logic.solver import Search, SolverAnswer
from bloomish.analysis.proofs.kernel import SolverGoal
from bloomish.analysis.proofs.normal_form import (
    NormalForm,
    NormalRole,
    Place,
    same_tick_dependencies,
    slice_of,
)
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds, atoms_of, mentions, walk_expressions

RULES = 40
"""The maximum number of rules in one question."""
SETTLING = 3
"""The maximum number of empty ticks in which a node may settle."""
DEPTH = 7
"""An origin formula unfolds at most this many levels."""
UNFOLDED = 60
"""An origin formula unfolds at most this many collections."""
FACTS = 24
"""A formula lists at most this many facts."""
HOPS = 5
"""The maximum number of passing collections through which a message is followed."""
# Limits on the solver's steps for one search.  A million steps take about a second.  Most proofs
# need far fewer steps.
FEW = 30_000
SOME = 50_000
USUAL = 150_000
MOST = 1_500_000


@dataclass(slots=True)
class ProofBudget:
    """How many steps the searches for one program may still take without finding a proof."""

    left: int = 6_000_000
    letters: int = 2_000_000
    """The budget, in characters, for solver queries that exceed the length limit.  One such query
    may be up to four times as long as the limit."""

    def searches(self, goal: SolverGoal, steps: int) -> list[tuple[Search, int]]:
        """Return the searches to try for a goal, each with its limit of steps.

        The second, wide search gets few steps: when it helps at all, it is quick.
        """
        length = _expanded_script_length(goal.theory.script((*goal.theory.axioms, goal.failure)))
        most = max(steps, USUAL) if self.left > 0 else FEW
        if goal.failure != FALSE and length > most:  # z3's limit of steps does not cover parsing
            if length > min(4 * most, self.letters):
                return []
            self.letters -= length
        first: tuple[Search, int] = ("narrow", steps if self.left > 0 else FEW)
        return [first, ("wide", FEW)] if steps > SOME and length <= USUAL else [first]

    def spend(self, answer: SolverAnswer) -> None:
        if answer.result != "unsat":
            self.left -= answer.steps


def _expanded_script_length(script: str) -> int:
    """Return the length that a script has once its definitions are written out."""
    lengths: dict[str, int] = {}
    total = 0
    for line in script.splitlines():
        length = len(line) + sum(lengths.get(name, 0) for name in re.findall(r"\bd\d+", line))
        if line.startswith("(define-fun d"):
            lengths[line.split()[1]] = length
        elif line.startswith("(assert"):
            total += length
    return total


def has_log_or_cursor(role: NormalRole) -> bool:
    """Return whether a role has a log or a cursor."""
    if has_log_or_cursor not in role.known:
        role.known[has_log_or_cursor] = any(place.sequence for place in role.places.values())
    return bool(role.known[has_log_or_cursor])


def is_fed_by_cursor_or_queue(place: Place) -> bool:
    """Return whether a cursor or a queue feeds a place within a tick."""
    return any(
        source.needs and not source.promise
        for source in same_tick_dependencies([place, *place.reads()])
    )


def is_gossiped(table: Place) -> bool:
    """Return whether a table is gossiped: its rows are sent on a channel that also fills it."""
    channels = reachable_from(table.reads(), lambda place: place.reads() if place.passing else ())
    sends = (sent for place in channels for sent in place.senders if sent.role is table.role)
    return any(
        table
        in reachable_from(place.reads(), lambda reached: () if reached.table else reached.reads())
        for place in sends
    )


def is_overwritten(table: Place) -> bool:
    """Return whether rules overwrite a table, so that a proof of its key needs whole ticks."""
    return any(rule.op == "<+-" for rule in table.rules) and not is_large(table)


def key_step_limit(table: Place) -> int:
    """Return the steps for a key proof by whole ticks.  Behind a log, a tick has more rules."""
    return 2 * SOME if is_overwritten(table) and has_log_or_cursor(table.role) else SOME


def is_refreshed(table: Place) -> bool:
    """Return whether the rules of a table only overwrite it with rows of other state."""
    overwritten = all(rule.op == "<+-" for rule in table.rules)
    return overwritten and not any(
        place.passing or table in slice_of(place) for place in table.reads()
    )


def is_large(place: Place) -> bool:
    return sum(len(source.rules) for source in slice_of(place)) > RULES


def is_recursive_or_large(place: Place) -> bool:
    """Return whether the rules that feed a place are recursive, or too large for the solver."""
    return is_large(place) or any(
        not source.constant
        and source in reachable_from(source.reads("<="), lambda reached: reached.reads("<="))
        for source in slice_of(place)
    )


def grows_in_steps(place: Place) -> bool:
    """Return whether a place depends on a table that feeds itself over any number of ticks."""
    below = (source for source in slice_of(place)[1:] if source.table and not source.loses_rows)
    staged = ((source, rule) for source in below for rule in source.rules if rule.op == "<+")
    return any(source in source.role.places_read_positively(rule) for source, rule in staged)


def longest_staged_chain(place: Place, path: tuple[Place, ...] = ()) -> int:
    """Return the length of the longest acyclic chain of staged rules that leads to a place."""
    longest = 0
    if place not in path and len(path) < 2 * SETTLING:
        for rule in place.rules:
            below = (longest_staged_chain(read, (*path, place)) for read in place.role.read(rule))
            longest = max(longest, (rule.op != "<=") + max(below, default=0))
    return min(longest, SETTLING)


def count_staged_rules(place: Place) -> int:
    """Count the rules that read a table and write to it in the next tick."""
    return sum(rule.op in ("<+", "<+-") and place in place.role.read(rule) for rule in place.rules)


def has_running_extremum(place: Place) -> bool:
    """Return whether `place` depends on a running minimum or maximum.

    That is a `<+-` rule that overwrites a row with the best of the old row and the new ones.
    """
    return any(
        rule.op == "<+-"
        and any(kind.extreme for kind in aggregate_kinds(rule))
        and source in reachable_from(source.role.read(rule), Place.reads)
        for source in slice_of(place)
        for rule in source.rules
    )


def has_running_total(place: Place) -> bool:
    """Return whether `place` may depend on a running total.

    That is a `<+-` rule that adds the count or sum of new rows to a stored number, without testing
    that number.
    """
    rules = [rule for source in slice_of(place) for rule in source.rules]
    adding = (
        all(map(is_positive, rule.body))
        and any(isinstance(arg, ir.Binary) and arg.op in ("+", "-") for arg in rule.args)
        for rule in rules
        if rule.op == "<+-"
    )
    new = any(atom.negated for rule in rules for atom in atoms_of(rule))
    totals = (kind.counts or kind.is_sum for rule in rules for kind in aggregate_kinds(rule))
    return new and any(adding) and any(totals)


def monotonicity_step_limit(place: Place) -> int:
    return MOST if _has_manifest(place) else USUAL if place.collection.final else SOME


def _has_manifest(place: Place) -> bool:
    """Return whether a sender counts its rows, so that a receiver knows when all have come."""
    return place.guard is None and any(
        sent.is_sent and any(kind.counts for kind in aggregate_kinds(rule))
        for sent in reachable_from([place], lambda source: source.reads() + source.senders)
        for rule in sent.rules
    )


def threshold_tables(place: Place) -> Iterator[Place]:
    """Yield the tables that record a test on an aggregate, such as "all votes are in".

    A table counts only if a rule of `place` reads it and also has a `notin`.
    """
    negating = (rule for rule in place.rules if any(atom.negated for atom in atoms_of(rule)))
    for negating_rule in negating:
        for table in place.role.places_read_positively(negating_rule):
            if not table.table:
                continue
            if all(rule.op == "<=" for rule in table.rules) and table is not place:
                views = (view for view in table.reads() if view.is_view and not view.constant)
                if any(mentions(rule, ir.Aggregate) for view in views for rule in view.rules):
                    yield table


def shows_a_total(place: Place) -> bool:
    """Return whether a plain column has a count or sum, and no seal or assumption completes it."""
    promised = place.role.seals or place.role.written.assumptions
    return not promised and any(_is_total(place, i) for i in place.plain)


def _is_total(place: Place, column: int, depth: int = 3) -> bool:
    """Return whether a rule puts a total into a column, or copies a total without testing it."""
    if not depth:
        return False
    for rule in place.rules:
        arg = rule.args[column]
        if isinstance(arg, ir.Aggregate) and (arg.kind.counts or arg.kind.adds):
            if not all(read.constant for read in place.role.read(rule)):
                return True
        elif isinstance(arg, ir.Var) and [*walk_expressions(rule)].count(arg) == 2:
            for atom, read in zip(atoms_of(rule), place.role.read(rule), strict=True):
                if arg in atom.args and read.is_view and _tests_nothing(rule):
                    if _is_total(read, atom.args.index(arg), depth - 1):
                        return True
    return False


def _tests_nothing(rule: ir.Rule) -> bool:
    """Return whether a rule has one atom, and compares none of its columns with a number."""
    atoms = atoms_of(rule)
    numbers = (arg for arg in atoms[0].args if isinstance(arg, ir.Const) and type(arg.value) is int)
    return len(atoms) == 1 and not any(numbers) and not any(_comparison_operands(rule, "=="))


class CountBounds(NamedTuple):
    """The bounds on a count that are worth an axiom.  Each axiom makes other proofs harder."""

    ranges: bool
    """Whether a column of the group may bound the counted ints."""
    goals: list[int]
    """Numbers with which rules compare the count, and which may bound the counted ints."""
    lists: list[tuple[ir.Type, list[object]]]
    """Constants among which the counted values may be, and their type."""


def candidate_count_bounds(normal: NormalForm, rule: ir.Rule, column: int) -> CountBounds:
    """Return the candidates for an upper bound on the count in `column` of a rule's head."""
    places = [place for role in normal.roles.values() for place in role.places.values()]
    rules = [maker for place in places for maker in place.producing_rules]
    readers = [
        (other, atom.args[column])
        for other in rules
        for atom in atoms_of(other)
        if _is_atom_of_head(atom, rule)
    ]
    compared = [arg for _, arg in readers]
    for reader, arg in readers:
        for test in _comparison_operands(reader, "==", "!="):
            compared += [b for a, b in (test, test[::-1]) if a == arg]
    goals = sorted(
        {expr.value for expr in compared if isinstance(expr, ir.Const) and type(expr.value) is int}
    )
    lists = [
        (place.collection.columns[i].type, values)
        for place in places
        if place.constant
        for i in place.plain
        if len(values := [*dict.fromkeys(row[i] for row in place.facts)]) in goals
    ]
    ordered = (
        test for other in rules for test in _comparison_operands(other, "<", "<=", ">", ">=")
    )
    ranges = any(isinstance(a, ir.Var) and isinstance(b, ir.Var) for a, b in ordered)
    return CountBounds(ranges, goals, lists)


def _is_atom_of_head(atom: ir.Atom, rule: ir.Rule) -> bool:
    return atom.collection == rule.head and len(atom.args) == len(rule.args)


def _comparison_operands(rule: ir.Rule, *ops: str) -> Iterator[tuple[ir.Expr, ir.Expr]]:
    found = walk_expressions(rule) if mentions(rule, ir.Binary) else ()
    return ((arg.left, arg.right) for arg in found if isinstance(arg, ir.Binary) and arg.op in ops)
