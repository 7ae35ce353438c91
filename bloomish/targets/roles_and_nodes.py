"""The roles of a target and the nodes that run them.

A program without a cluster runs as a cluster of one role. Its nodes, usually one, then play every
role that the program has a roster of.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic, filter_ignored_warnings
from bloomish.ir.errors import BloomishError
from bloomish.ir.kept_state import is_stored
from bloomish.ir.pipe_collection_names import with_durable_sink_paths
from bloomish.ir.python_references import Externals
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec


class NoSuchRole(BloomishError):
    """A role or node that the cluster does not have."""


@dataclass(frozen=True)
class TargetRole:
    """One role: its program, that program's Python functions, and the addresses of its nodes."""

    name: str
    program: ir.Program
    externals: Externals
    nodes: tuple[str, ...]
    groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """If the role is `replicated`: the members of each node, such as `shard-0-1` for `shard-0`."""

    @property
    def process_names(self) -> tuple[str, ...]:
        """The names under which a cluster file lists the role's nodes, or their members."""
        return tuple(process for node in self.nodes for process in self.groups.get(node, (node,)))

    @property
    def durable(self) -> bool:
        """Whether its nodes keep rows on disk."""
        return any(
            is_stored(collection) or collection.sink for collection in self.program.collections
        )


@dataclass(frozen=True)
class Roles:
    """All roles of one target."""

    name: str
    target: Target
    roles: tuple[TargetRole, ...]
    rosters: Mapping[str, tuple[str, ...]]

    @property
    def spec(self) -> TargetSpec:
        """What was asked for when the target was loaded."""
        return self.target.spec

    def role(self, name: str) -> TargetRole:
        """Return the role with this name."""
        for role in self.roles:
            if role.name == name:
                return role
        known = ", ".join(role.name for role in self.roles)
        raise NoSuchRole(f"{self.name} has no role {name!r}; it has: {known}")

    def role_of_node(self, node: str) -> TargetRole:
        """Return the role that a node runs."""
        for role in self.roles:
            if node in role.nodes:
                return role
        raise NoSuchRole(f"{self.name} has no node {node!r}; it has: {', '.join(self.nodes)}")

    @property
    def nodes(self) -> tuple[str, ...]:
        """All addresses, role by role."""
        return tuple(node for role in self.roles for node in role.nodes)

    @property
    def process_names(self) -> tuple[str, ...]:
        """The names under which a cluster file lists all nodes, or their members."""
        return tuple(process for role in self.roles for process in role.process_names)

    @property
    def groups(self) -> dict[str, tuple[str, ...]]:
        """The members of each replicated node."""
        return {node: members for role in self.roles for node, members in role.groups.items()}

    @property
    def has_stores(self) -> bool:
        """Whether some node would keep rows or messages in a data folder."""
        return any(
            role.groups or any(collection.durable for collection in role.program.collections)
            for role in self.roles
        )

    def node_of_process(self, process: str) -> str:
        """Return the node that a process runs, alone or as a member of its group."""
        return next(
            (node for node, processes in self.groups.items() if process in processes), process
        )


def target_roles(target: Target, nodes: Sequence[str] = ()) -> Roles:
    """Return the roles of a loaded target.

    `nodes` replaces the nodes that the target declares, for example by those of a cluster file. A
    node belongs to the role that its name begins with: `replica-3` is a `replica`. In a
    replicated role, `nodes` has the members: `shard-3-0` is one of the node `shard-3`.
    """
    if target.cluster is not None:
        deployment = target.cluster.deployment
        rosters = (
            _nodes_by_role(nodes, [role.name for role in deployment.roles], deployment.name)
            if nodes
            else {
                role.name: tuple(f"{role.name}-{number}" for number in range(role.size))
                for role in deployment.roles
            }
        )
        programs = with_durable_sink_paths({role.name: role.program for role in deployment.roles})
        found = []
        for role in deployment.roles:
            groups = _replica_groups(role, rosters[role.name], bool(nodes)) if role.members else {}
            rosters[role.name] = tuple(groups) or rosters[role.name]
            program = programs[role.name]
            externals = target.cluster.externals[role.name]
            found.append(TargetRole(role.name, program, externals, rosters[role.name], groups))
        return Roles(deployment.name, target, tuple(found), rosters)
    if len(target.programs) != 1:
        names = ", ".join(compiled.program.name for compiled in target.programs)
        raise BloomishError(f"{target.spec} has several programs ({names}) and no Cluster")
    (compiled,) = target.programs
    program = compiled.program
    if program.notation == "dedalus":
        raise BloomishError(
            f"{target.spec}: the nodes of a .ded program tick in step, which processes cannot do",
            fix="run it with `bloomish sim` or `bloomish ldfi`",
        )
    name = program.name.lower()
    running = tuple(nodes) or (f"{name}-0",)
    rosters = {
        collection.role: running
        for collection in program.collections
        if collection.kind == "roster"
    }
    only = TargetRole(
        name, with_durable_sink_paths({name: program})[name], compiled.externals, running
    )
    return Roles(program.name, target, (only,), rosters | {name: running})


def _replica_groups(
    role: ir.Role, names: Sequence[str], are_members: bool
) -> dict[str, tuple[str, ...]]:
    """Return the members of each node of a replicated role, given its nodes or their members."""
    if not are_members:
        return {node: tuple(f"{node}-{number}" for number in range(role.members)) for node in names}
    groups: dict[str, tuple[str, ...]] = {}
    for name in names:
        node = name.rpartition("-")[0]
        if not node.startswith(f"{role.name}-"):
            members = ", ".join(f"{name}-{number}" for number in range(role.members))
            raise NoSuchRole(
                f"the role {role.name} is replicated, so {name} is a group of processes",
                fix=f"in the cluster file, give an address to each of them instead: {members}",
            )
        groups[node] = (*groups.get(node, ()), name)
    return groups


def _nodes_by_role(
    nodes: Sequence[str], declared: Sequence[str], cluster: str
) -> dict[str, tuple[str, ...]]:
    """Group `nodes` by role.  A node's name begins with that of its role, as in `replica-0`."""
    found: dict[str, list[str]] = {role: [] for role in declared}
    for node in nodes:
        fitting = [role for role in declared if node == role or node.startswith(f"{role}-")]
        if not fitting:
            example = f"{declared[0]}-0"
            raise NoSuchRole(
                f"{node} has no role in {cluster}, whose roles are: {', '.join(declared)}",
                fix=f"begin its name with that of a role, such as {example}",
            )
        found[max(fitting, key=len)].append(node)
    return {role: tuple(names) for role, names in found.items()}


def service_roles(declared: Roles) -> list[TargetRole]:
    """Return the roles that run a service.

    The groups of a partitioned service count as one role, as in its declaration.
    """
    found = []
    for role in declared.roles:
        if (service := role.program.service) is None:
            continue
        if service.partition is None:
            found.append(role)
        elif service.partition.group == 0:
            nodes = (
                node
                for role_name in service.partition.roles
                for node in declared.role(role_name).nodes
            )
            found.append(replace(role, name=role.name.removesuffix("0"), nodes=tuple(nodes)))
    return found


def unfilled_roster_warnings(target: Target) -> tuple[str, ...]:
    """Return a warning if a file has a program with a roster, but no cluster that fills it."""
    is_whole_file = target.spec.text.endswith(".py")
    if target.cluster is not None or not is_whole_file or len(target.programs) != 1:
        return ()
    program = target.programs[0].program
    rosters = [collection for collection in program.collections if collection.kind == "roster"]
    if program.service or not rosters:
        return ()
    first = rosters[0]
    name = program.name
    warning = Diagnostic(
        "unfilled-roster",
        first.span if first.span.file == program.span.file else program.span,
        f"no cluster fills the roster `{first.name}`, so {name} runs as one node that knows only "
        "itself",
        f"add the line `cluster = Cluster({first.role}={name} * 3)`, with `cluster =`",
    )
    return filter_ignored_warnings([warning])
