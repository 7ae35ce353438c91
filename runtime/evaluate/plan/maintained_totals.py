"""Lets an aggregate over an event read totals that are kept up to date.

In `answer(call, sum_(n)) <= ask(call, user) & entries(_, user, n)`, each call adds up a history.
Two more rules give the same rows with one lookup:

    totals(user, sum_(n), count()) <= entries(_, user, n)
    answer(call, total) <= ask(call, user) & totals(user, total, matches)

The engine uses them only once calls have read many rows, and only while each group of the result
comes from one row of the totals: see `maintenance/maintained_totals.rs`.  Otherwise it runs the
rule itself.

The totals may cover further atoms that each row finds by their keys, such as the price of an item.
So they never have more matches than one table has rows.

The first ranks of an `index` are kept in the same way, if the ranking has a cut: see `top_k.py`.

A call reads more than one row in these cases:

- If the table is small, or the total needs a user's function, it reads the rows of the group, until
  calls have read enough rows for totals to pay.
- If rows tie with a `min_` or a `max_`, it reads all of these rows.
- If a sum or a count has a range or an `either` with values of the call, it reads the rows that it
  aggregates.
- If a rule with a bounded `argmin` or `argmax` has arithmetic or a function, it reads all rows
  within the bound.
- If the computing scratch has several rules, reads a scratch, or has several matches for a row, it
  reads the rows of the group.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.variable_binding import (
    Names,
    as_assignment,
    generated_variables,
    is_positive,
    possible_assignments,
)
from bloomish.ir.walk import LEAVES, mentions, variables_of
from bloomish.runtime.evaluate.plan.aggregate_planning import plan_grouping
from bloomish.runtime.evaluate.plan.expression_encoding import MOMENTARY, has_exact_equality
from bloomish.runtime.evaluate.plan.plan_types import NO_RELATION, RelationPlan, RelationRule
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.top_k import group_values

TOTALS_OF = "totals of "
"""The prefix of the name of the rule, and of the view, that keep the totals."""

Body = tuple[tuple[ir.Literal, int], ...]


class _BodySplit(NamedTuple):
    """The literals that the totals cover, the other ones, and the variables that both need."""

    maintained: Body
    rest: Body
    shared: tuple[ir.Var, ...]
    own: Names
    """The variables that the kept literals bind."""
    computed: tuple[ir.Expr, ...]
    """The groups of the head that the kept literals compute, such as `at // 60`."""


def totals_rules(
    rule: RelationRule, relations: list[RelationPlan], callbacks: CallbackTable
) -> tuple[RelationRule, RelationRule] | None:
    """Return the rule that keeps the totals of a rule, and the one that reads them; or None.

    The second rule derives each row together with the row of the totals that it comes from.  Add
    the view of the totals to `relations`.
    """
    source = rule.source
    if rule.grouping is None or not rule.each_tick or source is None or mentions(source, ir.Random):
        return None
    plain = tuple(arg for arg in rule.args if not isinstance(arg, ir.Aggregate))
    aggregates = tuple(arg for arg in rule.args if isinstance(arg, ir.Aggregate))
    cut = rule.grouping.cut
    if any(
        not aggregate.kind.has_summary and not cut or mentions(aggregate, *MOMENTARY)
        for aggregate in aggregates
    ):
        return None
    if any(isinstance(literal, ir.Atom) and literal.order for literal, _ in rule.body):
        return None  # an ordered index serves this rule
    if (split := _best_split(rule, relations, callbacks)) is None:
        return None
    if cut:
        return _top_k_rules(rule, split, relations, callbacks)
    name = TOTALS_OF + rule.name
    view = len(relations)
    args: tuple[ir.HeadArg, ...] = (
        *split.shared,
        *split.computed,
        *aggregates,
        ir.Aggregate("count"),
    )
    keeping = RelationRule(
        name,
        view,
        args,
        split.maintained,
        rule.types,
        False,
        source=replace(source, args=args),
        raw=True,
    )
    grouping = plan_grouping(keeping)
    arity = len(args) + grouping.running
    relations.append(RelationPlan(name, arity, grouping.group, "view", [("any",)] * arity))
    callbacks.untyped.add(view)
    results = tuple(ir.Var(f"$total {number}") for number in range(arity - grouping.group))
    groups = {expr: ir.Var(f"$group {number}") for number, expr in enumerate(split.computed)}
    atom = ir.Atom(name, (*split.shared, *groups.values(), *results))
    row = (*(groups.get(expr, expr) for expr in plain), *results[: len(aggregates)], *atom.args)
    reading = replace(rule, args=row, body=(*split.rest, (atom, view)), grouping=None)
    return replace(keeping, grouping=grouping), reading


def _top_k_rules(
    rule: RelationRule, split: _BodySplit, relations: list[RelationPlan], callbacks: CallbackTable
) -> tuple[RelationRule, RelationRule] | None:
    """Return the two rules for a ranking, if each of its groups is one group of stored rows."""
    *plain, index = rule.args
    assert isinstance(index, ir.Aggregate) and rule.source and rule.grouping
    per = group_values(index)
    if not all(isinstance(arg, LEAVES) for arg in (*plain, *per)) or {*split.shared} - {*per}:
        return None
    others = (arg for arg in plain if isinstance(arg, ir.Var) and arg.name in split.own)
    columns = tuple(dict.fromkeys((*split.shared, *others)))
    by = split.shared[0] if len(split.shared) == 1 else ir.TupleExpr(split.shared)
    args: tuple[ir.HeadArg, ...] = (*columns, replace(index, by=by))
    name = TOTALS_OF + rule.name
    view = len(relations)
    arity = len(args)
    keeping = RelationRule(
        name,
        view,
        args,
        split.maintained,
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
    reading = replace(rule, args=(*plain, rank, *columns, rank), body=body, grouping=None)
    return replace(
        keeping, grouping=plan_grouping(keeping)._replace(cut=rule.grouping.cut)
    ), reading


def _best_split(
    rule: RelationRule, relations: Sequence[RelationPlan], callbacks: CallbackTable
) -> _BodySplit | None:
    """Return the split whose totals cover the most literals.

    The first attempt leaves out what each group reads only once.  The second one covers only one
    atom and its tests, and the last one all that it can.
    """
    events = (
        literal for literal, read in rule.body if is_positive(literal) and relations[read].ephemeral
    )
    named = (arg.name for arg in rule.args if isinstance(arg, ir.Var))
    given = frozenset(named).union(*map(generated_variables, events))
    every = frozenset[str]().union(*(variables_of(literal) for literal, _ in rule.body))
    tables = [
        place
        for place, (literal, read) in reversed([*enumerate(rule.body)])
        if is_positive(literal) and not relations[read].ephemeral
    ]
    for outside in (given, every, None):
        covers = (_covered_literals(rule, place, outside, relations, callbacks) for place in tables)
        if splits := [*filter(None, (_split_body(rule, *cover, relations) for cover in covers))]:
            return max(splits, key=lambda candidate: len(candidate.maintained))
    return None


def _covered_literals(
    rule: RelationRule,
    first: int,
    outside: Names | None,
    relations: Sequence[RelationPlan],
    callbacks: CallbackTable,
) -> tuple[list[int], Names]:
    """Return the places of an atom and of literals that match at most once for each of its rows.

    Also return the variables that they bind.  A lookup or an assignment is left out if it needs
    only variables from `outside`.
    """

    def is_inside(needed: Names) -> bool:
        return needed <= own and (outside is None or not needed <= outside)

    def bound_variables(place: int) -> Names | None:
        """Return the variables that a literal binds, or None if it is not covered."""
        literal, read = rule.body[place]
        if isinstance(literal, ir.Each) or (read != NO_RELATION and relations[read].ephemeral):
            return None
        if is_positive(literal):
            key = literal.args[: relations[read].key]
            is_found = ir.Wild() not in key and is_inside(variables_of(ir.TupleExpr(key)))
            is_ready = variables_of(literal) <= own | generated_variables(literal)
            return generated_variables(literal) if is_found and is_ready else None
        if (pair := as_assignment(literal, own)) and is_inside(variables_of(pair[1])):
            return frozenset(pair[:1]) if _assigns_identical_value(rule, *pair, callbacks) else None
        return frozenset() if frozenset() < variables_of(literal) <= own else None

    places = [first]
    own = generated_variables(rule.body[first][0])
    while True:
        waiting = (place for place in range(len(rule.body)) if place not in places)
        found = next(
            ((index, new) for index in waiting if (new := bound_variables(index)) is not None), None
        )
        if found is None:
            return places, own
        places.append(found[0])
        own |= found[1]


def _assigns_identical_value(
    rule: RelationRule, name: str, value: ir.Expr, callbacks: CallbackTable
) -> bool:
    """Return whether a variable is identical with a value in each match, and not just equal."""
    tests = (literal.test for literal, _ in rule.body if isinstance(literal, ir.Condition))
    sources = sum(other == name for test in tests for other, _ in possible_assignments(test))
    if sources == 1 and all(name not in generated_variables(literal) for literal, _ in rule.body):
        return True
    type_ = callbacks.expressions.expression_type(value, rule.types)
    return has_exact_equality(type_) and rule.types.get(name) == type_


def _split_body(
    rule: RelationRule, places: Sequence[int], own: Names, relations: Sequence[RelationPlan]
) -> _BodySplit | None:
    """Split a body, if totals over the literals at `places` would spare reading rows."""
    retained_literals = tuple(rule.body[place] for place in places)
    rest = tuple(body_entry for place, body_entry in enumerate(rule.body) if place not in places)
    joined = frozenset[str]().union(*(generated_variables(literal) for literal, _ in rest))
    plain = [arg for arg in rule.args if not isinstance(arg, ir.Aggregate)]
    computed = [
        arg
        for arg in dict.fromkeys(plain)
        if not isinstance(arg, ir.Var) and not mentions(arg, *MOMENTARY)
        if variables_of(arg) <= own and variables_of(arg) - joined
    ]
    grouped = {name for arg in plain if arg not in computed for name in variables_of(arg)}
    summed = {name for arg in rule.args if arg not in plain for name in variables_of(arg)}
    if isinstance(index := rule.args[-1], ir.Aggregate) and index.kind.ranks and index.value:
        grouped = {name for arg in group_values(index) for name in variables_of(arg)}
        summed = {*variables_of(index.value)}
    tested = frozenset[str]().union(*(variables_of(literal) for literal, _ in rest))
    shared = own & (joined | grouped)
    atom, relation = retained_literals[0]
    assert isinstance(atom, ir.Atom)
    key = atom.args[: relations[relation].key]
    if (
        not summed <= own
        or not variables_of(atom) <= generated_variables(atom)
        or not tested & own <= shared
        or all(arg != ir.Wild() and variables_of(arg) <= shared for arg in key)
        or any(mentions(literal, *MOMENTARY) for literal, _ in retained_literals)
    ):
        return None
    return _BodySplit(
        retained_literals, rest, tuple(map(ir.Var, sorted(shared))), own, tuple(computed)
    )
