"""Small clusters, and their explorations."""

from dataclasses import replace
from typing import Any

from bloomish import Cluster, Program
from bloomish.notation.elaborate import compiled
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec


def nodes(program: type[Program], *names: str) -> SimulatedCluster:
    return cluster_of_target(Target(TargetSpec("made"), (compiled(program),)), names)


def roles(**programs: type[Program]) -> SimulatedCluster:
    """Return a cluster with one node for each role."""
    return cluster_of_target(Target(TargetSpec("made"), (), Cluster(**programs).compile()))


def changed(cluster: SimulatedCluster, **parts: Any) -> SimulatedCluster:
    """Return the cluster with these parts of each program replaced."""
    members = (replace(one, program=replace(one.program, **parts)) for one in cluster.members)
    return replace(cluster, members=tuple(members))


def explored(
    cluster: SimulatedCluster, *rows: tuple[str, str, int], **limits: object
) -> StateSpace:
    inserts = [Insert(0, name, collection, ((row,),)) for name, collection, row in rows]
    return explore(cluster, inserts, ExplorationLimits(**{"duplicates": 0, **limits}))  # type: ignore[arg-type]


def ends_of(space: StateSpace, name: str, collection: str) -> set[tuple[object, ...]]:
    """Return the last column of a collection, for each way to end."""
    return {tuple(row[-1] for row in end.rows(name, collection)) for end in outcomes(space)}
