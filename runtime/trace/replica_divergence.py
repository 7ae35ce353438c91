"""Finds the moment at which replicas begin to differ for the rest of a run."""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from typing import Any


def diverged_collections(
    changes: Sequence[Sequence[Any]],
    replicas: Sequence[Sequence[Any]],
    lost: Container[int],
) -> Iterator[tuple[int, int]]:
    """Yield each collection whose replicas differ at the end, with the moment they diverged.

    `changes` and `replicas` are those of a `Diagram`.  `lost` are the nodes that never return from
    a crash.  They cannot catch up, so they are not compared.
    """
    for collection, every_node in replicas:
        nodes = {node for node in every_node if node not in lost}
        since = _divergence_moment(changes, collection, nodes)
        if since is not None:
            yield collection, since


def _divergence_moment(
    changes: Sequence[Sequence[Any]], collection: int, nodes: set[int]
) -> int | None:
    held: dict[int, set[int]] = {node: set() for node in nodes}
    holders: Counter[int] = Counter()
    apart: set[int] = set()
    """Rows that some nodes hold, and others do not."""
    since = None
    for moment, node, changed, added, removed in changes:
        if node not in nodes or changed not in (collection, -1):
            continue
        gone = list(held[node]) if changed == -1 else removed
        for row in gone:
            if row in held[node]:
                held[node].remove(row)
                holders[row] -= 1
        for row in added:
            if row not in held[node]:
                held[node].add(row)
                holders[row] += 1
        for row in (*gone, *added):
            (apart.discard if holders[row] in (0, len(nodes)) else apart.add)(row)
        if not apart:
            since = None
        elif since is None:
            since = moment
    return since
