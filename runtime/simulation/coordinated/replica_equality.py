"""Checks that the nodes of a role are equal at quiescence, wherever a verdict promises that."""

from collections.abc import Callable, Iterator, Sequence, Set

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, wire_name
from bloomish.runtime.simulation.coordinated.original_program import ChangedRole
from bloomish.runtime.simulation.coordinated.shadow_node import ShadowNode
from bloomish.runtime.simulation.world.convergence_check import (
    ConvergedCollection,
    find_disagreement,
)

EQUAL = ("monotone", "eventual", "convergent", "ordered")
"""The verdicts that promise equal replicas, unless `per node` stands beside them."""


def skipped_events(shadow: ShadowNode) -> Iterator[Deviation]:
    """Yield an objection for each event that a snapshot has skipped, but must not skip.

    A node that has crashed may lose any event, so it gets no objections.
    """
    if shadow.node.incarnation != 1:
        return
    for (name, row), is_answer in shadow.missed:
        promise = shadow.role.promises.get(name)
        if is_answer:
            why = "although it answers a row of this node's own client"
        elif promise and promise.word in EQUAL and not promise.per_node:
            why = f"although its verdict is `{promise.word}`, without `per node`"
        else:
            continue
        yield Deviation("lost:", shadow.node.name, name, row, f"a snapshot has skipped it, {why}")


def unequal_replicas(
    shadows: Sequence[ShadowNode],
    shown: Callable[[str, str], Sequence[Row]],
    is_lossless: bool,
    crashed_wires: Set[str],
) -> Iterator[Deviation]:
    """Yield an objection for each collection that differs between the nodes of a role so far.

    `shown` returns all rows that an output of a node has emitted.  `is_lossless` is true if the run
    has lost no message, and no node has crashed.  `crashed_wires` are the channels that have a
    sender that has crashed.
    """
    role = shadows[0].role
    if any(shadow.node.ever_suspended or shadow.node.rejected_rows.total for shadow in shadows):
        return  # no verdict covers rules that fail
    for name, promise in role.promises.items():
        if (
            promise.word not in EQUAL
            or promise.per_node
            or name not in (*role.state_collections, *role.event_outputs)
        ):
            continue
        sources = role.sources_of(name)
        if not (is_lossless or _are_reliable(role, sources, crashed_wires)):
            continue
        is_event = name in role.event_outputs
        survives = not is_event and sources.intersection(role.tables) <= role.durable_tables
        nodes = [shadow.node for shadow in shadows if survives or shadow.node.incarnation == 1]
        rows = {
            node.name: shown(node.name, name) if is_event else node.evaluator.contents(name)
            for node in nodes
        }
        if found := find_disagreement(ConvergedCollection(name, tuple(rows)), rows):
            text = f"it is `{promise.word}`, without `per node`, but {found}"
            yield Deviation("false verdict:", found.first, name, None, text)


def _are_reliable(role: ChangedRole, sources: set[str], crashed_wires: Set[str]) -> bool:
    """Return whether all channels among `sources` deliver, even if the network loses rows.

    A channel in memory loses rows when its sender crashes.  Another check follows each lost row,
    and objects if the plan should have kept that channel on disk.
    """
    emptied = {
        name
        for name in sources
        if role.declared_after[name].for_reads and wire_name(role.declared[name]) in crashed_wires
    }
    safe = role.delivered_by(role.shared_logs) | (role.reliable_channels - emptied)
    return role.has_own_log or all(
        name in safe for name in sources if role.declared[name].kind == "channel"
    )
