"""Reads from the rules which disks must not be lost, and which rosters must not change.

A roster *places rows* if a rule ranks, counts or negates it, as in `index(node)` or
`key % size(shards)`, and if the roster's nodes have durable tables and no log.  With other nodes,
the rule would look for a row at a node that never got it.  A rule that only joins a roster, as a
broadcast does, places nothing.

A roster *decides a frontier* if a window or a round closes, or the cluster is quiescent, once all
its nodes have reported.  A node that came later would send rows for windows that are closed.

A *client* of a coordinated cluster keeps nothing but its messages, and is no mere relay.  It may
leave, or come back with an empty disk.

A node is guarded if its program has a queue other than `serial`, an atomic commit, a window,
rounds, a wait for quiescence, or a deduplicated channel to it that carries more than replies.

A role with only durable channels and the queue `serial` is a client if it has inputs, or sends
nothing that it must keep.  In a cluster with a sink, a role with inputs is no client, because it
may have the positions of sources.  While a client is down, neither `decided()` nor a source waits
for it, and a backup of all nodes leaves it out.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from bloomish import ir
from bloomish.ir.inserted_waits import MODULES as STREAMS
from bloomish.ir.inserted_waits import outermost_path
from bloomish.ir.kept_state import is_stored, own_durable_tables, serial_queues
from bloomish.ir.memoization import once_per_key
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.ir.walk import atoms_of, group_by_columns, variables_of, walk_expressions
from bloomish.runtime.node.replica.inserted_mechanisms import read_channels
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.targets.roles_and_nodes import Roles, TargetRole

REMEMBERING = {
    "bloomish.programs.log.turns:Turns",
    "bloomish.programs.log.voice:Ear",
    "bloomish.programs.log.sieve:SievingEar",
    "bloomish.programs.log.backlog:NotingEar",
    "bloomish.programs.log.soft_state:FirstSpeaker",
    *(f"{STREAMS}:{name}" for name in ("Rising", "Closing", "Spans", "Frontier")),
    *(f"{STREAMS}:{name}" for name in ("Rounds", "Resting", "InTimeOrder")),
    *(
        f"bloomish.programs.{module}:{name}"
        for module in ("transactions", "two_phase_commit")
        for name in ("Submitter", "Coordinator", "Participant", "Keeper")
    ),
}
"""The queues, windows and commits.  They give wrong results if a node forgets its tables."""
REPLY_RECEIVERS = {
    "bloomish.programs.log.voice:ReplyReceiver",
    "bloomish.programs.log.backlog:StampedReplyReceiver",
    "bloomish.programs.log.soft_state:FirstReplyReceiver",
}
"""The receivers that get only replies.  A client that loses its disk loses their effects, too."""
AWAITED = {
    f"{STREAMS}:Frontier": "producers",
    f"{STREAMS}:Rounds": "peers",
    f"{STREAMS}:Resting": "peers",
}
"""For each module that keeps a frontier: the collection of the nodes that it waits for."""

Rosters = dict[str, list[str]]
"""The sorted nodes of some rosters, by role."""


def depends_on_own_disk(program: ir.Program) -> bool:
    """Return whether a program has no log, but a queue, a commit or a window."""
    serial = serial_queues(program)
    sources = {module.source for module in program.modules if module.path not in serial}
    sources |= {class_.source for class_ in program.classes}
    # Only the guards name the protocols that a module embeds in its turn.
    exempt = {module.path for module in program.modules if module.source in REPLY_RECEIVERS}
    guards = [guard for guard in program.guards if guard.scope not in exempt | serial]
    sources |= {name.rpartition(":")[0] for guard in guards for name in guard.span.protocols}
    return not log_prefixes(program) and not REMEMBERING.isdisjoint(sources)


def needs_folder(program: ir.Program) -> bool:
    """Return whether a coordinated node keeps more than messages and the positions of sources."""
    return any(collection.sink for collection in program.collections) or any(
        outermost_path(table.name) != PIPES for table in own_durable_tables(program)
    )


def clients_of(declared: Roles) -> frozenset[str]:
    """Return the clients of a cluster, if it is coordinated."""
    has_sink = any(one.sink for role in declared.roles for one in role.program.collections)

    def is_client(role: TargetRole) -> bool:
        if role.groups or needs_folder(role.program):
            return False
        if any(collection.kind == "input" for collection in role.program.collections):
            return not has_sink  # otherwise it may keep the positions of sources
        return not _stored_sends(role.program)

    clients = filter(is_client, declared.roles if declared.spec.coordinate else ())
    return frozenset(node for role in clients for node in role.nodes)


def dispensable_receivers(declared: Roles, own: TargetRole) -> frozenset[str]:
    """Return the clients, and the nodes to which the role `own` sends nothing that it must keep."""
    sent = _stored_sends(own.program)
    others = (role for role in declared.roles if sent.isdisjoint(read_channels(role.program)))
    nodes = (node for role in others if declared.spec.coordinate for node in role.nodes)
    return clients_of(declared).union(nodes)


def _stored_sends(program: ir.Program) -> set[str]:
    heads = {rule.head for rule in program.rules if rule.op == "<~"}
    channels = (collection for collection in program.collections if collection.name in heads)
    return {channel.wire for channel in channels if is_stored(channel) and not channel.loss}


def fixed_rosters(declared: Roles, own: TargetRole) -> Rosters:
    """Return the rosters that must not change for a node of the role `own`.

    These are the rosters by which its rules place rows or close windows.  If the node has no log,
    they also include the roster of its own role, provided that some role uses it in that way.
    """
    keeping = {
        node
        for role in declared.roles
        if own_durable_tables(role.program) and not log_prefixes(role.program)
        for node in role.nodes
    }
    placing = {name for name, nodes in declared.rosters.items() if keeping.intersection(nodes)}

    def used_by(program: ir.Program) -> set[str]:
        def is_ranked(name: str) -> bool:
            return once_per_key(program, ("ranks", name), lambda: is_roster_ranked(program, name))

        return {*filter(is_ranked, placing), *_awaited_roles(program)}

    names = used_by(own.program)
    if not log_prefixes(own.program):
        used = {name for role in declared.roles for name in used_by(role.program)}
        names |= {name for name in used if declared.rosters.get(name) == own.nodes}
    return {name: sorted(declared.rosters.get(name, ())) for name in sorted(names)}


def _awaited_roles(program: ir.Program) -> set[str]:
    """Return the roles whose rosters decide a frontier of the program."""
    heads = {
        f"{module.path}.{AWAITED[module.source]}"
        for module in program.modules
        if module.source in AWAITED
    }
    filling = (rule for rule in program.rules if rule.head in heads)
    read = {atom.collection for rule in filling for atom in atoms_of(rule)}
    return {
        collection.role
        for collection in program.collections
        if collection.kind == "roster" and collection.name in read
    }


def is_roster_ranked(program: ir.Program, role: str) -> bool:
    """Return whether a rule ranks, counts or negates the roster of a role, or a view of it."""
    rosters = {
        collection.name
        for collection in program.collections
        if collection.kind == "roster" and collection.role == role
    }
    if not rosters:
        return False
    address = [ir.Plain("Address")]
    lists = {
        collection.name
        for collection in program.collections
        if [column.type for column in collection.columns] == address
    }
    views = _RosterViews(lists, {name: {0} for name in rosters})
    sent = {collection.name for collection in program.collections if collection.kind == "channel"}
    local = [rule for rule in program.rules if rule.head not in sent and rule.op != "<-"]
    while sum(map(views.extend, local)):
        continue
    sized = (
        part.of
        for rule in program.rules
        for part in walk_expressions(rule)
        if isinstance(part, ir.Size)
    )
    return not rosters.isdisjoint(sized) or any(map(views.is_ranked_by, program.rules))


@dataclass
class _RosterViews:
    """A roster, and the collections that rules derive from all its nodes."""

    lists: set[str]
    """The collections whose only column is an address."""
    columns: dict[str, set[int]]
    """For the roster and each view: the columns that are computed from a node."""
    lacking: set[str] = field(default_factory=set)
    """The views of the nodes that lack something, such as an answer.  A rule that negates such a
    view only waits for all nodes, and would wait for a new one as well."""

    def extend(self, rule: ir.Rule) -> bool:
        """Add the head of a rule that ranges over the nodes.  Return whether it is new."""
        ranging = self._node_variables(rule)
        if not ranging or self._aggregates_nodes(rule, ranging):
            return False
        before = self._collection_state(rule.head)
        places = (place for place, arg in enumerate(rule.args) if variables_of(arg) & ranging)
        self.columns.setdefault(rule.head, set()).update(places)
        for atom in atoms_of(rule):
            excludes_nodes = atom.negated and variables_of(atom) & ranging
            if excludes_nodes or atom.collection in self.lacking:
                self.lacking.add(rule.head)
        return before != self._collection_state(rule.head)

    def _collection_state(self, name: str) -> tuple[bool, int, bool]:
        return name in self.columns, len(self.columns.get(name, ())), name in self.lacking

    def is_ranked_by(self, rule: ir.Rule) -> bool:
        """Return whether the result of a rule depends on which other nodes there are."""
        negated = {atom.collection for atom in atoms_of(rule) if atom.negated}
        if not negated.isdisjoint(self.columns.keys() - self.lacking):
            return True
        ranging = self._node_variables(rule)
        return self._aggregates_nodes(rule, ranging) and not self._takes_first_node(rule, ranging)

    def _node_variables(self, rule: ir.Rule) -> set[str]:
        """Return the variables that take a value for every node.  `_` stands for such a wildcard.

        A variable that another collection binds does not count: the roster only filters it.
        """
        found = set[str]()
        bound = set[str]()
        for atom in atoms_of(rule):
            if atom.negated:
                continue
            for place, arg in enumerate(atom.args):
                if place not in self.columns.get(atom.collection, ()):
                    bound |= variables_of(arg)
                elif isinstance(arg, ir.Var | ir.Wild):
                    found.add(arg.name if isinstance(arg, ir.Var) else "_")
        found -= bound
        while more := {*_dependent_variables(rule, found)} - bound - found:
            found |= more
        return found

    @staticmethod
    def _aggregates_nodes(rule: ir.Rule, ranging: set[str]) -> bool:
        """Return whether a group of the rule's aggregate has rows of several nodes."""
        grouping = {
            name for at in group_by_columns(rule.args) for name in variables_of(rule.args[at])
        }
        return any(isinstance(arg, ir.Aggregate) for arg in rule.args) and bool(ranging - grouping)

    def _takes_first_node(self, rule: ir.Rule, ranging: set[str]) -> bool:
        """Return whether a rule only takes the least address, which a new node does not change."""
        for literal in rule.body:
            is_list = isinstance(literal, ir.Atom) and literal.collection in self.lists
            if variables_of(literal) & ranging and not is_list:
                return False
        aggregates = (arg for arg in rule.args if isinstance(arg, ir.Aggregate))
        return all(
            aggregate.kind.rises_in == "Min" and isinstance(aggregate.value, ir.Var)
            for aggregate in aggregates
        )


def _dependent_variables(rule: ir.Rule, names: set[str]) -> Iterator[str]:
    """Yield the variables that share an equation or an `each` with one of these variables."""
    for literal in rule.body:
        match literal:
            case ir.Condition(ir.Binary("==", _, _)) | ir.Each() if variables_of(literal) & names:
                yield from variables_of(literal)
