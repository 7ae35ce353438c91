"""Gives each component of a program a search of its own, and remembers what it has found.

So a feature's races show however many other features the program has.  After an edit, only the
edited component is searched again.  The verdicts always come from the whole program.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.check_result import Counterexample, Harm, Report
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.component_reports import divided
from bloomish.analysis.components import Component, spans_of
from bloomish.analysis.coordination.intent.declared_intent import source_name_of
from bloomish.analysis.coordination.plan.saved_plan import deployment_digest
from bloomish.analysis.function_fingerprints import fingerprint_functions
from bloomish.analysis.result_cache import cached_object
from bloomish.ir.limits import tick_values
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.targets.program_loading import Target

SHARED_SIZE = 60
"""The budget for at most this many collections is divided among the flagged components."""


class Part(NamedTuple):
    """A component that can run, and what a report says about it."""

    report: Report
    target: Target
    size: int
    """For how many collections the search for races gets a budget."""
    sends: bool
    """Whether any rule of the whole program sends.  A single program then also runs as a pair."""


@dataclass(frozen=True, slots=True)
class Findings:
    """What runs have shown, as text."""

    of_verdicts: Mapping[str, Counterexample] = field(default_factory=dict)
    """The runs that show a flagged verdict, or that refute a green one."""
    causes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For a flagged verdict: the points of order that its runs show."""
    of_points: Mapping[str, Counterexample] = field(default_factory=dict)
    harms: tuple[Harm, ...] = ()
    convergent_races: tuple[Counterexample, ...] = ()
    searched: frozenset[str] = frozenset()
    too_large: frozenset[str] = frozenset()

    def __or__(self, other: Findings) -> Findings:
        return Findings(
            {**self.of_verdicts, **other.of_verdicts},
            {**self.causes, **other.causes},
            {**self.of_points, **other.of_points},
            self.harms + other.harms,
            self.convergent_races + other.convergent_races,
            self.searched | other.searched,
            self.too_large | other.too_large,
        )


def parts_of(report: Report, target: Target) -> list[Part]:
    """Return the components of a target, each with its share of the report."""
    shares = divided(report, load_for_analysis(target).data)
    sends = any(rule.op == "<~" for one in target.programs for rule in one.program.rules)
    # No part of the whole program's budget is lost to the components that have no race.
    least = min(len(report.modes), SHARED_SIZE) // max(1, sum(own.status for _, own in shares))
    parts = [
        Part(own, _runnable(one, target), max(len(own.modes), least), sends) for one, own in shares
    ]
    return parts or [Part(report, target, len(report.modes), sends)]


def _runnable(component: Component, whole: Target) -> Target:
    data = component.target
    if isinstance(data, ir.Program):
        return Target(whole.spec, (Compiled(data, whole.programs[0].externals),))
    assert whole.cluster is not None
    return target_for_cluster(whole.spec, CompiledCluster(data, whole.cluster.externals))


def remembered(part: Part, search: Callable[[], Findings]) -> Findings:
    """Return the findings of a search from the cache, if they depend only on the component.

    An edit elsewhere moves lines, and changes the ids of points.  So neither is part of the key.
    """
    source = load_for_analysis(part.target)
    if (python := fingerprint_functions(source.programs)) is None:
        return search()
    ids = [point.id for point in part.report.points]
    spans = [span for program, _ in source.programs for span in spans_of(program)]
    question = repr(("runs", python, tick_values(), _rules_key(source.data), _report_key(part)))
    old_ids, old_spans, found = cached_object(question, lambda: (ids, spans, search()))
    new_id = dict(zip(old_ids, ids, strict=True))
    new_span = dict(zip(old_spans, spans, strict=True))

    def renamed(points: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(new_id[id] for id in points)

    return replace(
        found,
        causes={name: renamed(points) for name, points in found.causes.items()},
        of_points={new_id[id]: runs for id, runs in found.of_points.items()},
        harms=tuple(
            replace(harm, points=renamed(harm.points), span=new_span.get(harm.span, harm.span))
            for harm in found.harms
        ),
    )


def _rules_key(data: ir.Program | ir.Deployment) -> object:
    """Return all of a program that runs depend on, and the names that their fixes write."""
    roles = data.roles if isinstance(data, ir.Deployment) else (ir.Role("", data),)
    names = [
        source_name_of(role.program, one) for role in roles for one in role.program.collections
    ]
    return deployment_digest(ir.Deployment("", roles)), names


def _report_key(part: Part) -> object:
    """Return what a search reads of a report."""
    report = part.report
    numbers = {point.id: number for number, point in enumerate(report.points)}
    return (
        [
            (one.collection, one.word, one.own, [numbers[point.id] for point in one.points])
            for one in report.verdicts
        ],
        [
            (one.role, one.rule, one.kind, one.why, one.guards, one.rejects, one.entry)
            for one in report.points
        ],
        [invariant.confluent for invariant in report.invariants],
        part.size,
        part.sends,
    )
