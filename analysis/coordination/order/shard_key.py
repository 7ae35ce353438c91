"""The columns by which a log can be sharded.

`sharding_analysis.py` says when a column qualifies.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.coordination.order.sharding_analysis import propagate_key_column
from bloomish.analysis.dependency_graph_queries import AnalysisGraph

Places = Mapping[str, int]
"""Maps the name of a collection to the index of its key column."""


@dataclass(frozen=True, slots=True)
class ShardKey:
    """The columns of a key, with their indices in every collection that has them."""

    names: tuple[str, ...]
    places: tuple[Places, ...]

    def column_indices(self, node: str) -> tuple[int, ...]:
        """Return the indices of the key's columns in a collection."""
        return tuple(places[node] for places in self.places)


def find_shard_key(
    system: AnalysisGraph,
    role: str,
    entries: Sequence[str],
    written: str,
    scope_columns: Sequence[str],
) -> ShardKey:
    """Return the columns by which the log of these entries can be sharded.

    `scope_columns` names the candidates, which are columns of the collection `written`.
    """
    program = system.program(role)
    names = {
        system.collection_id(role, collection.name): collection.name
        for collection in program.collections
    }
    columns = system.nodes[written].columns
    retained = []
    all_places = []
    for name in scope_columns:
        place = next((i for i, column in enumerate(columns) if column.name == name), None)
        if place is None or isinstance(columns[place].type, ir.Lattice):
            continue
        places = propagate_key_column(
            program, [names[entry] for entry in entries], names[written], place
        )
        if places is not None:
            retained.append(name)
            all_places.append({system.collection_id(role, name): at for name, at in places.items()})
    return ShardKey(tuple(retained), tuple(all_places))
