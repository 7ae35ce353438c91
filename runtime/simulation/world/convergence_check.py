"""Do quiescent replicas hold the same rows?  A program asks for it with `converged(collection)`.

Convergence does not say which rows the replicas must hold.  So it also fits programs whose result
depends on what each node had seen when its user acted, such as shared lists and texts.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.errors import BloomishError
from bloomish.ir.memoization import once_per_key
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster


@dataclass(frozen=True, slots=True)
class ConvergedCollection:
    """A collection that must end the same at these nodes."""

    collection: str
    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Disagreement:
    """Two replicas that hold different rows."""

    collection: str
    first: str
    second: str
    only_first: tuple[Row, ...]
    only_second: tuple[Row, ...]

    def __str__(self) -> str:
        sides = ((self.first, self.only_first), (self.second, self.only_second))
        parts = [
            f"only {node} has {', '.join(row_text(self.collection, row) for row in rows)}"
            for node, rows in sides
            if rows
        ]
        return "; ".join(parts)


def with_converged(cluster: SimulatedCluster, names: Sequence[str]) -> SimulatedCluster:
    """Return a cluster whose programs also state `converged(name)` for these collections."""
    known = {
        collection.name for member in cluster.members for collection in member.program.collections
    }
    for name in names:
        if name not in known:
            raise BloomishError(f"--converged {name}: there is no such collection")
    members = (
        replace(member, program=_add_converged_statements(member.program, names))
        for member in cluster.members
    )
    return replace(cluster, members=tuple(members))


def _add_converged_statements(program: ir.Program, names: Sequence[str]) -> ir.Program:
    """Return a program that states `converged` for those of the collections that it has.

    Each call returns the same object, because plans are cached by the identity of their program.
    """
    own = {collection.name for collection in program.collections}
    added = tuple(ir.Assume("converged", name, ()) for name in names if name in own)
    if not added:
        return program
    assumptions = (*program.assumptions, *added)
    return once_per_key(program, added, lambda: replace(program, assumptions=assumptions))


def converged_collections(cluster: SimulatedCluster) -> tuple[ConvergedCollection, ...]:
    """Return the collections that programs want to be the same at all nodes of a role."""
    nodes: dict[tuple[str, str], list[str]] = {}
    declared = cluster.declared.roles if cluster.declared else ()
    roles = {node: role.name for role in declared for node in role.nodes}
    for member in cluster.members:
        stated = dict.fromkeys(stated_as_converged(member.program))
        for name in stated:
            if name in ephemeral_collections(member.program):
                raise BloomishError(
                    f"converged({name}): `{name}` holds events, which are gone at quiescence",
                    fix="name a table, or a view of tables",
                )
            nodes.setdefault((roles.get(member.node, ""), name), []).append(member.node)
    return tuple(ConvergedCollection(name, tuple(where)) for (_, name), where in nodes.items())


def stated_as_converged(program: ir.Program) -> Iterator[str]:
    """Yield the collections that a program names in `converged(...)`."""
    return (
        assumption.collection
        for assumption in program.assumptions
        if assumption.kind == "converged"
    )


def find_disagreement(
    table: ConvergedCollection, rows: Mapping[str, Iterable[Row]]
) -> Disagreement | None:
    """Return two nodes that hold different rows, or None if all agree.  `rows` is by node."""
    held = {node: {order_key(row): row for row in rows[node]} for node in table.nodes}
    for first, second in pairwise(table.nodes):
        if held[first].keys() != held[second].keys():
            return Disagreement(
                table.collection,
                first,
                second,
                _row_difference(held[first], held[second]),
                _row_difference(held[second], held[first]),
            )
    return None


def _row_difference(rows: dict[Any, Row], others: dict[Any, Row]) -> tuple[Row, ...]:
    return tuple(rows[key] for key in sorted(rows.keys() - others.keys()))
