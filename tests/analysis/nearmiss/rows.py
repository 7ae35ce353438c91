"""Rows for the clients of a near miss: few, and similar, so that they meet and compete."""

import random

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert, external_collections
from tests.analysis.mutants import keys_of, some_value


def inserts(cluster: SimulatedCluster, count: int, chance: random.Random) -> list[Insert]:
    """Return up to `count` rows for inputs and for channels on which no rule sends.

    Rows of one collection are copies of one row in which a column or two differ. A declared key is
    a promise of the clients, so they send one row per key.
    """
    sources = list(external_collections(cluster))
    first: dict[str, Row] = {}
    for _, collection in sources:
        row = tuple(some_value(column.type, chance) for column in collection.columns)
        first.setdefault(collection.name, row)
    found: dict[tuple[str, str, Row], Insert] = {}
    taken: set[tuple[str, str, str, Row]] = set()
    for _ in range(count if sources else 0):
        member, collection = chance.choice(sources)
        node = member.node
        changed = list(first[collection.name])
        for place in chance.choices(range(len(changed)), k=chance.choice((0, 1, 1, 2))):
            changed[place] = some_value(collection.columns[place].type, chance)
        if collection.kind == "channel":
            changed[0] = node
        row = tuple(changed)
        keys = {(node, collection.name, *key) for key in keys_of(member.program, collection, row)}
        if not keys & taken:
            taken |= keys
            found[node, collection.name, row] = Insert(0, node, collection.name, (row,))
    return list(found.values())
