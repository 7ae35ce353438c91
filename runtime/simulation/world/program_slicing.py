"""The part of a cluster that certain collections depend on.

A question about one collection needs only the rules that can affect it.  This smaller cluster has
fewer inputs, so a search through its schedules gets further.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.ir.walk import walk_expressions
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster

NodeCollection = tuple[str, str]
"""A node and one of its collections."""


class Dependencies:
    """Which collection depends on which, at all nodes of a cluster."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._derived_from: dict[NodeCollection, list[NodeCollection]] = {}
        self._sent_from: dict[str, list[NodeCollection]] = {}
        self._wires = {
            (member.node, channel.name): channel.wire or channel.name
            for member, channel in cluster.collections("channel")
        }
        self._rules: Counter[NodeCollection] = Counter()
        for member in cluster.members:
            for rule in member.program.rules:
                head = (member.node, rule.head)
                read = [(member.node, name) for name in _collections_read(rule)]
                self._rules[head] += 1
                if rule.op == "<~":
                    self._sent_from.setdefault(self._wires[head], []).extend(read)
                else:
                    self._derived_from.setdefault(head, []).extend(read)

    def transitive_dependencies(
        self, wanted: Iterable[NodeCollection]
    ) -> frozenset[NodeCollection]:
        """Return the wanted collections, and all collections that they depend on at any node."""
        seen = set(wanted)
        pending = list(seen)
        while pending:
            key = pending.pop()
            sources = self._derived_from.get(key, []) + self._sent_from.get(
                self._wires.get(key, ""), []
            )
            new = set(sources) - seen
            seen |= new
            pending += new
        return frozenset(seen)

    def count_rules(self, collections: Iterable[NodeCollection]) -> int:
        """Return how many rules fill these collections."""
        return sum(self._rules[key] for key in collections)


def slice_cluster(
    cluster: SimulatedCluster, wanted_collections: frozenset[NodeCollection]
) -> SimulatedCluster:
    """Return the cluster with only the `wanted_collections`, and the rules that fill them."""
    wires = {
        channel.wire or channel.name
        for member, channel in cluster.collections("channel")
        if (member.node, channel.name) in wanted_collections
    }
    programs: dict[tuple[int, frozenset[str]], ir.Program] = {}
    members = []
    for member in cluster.members:
        names = frozenset(
            collection.name
            for collection in member.program.collections
            if (member.node, collection.name) in wanted_collections
            or (collection.kind == "channel" and (collection.wire or collection.name) in wires)
        )
        key = (id(member.program), names)
        if key not in programs:
            programs[key] = _slice_program(member.program, names)
        members.append(replace(member, program=programs[key]))
    return replace(cluster, members=tuple(members))


def _collections_read(rule: ir.Rule) -> Iterator[str]:
    """Yield the names of the collections that a rule reads."""
    yield from (literal.collection for literal in rule.body if isinstance(literal, ir.Atom))
    yield from (
        part.of
        for part in walk_expressions(rule)
        if isinstance(part, ir.Size) and isinstance(part.of, str)
    )


def _slice_program(program: ir.Program, names: frozenset[str]) -> ir.Program:
    return replace(
        program,
        collections=tuple(
            collection for collection in program.collections if collection.name in names
        ),
        rules=tuple(rule for rule in program.rules if rule.head in names),
        facts=tuple(facts for facts in program.facts if facts.collection in names),
        assumptions=tuple(
            assumption for assumption in program.assumptions if assumption.collection in names
        ),
    )
