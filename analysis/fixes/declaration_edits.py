"""Edits that declare a collection differently, in each role that has it."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Edit
from bloomish.analysis.dependency_graph_queries import AnalysisGraph


def with_lattices(
    system: AnalysisGraph, id: str, lattices: Mapping[int, ir.Type]
) -> Iterator[Edit]:
    """Yield the edits that give some columns a lattice type."""
    columns = tuple(
        replace(column, type=lattices.get(number, column.type))
        for number, column in enumerate(system.nodes[id].columns)
    )
    if not system.nodes[id].keys:  # without a declared key, all plain columns are the key
        plain = (
            position
            for position, column in enumerate(columns)
            if not isinstance(column.type, ir.Lattice)
        )
        columns = _with_key_columns(columns, frozenset(plain))
    yield from _with_columns(system, id, columns)


def with_key(system: AnalysisGraph, id: str, key: frozenset[int]) -> Iterator[Edit]:
    """Yield the edits that make these columns the key."""
    yield from _with_columns(system, id, _with_key_columns(system.nodes[id].columns, key))


def with_durability(system: AnalysisGraph, id: str) -> Iterator[Edit]:
    """Yield the edits that let a table keep its rows on disk, or a channel until they arrive."""
    for role, collection in _declarations_by_role(system, id):
        yield Edit(role, replace(collection, durable=True))


def _with_key_columns(columns: tuple[ir.Column, ...], key: frozenset[int]) -> tuple[ir.Column, ...]:
    return tuple(replace(column, key=number in key) for number, column in enumerate(columns))


def _with_columns(system: AnalysisGraph, id: str, columns: tuple[ir.Column, ...]) -> Iterator[Edit]:
    for role, collection in _declarations_by_role(system, id):
        yield Edit(role, replace(collection, columns=columns))


def _declarations_by_role(system: AnalysisGraph, id: str) -> Iterator[tuple[str, ir.Collection]]:
    for role in system.roles.values():
        for collection in role.program.collections:
            if system.collection_id(role.name, collection.name) == id:
                yield role.name, collection
