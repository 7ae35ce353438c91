"""Loads a target with its coordination, and with the original program to compare it with."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.load_with_coordination import (
    Verdicts,
    coordinate_or_raise,
    load_for_simulation,
    load_target,
    verdicts_of,
)
from bloomish.ir.errors import BloomishError
from bloomish.ir.whole_channels import whole_channels
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.simulation.coordinated.batch_oracle import BatchOracle, has_waits
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent, UnwrittenLines
from bloomish.runtime.simulation.coordinated.original_program import (
    OriginalCluster,
    PromisedVerdict,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.analysis.check_pipeline import Checkable


def simulated_mode(plain: Target, spec: TargetSpec) -> TargetSpec:
    """Return the spec of a simulation.  Raise BloomishError if claims would go untested."""
    found = plain.with_default_mode(spec)
    if found != spec and plain.cluster is not None and plain.cluster.claims is not None:
        raise BloomishError(
            f"{spec.text} has claims, which only a run as written can test",
            fix="add `--no-coordinate` (`coordinate=False`) to test them, or `--coordinate` to "
            "test the plan without them. For a protocol, write `Cluster(...).as_written()`",
        )
    return found


def load_with_original(
    spec: TargetSpec, nodes: Sequence[str] = (), several: int = 1
) -> SimulatedCluster:
    """Return the nodes of a target.  Any inserted coordination is tested against the original.

    For `nodes` and `several`, see `cluster_of_target`.
    """
    plain = load(spec.text)
    spec = simulated_mode(plain, spec)
    if not spec.coordinate or any(compiled.program.service for compiled in plain.programs):
        return cluster_of_target(load_target(spec, plain=plain), nodes, several)
    if plain.cluster is None and (size := len(cluster_of_target(plain, nodes, several).nodes)) > 1:
        from bloomish.analysis.check_pipeline import as_deployment  # late: slow to import

        return coordinate_with_original(target_for_cluster(spec, as_deployment(plain, size)), spec)
    after, verdicts, unwritten = load_for_simulation(plain, spec)
    return attach_original(plain, after, verdicts, spec, nodes, unwritten)


def coordinate_with_original(target: Checkable, spec: TargetSpec) -> SimulatedCluster:
    """Like `load_with_original`, but for a cluster or a program that is already in memory."""
    from bloomish.analysis.check_pipeline import as_deployment  # late: the prover is slow to import

    before = as_deployment(target)
    has_services = any(role.program.service for role in before.deployment.roles)
    if not has_services and before.claims is None:  # a cached plan has no claims
        plain = target_for_cluster(spec, before)
        after, verdicts, unwritten = load_for_simulation(plain, spec, has_file=False)
        return attach_original(target, after, verdicts, spec, (), unwritten)
    found = coordinate_or_raise(target, spec)
    unwritten = found.plan.unwritten_lines
    return attach_original(target, found.deployed, verdicts_of(found), spec, (), unwritten)


def attach_original(
    original: Checkable,
    after: CompiledCluster,
    verdicts: Verdicts,
    spec: TargetSpec,
    nodes: Sequence[str] = (),
    unwritten: UnwrittenLines = (),
) -> SimulatedCluster:
    """Return the nodes of a deployment that claims to be the coordinated form of a target."""
    from bloomish.analysis.check_pipeline import as_deployment  # late: the prover is slow to import

    cluster = cluster_of_target(target_for_cluster(spec, after), nodes)
    if any(member.program.service for member in cluster.members):
        return cluster
    promises: dict[str, dict[str, PromisedVerdict]] = {}
    for role, name, word, per_node in verdicts:
        promises.setdefault(role, {})[name] = PromisedVerdict(word, per_node)
    before = as_deployment(original)
    was_printed = any(has_waits(role.program) for role in before.deployment.roles)
    if not was_printed and any(has_waits(member.program) for member in cluster.members):
        return replace(cluster, batch=BatchOracle(before, after, promises))
    plain = cluster_of_target(target_for_cluster(spec, before), nodes)
    programs = {role.name: role.program for role in before.deployment.roles}
    whole = {wire for role in after.deployment.roles for wire in whole_channels(role.program)}
    intent = AuthorIntent(programs, unwritten, spec.mechanism, whole)
    return replace(cluster, original=OriginalCluster(before, after, promises, intent), plain=plain)
