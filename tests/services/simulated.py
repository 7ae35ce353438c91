"""Runs services in the simulator, with any plan and any change to their compiled rules."""

from dataclasses import replace

from bloomish import compile
from bloomish.analysis.services.compiler.service import compile_service
from bloomish.analysis.services.plan import free_operations
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.runs import SimulationSettings
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster

NODES = ("a", "b", "c")


def cluster_of(service, free=None, changed=lambda program: program):
    """Return three replicas.  By default the prover says what is free."""
    source = compile(service)
    compiled = compile_service(source, free_operations(source) if free is None else free, "replica")
    compiled = replace(compiled, program=changed(compiled.program))
    members = tuple(ClusterMember(node, compiled.program, compiled.externals) for node in NODES)
    return SimulatedCluster(service.__name__, members, {"replica": NODES})


def under_all_faults(cluster):
    return SimulationSettings(cluster, parse_rates("all"))
