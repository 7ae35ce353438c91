"""Does an exploration keep the promises on which verdicts rest?

Verdicts assume that clients keep their promises, such as unique keys, and that the program's
assumptions hold.  Made-up rows may break both.  An outcome that does so refutes no verdict.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.final_states import ExploredOutcome
from bloomish.runtime.simulation.explore.node_states import FAILING, REJECTED
from bloomish.runtime.simulation.explore.state_space import StateSpace
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import (
    Insert,
    external_collections,
    unique_key_columns,
)


def can_satisfy_assumptions(cluster: SimulatedCluster) -> bool:
    """Return whether made-up rows can satisfy the assumptions of the programs.

    Made-up rows cannot play the other side of a protocol, and cannot know when a sealed group is
    complete.
    """
    for member in cluster.members:
        if any(guard.sealed for guard in member.program.guards):
            return False
        kinds = {collection.name: collection.kind for collection in member.program.collections}
        for assumption in member.program.assumptions:
            if assumption.kind in ("converged", "ghost"):
                continue  # this states a result, and assumes nothing about clients
            if assumption.kind == "sealed" or kinds[assumption.collection] not in (
                "table",
                "input",
                "channel",
            ):
                return False
    return not any(
        collection.kind == "channel" and member.program.guards
        for member, collection in external_collections(cluster)
    )


def drop_duplicate_keys(cluster: SimulatedCluster, inserts: Sequence[Insert]) -> list[Insert]:
    """Drop each row whose key an earlier, different row has.  Clients promise unique keys."""
    retained: list[Insert] = []
    known: dict[Any, Any] = {}
    for insert in inserts:
        collection = _find_collection(cluster, insert.node, insert.collection)
        keys = unique_key_columns(collection)
        for row in insert.rows:
            key = (collection.wire or collection.name, order_key(_project_row(row, keys)))
            if not keys or known.setdefault(key, order_key(row)) == order_key(row):
                retained.append(insert)
    return retained


def is_covered_by_verdicts(space: StateSpace, outcome: ExploredOutcome) -> bool:
    """Return whether verdicts speak about an outcome: no rule failed, and no node stopped."""
    return not has_failed(outcome) and not space.stopped_nodes(space.states[outcome.state])


def has_failed(outcome: ExploredOutcome) -> bool:
    """Return whether a node has rejected a row because a rule failed on it."""
    return any(name.startswith(FAILING) for _, name, _ in outcome.content)


def has_key_conflict(outcome: ExploredOutcome) -> bool:
    """Return whether a node has rejected a row because of a key conflict."""
    return any(name.startswith(REJECTED) for _, name, _ in outcome.content)


def keeps_assumptions(space: StateSpace, outcome: ExploredOutcome) -> bool:
    """Return whether the schedule to an outcome keeps each `assume("fd", ...)` and "injective"."""
    if not any(node.member.program.assumptions for node in space.nodes):
        return True
    seen: dict[Any, Any] = {}
    for node, assumption, row in _assumed_rows(space, outcome):
        columns = [
            column.name
            for column in _find_collection(space.cluster, node, assumption.collection).columns
        ]
        key = order_key(_project_row(row, [columns.index(name) for name in assumption.key]))
        value = order_key(_project_row(row, [columns.index(name) for name in assumption.value]))
        about = (assumption.collection, assumption.key, assumption.value)
        if seen.setdefault((about, "value of", key), value) != value:
            return False
        if assumption.kind == "injective" and seen.setdefault((about, "key of", value), key) != key:
            return False
    return True


def _assumed_rows(
    space: StateSpace, outcome: ExploredOutcome
) -> Iterator[tuple[str, ir.Assume, Row]]:
    """Yield the rows about which a program assumes something, at every tick of the schedule."""
    messages = space.registry.messages
    state = space.states[0]
    moves = space.moves_to_state(outcome.state)
    for move in (None, *moves):
        if move is not None:
            state = space.apply_move(state, move)[0]
        for node, local in zip(space.nodes, state.locals, strict=True):
            arrived = [messages[number] for number in move.taken] if move else []
            for assumption in node.member.program.assumptions:
                name = assumption.collection
                rows = [
                    message.row
                    for message in arrived
                    if message.receiver == node.index and message.collection == name
                ]
                rows += node.rows(local, name)
                if assumption.kind in ("fd", "injective"):
                    yield from ((node.name, assumption, row) for row in rows)


def _project_row(row: Row, columns: Sequence[int]) -> Row:
    return tuple(row[column] for column in columns)


def _find_collection(cluster: SimulatedCluster, node: str, name: str) -> ir.Collection:
    return next(
        collection
        for collection in cluster.member(node).program.collections
        if collection.name == name
    )
