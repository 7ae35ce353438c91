"""Insertion of the coordination that a program needs.

    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate("programs/cart.py:destructive")
    coordinated.plan.insertions     # what was inserted, where, at what price
    coordinated.deployed            # an ordinary deployment
    coordinated.after.status        # 0: no rule is flagged any more

`check` flags the rules behind each verdict that has no proof.  For these, a mechanism is inserted:
a durable channel, a wait for windows or rounds, a seal, a log or atomic commit.  The cheapest
one that leads to a proof is taken.

Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from bloomish.analysis.checking import Checkable, deployed_of
from bloomish.analysis.coordination.choose import FORCED
from bloomish.analysis.coordination.guesses import broken, guesses, warnings
from bloomish.analysis.coordination.kept import Kept
from bloomish.analysis.coordination.log.order import with_unproved_tables
from bloomish.analysis.coordination.plan import LogKind, Plan, Unproved
from bloomish.analysis.coordination.search import (
    Analysed,
    Attempt,
    Request,
    analysed,
    best_attempt,
    with_channel_guarantees,
)
from bloomish.analysis.coordination.streams import with_streams
from bloomish.analysis.findings import PointKind
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.replicated import replicated, target_of
from bloomish.analysis.result import Report
from bloomish.analysis.verdicts.evidence import FLAGGED
from bloomish.ir.errors import BloomishError
from bloomish.ir.service import is_source
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.spec import TargetSpec


@dataclass(frozen=True, slots=True)
class Coordinated:
    """A target with its coordination, and the reports of `check` on it before and after."""

    plan: Plan
    deployed: CompiledCluster
    before: Report
    after: Report

    @property
    def runs(self) -> bool:
        """Whether `--coordinate` runs the result.

        It does if every verdict that is still flagged merely lacks a proof, and has no known race.
        """
        flagged = sum(one.word == FLAGGED for one in self.after.verdicts)
        return flagged == len(self.plan.not_proved) and all(r.point for r in self.plan.refusals)

    @property
    def status(self) -> int:
        """The exit status of `coordinate`: 0 if all is proved and nothing is refused, else 1."""
        return self.after.status or int(not self.runs)

    @property
    def not_proved(self) -> tuple[Unproved, ...]:
        """The user's collections that lack a proof.

        Inserted collections are listed only if none of the user's lacks a proof.
        """
        written = self.before.modes.keys()
        own = {
            one.collection
            for one in self.after.verdicts
            if {one.collection, one.collection.removeprefix(f"{one.role}.")} & written
        }
        gaps = self.plan.not_proved
        return tuple(gap for gap in gaps if gap.collection in own) or gaps


def coordinate(
    target: Checkable,
    mechanism: str = "",
    log: LogKind = "paxos",
    nodes: int = 1,
    shards: int = 1,
    *,
    earlier_windows: bool = False,
    kept: Kept | None = None,
) -> Coordinated:
    """Insert the coordination that the points of order of a target need.

    - `mechanism` forces one mechanism: "paxos", "2pc", "seal" or "fifo".
    - `log` says how several nodes keep a log: see `LogKind`.
    - `nodes` is the number of nodes of a program that belongs to no cluster.
    - `shards` is the number of logs that share the work, if every rule keeps to one key.
    - `earlier_windows` gives a stream the windows and the order that release 0.7 gave it.
    - `kept` is the coordination that a store already has.

    A service is compiled instead.  Raise BloomishError for an unknown mechanism or a .ded program.
    """
    deployed = deployed_of(target, nodes)
    if mechanism and mechanism not in FORCED:
        known = ", ".join(FORCED)
        raise BloomishError(f"no mechanism is called {mechanism!r}; there are {known}")
    if any(is_source(role.program) for role in deployed.deployment.roles):
        return _compiled(deployed)
    start = analysed(deployed)
    request = Request(FORCED.get(mechanism), log, shards, kept=kept or Kept())
    if start.report.status and not solver_version():
        raise BloomishError(
            f"{start.report.name}: coordination cannot be planned without the solver\n"
            "  help: pip install z3-solver"
        )
    best = with_streams(start, request, _best, earlier_windows)
    best.result = replace(best.result, report=best.result.whole)
    after = best.result.report
    gaps = (one for one in after.verdicts if one.collection in after.only_unproved)
    plan = Plan(
        start.report.name,
        tuple(best.insertions),
        (*best.all_refusals(), *dict.fromkeys(broken(best.ladder, best.insertions, mechanism))),
        tuple(best.proposals),
        tuple(Unproved(one.collection, one.proof) for one in gaps),
        guesses=() if mechanism else tuple(guesses(best.ladder, best.insertions)),
        warnings=tuple(dict.fromkeys(warnings(best.ladder, best.insertions))),
    )
    deployed = with_unproved_tables(best.result.deployed, best.result.inference.system, after)
    return Coordinated(plan, deployed, start.report, after)


def _best(start: Analysed, request: Request) -> Attempt:
    best = best_attempt(start, request)
    if start.report.races.status and _is_racy(best.result.report):
        # No plan has a proof.  A plan that removes every known race is still better than no plan.
        races = replace(start, report=start.report.races)
        second = best_attempt(races, replace(request, proved=False))
        best = best if second.unguarded else second
    return with_channel_guarantees(best)


def _is_racy(report: Report) -> bool:
    """Return whether unguarded races remain, and none of them is of the kind `FORGOTTEN`.

    A durable table alone would fix a race of that kind.
    """
    kinds = {point.kind for point in report.races.unguarded}
    return bool(kinds) and PointKind.FORGOTTEN.value not in kinds


def _compiled(services: CompiledCluster) -> Coordinated:
    """Return a cluster of services as it runs.  The compiler gives each its log."""
    name, roles = services.deployment.name, services.deployment.roles
    deployed = replicated(target_of(TargetSpec(name, coordinate=True), services)).cluster
    assert deployed is not None
    report = Report(name, tuple(role.name for role in roles), (), (), {})
    return Coordinated(Plan(name), deployed, report, report)
