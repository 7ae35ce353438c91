"""Joins the finished plans of several components, and their reports, into one result.

No rule of one component reads a row of another.  So the verdicts on each hold in the joined rules,
and these need no further proof.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import count

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.attempt.plan_in_progress import analyse_deployment
from bloomish.analysis.coordination.plan.coordinated import Coordinated
from bloomish.analysis.coordination.plan.coordination_plan import CoordinationPlan
from bloomish.analysis.coordination.plan.rule_locations import RuleLocations
from bloomish.notation.cluster import CompiledCluster


def joined_result(
    source: CompiledCluster, parts: Sequence[Coordinated], deployed: CompiledCluster
) -> Coordinated:
    """Return the result for a source whose components have these plans."""
    before = analyse_deployment(source).labelled_report()  # its points have the ids of `check`
    after = _joined_report([part.after for part in parts])
    plans = [renumbered(part, before, after) for part in parts]
    plan = CoordinationPlan(
        before.name,
        rule_locations=RuleLocations.of(source.deployment),
        insertions=tuple(one for plan in plans for one in plan.insertions),
        refusals=tuple(one for plan in plans for one in plan.refusals),
        proposals=tuple(one for plan in plans for one in plan.proposals),
        not_proved=tuple(one for plan in plans for one in plan.not_proved),
        warnings=tuple(dict.fromkeys(one for plan in plans for one in plan.warnings)),
        broken_guarantees=tuple(one for plan in plans for one in plan.broken_guarantees),
        ledger=tuple(dict.fromkeys(one for plan in plans for one in plan.ledger)),
        questions=tuple(one for plan in plans for one in plan.questions),
    )
    return Coordinated(
        plan,
        deployed,
        before,
        after,
        needs=tuple(need for part in parts for need in part.needs),
        steps=tuple(step for part in parts for step in part.steps),
        torn=frozenset(label for part in parts for label in part.torn),
        whole=frozenset(label for part in parts for label in part.whole),
    )


def _joined_report(reports: Sequence[Report]) -> Report:
    """Return the verdicts of all reports.  A constant that several of them have is listed once."""
    numbers = count(1)
    reports = [
        one.with_points({point.id: replace(point, id=f"P{next(numbers)}") for point in one.points})
        for one in reports
    ]
    return replace(
        reports[0],
        verdicts=_each_once((one.verdicts for one in reports), lambda one: one.collection),
        points=tuple(point for one in reports for point in one.points),
        modes={id: mode for one in reports for id, mode in one.modes.items()},
        invariants=tuple(invariant for one in reports for invariant in one.invariants),
        derivations=_each_once(
            (one.derivations for one in reports), lambda one: (one.role, one.rule, one.text)
        ),
        warnings=tuple(dict.fromkeys(text for one in reports for text in one.warnings)),
        agreed=frozenset(id for one in reports for id in one.agreed),
        notes=tuple(note for one in reports for note in one.notes),
        only_unproved=frozenset(id for one in reports for id in one.only_unproved),
    )


def _each_once[Item](
    lists: Iterable[Iterable[Item]], key: Callable[[Item], object]
) -> tuple[Item, ...]:
    return tuple({key(item): item for items in lists for item in items}.values())


def _ids_in(whole: Report, part: Report) -> dict[str, str]:
    """Return the id that each point of order of one report has in another, if it is there."""

    def key(point: Point) -> tuple[str, ...]:
        return point.role, point.rule, point.kind, point.why

    ids = {key(point): point.id for point in whole.points}
    return {point.id: ids[key(point)] for point in part.points if key(point) in ids}


def renumbered(result: Coordinated, before: Report, after: Report) -> CoordinationPlan:
    """Return a plan with the ids that its points have in other reports."""
    plan = result.plan
    old, new = _ids_in(before, result.before), _ids_in(after, result.after)
    return replace(
        plan,
        insertions=tuple(
            replace(one, points=tuple(old[id] for id in one.points if id in old))
            for one in plan.insertions
        ),
        refusals=tuple(replace(one, point=new.get(one.point, one.point)) for one in plan.refusals),
        proposals=tuple(replace(one, point=old.get(one.point, "")) for one in plan.proposals),
    )
