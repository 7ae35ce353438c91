"""Lets an aggregate over an event read totals that are kept up to date.

In `answer(call, sum_(n)) <= ask(call, user) & entries(_, user, n)`, each call adds up a history.
Two more rules give the same rows with one lookup:

    totals(user, sum_(n), count()) <= entries(_, user, n)
    answer(call, total, matches) <= ask(call, user) & totals(user, total, matches)

The engine uses them only once calls have read many rows, and only while each group of the result
comes from one row of the totals: see `maintenance/totals.rs`.  Otherwise it runs the rule itself.

The first ranks of an `index` are kept in the same way, if the ranking has a cut: see `cuts.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.binding import is_positive, ranged
from bloomish.ir.walk import LEAVES, mentions, variables_of
from bloomish.runtime.evaluate.plan.aggregates import grouping_of
from bloomish.runtime.evaluate.plan.callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.cuts import MOMENTARY, per_of
from bloomish.runtime.evaluate.plan.data import NO_RELATION, RelationPlan, RelationRule

TOTALS_OF = "totals of "
"""The prefix of the name of the rule, and of the view, that keep the totals."""
_SMALL = ("count", "sum", "avg", "min", "max", "argmin", "argmax")
"""The aggregates whose result is one value, and depends on nothing but the matches."""

Body = tuple[tuple[ir.Literal, int], ...]


class _Split(NamedTuple):
    """The literals that the totals cover, the other ones, and the variables that both need."""

    kept: Body
    rest: Body
    shared: tuple[ir.Var, ...]


def totals_rules(
    rule: RelationRule, relations: list[RelationPlan], callbacks: CallbackTable
) -> tuple[RelationRule, RelationRule] | None:
    """Return the rule that keeps the totals of a rule, and the one that reads them; or None.

    Add the view of the totals to `relations`.
    """
    source = rule.source
    if rule.grouping is None or not rule.each_tick or source is None or mentions(source, ir.Random):
        return None
    plain = tuple(arg for arg in rule.args if not isinstance(arg, ir.Aggregate))
    aggregates = tuple(arg for arg in rule.args if isinstance(arg, ir.Aggregate))
    cut = rule.grouping.cut
    if any(one.name not in _SMALL and not cut or mentions(one, *MOMENTARY) for one in aggregates):
        return None
    if any(isinstance(literal, ir.Atom) and literal.order for literal, _ in rule.body):
        return None  # an ordered index serves this rule
    splits = (_split(rule, place, relations) for place in reversed(range(len(rule.body))))
    if (split := next(filter(None, splits), None)) is None:
        return None
    if cut:
        return _first_ranks(rule, split, relations, callbacks)
    name, view = TOTALS_OF + rule.name, len(relations)
    args: tuple[ir.HeadArg, ...] = (*split.shared, *aggregates, ir.Aggregate("count"))
    keeping = RelationRule(
        name, view, args, split.kept, rule.types, False, source=replace(source, args=args), raw=True
    )
    grouping = grouping_of(keeping)
    arity = len(args) + grouping.running
    relations.append(RelationPlan(name, arity, len(split.shared), "view", [("any",)] * arity))
    callbacks.untyped.add(view)
    results = tuple(ir.Var(f"$total {n}") for n in range(len(aggregates) + 1))
    atom = ir.Atom(name, (*split.shared, *results, *[ir.Wild()] * grouping.running))
    reading = replace(
        rule, args=(*plain, *results), body=(*split.rest, (atom, view)), grouping=None
    )
    return replace(keeping, grouping=grouping), reading


def _first_ranks(
    rule: RelationRule, split: _Split, relations: list[RelationPlan], callbacks: CallbackTable
) -> tuple[RelationRule, RelationRule] | None:
    """Return the two rules for a ranking, if each of its groups is one group of stored rows."""
    *plain, index = rule.args
    assert isinstance(index, ir.Aggregate) and rule.source and rule.grouping
    per = per_of(index)
    if not all(isinstance(one, LEAVES) for one in (*plain, *per)) or {*split.shared} - {*per}:
        return None
    own = ranged(split.kept[0][0])
    others = (one for one in plain if isinstance(one, ir.Var) and one.name in own)
    columns = tuple(dict.fromkeys((*split.shared, *others)))
    by = split.shared[0] if len(split.shared) == 1 else ir.TupleExpr(split.shared)
    args: tuple[ir.HeadArg, ...] = (*columns, replace(index, by=by))
    name, view, arity = TOTALS_OF + rule.name, len(relations), len(args)
    keeping = RelationRule(
        name,
        view,
        args,
        split.kept,
        rule.types,
        False,
        source=replace(rule.source, args=args),
        raw=True,
    )
    group = [list(range(len(split.shared)))]
    relations.append(RelationPlan(name, arity, arity, "view", [("any",)] * arity, indexes=group))
    callbacks.untyped.add(view)
    rank = ir.Var("$rank")
    body = (*split.rest, (ir.Atom(name, (*columns, rank)), view))
    # The last column would count matches for the budget of a call.  Such a call has no cut.
    reading = replace(rule, args=(*plain, rank, ir.Const(0)), body=body, grouping=None)
    return replace(keeping, grouping=grouping_of(keeping)._replace(cut=rule.grouping.cut)), reading


def _split(rule: RelationRule, place: int, relations: Sequence[RelationPlan]) -> _Split | None:
    """Split a body, if totals over the atom at `place` would spare reading its rows."""
    atom, relation = rule.body[place]
    if not is_positive(atom) or relations[relation].ephemeral:
        return None
    own = ranged(atom)

    def is_filter(literal: ir.Literal, read: int) -> bool:
        is_stored = read == NO_RELATION or not relations[read].ephemeral
        only_tests = not is_positive(literal) and not isinstance(literal, ir.Each)
        names = variables_of(literal)
        return is_stored and only_tests and bool(names) and names <= own

    kept, rest = [rule.body[place]], list[tuple[ir.Literal, int]]()
    for literal, read in (*rule.body[:place], *rule.body[place + 1 :]):
        (kept if is_filter(literal, read) else rest).append((literal, read))
    joined = frozenset[str]().union(*(ranged(literal) for literal, _ in rest))
    grouped = {name for arg in rule.args if _is_plain(arg) for name in variables_of(arg)}
    summed = {name for arg in rule.args if not _is_plain(arg) for name in variables_of(arg)}
    if isinstance(index := rule.args[-1], ir.Aggregate) and index.name == "index" and index.value:
        grouped = {name for arg in per_of(index) for name in variables_of(arg)}
        summed = {*variables_of(index.value)}
    tested = frozenset[str]().union(*(variables_of(literal) for literal, _ in rest))
    shared = own & (joined | grouped)
    key = atom.args[: relations[relation].key]
    if (
        not summed <= own
        or not variables_of(atom) <= own
        or not tested & own <= shared
        or all(arg != ir.Wild() and variables_of(arg) <= shared for arg in key)
        or any(mentions(literal, *MOMENTARY) for literal, _ in kept)
    ):
        return None
    return _Split(tuple(kept), tuple(rest), tuple(map(ir.Var, sorted(shared))))


def _is_plain(arg: ir.HeadArg) -> bool:
    return not isinstance(arg, ir.Aggregate)
