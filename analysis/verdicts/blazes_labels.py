"""Blazes: labels that say how far the replicas of a component may disagree.

A program is a graph of components and streams. A path through a component is confluent or
order-sensitive, and reads or writes state. A stream is sealed, asynchronous, or worse.

Source: Alvaro, Conway, Hellerstein and Maier, "Blazes: Coordination Analysis for Distributed
Programs" (ICDE 2014). Two rules differ from the printed paper. An order-sensitive read of a stream
with an unsuitable seal counts as a read out of order. A read is protected if the streams that write
its state have suitable seals; the paper demands this of all streams, which is never true.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

import networkx as nx


class Severity(IntEnum):
    """How much disorder a stream has.  An output gets the worst label of its paths."""

    SEAL = 1
    ASYNC = 2
    RUN = 3
    INST = 4
    DIVERGE = 5


@dataclass(frozen=True, slots=True)
class StreamLabel:
    """The label of a stream; a sealed one has a `key`."""

    severity: Severity
    key: frozenset[str] = frozenset()

    def __str__(self) -> str:
        if self.severity is Severity.SEAL:
            return f"Seal({', '.join(sorted(self.key))})"
        return self.severity.name.capitalize()


ASYNC = StreamLabel(Severity.ASYNC)
RUN = StreamLabel(Severity.RUN)
INST = StreamLabel(Severity.INST)
DIVERGE = StreamLabel(Severity.DIVERGE)


def seal_label(*key: str) -> StreamLabel:
    return StreamLabel(Severity.SEAL, frozenset(key))


@dataclass(frozen=True, slots=True)
class Annotation:
    """How a path treats its input.

    The paper writes CR, CW, OR(scope) and OW(scope): confluent or order-sensitive, reading or
    writing. No seal suits an unknown scope (None).
    """

    confluent: bool
    writes: bool
    gate: frozenset[str] | None = frozenset()


@dataclass(frozen=True, slots=True)
class ComponentPath:
    """A path from an input to an output of one component.

    `kept` has the columns of a seal that reach the output, or None if all do.
    """

    input: str
    output: str
    annotation: Annotation
    kept: frozenset[str] | None = None


@dataclass(frozen=True, slots=True)
class Component:
    name: str
    paths: tuple[ComponentPath, ...]
    replicated: bool = False


@dataclass(frozen=True, slots=True)
class Dataflow:
    """The components, the labels of external streams, and columns that determine each other."""

    components: tuple[Component, ...]
    sources: Mapping[str, StreamLabel] = field(default_factory=dict)
    injective: frozenset[tuple[str, str]] = frozenset()


def label_streams(flow: Dataflow) -> dict[str, StreamLabel]:
    """Return the label of every stream; all streams of a cycle get the worst label in it."""
    paths_to: dict[str, list[tuple[Component, ComponentPath]]] = {}
    graph = nx.DiGraph()
    for component in flow.components:
        for path in component.paths:
            graph.add_edge(path.input, path.output)
            paths_to.setdefault(path.output, []).append((component, path))
    labels: dict[str, StreamLabel] = {}
    condensed = nx.condensation(graph)
    for number in nx.topological_sort(condensed):
        members = sorted(condensed.nodes[number]["members"])
        for stream in members:
            labels[stream] = flow.sources.get(stream, ASYNC)
        for _ in range(len(Severity) if len(members) > 1 else 1):
            outputs = {
                stream: _output_label(flow, stream, paths_to.get(stream, ()), labels)
                for stream in members
            }
            if len(members) > 1:
                top = max(outputs.values(), key=lambda label: label.severity)
                outputs = dict.fromkeys(members, top)
            labels.update(outputs)
    return labels


def _output_label(
    flow: Dataflow,
    stream: str,
    paths: Sequence[tuple[Component, ComponentPath]],
    labels: Mapping[str, StreamLabel],
) -> StreamLabel:
    """Return the worst label that the paths to a stream give it."""
    inferred = [flow.sources[stream]] if stream in flow.sources else []
    inferred += [
        _path_output_label(flow, component, path, paths, labels) for component, path in paths
    ]
    if not inferred:
        return ASYNC
    worst = max(inferred, key=lambda label: label.severity)
    seals = {label.key for label in inferred if label.severity is Severity.SEAL}
    if worst.severity is Severity.SEAL and len(seals) > 1:
        return ASYNC
    return worst


def _path_output_label(
    flow: Dataflow,
    component: Component,
    path: ComponentPath,
    paths: Sequence[tuple[Component, ComponentPath]],
    labels: Mapping[str, StreamLabel],
) -> StreamLabel:
    """Return the label that one path gives to its output, by the paper's rules 1 to 4 and p."""
    label = labels.get(path.input, ASYNC)
    annotation = path.annotation
    disordered = label.severity in (Severity.ASYNC, Severity.RUN)
    mismatched = label.severity is Severity.SEAL and not _seal_fits_scope(
        flow, annotation.gate, label.key
    )
    if not annotation.confluent and not annotation.writes and (disordered or mismatched):
        if _is_protected_by_seals(flow, component, path, paths, labels):
            return ASYNC
        return INST if component.replicated else RUN
    tainted = (not annotation.confluent and annotation.writes and (disordered or mismatched)) or (
        label.severity is Severity.INST and annotation.writes
    )
    if tainted:
        return DIVERGE if component.replicated else RUN
    if label.severity is Severity.SEAL:
        survives = path.kept is None or label.key <= path.kept
        return label if annotation.confluent and survives else ASYNC
    return label


def _is_protected_by_seals(
    flow: Dataflow,
    component: Component,
    path: ComponentPath,
    paths: Sequence[tuple[Component, ComponentPath]],
    labels: Mapping[str, StreamLabel],
) -> bool:
    """Return whether suitable seals cover all streams that write the state this path reads."""
    are_covered = (
        labels.get(other.input, ASYNC).severity is Severity.SEAL
        and _seal_fits_scope(flow, path.annotation.gate, labels[other.input].key)
        for owner, other in paths
        if owner is component and other.annotation.writes and other.input != path.input
    )
    return next(are_covered, False) and all(are_covered)


def _seal_fits_scope(flow: Dataflow, scope: frozenset[str] | None, key: frozenset[str]) -> bool:
    """Return whether a seal suits a scope: its key determines a column of the scope one to one."""
    if scope is None or not key:
        return False
    reached = set(key) if len(key) == 1 else set()
    if len(key) > 1 and key <= scope:
        return True
    grown = True
    while grown:
        new = {target for source, target in flow.injective if source in reached} - reached
        reached |= new
        grown = bool(new)
    return bool(reached & scope)
