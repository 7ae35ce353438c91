"""Runs services in the simulator, with any plan."""

from bloomish import Cluster, compile
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.simulated_cluster import (
    ClusterMember,
    SimulatedCluster,
    cluster_of_target,
)
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

NODES = ("a", "b", "c")


def cluster_of(service, free=None, escrow=frozenset()):
    """Return three replicas.  By default the prover says what is free."""
    source = compile(service)
    if free is None:
        plan = plan_service(source)
        free, escrow = plan.free, plan.escrow
    compiled = compile_service(source, free, "replica", escrow)
    members = tuple(ClusterMember(node, compiled.program, compiled.externals) for node in NODES)
    return SimulatedCluster(service.__name__, members, {"replica": NODES})


def groups_of(service):
    """Return three replicas for each group of a partitioned service."""
    target = Target(TargetSpec("groups"), (compile(service),), Cluster(g=service * 3).compile())
    return cluster_of_target(target)


def under_all_faults(cluster):
    return SimulationSettings(cluster, parse_rates("all"))


def fire_without_violations(cluster, rules, fewest):
    """Run under all faults, until each of these rules of the protocol has fired."""
    settings, missing = under_all_faults(cluster), {f"serving.{name}" for name in rules.split()}
    for seed in range(40):
        result = run_seed(settings, seed)
        assert not result.violations and result.services[0].decided, f"seed {seed}"
        missing -= {rule for _, rule in result.fired}
        if not missing and seed + 1 >= fewest:
            break
    assert not missing
