"""Explores fewer schedules by believing the analyzer: `bloomish explore --trust-verdicts`.

The analyzer knows messages whose order cannot matter: everything that they can change stays
constant, only grows, or is a set of events that is the same in every order.  One order of such
messages then stands for all orders.

The explorer is also used to test the analyzer's verdicts (`bloomish check --witness`).  There,
nothing may be trusted.
"""

from collections.abc import Mapping

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from bloomish.runtime.simulation.world.workload import unique_key_columns

MONOTONE = ("Const", "Grow", "Event")

NodeCollection = tuple[str, str]
"""A node and one of its collections."""


def trusted_collections(
    cluster: SimulatedCluster, modes: Mapping[str, str], alone: bool
) -> frozenset[NodeCollection]:
    """Return the inputs and channels whose messages need one order only.

    `modes` comes from the analyzer's report.  `alone` is true if the report covers only one role.
    The names in `modes` then have no role prefix.
    """
    if cluster.is_synchronous:
        return frozenset()  # in Dedalus every tick counts, even one without messages
    untrusted = []
    for member in cluster.members:
        notices_ticks = _reacts_to_idle_ticks(member.program)
        for collection in member.program.collections:
            mode = modes.get(_name_in_report(cluster, member, collection, alone), "")
            if notices_ticks or not _is_monotone(mode, collection):
                untrusted.append((member.node, collection.name))
    sources: dict[NodeCollection, list[NodeCollection]] = {}
    for source, heads in _dependency_edges(cluster).items():
        for head in heads:
            sources.setdefault(head, []).append(source)
    # If a collection is untrusted, so is every collection that it is derived from.
    tainted = set(untrusted)
    while untrusted:
        for source in sources.get(untrusted.pop(), ()):
            if source not in tainted:
                tainted.add(source)
                untrusted.append(source)
    return frozenset(
        key
        for member, collection in cluster.collections("input", "channel")
        if (key := (member.node, collection.name)) not in tainted
    )


def _is_monotone(mode: str, collection: ir.Collection) -> bool:
    """Return whether the content of a collection is the same for every order of messages.

    The mode alone does not say so.  Two rows with the same key can make a tick fail, and a verdict
    does not cover that.  Events with lattice columns are merged if they share a tick, so they show
    which messages arrived together.
    """
    has_lattice = any(isinstance(column.type, ir.Lattice) for column in collection.columns)
    can_conflict = bool(unique_key_columns(collection))
    return mode in MONOTONE and not can_conflict and not (mode == "Event" and has_lattice)


def _reacts_to_idle_ticks(program: ir.Program) -> bool:
    """Return whether a tick without input can derive something new.

    It can if a persistent rule negates an ephemeral collection.  Then any message can change more
    than its own rules say, by causing a tick.
    """
    ephemeral = ephemeral_collections(program)
    return any(
        isinstance(literal, ir.Atom) and literal.negated and literal.collection in ephemeral
        for rule in program.rules
        if not is_ephemeral(program, rule, ephemeral)
        for literal in rule.body
    )


def _dependency_edges(cluster: SimulatedCluster) -> dict[NodeCollection, list[NodeCollection]]:
    """Map each collection that a rule reads to the collections that the rule derives.

    A rule that sends derives into the channel of every node that has it.
    """
    receivers: dict[str, list[NodeCollection]] = {}
    for member, collection in cluster.collections("channel"):
        wire = collection.wire or collection.name
        receivers.setdefault(wire, []).append((member.node, collection.name))
    derived: dict[NodeCollection, list[NodeCollection]] = {}
    for member in cluster.members:
        wires = {
            collection.name: collection.wire or collection.name
            for collection in member.program.collections
        }
        for rule in member.program.rules:
            sends = rule.op == "<~"
            heads = receivers[wires[rule.head]] if sends else [(member.node, rule.head)]
            for literal in rule.body:
                if isinstance(literal, ir.Atom):
                    derived.setdefault((member.node, literal.collection), []).extend(heads)
    return derived


def _name_in_report(
    cluster: SimulatedCluster, member: ClusterMember, collection: ir.Collection, alone: bool
) -> str:
    if alone or cluster.declared is None:
        return collection.name
    if collection.kind == "channel":
        return collection.wire or collection.name
    return f"{cluster.declared.role_of_node(member.node).name}.{collection.name}"
