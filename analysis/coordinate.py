"""Insertion of the coordination that a program needs.

    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate("programs/cart.py:destructive")
    coordinated.plan.insertions     # what was inserted, where, at what price
    coordinated.deployed            # an ordinary deployment
    coordinated.after.status        # 0: no rule is flagged any more

The analyser flags rules whose result depends on the order of arrival.  For these, a mechanism is
inserted: a table, a seal, a log or atomic commit.  The cheapest one that works is taken, and the
result is analysed again.  This search asks no solver, so a node can do it when it starts.  Only if
it finds nothing to insert do proofs decide whether a log is needed after all.

Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.checking import Checkable, loaded
from bloomish.analysis.coordination.choose import FORCED
from bloomish.analysis.coordination.plan import LogKind, Plan, Refusal, Unproved
from bloomish.analysis.coordination.search import (
    Analysed,
    Attempt,
    Request,
    Strategy,
    analysed,
    attempt,
    best_attempt,
)
from bloomish.analysis.replicated import replicated, target_of
from bloomish.analysis.result import Report
from bloomish.analysis.verdicts.evidence import FLAGGED
from bloomish.ir.errors import BloomishError
from bloomish.ir.externals import Externals
from bloomish.ir.service import is_source
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.spec import TargetSpec

NO_LOG = "this is not proved to be harmless, and a log does not help: see `bloomish check`"
ON_REQUEST = "this is not proved to be harmless; for a new cluster, `--with paxos` tries a log"


@dataclass(frozen=True, slots=True)
class Coordinated:
    """A target with its coordination, and the reports on it before and after.

    If something is inserted, the reports may be those of the search, which does not prove them.
    `with_gaps` does, and so does `check` on `deployed.deployment`.
    """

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
    found = planned(target, mechanism, log, nodes, shards)
    return with_proofs(found, mechanism, log, shards)


def planned(
    target: Checkable, mechanism: str, log: LogKind, nodes: int, shards: int
) -> Coordinated:
    """Insert the coordination that the inference asks for.  This needs no solver."""
    if mechanism and mechanism not in FORCED:
        known = ", ".join(FORCED)
        raise BloomishError(f"no mechanism is called {mechanism!r}; there are {known}")
    deployed = deployed_of(target, nodes)
    if any(is_source(role.program) for role in deployed.deployment.roles):
        return _compiled(deployed)
    start = analysed(deployed)
    return _made(start, best_attempt(start, Request(FORCED.get(mechanism), log, shards)))


def with_proofs(found: Coordinated, mechanism: str, log: LogKind, shards: int) -> Coordinated:
    """Let proofs judge a target into which nothing is inserted.  Put a log where one is missing.

    A log only excludes some orders, so it harms no program that is right without it.  It is
    inserted only if all verdicts are then proved.
    """
    if found.plan.insertions or not found.before.verdicts:
        return found
    start = analysed(found.deployed, proved=True)
    report, plan = start.report, found.plan
    if not report.status:
        return Coordinated(Plan(plan.name), found.deployed, report, report)
    if found.after.status:
        return found
    why = ON_REQUEST
    if may_get_a_log(found.deployed, mechanism):
        logs = attempt(start, Request("consensus", log, shards, proved=True), Strategy())
        if not logs.unguarded:
            return _made(start, logs)
        why = NO_LOG
    points = {(point.role, point.rule): point for point in reversed(report.unguarded)}
    refusals = (Refusal(p.id, p.rule, p.span, f"{p.why}; {why}") for p in reversed(points.values()))
    return Coordinated(Plan(plan.name, (), tuple(refusals)), found.deployed, report, report)


def with_gaps(found: Coordinated, target: Checkable, nodes: int) -> Coordinated:
    """Let proofs judge the insertions, and say in the plan what they leave open."""
    if not found.plan.insertions or found.after.status:
        return found
    after = analysed(found.deployed, proved=True).report
    gaps = (Unproved(v.collection, v.proof) for v in after.verdicts if v.word == FLAGGED)
    needless = not analysed(deployed_of(target, nodes), proved=True).report.status
    return replace(found, plan=replace(found.plan, not_proved=tuple(gaps), needless=needless))


def may_get_a_log(deployed: CompiledCluster, mechanism: str) -> bool:
    """Return whether a missing proof may be the reason for a log.

    Nodes that have stored rows without a log may hold different ones, so the user must ask for it.
    """
    stores = any(c.durable for role in deployed.deployment.roles for c in role.program.collections)
    return mechanism == "paxos" or not (mechanism or stores)


def _made(start: Analysed, best: Attempt) -> Coordinated:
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
