"""Sweeps over many programs: a fixed sample always runs, and the rest are campaigns."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any
from zlib import crc32

import pytest

from bloomish import ir
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordination.editing.program_editing import role_of, with_role
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec


def sampled(
    items: Iterable[Any],
    one_in: int,
    always: Callable[[Any], bool] = lambda item: False,
    name: Callable[[Any], str] = str,
) -> list[Any]:
    """Return parameters of a test.  About `one_in` of them run always: their names decide which."""

    def parameter(item: Any) -> Any:
        chosen = always(item) or not crc32(name(item).encode()) % one_in
        return pytest.param(item, id=name(item), marks=() if chosen else pytest.mark.campaign)

    return [parameter(item) for item in items]


def with_limit(deployed, role, messages):
    """Return a deployment in which the replicas of a role keep only a few messages for a node."""
    program = role_of(deployed, role).program
    facts = (
        ir.Facts(one.collection, ((messages,),)) if one.collection.endswith(".limit") else one
        for one in program.facts
    )
    return with_role(deployed, role, replace(program, facts=tuple(facts)), deployed.externals[role])


def simulated(deployed):
    """Return the nodes of a deployment."""
    return cluster_of_target(Target(TargetSpec(deployed.deployment.name), (), deployed), ())


def as_copies(target, nodes=1):
    """Return a cluster that asks for a log wherever a row reaches two nodes, or a role has one."""
    deployed = as_deployment(target, nodes)
    system = AnalysisGraph(deployed.deployment)
    ways = ChannelGuarantees(system).message_paths
    for role in deployed.deployment.roles:
        tables = tuple(
            one.name
            for one in role.program.collections
            for touches in (ways.touches.get(system.collection_id(role.name, one.name), ()),)
            if any(
                t.writes and (role.size == 1 or ways.why_written_at_two_nodes(v, t))
                for v, t in touches
            )
        )
        lines = (one for one in role.program.intents if one.kind not in ("copies", "varies"))
        program = replace(role.program, intents=(ir.Intent("copies", tables), *lines))
        deployed = with_role(deployed, role.name, program, deployed.externals[role.name])
    return target_for_cluster(TargetSpec(deployed.deployment.name), deployed)


def settling(made):
    """Return the insertions that settle rules, without the channels that only lead to them."""
    return [one for one in made.plan.insertions if one.rules]
