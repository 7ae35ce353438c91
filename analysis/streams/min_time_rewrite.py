"""Rewrites a rule whose time is a `min_`, so that it can wait for that time.

    first(user, min_(time)) <= clicks(user, time)

No later row can change such a minimum.  But an aggregate is no window, so the rule becomes:

    first_1_all(user, time) <= clicks(user, time)
    first_1_later(user, time) <= first_1_all(user, time) & first_1_all(user, other) & (other < time)
    first(user, time) <= first_1_all(user, time) & notin(first_1_later(user, time))

The same holds for `argmin(page, by=time)`.  That aggregate then sees only the earliest rows.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.stream_graph import StreamGraph
from bloomish.analysis.streams.wait_insertion import (
    column_variables,
    has_lattice_column,
    make_atom,
    make_comparison,
)
from bloomish.analysis.streams.window_analysis import WindowAnalysis
from bloomish.ir.inserted_waits import flatten_name
from bloomish.notation.cluster import CompiledCluster

ORIGIN = "coordination: earliest time"


def with_earliest_rows(deployed: CompiledCluster, survey: WindowAnalysis) -> CompiledCluster | None:
    """Rewrite each minimum over a time that keeps a rule from waiting.  Return None if none."""
    flow = survey.flow
    hindered = {flow.head_collection(rule_node) for rule_node, _ in survey.rules_unable_to_wait()}
    splice = GuardedWaitInserter(deployed, flow)
    before = flow.upstream_collections(hindered) & survey.stream
    for rule_node in flow.rules:
        if flow.head_collection(rule_node) not in before:
            continue
        if (time := _deciding_minimum(flow, rule_node)) is not None and _lacks_a_window(
            survey, rule_node, time
        ):
            _rewrite_minimum(splice, rule_node, time)
    return None if splice.deployed is deployed else splice.deployed


def _deciding_minimum(flow: StreamGraph, rule_node: RuleNode) -> ir.Expr | None:
    """Return the value whose minimum over stored rows decides all aggregates of a rule."""
    found = {
        (arg.by or arg.value) if arg.kind.extreme == "min" else None
        for arg in rule_node.rule.args
        if isinstance(arg, ir.Aggregate)
    }
    is_plain = not flow.reads_event(rule_node) and not has_lattice_column(
        flow.declared[flow.head_collection(rule_node)].columns
    )
    return found.pop() if is_plain and len(found) == 1 else None


def _lacks_a_window(survey: WindowAnalysis, rule_node: RuleNode, time: ir.Expr) -> bool:
    """Return whether the minimum of a rule follows the time, and its groups do not."""
    groups = (arg for arg in rule_node.rule.args if not isinstance(arg, ir.Aggregate))
    return survey.is_bounded_by_time(rule_node, time) and not any(
        survey.is_bounded_by_time(rule_node, expr) for expr in groups
    )


def _rewrite_minimum(splice: GuardedWaitInserter, rule_node: RuleNode, time: ir.Expr) -> None:
    role = rule_node.role
    rule = rule_node.rule
    head = splice.flow.declared[splice.flow.head_collection(rule_node)]
    every, later, picked = (
        f"{flatten_name(rule.name)}_{suffix}" for suffix in ("all", "later", "picked")
    )
    if any(splice.has_collection(role, name) for name in (every, later, picked)):
        return
    span = replace(rule.span, text="")
    own = ir.Var("own")
    other = ir.Var("other")
    args = dict(zip(column_variables(head), rule.args, strict=True))
    groups = {variable: arg for variable, arg in args.items() if not isinstance(arg, ir.Aggregate)}
    chosen = {
        variable: arg
        for variable, arg in args.items()
        if isinstance(arg, ir.Aggregate) and arg.kind.needs_by
    }
    row = [variable if variable in groups or variable in chosen else own for variable in args]
    types = {variable: column.type for variable, column in zip(args, head.columns, strict=True)}
    types[own] = splice.flow.expression_type(rule_node, time)

    def view(
        name: str, columns: Sequence[ir.Var], values: Iterable[ir.HeadArg], *body: ir.Literal
    ) -> ir.Rule:
        splice.scratch(
            role, name, *(ir.Column(variable.name, types[variable]) for variable in columns)
        )
        return ir.Rule(f"{name}_1", name, tuple(values), "<=", body, ORIGIN, span)

    keys = [*groups, own]
    first = make_atom(every, *groups, own)
    rules = [
        view(every, keys, [*groups.values(), time], *rule.body),
        view(
            later,
            keys,
            keys,
            first,
            make_atom(every, *groups, other),
            make_comparison(other, "<", own),
        ),
    ]
    if chosen:
        values = [*groups.values(), time, *chosen.values()]
        rules.append(view(picked, [*keys, *chosen], values, *rule.body))
        first = make_atom(picked, *keys, *chosen)
    body = first, make_atom(later, *keys, negated=True)
    rules.append(replace(rule, args=tuple(row), body=body, span=span))
    splice.deployed = replace_rules(splice.deployed, role, {rule.name: rules})
