"""Compile the services of a target to the programs that their replicas run."""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.result_cache import cached_object
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import to_json
from bloomish.ir.limits import tick_values
from bloomish.ir.migrations import service_rules_digest
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import Written, is_uncompiled_service
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.targets.program_loading import Target
from bloomish.targets.python_reference_lookup import find_external
from bloomish.targets.target_spec import TargetSpec


def with_compiled_services(target: Target) -> Target:
    """Return a target in which each service is compiled to the program that its replicas run.

    A partitioned service becomes a role for each of its groups.
    """
    if not any(is_uncompiled_service(compiled.program) for compiled in target.programs):
        return target
    if target.spec.coordinate and not all(compiled.program.service for compiled in target.programs):
        raise BloomishError(
            f"{target.spec.text}: `--coordinate` cannot change a cluster that has a service",
            fix="run the service in a cluster of its own; it needs no `--coordinate`",
        )
    kept = target.spec.kept_service
    if target.cluster is not None:
        deployment = target.cluster.deployment
        externals = target.cluster.externals
    else:
        (only,) = target.programs
        name = only.program.name.lower()
        if only.program.service is not None and only.program.service.partition is None:
            return replace(target, programs=tuple(_programs_by_role(only, name, kept).values()))
        deployment = ir.Deployment("cluster", (ir.Role(name, only.program),))
        externals = {name: only.externals}
    roles = []
    python = {}
    for role in deployment.roles:
        source = Compiled(role.program, externals[role.name])
        for name, compiled in _programs_by_role(source, role.name, kept).items():
            if name in python:
                raise BloomishError(
                    f"{target.spec.text}: `{name}` names both a role and a group of a service",
                    fix="rename a role; the groups of `bank` are `bank0`, `bank1`, and so on",
                )
            roles.append(replace(role, name=name, program=compiled.program))
            python[name] = compiled.externals
    cluster = CompiledCluster(replace(deployment, roles=tuple(roles)), python)
    whole = target_for_cluster(target.spec, cluster)
    return replace(whole, diagnostics=target.diagnostics, runs_as_written=target.runs_as_written)


def _programs_by_role(service: Compiled, role: str, kept: str) -> dict[str, Compiled]:
    """Map each role to the program that it runs, compiling `service` if it is a service.

    Only a partitioned service gives more than one role.  `kept` is `TargetSpec.kept_service`.
    """
    if service.program.service is None or not is_uncompiled_service(service.program):
        return {role: service}
    from bloomish.analysis.services.offline_calls import kept_calls
    from bloomish.analysis.services.operation_classes import plan_service

    plan = plan_service(service)
    free = plan.free
    if service_rules_digest(service.program) != kept:
        free = free.difference(kept_calls(Written(service.program), free))

    def compile_programs() -> dict[str, ir.Program]:
        # These imports build the rules of the protocol, which takes longer than compiling.
        if Written(service.program).service.partition is not None:
            from bloomish.analysis.services.compiler.partition_groups import compile_groups

            return {name: group.program for name, group in compile_groups(service, role).items()}
        from bloomish.analysis.services.compiler.service_compiler import compile_service

        return {role: compile_service(service, free, role, plan.escrow).program}

    classes = f"{sorted(free)} {sorted(plan.escrow)}"
    question = f"service {role} {classes} {tick_values()}\n{to_json(service.program)}"
    programs = cached_object(question, compile_programs)
    return {name: _with_functions(program, service.externals) for name, program in programs.items()}


def _with_functions(program: ir.Program, own: Externals) -> Compiled:
    """Return a compiled service with the user's functions and the protocol's functions."""
    added = {
        function.name: find_external(function)
        for function in program.functions
        if function.name not in own.functions
    }
    return Compiled(program, Externals({**added, **own.functions}, own.lattices))


def target_for_cluster(spec: TargetSpec, cluster: CompiledCluster) -> Target:
    """Return the target that runs a cluster."""
    programs = {
        role.program.name: Compiled(role.program, cluster.externals[role.name])
        for role in cluster.deployment.roles
    }
    return Target(spec, tuple(programs.values()), cluster)
