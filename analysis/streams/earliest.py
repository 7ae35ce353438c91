"""Rewrites a rule whose time is a `min_`, so that it can wait for that time.

    first(user, min_(time)) <= clicks(user, time)

No later row can change such a minimum.  But an aggregate is no window, so the rule becomes:

    first_1_all(user, time) <= clicks(user, time)
    first_1_later(user, time) <= first_1_all(user, time) & first_1_all(user, other) & (other < time)
    first(user, time) <= first_1_all(user, time) & notin(first_1_later(user, time))

The same holds for `argmin(page, by=time)`.  That aggregate then sees only the earliest rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.splice import replace_rules
from bloomish.analysis.streams.flow import Flow
from bloomish.analysis.streams.guards import Guarded
from bloomish.analysis.streams.splice import atom, cells, merges, test
from bloomish.analysis.streams.survey import Survey
from bloomish.analysis.wiring import Unit
from bloomish.ir.waits import flat
from bloomish.notation.cluster import CompiledCluster

ORIGIN = "coordination: earliest time"


def with_earliest_rows(deployed: CompiledCluster, survey: Survey) -> CompiledCluster | None:
    """Rewrite each minimum over a time that keeps a rule from waiting.  Return None if none."""
    flow = survey.flow
    hindered = {flow.head(one) for one, _ in survey.hindrances()}
    splice = Guarded(deployed, flow)
    before = flow.upstream(hindered) & survey.stream
    for one in flow.rules:
        if flow.head(one) not in before:
            continue
        if (time := _minimum(flow, one)) is not None and _lacks_a_window(survey, one, time):
            _rewrite(splice, one, time)
    return None if splice.deployed is deployed else splice.deployed


def _minimum(flow: Flow, one: Unit) -> ir.Expr | None:
    """Return the value whose minimum over stored rows decides all aggregates of a rule."""
    found = {
        {"min": arg.value, "argmin": arg.by}.get(arg.name)
        for arg in one.rule.args
        if isinstance(arg, ir.Aggregate)
    }
    is_plain = not flow.is_prompted(one) and not merges(flow.declared[flow.head(one)].columns)
    return found.pop() if is_plain and len(found) == 1 else None


def _lacks_a_window(survey: Survey, one: Unit, time: ir.Expr) -> bool:
    """Return whether the minimum of a rule follows the time, and its groups do not."""
    groups = (arg for arg in one.rule.args if not isinstance(arg, ir.Aggregate))
    return survey.follows_time(one, time) and not any(survey.follows_time(one, x) for x in groups)


def _rewrite(splice: Guarded, one: Unit, time: ir.Expr) -> None:
    role = one.role
    rule = one.rule
    head = splice.flow.declared[splice.flow.head(one)]
    every, later, picked = (f"{flat(rule.name)}_{x}" for x in ("all", "later", "picked"))
    if any(splice.has(role, name) for name in (every, later, picked)):
        return
    span = replace(rule.span, text="")
    own = ir.Var("own")
    other = ir.Var("other")
    args = dict(zip(cells(head), rule.args, strict=True))
    groups = {x: arg for x, arg in args.items() if not isinstance(arg, ir.Aggregate)}
    chosen = {x: a for x, a in args.items() if isinstance(a, ir.Aggregate) and a.name == "argmin"}
    row = [x if x in groups or x in chosen else own for x in args]
    types = {x: column.type for x, column in zip(args, head.columns, strict=True)}
    types[own] = splice.flow.type_of(one, time)

    def view(
        name: str, columns: Sequence[ir.Var], values: Iterable[ir.HeadArg], *body: ir.Literal
    ) -> ir.Rule:
        splice.scratch(role, name, *(ir.Column(x.name, types[x]) for x in columns))
        return ir.Rule(f"{name}_1", name, tuple(values), "<=", body, ORIGIN, span)

    keys = [*groups, own]
    first = atom(every, *groups, own)
    rules = [
        view(every, keys, [*groups.values(), time], *rule.body),
        view(later, keys, keys, first, atom(every, *groups, other), test(other, "<", own)),
    ]
    if chosen:
        values = [*groups.values(), time, *chosen.values()]
        rules.append(view(picked, [*keys, *chosen], values, *rule.body))
        first = atom(picked, *keys, *chosen)
    body = first, atom(later, *keys, negated=True)
    rules.append(replace(rule, args=tuple(row), body=body, span=span))
    splice.deployed = replace_rules(splice.deployed, role, {rule.name: rules})
