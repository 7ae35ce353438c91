"""Insertion of the coordination that a program needs.

    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate("programs/cart.py:destructive")
    coordinated.plan.insertions     # what was inserted, where, at what price
    coordinated.deployed            # an ordinary deployment
    coordinated.after.status        # 0: no rule is flagged any more

The analyser flags rules whose result depends on the order of arrival.  For these, a mechanism is
inserted: a table, a seal, a log or atomic commit.  The cheapest one that works is taken, and the
result is analysed again.  Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.checking import Checkable, loaded
from bloomish.analysis.coordination.choose import FORCED
from bloomish.analysis.coordination.plan import LogKind, Plan
from bloomish.analysis.coordination.search import Request, analysed, best_attempt
from bloomish.analysis.replicated import replicated, target_of
from bloomish.analysis.result import Report
from bloomish.ir.errors import BloomishError
from bloomish.ir.externals import Externals
from bloomish.ir.service import is_source
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.spec import TargetSpec


@dataclass(frozen=True, slots=True)
class Coordinated:
    """A target with its coordination, and the reports on it before and after."""

    plan: Plan
    deployed: CompiledCluster
    before: Report
    after: Report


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
    if mechanism and mechanism not in FORCED:
        known = ", ".join(FORCED)
        raise BloomishError(f"no mechanism is called {mechanism!r}; there are {known}")
    deployed = deployed_of(target, nodes)
    if any(is_source(role.program) for role in deployed.deployment.roles):
        return _compiled(deployed)
    start = analysed(deployed)
    best = best_attempt(start, Request(FORCED.get(mechanism), log, shards))
    plan = Plan(
        start.report.name, tuple(best.insertions), best.all_refusals(), tuple(best.proposals)
    )
    return Coordinated(plan, best.result.deployed, start.report, best.result.report)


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
