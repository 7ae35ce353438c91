"""Labels for replicated roles: may replicas differ, and for how long?

The labels are those of Blazes (see `blazes_labels.py`), which looks at components and the paths
through them. Here each role is a component. Its inputs are the channels and inputs that it reads.
Its outputs are the channels that it sends on and the collections that get a verdict.

A path is order-sensitive if one of its rules is a point of order, or may take rows back. It is a
write if it passes a persisted collection. If only rules after the last write are order-sensitive,
the path is an order-sensitive read.

A collection whose rows reach all nodes counts as an input with the label `Run`, because the nodes
agree on it.

Modules that seal their rows are trusted, so no path inside them is order-sensitive. A rule that
waits for complete data also makes the path before it harmless (see `r14_contract`).
"""

from collections import deque
from collections.abc import Callable
from functools import cache
from typing import NamedTuple

from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Conclusion, Inference
from bloomish.analysis.verdicts import blazes_labels


def divergence_labels(inference: Inference, replicas: dict[str, int]) -> dict[str, str]:
    """Return the labels of collections by name; empty if no role is replicated."""
    if not any(count > 1 for count in replicas.values()):
        return {}
    judged = set(inference.system.judged_collections)
    streams = blazes_labels.label_streams(blazes_dataflow(inference, replicas))
    found = {name: str(label) for name, label in streams.items() if name in judged}
    return dict.fromkeys(inference.system.given, "Run") | found


def blazes_dataflow(inference: Inference, replicas: dict[str, int]) -> blazes_labels.Dataflow:
    """Return the roles as components, with the paths through their rules."""
    system = inference.system
    components = []
    for role in system.roles:
        paths = tuple(_component_paths(inference, role))
        components.append(blazes_labels.Component(role, paths, replicas.get(role, 1) > 1))
    told = dict.fromkeys(system.given, blazes_labels.RUN)
    return blazes_labels.Dataflow(
        tuple(components), _declared_seals(system) | told, _injective_column_pairs(system)
    )


def _declared_seals(system: AnalysisGraph) -> dict[str, blazes_labels.StreamLabel]:
    return {
        system.collection_id(role.name, assumption.collection): blazes_labels.seal_label(
            *assumption.key
        )
        for role in system.roles.values()
        for assumption in role.program.assumptions
        if assumption.kind == "sealed"
    }


def _injective_column_pairs(system: AnalysisGraph) -> frozenset[tuple[str, str]]:
    return frozenset(
        (key, value)
        for role in system.roles.values()
        for assumption in role.program.assumptions
        if assumption.kind == "injective"
        for key in assumption.key
        for value in assumption.value
    )


def _component_paths(inference: Inference, role: str) -> list[blazes_labels.ComponentPath]:
    system = inference.system
    steps: dict[str, list[PathEdge]] = {}
    for conclusion in inference.conclusions:
        if conclusion.unit.role == role:
            head = system.nodes[conclusion.unit.head]
            step = PathEdge(
                head.id,
                _order_sensitive_scope(conclusion),
                conclusion.settled,
                head.persisted,
                head.kind == "channel",
            )
            for node in {body_atom.node for body_atom in conclusion.unit.uses}:
                steps.setdefault(node, []).append(step)
    entries = [
        id for id in steps if system.nodes[id].kind in ("channel", "input") or id in system.given
    ]
    sinks = set(system.judged_collections)
    paths: dict[blazes_labels.ComponentPath, None] = {}

    @cache  # most states are reached from many entries
    def moves(state: PathState) -> list[tuple[PathEdge, PathState]]:
        distinct = dict.fromkeys(steps.get(state.node, ()))  # many rules give the same edge
        return [(step, _next_path_state(state, step)) for step in distinct]

    annotations = cache(_annotations)
    for entry in entries:
        for state, scope in _reachable_states(moves, entry).items():
            kind = system.nodes[state.node].kind
            if kind == "channel" or (kind != "input" and state.node in sinks):
                for annotation in annotations(state, scope):
                    paths[blazes_labels.ComponentPath(entry, state.node, annotation)] = None
    return list(paths)


OrderScope = frozenset[str] | None


class PathEdge(NamedTuple):
    """A rule on a path: where it leads, and what it does to the order."""

    head: str
    gate: OrderScope
    """The scope of an order-sensitive rule, or None if the rule is confluent."""
    settled: bool
    persisted: bool
    leaves: bool
    """Whether the head is a channel."""


class PathState(NamedTuple):
    """A collection, and what kind of path leads to it."""

    node: str
    before: bool = False
    """Whether a rule before the last write is order-sensitive."""
    written: bool = False
    """Whether the path passes a persisted collection."""
    after: bool = False
    """Whether a rule after the last write is order-sensitive."""


def _annotations(state: PathState, scope: OrderScope) -> list[blazes_labels.Annotation]:
    """Return the annotations of a path.

    An order-sensitive rule before a write affects the stored state. Such a rule after the last
    write only reads the state, which ends the same everywhere.
    """
    if state.before:
        return [blazes_labels.Annotation(False, True, scope)]
    confluent = blazes_labels.Annotation(True, state.written)
    if not state.after:
        return [confluent]
    read = blazes_labels.Annotation(False, False, scope)
    return [read, confluent] if state.written else [read]


def _reachable_states(
    moves: Callable[[PathState], list[tuple[PathEdge, PathState]]], entry: str
) -> dict[PathState, OrderScope]:
    """Return the collections of a role that an input reaches, with the scopes on the way.

    The scope is that of the order-sensitive rules on the path, or None if their scopes differ.
    """
    reached: dict[PathState, OrderScope] = {}
    queue: deque[tuple[PathState, OrderScope]] = deque([(PathState(entry), frozenset())])
    while queue:
        state, scope = queue.popleft()
        for step, following in moves(state):
            own = step.gate
            after = (
                scope if own is None else _combine_scopes(scope, own, state.before or state.after)
            )
            if following in reached and (reached[following] in (after, None)):
                continue
            reached[following] = None if following in reached else after
            if not step.leaves:
                queue.append((following, reached[following]))
    return reached


def _next_path_state(state: PathState, step: PathEdge) -> PathState:
    if step.settled:
        state = PathState(state.node, written=state.written)
    since = state.after or step.gate is not None
    if step.persisted:
        return PathState(step.head, state.before or since, True, False)
    return PathState(step.head, state.before, state.written, since)


def _order_sensitive_scope(conclusion: Conclusion) -> frozenset[str] | None:
    """Return the scope of an order-sensitive rule, or None if the rule is confluent."""
    if conclusion.trusted or not (conclusion.origins or conclusion.findings):
        return None
    for origin in conclusion.origins:
        return frozenset(origin.gate)
    return frozenset(conclusion.findings[0].gate)


def _combine_scopes(scope: OrderScope, own: frozenset[str], sensitive: bool) -> OrderScope:
    if not sensitive:
        return own
    return scope if scope == own else None
