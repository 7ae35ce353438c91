"""The nodes that a simulation runs: from the text of a target to one program per node."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.compile_target_services import with_compiled_services
from bloomish.analysis.coordination.plan.coordination_plan import LogKind
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.ir.kept_state import own_durable_tables
from bloomish.ir.memoization import once_per_program
from bloomish.ir.python_references import Externals
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.node.catch_up.merge_rules import Sharing, add_merge_rules, sharing_of
from bloomish.runtime.node.group.storage_program import require_replicable
from bloomish.runtime.node.recovery.node_recovery import RecoveryRules
from bloomish.runtime.node.replica.sender_sessions import add_session_inputs
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.simulation.claims.claim_checker import ClaimChecker
from bloomish.runtime.simulation.claims.recording_evaluator import ObservingEvaluator
from bloomish.runtime.simulation.coordinated.batch_oracle import BatchOracle
from bloomish.runtime.simulation.coordinated.original_program import OriginalCluster
from bloomish.runtime.simulation.world.constants_for_inputs import Constants
from bloomish.runtime.simulation.world.coverage_probes import add_probes
from bloomish.runtime.simulation.world.dedalus_node import (
    check_nodes,
    mentioned_nodes,
    program_at_node,
)
from bloomish.runtime.simulation.world.determinism_check import DeterminismChecker
from bloomish.runtime.simulation.world.generated_value_names import ValueNames
from bloomish.runtime.simulation.world.property_collections import POST
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import Roles, target_roles
from bloomish.targets.target_spec import TargetSpec

DEDALUS_ROLE = "node"
EPOCH = 1_700_000_000.0
"""What `now()` returns at virtual time zero, in seconds."""
logger = logging.getLogger("bloomish.simulation")


@dataclass(frozen=True)
class ClusterMember:
    """The name of one node, its program, and the Python functions that the program calls."""

    node: str
    program: ir.Program
    externals: Externals
    group_size: int = 0
    """How many processes run the node, if it is replicated."""


@dataclass(frozen=True)
class SimulatedCluster:
    """All nodes of a simulation, before anything runs."""

    target: str
    members: tuple[ClusterMember, ...]
    rosters: Mapping[str, tuple[str, ...]]
    """The names of the nodes of each role."""
    database: ir.Program | None = None
    """The Dedalus program of all nodes together."""
    declared: Roles | None = None
    judge: ClaimChecker | None = None
    """Evaluates the claims about the cluster; None if runs test no claims. See `with_claims`."""
    original: OriginalCluster | None = None
    """The program before its coordination was inserted, if runs are compared with it."""
    plain: SimulatedCluster | None = None
    """The nodes of the `original`."""
    batch: BatchOracle | None = None
    """For a program with windows or rounds: the batch computation with which runs are compared."""
    stores_plans: bool = False
    """Whether a later process will run the same programs, so that plans are cached on disk."""

    @property
    def is_synchronous(self) -> bool:
        """Do all nodes tick at every step, as in Dedalus?  Others tick when something arrives."""
        return self.database is not None

    @cached_property
    def program_constants(self) -> Constants:
        """The constants of all programs, by the columns that may hold them."""
        return Constants(self._source_programs)

    @cached_property
    def value_names(self) -> ValueNames:
        """The names for made-up values, by the columns that may hold them."""
        return ValueNames(self._source_programs)

    @property
    def _source_programs(self) -> list[ir.Program]:
        """The programs without their inserted coordination, where that is known."""
        if self.batch is not None:
            return [*self.batch.before.values()]
        return [member.program for member in (self.plain or self).members]

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(member.node for member in self.members)

    def member(self, node: str) -> ClusterMember:
        """Return the member with this name."""
        for member in self.members:
            if member.node == node:
                return member
        raise BloomishError(f"there is no node {node}; there are {', '.join(self.nodes)}")

    def make_evaluator(
        self, member: ClusterMember, seed: int, evaluator: str = "auto", as_node: bool = False
    ) -> Evaluator:
        """Return a new evaluator for a member; `evaluator` names the kind.

        With `as_node`, it has all rules that a real node adds.  Only a `Core` can serve these.
        """
        key = id(member.program)
        if as_node:
            program = add_merge_rules(self._runtime_programs[key][0], self.sharing[member.node])
        else:
            program = self._probed_programs[key]
        externals = self.function_results.wrap_externals(member.program, member.externals)
        if self.judge is not None:
            observed = self.judge.claims.observed
            source = Compiled(program, externals)
            return ObservingEvaluator(source, observed, member.node, self.rosters, seed)
        return make_evaluator(
            program,
            externals,
            node=member.node,
            rosters=self.rosters,
            seed=seed,
            which=evaluator,
            plans=self.plans,
        )

    def recovery_rules(self, member: ClusterMember) -> RecoveryRules:
        """Return what the remedies of a node can do, if its evaluator was made `as_node`."""
        return self._runtime_programs[id(member.program)][1]

    @cached_property
    def sharing(self) -> Mapping[str, Sharing]:
        """What each node has in common with the other nodes of its role."""
        programs = {id(member.program): member.program for member in self.members}
        return {
            member.node: sharing_of(
                member.program,
                member.node,
                self.rosters,
                [program for program in programs.values() if program is not member.program],
                member.group_size > 0,
            )
            for member in self.members
        }

    @cached_property
    def nodes_that_catch_up(self) -> tuple[str, ...]:
        """The nodes that may begin late or lose their disks, because peers have all they store.

        There are none if the program promises more than convergence, or if a protocol stores rows.
        A row that only the lost disk had may break such a promise.
        """
        promises = [*self.collections("invariant", "eventually")]
        promises += (one for one in self.collections("table", "scratch") if one[1].name == POST)
        if promises or self.judge:
            return ()

        def catches_up(member: ClusterMember) -> bool:
            merged = {one.name for one in self.sharing[member.node].tables if one.is_merged}
            stored = {table.name for table in own_durable_tables(member.program)}
            return bool(merged) and merged >= stored

        if not all(catches_up(one) or not own_durable_tables(one.program) for one in self.members):
            return ()
        return tuple(member.node for member in self.members if catches_up(member))

    @cached_property
    def _runtime_programs(self) -> Mapping[int, tuple[ir.Program, RecoveryRules]]:
        """The programs with the rules of a real node, by the `id` of each original program."""
        programs = {id(member.program): member.program for member in self.members}
        return {key: _runtime_program(program) for key, program in programs.items()}

    @cached_property
    def _probed_programs(self) -> Mapping[int, ir.Program]:
        """The programs with their probes, by the `id` of each original program."""
        programs = {id(member.program): member.program for member in self.members}
        return {key: _simulation_program(program) for key, program in programs.items()}

    @cached_property
    def function_results(self) -> DeterminismChecker:
        """Records what the user's functions return in the current run.

        There is one watcher for all runs, because the runs share their plans.
        """
        return DeterminismChecker()

    @cached_property
    def plans(self) -> PlanCache:
        """The plans of the engine, which all runs share."""
        return PlanCache(self.rosters, by_text=self.stores_plans)

    def collections(self, *kinds: str) -> Iterator[tuple[ClusterMember, ir.Collection]]:
        """Yield all collections of these kinds, each with its member."""
        for member in self.members:
            for collection in member.program.collections:
                if collection.kind in kinds:
                    yield member, collection

    def internal_channels(self) -> set[str]:
        """Return the wire names of the channels on which some member sends.

        Rows of any other channel come from outside the cluster.
        """
        wires = set()
        for member in self.members:
            names = {
                collection.name: collection.wire or collection.name
                for collection in member.program.collections
            }
            wires |= {names[rule.head] for rule in member.program.rules if rule.op == "<~"}
        return wires


@once_per_program
def _simulation_program(program: ir.Program) -> ir.Program:
    """Return a program with its probes.

    The result is cached, so that clusters of one program share a plan.
    """
    return add_session_inputs(add_probes(program))


@once_per_program
def _runtime_program(program: ir.Program) -> tuple[ir.Program, RecoveryRules]:
    """Return a program with its probes and the rules of a real node.

    No real node runs a Dedalus program.
    """
    if program.notation == "dedalus":
        return _simulation_program(program), RecoveryRules()
    return add_runtime_rules(add_probes(program), folds=False)


def load_cluster(
    target: str | TargetSpec, nodes: Sequence[str] = (), log: LogKind = "paxos"
) -> SimulatedCluster:
    """Load a target and return its nodes.

    `nodes` names the nodes of a `.ded` program, or of a program without a cluster.  `log` says how
    an inserted log is kept: see `LogKind`.
    """
    spec = target if isinstance(target, TargetSpec) else TargetSpec(target)
    return cluster_of_target(load_target(spec, log), nodes)


def cluster_of_target(
    target: Target, nodes: Sequence[str] = (), several: int = 1
) -> SimulatedCluster:
    """Return the nodes of a target that has been loaded.

    `nodes` has their names or their number, for a program without a cluster.  By default, such a
    program runs on `several` nodes if it has a roster, else on one.
    """
    target = with_compiled_services(target)
    if target.cluster is None and len(target.programs) == 1:
        (compiled,) = target.programs
        program = compiled.program
        if program.notation == "dedalus":
            return _cluster_of_dedalus(str(target.spec), program, nodes)
        if nodes := _node_names(program, nodes, several):
            rosters = {
                collection.role: tuple(nodes)
                for collection in program.collections
                if collection.kind == "roster"
            }
            members = tuple(ClusterMember(node, program, compiled.externals) for node in nodes)
            return SimulatedCluster(str(target.spec), members, rosters)
    declared = target_roles(target)
    if nodes:
        raise BloomishError(
            f"{target.spec} is a cluster and names its nodes itself: {', '.join(declared.nodes)}"
        )
    for role in declared.roles:
        require_replicable(role)
    members = tuple(
        ClusterMember(node, role.program, role.externals, len(role.groups.get(node, ())))
        for role in declared.roles
        for node in role.nodes
    )
    return SimulatedCluster(str(declared.spec), members, declared.rosters, declared=declared)


def with_claims(cluster: SimulatedCluster, evaluator: str = "auto") -> SimulatedCluster:
    """Return a cluster whose runs test the claims of its target.

    Its nodes then run on the reference evaluator.  So whoever asks for the engine gets a warning.
    """
    declared = cluster.declared
    if declared is None or declared.target.cluster is None:
        return cluster
    if (claims := declared.target.cluster.claims) is None:
        return cluster
    if evaluator == "engine":
        logger.warning("the claims are not tested, because they need the reference evaluator")
        return cluster
    programs = {role.name: Compiled(role.program, role.externals) for role in declared.roles}
    return replace(cluster, judge=ClaimChecker(claims, programs, cluster.rosters))


def _node_names(program: ir.Program, given: Sequence[str], several: int) -> Sequence[str]:
    """Return the names of a program's nodes; `given` has names, or a number of nodes."""
    if not given and any(collection.kind == "roster" for collection in program.collections):
        given = (str(several),)
    if len(given) != 1 or not given[0].isdecimal():
        return given
    if given == ("0",):
        raise BloomishError("a cluster has at least one node")
    return tuple(f"{program.name.lower()}-{number}" for number in range(int(given[0])))


def _cluster_of_dedalus(text: str, program: ir.Program, nodes: Sequence[str]) -> SimulatedCluster:
    """Return the nodes of a Dedalus program: the given ones, or all that its facts mention."""
    nodes = nodes or mentioned_nodes(program)
    if not nodes:
        raise BloomishError(f"{text}: name the nodes of a .ded program: --nodes a,b,c")
    check_nodes(program, nodes)
    members = tuple(
        ClusterMember(node, program_at_node(program, node, nodes), Externals()) for node in nodes
    )
    return SimulatedCluster(text, members, {DEDALUS_ROLE: tuple(nodes)}, program)
