"""Compile the services of a target to the programs that their replicas run."""

from __future__ import annotations

from dataclasses import replace

from bloomish.ir.errors import BloomishError
from bloomish.ir.service import is_source
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.targets.load import Target
from bloomish.targets.spec import TargetSpec


def replicated(target: Target) -> Target:
    """Return a target in which each service is compiled to the program that its replicas run."""
    if not any(is_source(one.program) for one in target.programs):
        return target
    from bloomish.analysis.services.compiler.service import compile_service
    from bloomish.analysis.services.plan import plan_of

    if target.spec.coordinate and not all(one.program.service for one in target.programs):
        raise BloomishError(
            f"{target.spec.text}: `--coordinate` cannot change a cluster that has a service\n"
            "  help: run the service in a cluster of its own; it needs no `--coordinate`"
        )

    def runnable(one: Compiled, role: str = "") -> Compiled:
        if not is_source(one.program):
            return one
        plan = plan_of(one)
        return compile_service(one, plan.free, role, plan.escrow)

    if target.cluster is None:
        return replace(target, programs=tuple(map(runnable, target.programs)))
    deployment, externals = target.cluster.deployment, target.cluster.externals
    made = {
        r.name: runnable(Compiled(r.program, externals[r.name]), r.name) for r in deployment.roles
    }
    roles = tuple(replace(role, program=made[role.name].program) for role in deployment.roles)
    python = {name: one.externals for name, one in made.items()}
    return target_of(target.spec, CompiledCluster(replace(deployment, roles=roles), python))


def target_of(spec: TargetSpec, cluster: CompiledCluster) -> Target:
    """Return the target that runs a cluster."""
    programs = {
        role.program.name: Compiled(role.program, cluster.externals[role.name])
        for role in cluster.deployment.roles
    }
    return Target(spec, tuple(programs.values()), cluster)
