"""Rewrites a rule whose time is a `min_`, so that it can wait for that time.

    first(user, min_(time)) <= clicks(user, time)

No later row can change such a minimum.  But an aggregate is no window, so the rule becomes:

    first_1_all(user, time) <= clicks(user, time)
    first_1_later(user, time) <= first_1_all(user, time) & first_1_all(user, other) & (other < time)
    first(user, time) <= first_1_all(user, time) & notin(first_1_later(user, time))
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.splice import replace_rules
from bloomish.analysis.streams.flow import Flow
from bloomish.analysis.streams.guards import Guarded
from bloomish.analysis.streams.splice import atom, cells, merges, test, unkeyed
from bloomish.analysis.streams.survey import Survey
from bloomish.analysis.wiring import Unit
from bloomish.ir.waits import flat
from bloomish.notation.cluster import CompiledCluster

ORIGIN = "coordination: earliest time"


def with_earliest_rows(deployed: CompiledCluster, survey: Survey) -> CompiledCluster | None:
    """Rewrite each minimum over a time that keeps a rule from waiting.  Return None if none."""
    flow = survey.flow
    hindered = {flow.head(one) for one, _ in survey.hindrances()}
    splice, before = Guarded(deployed, flow), flow.upstream(hindered) & survey.stream
    for one in (one for one in flow.rules if flow.head(one) in before):
        if (place := _minimum(flow, one)) is not None and not _has_window(survey, one, place):
            _rewrite(splice, one, place)
    return None if splice.deployed is deployed else splice.deployed


def _minimum(flow: Flow, one: Unit) -> int | None:
    """Return the column of a rule's only aggregate, if that is a minimum over stored rows."""
    found = [(n, arg) for n, arg in enumerate(one.rule.args) if isinstance(arg, ir.Aggregate)]
    is_plain = not flow.is_prompted(one) and not merges(flow.declared[flow.head(one)].columns)
    return found[0][0] if is_plain and [arg.name for _, arg in found] == ["min"] else None


def _has_window(survey: Survey, one: Unit, place: int) -> bool:
    """Return whether a rule follows the time without its minimum, or does not even with it."""
    values = [arg.value if isinstance(arg, ir.Aggregate) else arg for arg in one.rule.args]
    follows = [value is not None and survey.follows_time(one, value) for value in values]
    return follows != [number == place for number in range(len(values))]


def _rewrite(splice: Guarded, one: Unit, place: int) -> None:
    role, rule, head = one.role, one.rule, splice.flow.declared[splice.flow.head(one)]
    every, later = (f"{flat(rule.name)}_{suffix}" for suffix in ("all", "later"))
    if splice.has(role, every) or splice.has(role, later):
        return
    row, other = cells(head), ir.Var("other")
    earlier = atom(every, *row[:place], other, *row[place + 1 :])
    values = tuple(
        getattr(arg, "value", arg) if n == place else arg for n, arg in enumerate(rule.args)
    )
    beaten = (atom(every, *row), earlier, test(other, "<", row[place]))
    first = (atom(every, *row), atom(later, *row, negated=True))
    span = replace(rule.span, text="")
    rules = [
        ir.Rule(f"{every}_1", every, values, "<=", rule.body, ORIGIN, span),
        ir.Rule(f"{later}_1", later, row, "<=", beaten, ORIGIN, span),
        replace(rule, args=row, body=first, span=span),
    ]
    for name in (every, later):
        splice.scratch(role, name, *unkeyed(head.columns))
    splice.deployed = replace_rules(splice.deployed, role, {rule.name: rules})
