"""Insertion of the coordination that a program needs.

    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate("programs/cart.py:destructive")
    coordinated.plan.insertions     # what was inserted, where, at what price
    coordinated.deployed            # an ordinary deployment
    coordinated.after.status        # 0: no rule is flagged any more

`check` flags the rules behind each verdict that has no proof.  For these, a mechanism is inserted:
a durable channel, a seal, a log or atomic commit.  The cheapest one that leads to a proof is taken.

Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.checking import Checkable, loaded
from bloomish.analysis.coordination.choose import FORCED
from bloomish.analysis.coordination.plan import LogKind, Plan, Unproved
from bloomish.analysis.coordination.search import (
    Analysed,
    Attempt,
    Request,
    analysed,
    best_attempt,
)
from bloomish.analysis.findings import PointKind
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.replicated import replicated, target_of
from bloomish.analysis.result import Report
from bloomish.analysis.verdicts.evidence import FLAGGED
from bloomish.analysis.verdicts.proved import judged
from bloomish.ir.errors import BloomishError
from bloomish.ir.externals import Externals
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
        """Whether `--coordinate` runs it: nothing is flagged, or only for a missing proof."""
        return sum(v.word == FLAGGED for v in self.after.verdicts) == len(self.plan.not_proved)


def coordinate(
    target: Checkable,
    mechanism: str = "",
    log: LogKind = "paxos",
    nodes: int = 1,
    shards: int = 1,
) -> Coordinated:
    """Insert the coordination that the points of order of a target need.

    - `mechanism` forces one mechanism: "paxos", "2pc" or "seal".
    - `log` says how several nodes keep a log: see `LogKind`.
    - `nodes` is the number of nodes of a program that belongs to no cluster.
    - `shards` is the number of logs that share the work, if every rule keeps to one key.

    A service is compiled instead.  Raise BloomishError for an unknown mechanism or a .ded program.
    """
    return planned(deployed_of(target, nodes), mechanism, log, shards)


def planned(
    deployed: CompiledCluster, mechanism: str, log: LogKind, shards: int, proved: bool = True
) -> Coordinated:
    """Insert coordination into a deployment.  Unless it is `proved`, the inference alone judges."""
    if mechanism and mechanism not in FORCED:
        known = ", ".join(FORCED)
        raise BloomishError(f"no mechanism is called {mechanism!r}; there are {known}")
    if any(is_source(role.program) for role in deployed.deployment.roles):
        return _compiled(deployed)
    start = analysed(deployed, proved)
    # Without a solver, most proofs are missing for a reason that no insertion removes.
    request = Request(FORCED.get(mechanism), log, shards, proved and bool(solver_version()))
    best = best_attempt(start, request) if request.proved == proved else None
    if best is None or (proved and best.unguarded):
        best = _inferred(start, request, best)
    plan = Plan(
        start.report.name,
        tuple(best.insertions),
        best.all_refusals(),
        tuple(best.proposals),
        _not_proved(best.result),
    )
    return Coordinated(plan, best.result.deployed, start.report, best.result.report)


def _inferred(start: Analysed, request: Request, unproved: Attempt | None) -> Attempt:
    """Return the plan that the inference asks for, if no plan has a proof and this one is complete.

    A seal or a log that removes every race that can be named is better than none.
    """
    report = judged(start.inference, False)
    if unproved is not None and not (report.status and _is_racy(unproved.result)):
        return unproved
    found = best_attempt(replace(start, report=report), replace(request, proved=False))
    if unproved is not None and found.unguarded:
        return unproved
    found.result = replace(found.result, report=judged(found.result.inference, True))
    return found


def _is_racy(result: Analysed) -> bool:
    """Return whether more is wrong with a deployment than that a proof is missing."""
    if any(point.kind == PointKind.FORGOTTEN.value for point in result.report.unguarded):
        return False  # the fix is a durable table
    return bool(judged(result.inference, False).status)


def _not_proved(result: Analysed) -> tuple[Unproved, ...]:
    """Return the flagged collections against which the inference has nothing."""
    if not result.report.status:
        return ()
    racy = {v.collection for v in judged(result.inference, False).verdicts if v.word == FLAGGED}
    flagged = (v for v in result.report.verdicts if v.word == FLAGGED)
    return tuple(Unproved(v.collection, v.proof) for v in flagged if v.collection not in racy)


def _compiled(services: CompiledCluster) -> Coordinated:
    """Return a cluster of services as it runs.  The compiler gives each its log."""
    name, roles = services.deployment.name, services.deployment.roles
    deployed = replicated(target_of(TargetSpec(name, coordinate=True), services)).cluster
    assert deployed is not None
    report = Report(name, tuple(role.name for role in roles), (), (), {})
    return Coordinated(Plan(name), deployed, report, report)


def deployed_of(target: Checkable, nodes: int = 1) -> CompiledCluster:
    """Return a target as a deployment.

    A single program becomes one role of `nodes` nodes, and all its rosters list these nodes.
    """
    found = loaded(target)
    if isinstance(found.data, ir.Program) and found.data.notation == "dedalus":
        raise BloomishError(
            f"{found.data.name}: coordination cannot be inserted into a .ded program, because its "
            "rules say themselves on which node and at what time every row exists"
        )
    python = [externals or Externals() for _, externals in found.programs]
    if isinstance(found.data, ir.Deployment):
        names = (role.name for role in found.data.roles)
        return CompiledCluster(found.data, dict(zip(names, python, strict=True)))
    program = found.data
    name = program.name.lower()
    program = replace(
        program,
        collections=tuple(
            replace(c, role=name) if c.kind == "roster" else c for c in program.collections
        ),
    )
    deployment = ir.Deployment(name, (ir.Role(name, program, nodes),))
    return CompiledCluster(deployment, {name: python[0]})
