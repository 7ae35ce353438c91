"""How schedules end: the states in which runs become quiescent, and what the nodes hold there.

If all schedules of the same messages end alike, their order does not matter.

A schedule ends in a state after which nothing new can happen.  Or it goes round in a circle for
ever, as a program does that keeps retrying.  Both are the same thing in terms of graphs: a strongly
connected component without a way out.  Tarjan's algorithm finds the components ("Depth-First Search
and Linear Graph Algorithms", 1972).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from bloomish import ir
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore.fifo_queues import Queues, enqueue
from bloomish.runtime.simulation.explore.node_states import FAILING, REJECTED
from bloomish.runtime.simulation.explore.state_space import StateSpace
from bloomish.runtime.simulation.world.convergence_check import (
    ConvergedCollection,
    Disagreement,
    find_disagreement,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster

Content = tuple[tuple[str, str, tuple[Any, ...]], ...]
"""What the nodes hold and have handed over: node, collection, rows."""


@dataclass(frozen=True)
class ExploredOutcome:
    """One way to end, and the number of a state in which a schedule ends like this."""

    content: Content
    state: int

    def rows(self, node: str, collection: str) -> tuple[Any, ...]:
        """Return the rows of a collection at a node."""
        for holder, name, rows in self.content:
            if (holder, name) == (node, collection):
                return rows
        return ()


@dataclass(frozen=True)
class Endings:
    """How the schedules of a state space end."""

    outcomes: list[ExploredOutcome]
    """The different outcomes, in the order in which they were found."""
    never_quiescent: frozenset[tuple[str, str]]
    """The (node, collection) pairs that change for ever in some schedule. Outcomes omit them."""


def outcomes(space: StateSpace) -> list[ExploredOutcome]:
    """Return the different ways in which schedules end, in the order in which they were found."""
    return compare_endings(space).outcomes


def compare_endings(space: StateSpace) -> Endings:
    """Compare how the schedules end.

    If a schedule ends in a cycle, the states of that cycle count as one outcome.  Collections that
    change along the cycle never become quiescent, so they say nothing about the order of messages.
    """
    by_content: dict[Any, ExploredOutcome] = {}
    never_quiescent: set[tuple[str, str]] = set()
    for component in _terminal_components(space):
        contents: dict[Any, ExploredOutcome] = {}
        for state in _states_without_messages(space, component):
            content = state_contents(space, state)
            contents.setdefault(_content_key(content), ExploredOutcome(content, state))
        never_quiescent |= _differing_collections(
            [outcome.content for outcome in contents.values()]
        )
        for key, outcome in contents.items():
            known = by_content.get(key)
            if known is None or _outcome_cost(space, outcome) < _outcome_cost(space, known):
                by_content[key] = outcome
    found = list(by_content.values())
    if never_quiescent:
        settled: dict[Any, ExploredOutcome] = {}
        for outcome in found:
            content = tuple(part for part in outcome.content if part[:2] not in never_quiescent)
            settled.setdefault(_content_key(content), ExploredOutcome(content, outcome.state))
        found = list(settled.values())
    return Endings(sorted(found, key=lambda outcome: outcome.state), frozenset(never_quiescent))


def _states_without_messages(space: StateSpace, component: Sequence[int]) -> list[int]:
    """Return the states of a component in which no message is on its way, or else all states."""
    quiet = [
        state
        for state in component
        if (space.limits.step == "action" or not space.states[state].in_flight)
        and not space.states[state].queues
    ]
    return sorted(quiet or component)


def _content_key(content: Content) -> Any:
    return tuple((node, name, order_key(rows)) for node, name, rows in content)


def _differing_collections(contents: Sequence[Content]) -> set[tuple[str, str]]:
    """Return the collections that do not have the same rows in all of the contents."""
    if len(contents) < 2:
        return set()
    keys = [{(node, name): order_key(rows) for node, name, rows in content} for content in contents]
    names = set().union(*keys)
    return {name for name in names if len({outcome_keys.get(name) for outcome_keys in keys}) > 1}


def _outcome_cost(space: StateSpace, outcome: ExploredOutcome) -> tuple[int, int]:
    """Return how many faults lead to an outcome, and its place in the order of discovery."""
    return count_faults_before(space, outcome.state), outcome.state


def count_faults_before(space: StateSpace, number: int) -> int:
    """Count the duplicates, losses and crashes on the path to the state `number`."""
    start = space.states[0]
    state = space.states[number]
    duplicates = start.duplicates - state.duplicates
    return duplicates + start.crashes - state.crashes + start.losses - state.losses


@dataclass
class ReplicaComparisons:
    """The result of comparing the replicas in each outcome."""

    apart: list[tuple[Disagreement, ExploredOutcome]] = field(default_factory=list)
    """For each collection that did not converge: two differing replicas, and their outcome."""
    tested: set[str] = field(default_factory=set)
    """The collections that several nodes held at quiescence."""


def compare_replicas(
    space: StateSpace, ends: Endings, wanted: Sequence[ConvergedCollection]
) -> ReplicaComparisons:
    """Test in every outcome whether replicas agree on the collections that must converge."""
    compared = ReplicaComparisons()
    numbers = {node.name: node.index for node in space.nodes}
    for replicated in wanted:
        if len(replicated.nodes) < 2 or any(
            (node, replicated.collection) in ends.never_quiescent for node in replicated.nodes
        ):
            continue
        for outcome in ends.outcomes:
            states = space.states[outcome.state].locals
            held = {
                node: space.nodes[numbers[node]].held_rows(
                    states[numbers[node]], replicated.collection
                )
                for node in replicated.nodes
            }
            if any(held.values()):
                compared.tested.add(replicated.collection)
            found = find_disagreement(replicated, held)
            if found is not None:
                compared.apart.append((found, outcome))
                break
    return compared


def state_contents(space: StateSpace, state: int) -> Content:
    """Return what all nodes hold and have handed over in a state."""
    content = []
    for node, local in zip(space.nodes, space.states[state].locals, strict=True):
        for name, rows in sorted(node.contents(local).items()):
            if rows:
                content.append((node.name, name, tuple(sorted(rows, key=order_key))))
    return tuple(content)


def _terminal_components(space: StateSpace) -> list[list[int]]:
    """Return the components without a way out whose states have all been expanded."""
    edges = dict(enumerate(space.edges))
    return sorted(
        states
        for states in strongly_connected_components(edges, edges)
        if space.expanded.issuperset(states)
        if {after for state in states for after in edges[state]} <= {*states}
    )


def group_by_decided_log(
    space: StateSpace, found: Sequence[ExploredOutcome]
) -> Mapping[Any, list[ExploredOutcome]]:
    """Group outcomes by what the program decided at run time, such as the order of a log.

    Coordination lets the nodes agree on a decision; it does not say which one.  So runs with
    different decisions may end differently, but runs with the same decision must end alike.
    """
    groups: dict[Any, list[ExploredOutcome]] = {}
    for outcome in found:
        decided = tuple(part for part in outcome.content if _holds_decisions(space, *part[:2]))
        groups.setdefault(_content_key(decided), []).append(outcome)
    return groups


def retain_decisions(cluster: SimulatedCluster) -> SimulatedCluster:
    """Return a cluster whose protocols keep all their deliveries, for `group_by_decided_log`.

    Atomic commit forgets a transaction once all nodes know its outcome.  Two runs that have
    committed in different orders would then seem to have decided the same.
    """
    programs: dict[int, ir.Program] = {}
    for program in {id(member.program): member.program for member in cluster.members}.values():
        ordered = {name for guard in program.guards if guard.scope for name in guard.ordered}
        tables = []
        rules = []
        for collection in program.collections:
            if collection.name not in ordered or collection.kind == "table":
                continue
            name = f"{collection.name}_so_far"
            row = tuple(ir.Var(column.name) for column in collection.columns)
            tables.append(
                ir.Collection(
                    name,
                    "table",
                    tuple(replace(column, key=False) for column in collection.columns),
                )
            )
            rules.append(ir.Rule(name, name, row, "<=", (ir.Atom(collection.name, row),)))
        programs[id(program)] = replace(
            program, collections=(*program.collections, *tables), rules=(*program.rules, *rules)
        )
    members = (replace(member, program=programs[id(member.program)]) for member in cluster.members)
    return replace(cluster, members=tuple(members))


def group_by_fifo_order(
    space: StateSpace, found: Sequence[ExploredOutcome]
) -> list[list[ExploredOutcome]]:
    """Group together the outcomes whose schedules take the same FIFO messages in the same order."""
    groups: dict[Queues, list[ExploredOutcome]] = {}
    for outcome in found:
        taken = (batch for move in space.moves_to_state(outcome.state) for batch in move.batches)
        groups.setdefault(enqueue((), taken), []).append(outcome)
    return [*groups.values()]


def _holds_decisions(space: StateSpace, node: str, name: str) -> bool:
    """Return whether a collection holds decisions, or belongs to the protocol that makes them.

    A seal decides nothing: it only waits.
    """
    collection = name.removeprefix(REJECTED).removeprefix(FAILING)
    program = space.cluster.member(node).program
    return any(
        collection in guard.ordered or not guard.scope or collection.startswith(f"{guard.scope}.")
        for guard in program.guards
        if not guard.sealed
    )
