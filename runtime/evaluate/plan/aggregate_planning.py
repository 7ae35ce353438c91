"""How rules with aggregates are planned: the columns of their groups and results."""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.service_structure import SUMS
from bloomish.ir.walk import group_by_columns
from bloomish.runtime.evaluate.plan.plan_types import (
    DISTINCT,
    AggregateColumn,
    AggregatePlan,
    Grouping,
    RelationRule,
)
from bloomish.runtime.evaluate.plan.top_k import group_values, rank_column


def add_missing_group_columns(rule: RelationRule) -> RelationRule:
    """Add the values of `per` that the head of a maintained ranking lacks, as further columns.

    Without them, all rows would be one group, and each change would rank all of them anew.
    """
    place = rank_column(rule.args)
    if place is None or rule.each_tick or rule.source is None:
        return rule
    index = rule.args[place]
    assert isinstance(index, ir.Aggregate)
    args = (
        *rule.args,
        *(expr for expr in dict.fromkeys(group_values(index)) if expr not in rule.args),
    )
    return replace(rule, args=args, source=replace(rule.source, args=args))


def plan_grouping(rule: RelationRule) -> Grouping:
    """Return how the rows of a rule with aggregates are grouped."""
    group = group_by_columns(rule.args)
    results = [place for place, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)]
    others = [place for place in range(len(rule.args)) if place not in (*group, *results)]
    ranks = any(arg.kind.ranks for arg in rule.args if isinstance(arg, ir.Aggregate))
    return Grouping((*group, *others, *results), len(group), ranks, _is_incremental(rule))


def aggregate_plan(rule: RelationRule, grouping: Grouping, number: int) -> AggregatePlan:
    """Return how the engine groups the matches of a rule.  `number` is its place in the program."""
    assert rule.source is not None
    args = rule.args
    plain = [place for place, arg in enumerate(args) if not isinstance(arg, ir.Aggregate)]
    columns = []
    for count, arg in enumerate(args[len(plain) :]):
        assert isinstance(arg, ir.Aggregate)
        value = len(plain) + 2 * count  # each aggregate has two places in a match: value and `by`
        distinct = arg.kind.counts and arg.value is not None
        columns.append(
            AggregateColumn(
                name=arg.name + DISTINCT if distinct else arg.name,
                value=value,
                by=value + 1,
                others=[value + 1] if arg.kind.ranks and arg.by is not None else [],
            )
        )
    # The priority of `choose()` hashes the group's values in the order of the head.
    in_head_order: list[int] = []
    for arg in rule.source.args:
        if not isinstance(arg, ir.Aggregate):
            in_head_order.append(
                next(at for at in plain if args[at] == arg and at not in in_head_order)
            )
    never_fails = rule.source.head.startswith(SUMS)
    return AggregatePlan(
        grouping.group, in_head_order, columns, number, grouping.running, grouping.cut, never_fails
    )


def _is_incremental(rule: RelationRule) -> bool:
    """Return whether the results can be updated from changes alone.

    That holds for `sum` and `count()`.  It holds for `min` and `max` until the extreme value is
    deleted, which the engine notices.  The engine also recomputes a group when the rows of a
    negated atom change.
    """
    if rule.each_tick:
        return False
    return all(
        arg.kind.is_running and not (arg.kind.counts and arg.value is not None)
        for arg in rule.args
        if isinstance(arg, ir.Aggregate)
    )
